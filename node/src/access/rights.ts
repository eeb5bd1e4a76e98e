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
import {
  aclOperationsOn,
  grantOfRule,
  type IncludedGrant,
  type IncludedRight,
  includedGrants,
  parseAclRule,
} from './acl-grants.ts'
import type { User } from './table.ts'

/**
 * A right on a named resource, or a role. `describe` is for topics, `group` is the right to consume as a group, and
 * the `on` of a topic or subject may be a pattern.
 */
export type Permission =
  { readonly right: IncludedRight; readonly on: string } | { readonly right: RoleName }

type NamedRight = Extract<Permission, { on: string }>['right']
type Grants = readonly [smallest: GrantRight, ...IncludedRight[]]

/** For each right, the grants that include it and the weakest role that has it on every resource. */
const sources: Readonly<Record<NamedRight, { grants: Grants; role: RoleName }>> = {
  describe: { grants: ['consume', 'produce', 'manage', 'describe'], role: 'monitor' },
  produce: { grants: ['produce'], role: 'admin' },
  consume: { grants: ['consume'], role: 'admin' },
  manage: { grants: ['manage'], role: 'operator' },
  create: { grants: ['manage', 'create'], role: 'operator' },
  grow: { grants: ['manage', 'grow'], role: 'operator' },
  configure: { grants: ['manage', 'configure'], role: 'operator' },
  delete: { grants: ['manage', 'delete'], role: 'operator' },
  'describe-group': { grants: ['group', 'manage-group', 'describe-group'], role: 'monitor' },
  group: { grants: ['group'], role: 'admin' },
  'manage-group': { grants: ['manage-group'], role: 'operator' },
  'transactional-id': { grants: ['transactional-id'], role: 'admin' },
  'describe-transactional-id': {
    grants: ['transactional-id', 'describe-transactional-id'],
    role: 'monitor',
  },
  publish: { grants: ['publish'], role: 'admin' },
  subscribe: { grants: ['subscribe'], role: 'admin' },
  backup: { grants: ['backup'], role: 'admin' },
  acl: { grants: ['acl'], role: 'admin' },
}

/** Returns the role or the grant that gives the user the permission, or undefined if nothing does. */
export function allowedBy(
  user: Pick<User, 'role' | 'grants'>,
  permission: Permission,
): RoleName | Grant | undefined {
  if (!('on' in permission)) return hasRole(user, permission.right) ? user.role : undefined
  const { grants, role } = sources[permission.right]
  if (hasRole(user, role)) return user.role
  if (permission.right === 'acl') return aclAllowedBy(user, { right: 'acl', on: permission.on })
  const gives = (grant: IncludedGrant) =>
    grants.includes(grant.right) && covers(grant, permission.on)
  return user.grants.find((grant) =>
    grant.right === 'acl' ? includedGrants(grant).some(gives) : gives(grant),
  )
}

/** A user has the rights of an ACL if it holds that ACL, or has each of its rights in another way. */
function aclAllowedBy(
  user: Pick<User, 'role' | 'grants'>,
  acl: Grant,
): RoleName | Grant | undefined {
  const held = user.grants.find(({ right, on }) => right === acl.right && on === acl.on)
  const reasons = includedGrants(acl).map((each) => allowedBy(user, each))
  return held ?? (reasons.includes(undefined) ? undefined : reasons[0])
}

/** Returns true if the user has the right on at least one resource. */
export function hasAnywhere(user: Pick<User, 'role' | 'grants'>, right: NamedRight): boolean {
  const { grants, role } = sources[right]
  const gives = (grant: IncludedGrant) => grants.includes(grant.right)
  return (
    hasRole(user, role) ||
    user.grants.some((grant) =>
      grant.right === 'acl' ? includedGrants(grant).some(gives) : gives(grant),
    )
  )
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
export function covers({ right, on }: IncludedGrant, wanted: string): boolean {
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
  if (right === 'acl') return aclProblem(on)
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

function aclProblem(text: string): string | undefined {
  const given = `--acl ${JSON.stringify(text)}`
  const rule = parseAclRule(text)
  if (rule === undefined)
    return `${given} is not an operation and a resource, such as "DESCRIBE topic orders"`
  const { operation, resource, on } = rule
  const operations = aclOperationsOn(resource)
  if (!operations.includes(operation))
    return `${given} has an unknown operation; a ${resource} takes ${operations.join(', ')}`
  const equal = grantOfRule(rule)
  if (equal.right !== 'acl') return `${given} is an ordinary grant; use ${grantFlag(equal)}`
  if (resource === 'cluster') return undefined
  const problem = grantProblem({ right: resource === 'topic' ? 'manage' : resource, on })
  return problem && `${given} does not end in the name or the prefix of a ${resource}`
}

/** Describes a permission for an error message or the audit log, such as `produce on topic orders`. */
export function permissionText(permission: Permission): string {
  if (!('on' in permission)) return `the role ${permission.right}`
  const { right, on } = permission
  if (right === 'publish' || right === 'subscribe') return `${right} on subject ${on}`
  if (right === 'backup') return 'the right to take backups'
  if (right === 'acl') return `the rights of the ACL ${on}`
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
function isOnFreeName(right: IncludedRight): boolean {
  return right.endsWith('group') || right.endsWith('transactional-id')
}

/** `app-*` is a prefix. In `app.*`, the star is a whole token, which makes it a pattern. */
export function isTopicPrefix(on: string): boolean {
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
