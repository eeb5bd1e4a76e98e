// Translates between Kafka's ACL bindings and grants. The two directions are inverse, so an ACL reads back as it was
// created. An ACL that no grant expresses exactly is refused, and a grant that no ACL expresses exactly is not listed.

import { topicNameRule, validTopicName } from '@quorate/protocol'
import { hasWildcard, invalid, validKafkaGroupName } from '@quorate/protocol/private'
import {
  type AclResource,
  type AclRule,
  aclOperationsOn,
  grantOfRule,
  rulesOfGrant,
} from '../../access/acl-grants.ts'
import { grantProblem, isTopicPrefix } from '../../access/rights.ts'
import type { StoredGrant, User } from '../../access/table.ts'
import type { KafkaRequest } from '../../doors/kafka/wire/messages.ts'
import { certificateIdOf, hasCertificate, type NamedUser, namedUser, quoted } from './principals.ts'

export type AclBinding = KafkaRequest<'CreateAcls'>['creations'][number]
export type AclFilter = KafkaRequest<'DescribeAcls'>

/** In each of these lists, the index of a name is its code in Kafka's protocol. */
const resourceTypes = [
  'unknown',
  'any',
  'topic',
  'group',
  'cluster',
  'transactional-id',
  'delegation-token',
  'user',
]
const patternTypes = ['UNKNOWN', 'ANY', 'MATCH', 'LITERAL', 'PREFIXED']
const permissionTypes = ['UNKNOWN', 'ANY', 'DENY', 'ALLOW']
const operations = [
  ...['UNKNOWN', 'ANY', 'ALL', 'READ', 'WRITE', 'CREATE', 'DELETE', 'ALTER', 'DESCRIBE'],
  ...['CLUSTER_ACTION', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'IDEMPOTENT_WRITE'],
  ...['CREATE_TOKENS', 'DESCRIBE_TOKENS', 'TWO_PHASE_COMMIT'],
]
const [any, match, literal, prefixed, allow] = [1, 2, 3, 4, 3]
const servedResources: readonly AclResource[] = ['topic', 'group', 'cluster', 'transactional-id']
const clusterName = 'kafka-cluster'
const userPrefix = 'User:'
/** The length of the longest `on` of a grant. */
const onLengthMax = 256

/** Returns the user and the grant that an ACL stands for. Throws an error that names what quorate lacks. */
export function grantOfBinding(binding: AclBinding): { user: NamedUser; grant: StoredGrant } {
  const { principal, host, permissionType, resourceName } = binding
  if (permissionType !== allow)
    throw invalid(
      `the permission type ${nameIn(permissionTypes, permissionType)} is not supported, because quorate has only rules that allow`,
    )
  if (host !== '*')
    throw invalid(
      `the host ${quoted(host)} is not supported, because rights hold from every address; use the host *`,
    )
  if (!principal.startsWith(userPrefix))
    throw invalid(`the principal ${quoted(principal)} is not supported; only the type User is`)
  const name = principal.slice(userPrefix.length)
  const user = namedUser(name)
  const grant = grantOfRule(ruleOf(binding))
  if (grant.on.length > onLengthMax || grantProblem(grant) !== undefined)
    throw invalid(
      `the resource name ${quoted(resourceName)} is too long for this ACL; use a shorter prefix`,
    )
  return { user, grant: { ...grant, ...(user.certificate && { principal: name }) } }
}

function ruleOf(binding: AclBinding): AclRule {
  const type = nameIn(resourceTypes, binding.resourceType)
  const resource = servedResources.find((each) => each === type)
  if (resource === undefined)
    throw invalid(`the resource type ${type} is not supported; use ${servedResources.join(', ')}`)
  const operation = nameIn(operations, binding.operation)
  const served = aclOperationsOn(resource)
  if (!served.includes(operation)) {
    const advice =
      resource === 'cluster'
        ? ', or give the user a role with: quorate user grant USER --role ROLE'
        : ''
    throw invalid(
      `the operation ${operation} on a ${resource} is not supported; use ${served.join(', ')}${advice}`,
    )
  }
  const { patternType, resourceName } = binding
  if (patternType !== literal && patternType !== prefixed)
    throw invalid(
      `the pattern type ${nameIn(patternTypes, patternType)} is not supported in an ACL; use LITERAL or PREFIXED`,
    )
  return { operation, resource, on: onOf(resource, resourceName, patternType === prefixed) }
}

/** Returns how a grant writes the name of a resource. */
function onOf(resource: AclResource, name: string, isPrefix: boolean): string {
  if (resource === 'cluster') {
    if (name === clusterName && !isPrefix) return ''
    throw invalid(
      `an ACL on the cluster must have the literal name ${clusterName}, not ${quoted(name)}`,
    )
  }
  const isWildcard = name === '*' && !isPrefix
  if (resource === 'topic') {
    if (isWildcard) return '>'
    // The grant `logs.*` would be a pattern that matches only one further part of a name.
    if (isPrefix && name.endsWith('.') && validTopicName(name.slice(0, -1))) return `${name}>`
    if (validTopicName(name)) return isPrefix ? `${name}*` : name
    throw invalid(
      `no topic can match ${quoted(name)}, because a topic name must have ${topicNameRule}`,
    )
  }
  if (!validKafkaGroupName(name))
    throw invalid(`the name of a ${resource} must have 1 to 255 bytes, unlike ${quoted(name)}`)
  if (isPrefix) return `${name}*`
  if (isWildcard || !name.endsWith('*')) return name
  throw invalid(
    `the literal name ${quoted(name)} is not supported, because it ends in *; for a prefix, use the pattern type PREFIXED`,
  )
}

/** An ACL, together with the grant that it comes from. */
export interface ListedAcl {
  readonly binding: AclBinding
  readonly user: User
  readonly grant: StoredGrant
  readonly rule: AclRule
}

/** Returns the ACLs of a user. Two grants can give the same ACL, because `manage` includes several. */
export function aclsOf(user: User): ListedAcl[] {
  // Once the user no longer logs in with a certificate, the ACL says nothing about that certificate.
  const principals = [...new Set(user.grants.flatMap(({ principal }) => principal ?? []))].filter(
    (each) => hasCertificate(user, each) || hasCertificate(user, certificateIdOf(each)),
  )
  return user.grants.flatMap((grant) => {
    const name = principals.find((each) => each === grant.principal) ?? user.name
    return rulesOfGrant(grant).flatMap((rule) => {
      const pattern = patternOf(rule)
      if (pattern === undefined) return []
      const binding = {
        resourceType: resourceTypes.indexOf(rule.resource),
        resourceName: pattern[0],
        patternType: pattern[1],
        principal: userPrefix + name,
        host: '*',
        operation: operations.indexOf(rule.operation),
        permissionType: allow,
      }
      return { binding, user, grant, rule }
    })
  })
}

/** Reverses `onOf`. Returns undefined for a pattern of topics that is not a prefix. */
function patternOf({ resource, on }: AclRule): [name: string, patternType: number] | undefined {
  if (resource === 'cluster') return [clusterName, literal]
  const start = on.slice(0, -1)
  if (resource !== 'topic')
    return on !== '*' && on.endsWith('*') ? [start, prefixed] : [on, literal]
  if (on === '>') return ['*', literal]
  if (isTopicPrefix(on) || (on.endsWith('.>') && !hasWildcard(on.slice(0, -2))))
    return [start, prefixed]
  return hasWildcard(on) ? undefined : [on, literal]
}

/** Throws if the filter has a code that Kafka does not define. */
export function checkFilter(filter: AclFilter): void {
  const fields = [
    ['resource type', resourceTypes, filter.resourceType],
    ['pattern type', patternTypes, filter.patternType],
    ['operation', operations, filter.operation],
    ['permission type', permissionTypes, filter.permissionType],
  ] as const
  for (const [field, names, code] of fields)
    if (code < any || code >= names.length)
      throw invalid(`the ${field} ${code} of a filter is unknown`)
}

export function matchesFilter(filter: AclFilter, binding: AclBinding): boolean {
  const { resourceType, operation, permissionType, principal, host } = filter
  return (
    (principal === null || principal === binding.principal) &&
    (resourceType === any || resourceType === binding.resourceType) &&
    (operation === any || operation === binding.operation) &&
    (permissionType === any || permissionType === binding.permissionType) &&
    (host === null || host === binding.host) &&
    matchesName(filter, binding)
  )
}

/** The pattern type MATCH finds every ACL that applies to the named resource. */
function matchesName({ patternType, resourceName: name }: AclFilter, binding: AclBinding): boolean {
  if (patternType !== any && patternType !== match && patternType !== binding.patternType)
    return false
  if (name === null || name === binding.resourceName) return true
  if (patternType !== match) return false
  return binding.patternType === prefixed
    ? name.startsWith(binding.resourceName)
    : binding.resourceName === '*'
}

function nameIn(names: readonly string[], code: number): string {
  return names[code] ?? String(code)
}
