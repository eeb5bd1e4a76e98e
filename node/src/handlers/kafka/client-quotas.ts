// Serves DescribeClientQuotas and AlterClientQuotas, which read and change the byte rates of users and of the default
// quota. quorate has no quotas for client ids or addresses, so a change of those is refused, and a query finds none.

import { invalid, type Quota, type QuotaChange, quotaRateMin } from '@quorate/protocol/private'
import type { AccessTable } from '../../access/table.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import type { UserAlteration } from '../../metadata/commands.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import { type AccessPlan, alterAccess, readAccess, statusAt, statusOf } from './access-change.ts'
import {
  certificateIdOf,
  creatingCertificate,
  hasCertificate,
  namedUser,
  quoted,
} from './principals.ts'
import type { KafkaAdapters } from './session.ts'

type Alteration = KafkaRequest<'AlterClientQuotas'>['entries'][number]
type Described = NonNullable<KafkaResponse<'DescribeClientQuotas'>['entries']>[number]

const rateNames = new Map<string, 'produceRate' | 'consumeRate'>([
  ['producer_byte_rate', 'produceRate'],
  ['consumer_byte_rate', 'consumeRate'],
])
/** Java's `Long.MAX_VALUE` as a double, which stands for no limit in Kafka. */
const unlimitedRate = 2 ** 63
const matchTypes = { exact: 0, default: 1, any: 2 }
const entityTypes = ['user', 'client-id', 'ip']

function described(entityName: string | null, quota: Quota | undefined): Described[] {
  const values = [...rateNames].flatMap(([key, name]) => {
    const rate = quota?.[name]
    return rate === undefined ? [] : { key, value: rate === 'unlimited' ? unlimitedRate : rate }
  })
  return values.length === 0 ? [] : [{ entity: [{ entityType: 'user', entityName }], values }]
}

function* describe(
  { users, defaultQuota }: AccessTable,
  { components, strict }: KafkaRequest<'DescribeClientQuotas'>,
): Steps<Described[]> {
  for (const { entityType, matchType, match } of components) {
    if (!entityTypes.includes(entityType))
      throw invalid(`the entity type ${quoted(entityType)} is unknown`)
    if (!Object.values(matchTypes).includes(matchType))
      throw invalid(`the match type ${matchType} is unknown`)
    if (matchType === matchTypes.exact && match === null)
      throw invalid('an exact match needs a name')
  }
  if (components.some(({ entityType }) => entityType !== 'user')) return []
  if (components.length > 1) throw invalid('the filter names the entity type user more than once')
  const [filter] = components
  if (filter === undefined && strict) return []
  if (filter?.matchType === matchTypes.default) return described(null, defaultQuota)
  const wanted = filter?.matchType === matchTypes.exact ? filter.match : null
  const certificate = certificateIdOf(wanted ?? '')
  const limited = [...users.values()].filter(({ quota }) => quota !== undefined)
  const entries = yield* mapInSteps(limited, (user) => {
    if (wanted === null) return described(creatingCertificate(user) ?? user.name, user.quota)
    const isNamed = user.name === wanted || hasCertificate(user, certificate)
    return isNamed ? described(wanted, user.quota) : []
  })
  return [...(wanted === null ? described(null, defaultQuota) : []), ...entries.flat()]
}

function* plan(entries: readonly Alteration[]): Steps<AccessPlan> {
  const users: UserAlteration[] = []
  let defaultQuota: QuotaChange | undefined
  for (const { entity, ops } of entries) {
    yield
    const name = userNameOf(entity)
    if (name === null) defaultQuota = { ...defaultQuota, ...changeOf(ops) }
    else users.push({ ...namedUser(name), quota: changeOf(ops) })
  }
  return { users, ...(defaultQuota && { defaultQuota }) }
}

/** Returns null for the default user. */
function userNameOf(entity: Alteration['entity']): string | null {
  const other = entity.find(({ entityType }) => entityType !== 'user')
  if (other !== undefined)
    throw invalid(
      `the entity type ${quoted(other.entityType)} is not supported, because quotas belong to users`,
    )
  const [user, ...more] = entity
  if (user === undefined || more.length > 0) throw invalid('an entity must name exactly one user')
  return user.entityName
}

function changeOf(ops: Alteration['ops']): QuotaChange {
  const change: { -readonly [Name in keyof QuotaChange]: QuotaChange[Name] } = {}
  for (const { key, value, remove } of ops) {
    const name = rateNames.get(key)
    if (name === undefined)
      throw invalid(
        `the quota ${quoted(key)} is not supported; use ${[...rateNames.keys()].join(' or ')}`,
      )
    if (name in change) throw invalid(`the quota ${key} is named more than once`)
    change[name] = remove ? 'default' : rateOf(key, value)
  }
  return change
}

function rateOf(key: string, value: number): number | 'unlimited' {
  if (value === unlimitedRate) return 'unlimited'
  if (Number.isSafeInteger(value) && value >= quotaRateMin) return value
  throw invalid(
    `${key} is ${value}, but must be a whole number from ${quotaRateMin} to ${Number.MAX_SAFE_INTEGER}`,
  )
}

export const clientQuotaAdapters = {
  *DescribeClientQuotas(exchange, request) {
    const outcome = yield* readAccess(exchange, (table) => describe(table, request))
    return { ...statusOf(outcome), entries: 'value' in outcome ? outcome.value : null }
  },

  *AlterClientQuotas(exchange, { entries, validateOnly }) {
    const status = statusOf(yield* alterAccess(exchange, () => plan(entries), validateOnly))
    return { entries: entries.map(({ entity }, index) => ({ ...statusAt(status, index), entity })) }
  },
} satisfies Partial<KafkaAdapters>
