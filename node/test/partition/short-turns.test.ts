// Delivery whose time is used up whenever it reads the clock, as it is when a filter examines many headers.
import { noProbe } from '@quorate/actors'
import { encodeBatch } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { GroupRig, noProducer, offsetsOf, utf8 } from '../node/raw-member.ts'

const probe = () => ({ ...noProbe, provoke: (site: string) => site === 'delivery.turn-short' })

test.each(['key', 'partition', 'none'] as const)(
  'a group ordered by %s gets exactly the records that its changed filter matches',
  (orderBy) => {
    const settings = { orderBy, retry: { attempts: 9, backoffMs: [200] } }
    const rig = new GroupRig(settings, { probe })
    const kinds = [...'xxyxyyxyxxxyyyxy']
    const records = kinds.map((kind, at) => ({
      key: utf8(`${at % 5}`),
      value: null,
      timestampMs: 1,
      headers: [{ key: 'kind', value: utf8(kind) }],
    }))
    rig.write(encodeBatch(records, noProducer))
    const member = rig.member()
    member.credit.records = 3
    const failed = member.take()
    expect(failed).toHaveLength(3)
    rig.call('join', { topic: 'jobs', ...settings, filter: { kind: 'y' } })
    member.settle(failed, { kind: 'fail' })
    const taken = member.drain()
    rig.cluster.pass(500)
    const offsets = offsetsOf([...taken, ...member.drain()]).toSorted((one, other) => one - other)
    expect(offsets).toEqual(kinds.flatMap((kind, at) => (kind === 'y' ? [at] : [])))
    expect(rig.cluster.defects).toEqual([])
  },
)

test.each([
  ['one small batch', 1, 10],
  ['64 KiB of one batch', 4, 40_000],
] as const)('a turn whose time is up has handed out at most %s', (_what, count, valueBytes) => {
  const rig = new GroupRig({ orderBy: 'none' }, { probe })
  const keys = Array(count).fill(null)
  for (let batch = 0; batch < 3; batch += 1) rig.send(keys, { value: new Uint8Array(valueBytes) })
  const member = rig.member()
  const first = member.take()
  expect(first).toHaveLength(Math.min(count, 2))
  expect(first.length + member.drain().length).toBe(3 * count)
})
