// The restore entry in the pure state machine. full/backup/gaps.test.ts uses restored clusters.
import { chunksOf, joinChunks } from '@quorate/protocol'
import { OffsetGaps } from '@quorate/protocol/private'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  afterReset,
  afterRestore,
  checkCursor,
  cursorAt,
  firstOpen,
  neededBelow,
  openBelow,
  passedEnd,
  progressed,
} from '../../src/partition/cursors/cursor.ts'
import { OffsetSet, rangesOf } from '../../src/partition/cursors/offset-set.ts'
import { PartitionMachine } from '../../src/partition/machine/machine.ts'
import { encodeCursorChange } from '../../src/partition/parts/cursor-entry.ts'
import { cursors } from '../../src/partition/parts/cursors.ts'
import { delays } from '../../src/partition/parts/delays.ts'
import { producers } from '../../src/partition/parts/producers.ts'
import { restoreEntries } from '../../src/partition/restore/restore-entries.ts'
import { EntryRun } from '../../src/replication/entry-run.ts'
import { verifyEntry } from '../../src/storage/log/entry-format.ts'
import { EntryType } from '../../src/storage/log/log-entry.ts'
import { headerOf, LogBuilder } from './log-builder.ts'

const [hourMs, yearMs] = [3_600_000, 365 * 86_400_000]
const rule = { segmentBytes: 2 ** 20, segmentMs: hourMs }
const topic = { id: 5, name: 'jobs', createdAtMs: 1_000_000 }
const sender = { producerId: 7, epoch: 0, sequence: 0, count: 5 }
const nothing = { settled: [], deferred: [], failures: [], cuts: [], endedSessions: [] }

/** Returns a machine with five records, and the group 9 at offset 2. */
function backedUp(): PartitionMachine {
  const machine = new PartitionMachine(rule)
  machine.apply(new LogBuilder().records(sender))
  const start = chunksOf(encodeCursorChange({ kind: 'start', groupId: 9, offset: 2 }))
  machine.apply(new EntryRun(machine.applied, 1, topic.createdAtMs).add(EntryType.cursor, start))
  return machine
}

function entriesAt(machine: PartitionMachine, ageMs: number) {
  const times = { restoreTimeMs: topic.createdAtMs + ageMs, cutTimeMs: machine.lastAppendTimeMs }
  return restoreEntries(machine, { topic, partition: 0, ...times })
}

function restore(machine: PartitionMachine, ageMs: number): PartitionMachine {
  for (const entry of entriesAt(machine, ageMs)) {
    expect(verifyEntry(machine.applied, entry)).toBeUndefined()
    machine.apply(entry)
  }
  return machine
}

function bytesOf(machine: PartitionMachine): Uint8Array {
  return joinChunks(chunksOf(...machine.freeze({ has: () => true }).pieces))
}

// Guarantee 13.
test('a restore advances offsets, the numbers of delayed records and the term', () => {
  const machine = restore(backedUp(), 100 * yearMs)
  const offset = 1000 * (100 * yearMs + hourMs)
  expect(machine.gaps.all).toEqual([{ from: 5, to: offset }])
  expect([machine.nextOffset, machine.part(delays).nextNumber]).toEqual([offset, offset])
  expect(machine.applied.term).toBe(100_001)
})

test('the time since the backup ages no record, producer or group', () => {
  const machine = backedUp()
  const restoreTimeMs = topic.createdAtMs + yearMs
  const restore = { topic, partition: 0, restoreTimeMs, cutTimeMs: topic.createdAtMs + 500 }
  for (const entry of restoreEntries(machine, restore)) machine.apply(entry)
  expect(machine.lastRecordsTimeMs).toBe(restoreTimeMs - 500)
  expect(machine.part(cursors).get(9)!.seenMs).toBe(restoreTimeMs - 500)
  expect(machine.part(producers).judge(headerOf(sender), restoreTimeMs).kind).toBe('duplicate')
})

test('a restore whose offset would not increase, or would be too large, is refused', () => {
  const restored = restore(backedUp(), yearMs)
  expect(() => entriesAt(restored, yearMs)).toThrow(/jobs\/0.* is not above .*check the clock/)
  expect(() => entriesAt(backedUp(), -hourMs)).toThrow('is not above 5')
  expect(() => entriesAt(backedUp(), 130 * yearMs)).toThrow('is too large')
})

test('a replica halts at a restore entry whose header has another offset', () => {
  const machine = backedUp()
  const [entry] = entriesAt(machine, yearMs)
  expect(() => machine.apply({ ...entry!, baseOffset: 6, nextOffset: 6 })).toThrow('does not match')
})

test('a checkpoint keeps the gaps of repeated restores, for the partition and its cursors', () => {
  const machine = restore(restore(backedUp(), yearMs), 2 * yearMs)
  const reader = PartitionMachine.reader(rule)
  reader.read(bytesOf(machine))
  const read = reader.finish()
  expect(read.gaps.all).toHaveLength(2)
  expect([read.gaps, read.part(cursors).all()]).toEqual([machine.gaps, machine.part(cursors).all()])
  expect(openBelow(read.part(cursors).get(9)!, read.nextOffset)).toBe(3)
  expect(bytesOf(restore(read, 3 * yearMs))).toEqual(bytesOf(restore(machine, 3 * yearMs)))
})

test('a cursor counts and moves as it would if the gaps did not exist', () => {
  const lengths = fc.constantFrom(1, 4095, 4096, 10 ** 15)
  const positions = fc.nat(12)
  fc.assert(
    fc.property(lengths, positions, fc.array(fc.nat(11)), positions, (length, from, acks, to) => {
      const gaps = new OffsetGaps([{ from, to: from + length }])
      const shifted = (offset: number) => (offset < from ? offset : offset + length)
      const settle = (cursor: typeof plain, offsets: number[]) =>
        progressed(cursor, { ...nothing, settled: rangesOf(offsets) }, 0)
      const plain: ReturnType<typeof cursorAt> = settle(cursorAt(1, 0, 0), acks)
      const gapped = settle(afterRestore(cursorAt(1, 0, 0), gaps), acks.map(shifted))
      checkCursor(gapped)
      expect(firstOpen(gapped)).toBe(shifted(firstOpen(plain)))
      expect(neededBelow(gapped, shifted(to))).toBe(neededBelow(plain, to))
      expect(gaps.recordsBetween(0, passedEnd(gapped))).toBe(passedEnd(plain))
      const reset = afterReset(gapped, shifted(to), shifted(12))
      checkCursor(reset)
      expect(openBelow(reset, shifted(12))).toBe(12 - to)
      expect(reset.resets.count).toBe(1000 * afterReset(plain, to, 12).resets.count)
    }),
  )
})

test('a set of offsets finds its highest one below any offset', () => {
  const offsets = fc.array(fc.nat(13_000), { maxLength: 6 })
  fc.assert(
    fc.property(fc.nat(9000), offsets, fc.nat(14_000), (floor, added, limit) => {
      const set = new OffsetSet(floor).with(rangesOf(added))
      const ends = added.filter((offset) => offset < limit).map((offset) => offset + 1)
      expect(set.endBelow(limit)).toBe(Math.max(Math.min(floor, limit), ...ends))
    }),
  )
})
