// A group's count of skipped records leaves out the offsets whose records compaction has removed.
import { apiSubject } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { jsonBytes } from '../handlers/fake-node.ts'
import { GroupRig, utf8 } from '../node/raw-member.ts'

test.each([false, true])(
  'a reset with keepMarks=%s counts only survivors as skipped',
  (keepMarks) => {
    const rig = new GroupRig({}, { topic: { cleanupPolicy: 'compact', segmentMs: 1000 } })
    rig.call('group-delete')
    rig.send(['a', ...Array<string>(50).fill('b')], { value: utf8('value') })
    rig.cluster.pass(20_000)
    rig.call('join', { topic: 'jobs' })
    const client = rig.any()
    const body = jsonBytes({ to: 'latest', keepMarks })
    const reply = client.wait(client.ask(apiSubject('group-reset', 'jobs', 'g'), body))
    expect(JSON.parse(reply.text).partitions).toMatchObject([{ skipped: 2 }])
    expect(rig.state.unhandled).toMatchObject({ skipped: 2 })
  },
)
