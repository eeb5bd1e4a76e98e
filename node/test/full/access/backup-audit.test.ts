// Nobody can read through the backup verbs without an audit event, in whatever order they are called.

import { expect, test } from 'vitest'
import { RightsRig } from '../../access/rights-rig.ts'

const piece = { topicId: 0, partition: 0, part: 'entries', index: 1 }

test.each([
  ['backup-read', piece],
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
