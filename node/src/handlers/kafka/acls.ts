// Serves DescribeAcls, CreateAcls and DeleteAcls, which read and change the grants of users.

import { groupBy } from '@quorate/protocol/private'
import { grantOfRule, rulesOfGrant } from '../../access/acl-grants.ts'
import type { AccessTable, StoredGrant, User } from '../../access/table.ts'
import { KafkaArgumentError } from '../../api/kafka-errors.ts'
import type { KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import type { UserAlteration } from '../../metadata/commands.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import {
  type AccessPlan,
  alterAccess,
  readAccess,
  statusAt,
  statusOf,
  success,
  tooLarge,
} from './access-change.ts'
import {
  type AclBinding,
  type AclFilter,
  aclsOf,
  checkFilter,
  grantOfBinding,
  type ListedAcl,
  matchesFilter,
} from './acl-bindings.ts'
import { creatingCertificate } from './principals.ts'
import type { KafkaAdapters } from './session.ts'

/** The most ACLs that one request can create, the most filters that it can have, and the most that they can match. */
const itemsMax = 5000

type DescribedResources = KafkaResponse<'DescribeAcls'>['resources']

function* describe(table: AccessTable, filter: AclFilter): Steps<DescribedResources> {
  checkFilter(filter)
  const resources = new Map<string, AclBinding & { acls: AclBinding[] }>()
  for (const user of table.users.values()) {
    yield
    for (const binding of bindingsOf(
      aclsOf(user).filter((acl) => matchesFilter(filter, acl.binding)),
    )) {
      const key = `${binding.resourceType} ${binding.patternType} ${binding.resourceName}`
      const resource = resources.get(key) ?? { ...binding, acls: [] }
      resources.set(key, resource)
      resource.acls.push(binding)
    }
  }
  return [...resources.values()]
}

/** Returns each binding once. */
function bindingsOf(acls: readonly ListedAcl[]): AclBinding[] {
  return [...new Map(acls.map(({ binding }) => [JSON.stringify(binding), binding])).values()]
}

function* planCreation(table: AccessTable, creations: readonly AclBinding[]): Steps<AccessPlan> {
  // MirrorMaker copies ACLs by default, and the first user would make an open cluster audit every client.
  if (table.users.size === 0)
    throw new KafkaArgumentError(
      'SECURITY_DISABLED',
      'the cluster has no users, so it takes no ACLs; add the first user with: quorate user add NAME --role admin',
    )
  if (creations.length > itemsMax) throw tooLarge()
  const wanted = yield* mapInSteps(creations, grantOfBinding)
  const byUser = groupBy(wanted, ({ user }) => user.certificate ?? user.name)
  const users = [...byUser.values()].map((same) => ({
    ...same[0]!.user,
    grant: same.map(({ grant }) => grant),
  }))
  return { users }
}

function* planDeletion(
  table: AccessTable,
  filters: readonly AclFilter[],
): Steps<AccessPlan & { readonly matches: readonly AclBinding[][] }> {
  if (filters.length > itemsMax) throw tooLarge()
  for (const filter of filters) checkFilter(filter)
  const matches = filters.map((): AclBinding[] => [])
  const users: UserAlteration[] = []
  let count = 0
  for (const user of table.users.values()) {
    const acls = aclsOf(user)
    const deleted = new Set<ListedAcl>()
    for (const [index, filter] of filters.entries()) {
      if (index % 100 === 0) yield
      const found = acls.filter(({ binding }) => matchesFilter(filter, binding))
      if (found.length === 0) continue
      count += found.length
      if (count > itemsMax) throw tooLarge()
      matches[index]!.push(...bindingsOf(found))
      for (const acl of found) deleted.add(acl)
    }
    if (deleted.size > 0) users.push(revocationOf(user, [...deleted]))
  }
  return { users, matches }
}

/**
 * The command itself splits a grant of `manage` into its ACLs. If the plan granted the remaining ones instead, two
 * parallel deletions would give each other's ACL back.
 */
function revocationOf(user: User, acls: readonly ListedAcl[]): UserAlteration {
  const certificate = creatingCertificate(user)
  const part = ({ principal }: StoredGrant, rule: ListedAcl['rule']): StoredGrant => ({
    ...grantOfRule(rule),
    ...(principal && { principal }),
  })
  const wholes = new Set(acls.map(({ grant }) => grant).filter(({ right }) => right === 'manage'))
  return {
    name: user.name,
    ...(certificate && { certificate }),
    split: Array.from(wholes, (whole) => ({
      whole,
      parts: rulesOfGrant(whole).map((rule) => part(whole, rule)),
    })),
    revoke: acls.map(({ grant, rule }) => part(grant, rule)),
  }
}

export const aclAdapters = {
  *DescribeAcls(exchange, filter) {
    const outcome = yield* readAccess(exchange, (table) => describe(table, filter))
    return { ...statusOf(outcome), resources: 'value' in outcome ? outcome.value : [] }
  },

  *CreateAcls(exchange, { creations }) {
    const status = statusOf(yield* alterAccess(exchange, (table) => planCreation(table, creations)))
    return { results: creations.map((_, index) => statusAt(status, index)) }
  },

  *DeleteAcls(exchange, { filters }) {
    const outcome = yield* alterAccess(exchange, (table) => planDeletion(table, filters))
    const status = statusOf(outcome)
    const matches = 'value' in outcome ? outcome.value.matches : []
    const filterResults = filters.map((_, index) => ({
      ...statusAt(status, index),
      matchingAcls: (matches[index] ?? []).map((binding) => ({ ...success, ...binding })),
    }))
    return { filterResults }
  },
} satisfies Partial<KafkaAdapters>
