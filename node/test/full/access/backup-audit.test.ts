// Nobody can read through the backup verbs without an audit event, in whatever order they are called.

import { expect, test } from 'vitest'
import { RightsRig } from '../../access/rights-rig.ts'

const piece = { topicId: 0, partition: 0, part: 'entries', index: 1 }

test.each([
  ['backup-read', piece],
  ['backup-recent', { logs: [[0, 0, 1, null]], sizeBytes: 1024 }],
  ['backup-logs', { after: '0' }],
] as const)(
  '%s is audited without the first page of the list, once a minute for each connection',
  (verb, body) => {
    const rig = new RightsRig(1).lock()
    const user = rig.as(['backup cluster'])
    const read = (by = user): number => {
      expect(by.code(verb, body)).toBe('ok')
      return rig.audit('change', user, verb).length
    }
    expect([read(), read()]).toEqual([1, 1])
    expect(rig.audit('change', user, verb)).toMatchObject([
      { resource: 'backup, copy from this node', outcome: 'done' },
    ])
    expect(read(rig.connect(user.name, 'n1'))).toBe(2)
    rig.cluster.pass(60_000)
    expect(read()).toBe(3)
  },
)

test.each(['backup-logs', 'backup-cut'] as const)(
  'a connection that repeats %s every five seconds is audited once a minute',
  (verb) => {
    const rig = new RightsRig(1).lock()
    const user = rig.as(['backup cluster'])
    for (let round = 0; round < 30; round += 1) {
      expect(user.code(verb, {})).toBe('ok')
      rig.cluster.pass(5000)
    }
    expect(rig.audit('change', user, verb)).toHaveLength(3)
  },
)

test('a cut is audited although a failed or a different one was audited just before', () => {
  const rig = new RightsRig(1).lock()
  const user = rig.as(['backup cluster'])
  for (const body of [{ pauseMs: 1 }, {}, { partial: true }, {}]) user.code('backup-cut', body)
  expect(rig.audit('change', user, 'backup-cut')).toMatchObject([
    { resource: 'backup, cut', outcome: 'QUORATE_INVALID_REQUEST' },
    { resource: 'backup, cut', outcome: 'done' },
    { resource: 'backup, cut, partial', outcome: 'done' },
  ])
})
