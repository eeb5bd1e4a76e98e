// The option `byTimestamp` of the native operations, at a node.
import { apiSubject, type Verb } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { jsonBytes } from '../handlers/fake-node.ts'
import { TimestampRig } from './timestamp-rig.ts'

const at = { timeMs: 4000, byTimestamp: true }

function ask({ native }: TimestampRig, verb: Verb, body: object, topic?: string, group?: string) {
  return native.wait(native.ask(apiSubject(verb, topic, group), jsonBytes(body))).text
}

test('read starts at the first record with the timestamp, and says that it has done so', () => {
  const rig = new TimestampRig()
  rig.write({ timestamps: [1000, 5000, 2000] })
  expect(rig.native.call('read', 't', at)).toMatchObject({
    records: [{ offset: 1 }, { offset: 2 }],
    byTimestamp: true,
  })
  expect(rig.native.call('read', 't', { ...at, order: 'newest' }).records).toMatchObject([
    { offset: 0 },
  ])
  expect(rig.native.call('read', 't', { timeMs: 4000 }).records).toHaveLength(3)
})

test('every operation refuses the option below feature level 8', () => {
  const rig = new TimestampRig({}, { level: 7, levelMax: 7 })
  const selection = { partition: 0, call: 'c', sinceMs: 1, byTimestamp: true }
  const answers = [
    ask(rig, 'read', at, 't'),
    ask(rig, 'offsets', { partition: 0, at }, 't'),
    ask(rig, 'join', { topic: 't', from: at }, undefined, 'g'),
    ask(rig, 'group-reset', { to: at }, 't', 'g'),
    ask(rig, 'group-park', selection, 't', 'g'),
  ]
  for (const answer of answers) expect(answer).toMatch(/QUORATE_UNSUPPORTED.*byTimestamp/)
})

test('a group can start at a timestamp among compacted records', () => {
  const rig = new TimestampRig({ cleanupPolicy: 'compact' })
  rig.write({ timestamps: [5000], keyOf: () => 'old' })
  for (let round = 0; round < 12; round += 1)
    rig.write({ timestamps: [round], valueBytes: 8000, keyOf: () => 'hot' })
  rig.cluster.pass(12_000)
  rig.write({ timestamps: [6000], keyOf: () => 'new' })
  const startOf = (group: string, timeMs: number) => {
    ask(rig, 'join', { topic: 't', from: { ...at, timeMs } }, undefined, group)
    return JSON.parse(ask(rig, 'group-describe', {}, undefined, group)).topics[0].partitions[0]
      .offset
  }
  expect([startOf('among', 5000), startOf('after', 5001)]).toEqual([0, 13])
})
