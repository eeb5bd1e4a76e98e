// Tests passes that run concurrently with a read, with retention, with backpressure from storage or with a change
// of leader. Guarantee 83.
import { decodeBatch, splitBatches } from '@quorate/protocol'
import { expect, onTestFinished, test, vi } from 'vitest'
import { topicConfig } from '../../src/metadata/topic-config.ts'
import { KeyMap } from '../../src/partition/compaction/key-map.ts'
import { CompactionPass } from '../../src/partition/compaction/pass.ts'
import { planPass } from '../../src/partition/compaction/pass-plan.ts'
import type { PartitionMachine } from '../../src/partition/machine/machine.ts'
import type { Part, PartKind } from '../../src/partition/parts/part.ts'
import { waitFor } from '../../src/scheduling/task.ts'
import { ShardLogState } from '../../src/storage/shard-log/shard-log.ts'
import { Storage } from '../../src/storage/storage.ts'
import { fetchReply } from '../node/client.ts'
import { TableRig } from './table-rig.ts'

test.each([
  ['an original record', 1],
  ['a survivor', 10],
])('a fetch of %s is repeated if a pass deletes its segment meanwhile', (_, rounds) => {
  const rig = new TableRig()
  rig.write([['cold', 'stays']])
  rig.churn(rounds)
  const { client, cluster } = rig
  const { read } = ShardLogState.prototype
  let resume: (() => void) | undefined
  let failure: Error | undefined
  const reading = vi.spyOn(ShardLogState.prototype, 'read')
  onTestFinished(() => reading.mockRestore())
  reading.mockImplementationOnce(function (this: ShardLogState, from, limit, done) {
    resume = () =>
      read.call(this, from, limit, (error, ...rest) => {
        failure = error
        done(error, ...rest)
      })
  })
  const fetching = client.askFetch(rig.topicId, 0, 0)
  cluster.until('the fetch reads the log', () => resume !== undefined)
  rig.churn(15)
  resume!()
  const reply = fetchReply(client.wait(fetching))
  expect(failure).toMatchObject({ code: 'QUORATE_OFFSET_OUT_OF_RANGE' })
  expect(reply.error).toBeUndefined()
  expect(decodeBatch(splitBatches(reply.batches)[0]!.bytes)[0]!.offset).toBe(0)
})

test.each([
  ['QUORATE_OVERLOADED', 'continues at once', 100],
  ['QUORATE_DISK_FULL', 'starts again', 15_000],
] as const)(
  'while storage reports %s, a pass copies nothing, and then it %s',
  (refusal, _, withinMs) => {
    const rig = new TableRig(1, { segmentMs: 1000 })
    for (const value of ['old', 'new']) rig.write([['key', value]])
    const refusing = vi.spyOn(Storage.prototype, 'writable').mockReturnValue(refusal)
    onTestFinished(() => refusing.mockRestore())
    rig.cluster.pass(17_000)
    expect(rig.read()).toEqual(rig.written)
    refusing.mockRestore()
    rig.cluster.pass(withinMs)
    expect(rig.read()).toEqual(rig.latest())
  },
)

test('a pass ends with its leadership, and the same node can run the next one', () => {
  const rig = new TableRig(3)
  const { cluster } = rig
  const steps: string[] = []
  let resume: (() => void) | undefined
  const stalled = vi.spyOn(CompactionPass.prototype, 'extendMap')
  onTestFinished(() => stalled.mockRestore())
  stalled.mockImplementationOnce(function* () {
    try {
      yield* waitFor((done) => {
        resume = done
      })
      steps.push('continued')
    } finally {
      steps.push('ended')
    }
  })
  rig.churn(10)
  const leader = rig.state().node
  expect([stalled.mock.calls.length, steps]).toEqual([1, []])
  for (const other of cluster.names) if (other !== leader) cluster.network.cut(leader, other)
  cluster.pass(3000)
  resume!()
  cluster.network.healAll()
  cluster.until('the first leader leads again', () => rig.state().node === leader, 120_000)
  rig.churn(20)
  expect(steps).toEqual(['ended'])
  // An earlier leader can have removed only records of the first ten batches.
  expect(rig.read().length).toBeLessThan(200)
})

test('no pass covers only deleted records, whose segments retention may be removing', () => {
  const rollAt = (offset: number) => ({ index: offset, offset, logBytes: 1000 * offset })
  /** Plans a pass over two closed segments, the second of which a group still needs. */
  const planFrom = (readableFrom: number) => {
    const machine = {
      ...{ logStart: rollAt(0), rolls: [rollAt(10), rollAt(20)], readableFrom },
      part: (kind: PartKind<Part>) => kind.create(),
    } as unknown as PartitionMachine
    const config = topicConfig({ cleanupPolicy: 'compact,delete' })
    const facts = { machine, config, nowMs: undefined, logTimeMs: 0, pin: { offset: 10, by: 'g' } }
    const map = Object.assign(new KeyMap(readableFrom, 1 << 20), { to: 20 })
    return planPass(facts, map, rollAt(20))
  }
  expect(planFrom(9)).toEqual({ ranges: [], end: 10 })
  expect(planFrom(20)).toBeUndefined()
})
