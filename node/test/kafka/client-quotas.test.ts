// Reads and changes the quotas of users through Kafka's calls.
import { afterAll, beforeAll, expect, test } from 'vitest'
import { RightsRig } from '../access/rights-rig.ts'
import { AccessClient } from './access-rig.ts'
import { errorIn } from './topics-rig.ts'

let rig: RightsRig
let admin: AccessClient

beforeAll(() => {
  rig = new RightsRig(1, { kafka: true }).lock()
  admin = AccessClient.as(rig, rig.addUser(['admin']))
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

/** Returns each quota as its entity, key and value. */
function described(matchType: number, match: string | null = null, entityType = 'user'): string[] {
  const components = [{ entityType, matchType, match }]
  return admin
    .request('DescribeClientQuotas', { components, strict: true })
    .entries!.flatMap(({ entity, values }) =>
      values.map(({ key, value }) => `${entity[0]!.entityName} ${key} ${value}`),
    )
}

test('the byte rates of a user and of the default user are those of quorate, and other limits stay', () => {
  const name = rig.addUser([])
  rig.owner.call('user-set', { name, quota: { maxConnections: 5, consumeRate: 'unlimited' } })
  admin.setQuotas(name, { producer_byte_rate: 2048 })
  admin.setQuotas(null, { consumer_byte_rate: 1e9 })
  expect(rig.owner.call('user-list', { name })).toMatchObject({
    defaultQuota: { consumeRate: 1e9 },
    users: [{ quota: { produceRate: 2048, consumeRate: 'unlimited', maxConnections: 5 } }],
  })
  const own = [`${name} producer_byte_rate 2048`, `${name} consumer_byte_rate ${2 ** 63}`]
  const defaults = ['null consumer_byte_rate 1000000000']
  expect([described(0, name), described(1), described(2)]).toEqual([
    own,
    defaults,
    [...defaults, ...own],
  ])
  expect(described(2, null, 'client-id')).toEqual([])

  admin.setQuotas(name, { producer_byte_rate: null, consumer_byte_rate: null })
  admin.setQuotas(null, { consumer_byte_rate: null })
  expect(described(2)).toEqual([])
  expect(rig.owner.call('user-list', { name }).users[0].quota).toEqual({ maxConnections: 5 })
})

test.for(['early', 'CN=shop,O=Acme'])(
  'a quota for the unknown user %s reads back, and leaves nothing behind',
  (name) => {
    const before = rig.owner.call('user-list')
    admin.setQuotas(name, { producer_byte_rate: 4096 })
    for (const found of [described(0, name), described(2)])
      expect(found).toEqual([`${name} producer_byte_rate 4096`])
    admin.setQuotas(name, { producer_byte_rate: null })
    expect(rig.owner.call('user-list')).toEqual(before)
  },
)

test('validateOnly checks a change without making it', () => {
  expect(errorIn(admin.setQuotas('dry', { producer_byte_rate: 4096 }, true))).toBe('NONE')
  expect(errorIn(admin.setQuotas('dry', { producer_byte_rate: 1 }, true))).toBe('INVALID_REQUEST')
  expect(described(2)).toEqual([])
})

const user = { entityType: 'user', entityName: 'shop' }
const rate = { key: 'producer_byte_rate', value: 4096, remove: false }

test.for<[string, object]>([
  ['"client-id"', { entity: [user, { entityType: 'client-id', entityName: 'app' }] }],
  ['"ip"', { entity: [{ entityType: 'ip', entityName: null }] }],
  ['exactly one user', { entity: [] }],
  ['"request_percentage"', { ops: [rate, { ...rate, key: 'request_percentage' }] }],
  ['more than once', { ops: [rate, rate] }],
  ['is 1023', { ops: [{ ...rate, value: 1023 }] }],
  ['is 2048.5', { ops: [{ ...rate, value: 2048.5 }] }],
  ['is NaN', { ops: [{ ...rate, value: Number.NaN }] }],
])('a request is refused as a whole, and its error says %s', ([words, change]) => {
  const valid = { entity: [{ ...user, entityName: null }], ops: [rate] }
  const entries = [valid, { entity: [user], ops: [rate], ...change }]
  const refusal = { errorCode: 42, errorMessage: expect.stringContaining(words) }
  expect(
    admin.request('AlterClientQuotas', { entries, validateOnly: false }).entries,
  ).toMatchObject([refusal, refusal])
  expect(described(2)).toEqual([])
})
