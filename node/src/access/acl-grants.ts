// Defines the grants of the right `acl`, and what they allow. Kafka's ACLs are finer than the other grants: CREATE on a
// topic is only a part of `manage`, for example. Such an ACL is stored as a grant whose `on` is its operation and its
// resource, as in `CREATE topic app-*`, so it is listed, revoked and explained like any other grant.

import type { Grant, GrantRight } from '@quorate/protocol/private'

/** The parts of `manage` that ACLs give one by one. */
export const managingRights = ['create', 'grow', 'configure', 'delete'] as const
/** Any right that a grant can include. */
export type IncludedRight =
  | GrantRight
  | (typeof managingRights)[number]
  | ('describe' | 'describe-group' | 'describe-transactional-id')
export type AclResource = 'topic' | 'group' | 'transactional-id' | 'cluster'

/** An allowing ACL without its user. `on` is written as in other grants, and is empty for the cluster. */
export interface AclRule {
  readonly operation: string
  readonly resource: AclResource
  readonly on: string
}

type ByOperation<Value> = Readonly<Record<AclResource, Readonly<Record<string, Value>>>>

/** The ACLs that equal an ordinary grant. They are stored as that grant. */
const equalRights: ByOperation<GrantRight> = {
  topic: { READ: 'consume', WRITE: 'produce' },
  group: { READ: 'group', DELETE: 'manage-group' },
  'transactional-id': { WRITE: 'transactional-id' },
  cluster: {},
}

/** The ACLs that are stored as `acl` grants, with the rights that they include. */
const includedRights: ByOperation<readonly IncludedRight[]> = {
  topic: {
    CREATE: ['create'],
    DELETE: ['delete', 'describe'],
    ALTER: ['grow', 'describe'],
    ALTER_CONFIGS: ['configure', 'describe'],
    DESCRIBE: ['describe'],
    DESCRIBE_CONFIGS: ['describe'],
    ALL: ['produce', 'consume', 'manage'],
  },
  group: { DESCRIBE: ['describe-group'], ALL: ['group', 'manage-group'] },
  'transactional-id': { DESCRIBE: ['describe-transactional-id'], ALL: ['transactional-id'] },
  // Every user may read the settings of brokers, and every producer may be idempotent.
  cluster: { CREATE: ['create'], DESCRIBE_CONFIGS: [], IDEMPOTENT_WRITE: [] },
}

/** The operations of the ACLs that together stand for a grant of `manage`. */
const managingOperations = ['CREATE', 'DELETE', 'ALTER', 'ALTER_CONFIGS']

/** Returns the operations that an ACL on this kind of resource can have. */
export function aclOperationsOn(resource: AclResource): string[] {
  return Object.keys({ ...equalRights[resource], ...includedRights[resource] })
}

/** Parses the `on` of an `acl` grant. It checks only the form, and not the operation or the name. */
export function parseAclRule(text: string): AclRule | undefined {
  const match = /^([A-Z_]+) (?:cluster|(topic|group|transactional-id) (.+))$/s.exec(text)
  if (match === null) return undefined
  const [, operation = '', resource = 'cluster', on = ''] = match
  return { operation, resource: resource as AclResource, on }
}

/** Returns the grant as which an ACL is stored. */
export function grantOfRule({ operation, resource, on }: AclRule): Grant {
  const right = equalRights[resource][operation]
  if (right !== undefined) return { right, on }
  return { right: 'acl', on: `${operation} ${resource}${on === '' ? '' : ` ${on}`}` }
}

/** Returns the ACLs that stand for a grant. Grants on subjects and backups have none. */
export function rulesOfGrant({ right, on }: Grant): AclRule[] {
  if (right === 'acl') return [parseAclRule(on) ?? []].flat()
  if (right === 'manage')
    return managingOperations.map((operation) => ({ operation, resource: 'topic', on }))
  return Object.entries(equalRights).flatMap(([resource, rights]) =>
    Object.keys(rights)
      .filter((operation) => rights[operation] === right)
      .map((operation) => ({ operation, resource: resource as AclResource, on })),
  )
}

/** One right that an `acl` grant includes. */
export interface IncludedGrant {
  readonly right: IncludedRight
  readonly on: string
}

const parsed = new WeakMap<Grant, readonly IncludedGrant[]>()

/** Returns the rights that an `acl` grant includes. An ACL on the cluster gives its rights on all topics. */
export function includedGrants(grant: Grant): readonly IncludedGrant[] {
  const known = parsed.get(grant)
  if (known !== undefined) return known
  const rule = parseAclRule(grant.on)
  const rights = rule && includedRights[rule.resource][rule.operation]
  const included = rights?.map((right) => ({ right, on: rule?.on || '>' })) ?? []
  parsed.set(grant, included)
  return included
}
