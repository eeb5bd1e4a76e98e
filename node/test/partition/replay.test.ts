// A replica that has a long backlog of committed entries to apply, or receives a snapshot instead.
import { describe, expect, test, vi } from 'vitest'
import { topicConfig } from '../../src/metadata/topic-config.ts'
import { PartitionMachine } from '../../src/partition/machine/machine.ts'
import { sweptRowsMax } from '../../src/partition/parts/tabled-part.ts'
import { atLevel } from '../at-level.ts'
import { encodeSnapshot } from '../replication/whole-snapshot.ts'
import { batchWith, HeldRig, keyed } from './held-rig.ts'
import { Rig } from './partition-rig.ts'

test('a replay adds or removes only some thousand keys before it lets other work run', () => {
  const keys = 20_000
  const leader = new HeldRig().lead()
  const batch = batchWith('a')
  leader.topic = { config: { ...topicConfig({}), idempotencyWindowMs: 1000 } }
  for (let first = 0; first < keys; first += 250)
    leader.bundle(
      Array.from({ length: 250 }, (_, at) => ({ batch, idempotency: keyed(first + at) })),
    )
  leader.run(6500)

  const follower = new Rig([1, 2, 3])
  const { entries } = leader.fake.log
  follower.fake.log.entries = [...entries]
  follower.fake.hardState = { term: 1, votedFor: 0 }
  const waiting: (() => void)[] = []
  vi.spyOn(follower.shared.pacer, 'run').mockImplementation((step, later) => {
    waiting.push(() => later(step))
  })
  const previous = entries.at(-1)!
  follower.begin()
  follower.receive(2, { type: 'append', term: 1, previous, entries: [], commit: previous.index })
  const counts = [0, follower.shared.keyCapacity.used]
  for (const release of waiting) {
    release()
    follower.turn()
    counts.push(follower.shared.keyCapacity.used)
  }
  const changes = counts.slice(1).map((count, at) => Math.abs(count - counts[at]!))
  expect(Math.max(...counts)).toBeGreaterThan(keys - 2 * sweptRowsMax)
  expect(Math.max(...changes)).toBeLessThanOrEqual(2 * sweptRowsMax)
  expect([counts.at(-1), ...follower.failures]).toEqual([0])
})

describe('a replica on a node with millions of keys', () => {
  const ofOthers = 4_000_000

  /** Returns a follower that had one key, and has received the first chunk of a snapshot with three. */
  function receiving() {
    const leader = new HeldRig().lead()
    for (const key of [1, 2, 3, 4])
      leader.bundle([{ batch: batchWith('a'), idempotency: keyed(key) }])
    const { log } = leader.fake
    const machine = new PartitionMachine(topicConfig({}))
    for (const entry of log.entries.slice(0, -1)) machine.apply(entry)
    const mark = log.mark(machine.applied.index)
    const configuration = { voters: [1, 2, 3] }
    const state = Buffer.concat([...machine.freeze(atLevel()).pieces].map((each) => each.slice()))
    const bytes = encodeSnapshot({ mark, configuration, state }, (id) => `n${id}`)

    const rig = new Rig(configuration.voters).begin()
    rig.shared.keyCapacity.used += ofOthers
    const keys = (): number => rig.shared.keyCapacity.used - ofOthers
    const append = (after: number, commit: number): void => {
      const entries = log.entries.slice(after, commit)
      rig.receive(2, { type: 'append', term: 1, previous: log.mark(after), entries, commit })
      rig.settle()
    }
    const chunk = (offset: number, end?: number): void => {
      const [snapshot, totalBytes] = [{ ...mark, configuration }, bytes.byteLength]
      const data = bytes.subarray(offset, end)
      rig.receive(2, { type: 'snapshot', term: 1, snapshot, offset, totalBytes, data })
      rig.settle()
    }
    append(0, mark.index - 2)
    expect(keys()).toBe(1)
    chunk(0, 100)
    return { rig, keys, append, chunk, index: mark.index }
  }

  test('frees its own keys for a snapshot, and takes no checkpoint without them', () => {
    const { rig, keys, append, chunk, index } = receiving()
    const respond = vi.fn()
    rig.ref.send({ type: 'checkpoint', respond })
    rig.turn()
    // The freed key still counts, so that other partitions do not take the room that the snapshot needs.
    expect([keys(), rig.fake.saves.length, respond.mock.calls.length]).toEqual([1, 0, 1])
    chunk(100)
    append(index, index + 1)
    expect([keys(), ...rig.failures]).toEqual([4])
  })

  test('reloads its keys if it gets entries instead of the rest of the snapshot', () => {
    const { rig, keys, append, index } = receiving()
    append(index - 2, index)
    expect(rig.failures.splice(0)).toMatchObject([{ message: expect.stringContaining('reloads') }])
    rig.pass(100)
    rig.begin()
    append(index, index + 1)
    expect([keys(), ...rig.failures]).toEqual([4])
  })
})
