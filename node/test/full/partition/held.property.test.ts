import { chunksOf, emptyChunks, transactionId } from '@quorate/protocol'
import fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import { topicConfig } from '../../../src/metadata/topic-config.ts'
import { DueHeap } from '../../../src/partition/held/due-records.ts'
import { heldBytesOf } from '../../../src/partition/held/held-bytes.ts'
import type { HeldService } from '../../../src/partition/held/held-service.ts'
import { PartitionMachine } from '../../../src/partition/machine/machine.ts'
import { changesOf } from '../../../src/partition/parts/change-codec.ts'
import { heldDelays } from '../../../src/partition/parts/held-delays.ts'
import { PassedDeadlines } from '../../../src/partition/parts/passed-deadlines.ts'
import { MachineDisagreement } from '../../../src/replication/disagreement.ts'
import { encodeLogStart } from '../../../src/replication/log-start.ts'
import { makeEntry, verifyPayload } from '../../../src/storage/log/entry-format.ts'
import { EntryType } from '../../../src/storage/log/log-entry.ts'
import { batchWith, commit, HeldRig, half, hold, keyed, other } from '../../partition/held-rig.ts'
import { restore, stateOf } from '../../partition/states.ts'

const rule = topicConfig({})
const steps: ((rig: HeldRig, id: string, number: number) => unknown)[] = [
  (rig, id, number) => rig.transact(hold(id, `${id}/${number % 2}`, number % 2, 2)),
  (rig, id, number) => rig.transact(half(id, `${id}/half`, [number % 2])),
  (rig, id, number) => rig.transact(commit(id, `${id}/own`, number % 2 ? [other] : [])),
  (rig, id) => rig.transact({ ...commit(id, `${id}/own`), settle: () => 'lost' }),
  (rig, id) => rig.transact({ kind: 'release', id, byCoordinator: true }, { kind: 'release', id }),
  (rig, id) => rig.transact({ kind: 'drop', id }),
  (rig, id, count) =>
    rig.transact({
      kind: 'check',
      id,
      checks: { count, timeMs: 1, unanswered: count > 2, lastError: 'ü€' },
    }),
  (rig, _id, number) => rig.transact({ kind: 'cancel', number }),
  (rig, _id, number) =>
    rig.bundle([
      {
        batch: batchWith(`key ${number}`),
        idempotency: keyed(number),
        delay: number % 2 ? { afterMs: 900 } : undefined,
      },
    ]),
  (rig, _id, number) =>
    rig.bundle(
      Array.from({ length: 7 }, (_, at) => ({
        batch: batchWith(rig.id()),
        delay: { afterMs: 50 * at * number },
      })),
    ),
  (rig, id, number) =>
    rig.transact({
      ...hold(id, `${id}/${number % 2}`, number % 2, 2),
      delay: { dueMs: rig.host.wallMs() + 300 * number, timer: number < 4 ? 'a' : undefined },
    }),
  (rig) => rig.bundle([{ batch: batchWith(rig.id(), 'a'), delay: { afterMs: 900 }, timer: 'a' }]),
  (rig) => rig.asked.shift()?.answer('committed'),
  (rig, _id, number) => rig.run(200 * number),
]
const scripts = fc.array(fc.tuple(fc.nat(steps.length - 1), fc.nat(3), fc.nat(5)), {
  minLength: 20,
  maxLength: 50,
})

function replayed(rig: HeldRig, given = rule) {
  const machine = new PartitionMachine(given)
  for (const entry of rig.fake.log.entriesFrom(1)) machine.apply(entry)
  return machine
}

test('whatever is asked, nothing is readable twice or stays held, and every checkpoint is the whole state', () => {
  const property = fc.property(scripts, (script) => {
    const rig = new HeldRig().lead()
    const ids = [500, 1000, 2000, 300_000].map((timeoutMs) => rig.id(timeoutMs))
    for (const [step, id, number] of script) steps[step]!(rig, ids[id]!, number)
    for (const id of ids) rig.transact({ kind: 'drop', id })
    rig.run(2000)
    expect(rig.failures).toEqual([])
    expect([...new Set(rig.read())]).toEqual(rig.read())
    let machine = new PartitionMachine(rule)
    for (const entry of rig.fake.log.entriesFrom(1)) {
      expect(verifyPayload(entry)).toBeUndefined()
      machine.apply(entry)
      machine.part(heldDelays).checkInvariants()
      const state = stateOf(machine)
      expect(state.byteLength).toBe(machine.freeze({ has: () => true }).byteLength)
      machine = restore(PartitionMachine.reader(rule), state)
    }
    expect(stateOf(machine)).toEqual(stateOf(rig.led.leadership.machine))
    expect([heldBytesOf(machine), machine.part(heldDelays).byteLength]).toEqual([0, 0])
  })
  fc.assert(property, { numRuns: 60 })
})

test('a replica halts at a compound entry that comes twice, or is none', () => {
  const rig = new HeldRig().lead()
  const id = rig.id()
  rig.transact(half(id, 'a'))
  rig.transact({ kind: 'release', id })
  rig.transact({ ...commit(rig.id(), ''), batch: emptyChunks })
  rig.bundle([{ batch: batchWith('b'), delay: { afterMs: 9 } }])
  const entries = [...rig.fake.log.entriesFrom(2)]
  expect(entries).toHaveLength(4)
  const junk = [[1], [99, 0, 0, 0, 0, 0, 0, 0, 0], [0, 0, 0, 9, 0, 0, 0, 0]].map((bytes) =>
    chunksOf(Uint8Array.from(bytes)),
  )
  for (const payload of entries.map((entry) => entry.payload).concat(junk)) {
    const machine = replayed(rig)
    expect(() =>
      machine.apply(makeEntry(machine.applied, { ...entries.at(-1)!, payload })),
    ).toThrow(MachineDisagreement)
  }
})

test.each(['delay', 'half'])(
  'a %s is carried over the log start once, and none may pass it',
  (kind) => {
    const config = { retentionBytes: 65_536 }
    const rig = new HeldRig([1], config).lead()
    const id = rig.id()
    if (kind === 'half') rig.transact(half(id, 'held'))
    else rig.bundle([{ batch: batchWith('held'), delay: { afterMs: 60_000 } }])
    for (let count = 0; count < 8; count += 1) {
      rig.transact(commit(rig.id(), 'x'.repeat(17_000)))
      rig.fake.saved()
      rig.turn()
    }
    const early = replayed(rig, topicConfig(config))
    const fields = {
      term: 1,
      type: EntryType.logStart,
      appendTimeMs: early.lastAppendTimeMs,
      payload: encodeLogStart(early.rolls[0]!),
    }
    expect(() => early.apply(makeEntry(early.applied, fields))).toThrow(
      /log start \d+ would delete/,
    )
    rig.run(60_000)
    rig.transact({ kind: 'release', id })
    expect(rig.describe().startOffset).toBe(4)
    expect(rig.read(8)).toEqual(['held'])
    const changes = [...rig.fake.log.entriesFrom(1)]
      .filter(({ type }) => type === EntryType.compound)
      .flatMap(changesOf)
    expect(changes.filter((change) => change.kind === 'carry')).toHaveLength(1)
  },
)

test('the log start does not pass a delayed record whose commit overtakes its carry', () => {
  const rig = new HeldRig([1], { retentionBytes: 65_536 }).lead()
  const id = rig.id()
  rig.transact({ ...half(id, 'held'), delay: { dueMs: rig.host.wallMs() + 60_000 } })
  const { copies } = (rig.led as HeldService).carrier
  const add = copies.add.bind(copies)
  vi.spyOn(copies, 'add').mockImplementationOnce((name) => {
    add(name)
    rig.led.transact([{ kind: 'release', id }], () => {})
  })
  for (let count = 0; count < 8; count += 1) {
    rig.transact(commit(rig.id(), 'x'.repeat(17_000)))
    rig.fake.saved()
    rig.turn()
  }
  rig.run(61_000)
  expect([rig.failures, rig.describe().startOffset, rig.read(8)]).toEqual([[], 4, ['held']])
})

test('delayed records leave the heap by due time, then by number, also after moves', () => {
  fc.assert(
    fc.property(
      fc.array(fc.nat(20), { size: 'medium' }),
      fc.array(fc.tuple(fc.nat(30), fc.nat(20))),
      ([...times], moves) => {
        const heap = new DueHeap()
        for (const [number, dueMs] of [...times.entries()].reverse()) heap.add(number, dueMs)
        for (const [number, dueMs] of moves) {
          heap.move(number, dueMs)
          if (number < times.length) times[number] = dueMs
        }
        expect(heap.size).toBe(times.length)
        expect(times.map(() => heap.takeFirst())).toEqual(
          [...times.keys()].sort((one, two) => times[one]! - times[two]!),
        )
      },
    ),
  )
})

const idAt = (deadlineMs: number) => transactionId(deadlineMs, () => 0)

test('however the calendar moves, no deadline becomes less late, and little is remembered', () => {
  const moves = fc.array(fc.tuple(fc.nat(300), fc.boolean()), { minLength: 30, maxLength: 40 })
  const property = fc.property(moves, (all) => {
    const ids = all.map(([minute]) => idAt(60_000 * minute))
    let passed = PassedDeadlines.none
    for (const [at, [minute, expires]] of all.entries()) {
      const next = expires
        ? passed.after({ kind: 'expire', id: ids[at]! })
        : passed.at(60_000 * minute)
      expect(ids.filter((id) => next.lateMs(id) < passed.lateMs(id))).toEqual([])
      expect(next.spans.length).toBeLessThanOrEqual(8)
      passed = next
    }
  })
  fc.assert(property)
})

test('a month of daily transactions a year ahead, and a month after it, close no present deadline', () => {
  const dayMs = 86_400_000
  let passed = PassedDeadlines.none.at(1000 * dayMs)
  for (let day = 1; day < 60; day += 1) {
    passed = passed.at((1000 + day + (day < 30 ? 365 : 0)) * dayMs)
    expect(passed.has(idAt(passed.nowMs + 1))).toBe(false)
  }
})
