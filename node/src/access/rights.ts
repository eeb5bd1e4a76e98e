// Decides whether a user has a right on a resource. Every door and `quorate acl explain` use this one
// decision. Grants only allow, so their order never matters.

import { validPattern, validTopicName, validTopicPattern } from '@quorate/protocol'
import {
  backupGrant,
  type Grant,
  type GrantRight,
  hasWildcard,
  type RoleName,
  roles,
  shellWord,
  validKafkaGroupName,
} from '@quorate/protocol/private'
import type { User } from './table.ts'

/**
 * A right on a named resource, or a role. `describe` is for topics, `group` is the right to consume as a group, and
 * the `on` of a topic or subject may be a pattern.
 */
export type Permission =
  | { readonly right: GrantRight | 'describe' | 'describe-group'; readonly on: string }
  | { readonly right: RoleName }

type NamedRight = Extract<Permission, { on: string }>['right']
type Grants = readonly [smallest: GrantRight, ...GrantRight[]]

/** For each right, the grants that include it and the weakest role that has it on every resource. */
const sources: Readonly<Record<NamedRight, { grants: Grants; role: RoleName }>> = {
  describe: { grants: ['consume', 'produce', 'manage'], role: 'monitor' },
  produce: { grants: ['produce'], role: 'admin' },
  consume: { grants: ['consume'], role: 'admin' },
  manage: { grants: ['manage'], role: 'operator' },
  'describe-group': { grants: ['group', 'manage-group'], role: 'monitor' },
  group: { grants: ['group'], role: 'admin' },
  'manage-group': { grants: ['manage-group'], role: 'operator' },
  'transactional-id': { grants: ['transactional-id'], role: 'admin' },
  publish: { grants: ['publish'], role: 'admin' },
  subscribe: { grants: ['subscribe'], role: 'admin' },
  backup: { grants: ['backup'], role: 'admin' },
}

/** Returns the role or the grant that gives the user the permission, or undefined if nothing does. */
export function allowedBy(
  user: Pick<User, 'role' | 'grants'>,
  permission: Permission,
): RoleName | Grant | undefined {
  if (!('on' in permission)) return hasRole(user, permission.right) ? user.role : undefined
  const { grants, role } = sources[permission.right]
  if (hasRole(user, role)) return user.role
  return user.grants.find((grant) => grants.includes(grant.right) && covers(grant, permission.on))
}

/** Returns true if the user has the right on at least one resource. */
export function hasAnywhere(user: Pick<User, 'role' | 'grants'>, right: NamedRight): boolean {
  const { grants, role } = sources[right]
  return hasRole(user, role) || user.grants.some((grant) => grants.includes(grant.right))
}

/** Returns the smallest grant or role that would give a user the permission. */
export function remedyFor(permission: Permission): RoleName | Grant {
  if (!('on' in permission)) return permission.right
  const { grants, role } = sources[permission.right]
  const grant = { right: grants[0], on: permission.on }
  return grantProblem(grant) === undefined ? grant : role
}

export function hasRole({ role }: Pick<User, 'role'>, needed: RoleName): boolean {
  return role !== undefined && roles.indexOf(role) >= roles.indexOf(needed)
}

/** Returns true if everything that `wanted` names or matches lies inside the grant. */
export function covers({ right, on }: Grant, wanted: string): boolean {
  if (right === 'publish' || right === 'subscribe') return patternCovers(on, wanted)
  if (isOnFreeName(right))
    return on.endsWith('*') ? wanted.startsWith(on.slice(0, -1)) : on === wanted
  // Internal topics, such as dead-letter queues, follow the rights on their group.
  if (wanted.startsWith('$')) return false
  if (on === wanted) return true
  return isTopicPrefix(on) ? wanted.startsWith(on.slice(0, -1)) : patternCovers(on, wanted)
}

/**
 * Returns true if a pattern lies below one inbox. Every user may subscribe there without a grant, because only a client
 * that knows the inbox's token can write such a pattern.
 */
export function isOwnInbox(pattern: string): boolean {
  return /^_INBOX\.(?![*>](?:\.|$))/.test(pattern)
}

/** Returns the reason why a grant is not valid, or undefined if it is. */
export function grantProblem({ right, on }: Grant): string | undefined {
  const refusal = (expected: string) => `--${right} ${JSON.stringify(on)} is not ${expected}`
  if (right === 'backup') {
    return on === backupGrant.on
      ? undefined
      : `the right backup must be on the word ${backupGrant.on}`
  }
  if (right === 'publish' || right === 'subscribe') {
    if (/^\$Q(\.|$)/.test(on)) return refusal('a core subject; grant rights on topics instead')
    return validPattern(on) ? undefined : refusal('a subject or a pattern of subjects')
  }
  if (isOnFreeName(right)) {
    const isValid = on === '*' || validKafkaGroupName(on.replace(/\*$/, ''))
    const name = right === 'transactional-id' ? 'a transactional id' : 'a group name'
    return isValid ? undefined : refusal(`${name}, or a prefix that ends in *`)
  }
  const isValid = isTopicPrefix(on) ? validTopicName(on.slice(0, -1)) : validTopicPattern(on)
  return isValid ? undefined : refusal('a topic name, a pattern, or a prefix that ends in *')
}

/** Describes a permission for an error message or the audit log, such as `produce on topic orders`. */
export function permissionText(permission: Permission): string {
  if (!('on' in permission)) return `the role ${permission.right}`
  const { right, on } = permission
  if (right === 'publish' || right === 'subscribe') return `${right} on subject ${on}`
  if (right === 'backup') return 'the right to take backups'
  if (right === 'transactional-id') return `the right to use transactional id ${on}`
  if (right === 'group') return `consume on group ${on}`
  return right.endsWith('-group')
    ? `${right.slice(0, -'-group'.length)} on group ${on}`
    : `${right} on topic ${on}`
}

/** What a refusal says about a missing permission. */
export interface LackText {
  readonly shown: string
  /** The flags of `quorate user grant` that give the permission. */
  readonly remedy: string
}

/** Describes a missing permission to the user. No flag grants `describe`, so the text lists those that include it. */
export function lackText(permission: Permission): LackText {
  if (permission.right === 'describe') {
    const remedy = '--produce, --consume or --manage on it, or --role monitor'
    return { shown: `any right on topic ${permission.on}`, remedy }
  }
  if (permission.right === 'describe-group') {
    const remedy = '--group or --manage-group on it, or --role monitor'
    return { shown: `any right on group ${permission.on}`, remedy }
  }
  const needed = remedyFor(permission)
  const remedy = typeof needed === 'string' ? `--role ${needed}` : grantFlag(needed)
  return { shown: permissionText(permission), remedy }
}

/** Returns the flag of `quorate user grant` that gives a grant, quoted for a shell. */
export function grantFlag({ right, on }: Grant): string {
  return right === 'backup' ? '--backup' : `--${right} ${shellWord(on)}`
}

/**
 * Returns true for rights on groups and transactional ids. Their names may contain any character, so they are granted
 * by name or prefix, and not by pattern.
 */
function isOnFreeName(right: GrantRight): boolean {
  return right === 'group' || right === 'manage-group' || right === 'transactional-id'
}

/** `app-*` is a prefix. In `app.*`, the star is a whole token, which makes it a pattern. */
function isTopicPrefix(on: string): boolean {
  return on.length > 1 && on.endsWith('*') && !on.endsWith('.*')
}

function patternCovers(pattern: string, wanted: string): boolean {
  if (!hasWildcard(pattern)) return pattern === wanted
  const granted = pattern.split('.')
  const tokens = wanted.split('.')
  for (const [index, token] of granted.entries()) {
    const other = tokens[index]
    if (other === undefined) return false
    if (token === '>') return true
    if (token === '*' ? other === '>' : token !== other) return false
  }
  return granted.length === tokens.length
}
