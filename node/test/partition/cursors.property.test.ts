import { chunksOf, FieldReader, FieldWriter } from '@quorate/protocol'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import {
  afterKeepingReset,
  afterReset,
  afterUnparking,
  type Cursor,
  type CursorProgress,
  cursorAt,
  endingsOf,
  firstNeeded,
  neededBelow,
  overtaken,
  progressed,
} from '../../src/partition/cursors/cursor.ts'
import {
  byteLengthOf,
  CursorReader,
  rowCountOf,
  rowsOf,
} from '../../src/partition/cursors/cursor-rows.ts'
import { endingAt } from '../../src/partition/cursors/endings.ts'
import { errorText } from '../../src/partition/cursors/failures.ts'
import { OffsetSet, offsetsOf, rangesOf } from '../../src/partition/cursors/offset-set.ts'
import { pageOffsets } from '../../src/partition/cursors/spans.ts'
import { decodeCursorEntry, encodeCursorChange } from '../../src/partition/parts/cursor-entry.ts'

const span = 6 * pageOffsets
const nearEdge = fc
  .tuple(fc.nat(5), fc.integer({ min: -34, max: 34 }))
  .map(([page, by]) => Math.max(0, page * pageOffsets + by))
const offset = fc.oneof(
  fc.nat(span - 1),
  nearEdge,
  fc.nat(5).map((page) => page * pageOffsets),
)
const ranges = fc
  .uniqueArray(offset, { maxLength: 6 })
  .map((ends) => ends.sort((a, b) => a - b).slice(ends.length % 2))
const nothing: CursorProgress = {
  settled: [],
  deferred: [],
  failures: [],
  cuts: [],
  endedSessions: [],
}
const failure = fc.record(
  {
    offset,
    attempts: fc.nat(9),
    crashes: fc.nat(3),
    dead: fc.boolean(),
    timeMs: fc.nat(),
    error: fc.nat(150).map((number) => errorText(number === 0 ? '' : `größe ${number}`)),
  },
  { noNullPrototype: true },
)
const cut = fc.record({
  keyHash: fc.integer({ min: -2, max: 2 }),
  from: offset,
  to: offset,
  count: fc.nat(99),
})
const progress = fc.record({
  settled: ranges,
  deferred: ranges,
  failures: fc.array(failure, { maxLength: 90, size: 'max' }),
  cuts: fc.array(cut),
  endedSessions: fc.array(fc.string()),
})

function stored(cursor: Cursor): Uint8Array {
  const writer = new FieldWriter(64)
  for (const row of rowsOf(cursor)) row.write(writer)
  return writer.finish()
}

function restored(cursor: Cursor): Cursor {
  const [fields, reader] = [new FieldReader(stored(cursor)), new CursorReader()]
  return Array.from({ length: rowCountOf(cursor) }, () => reader.read(fields)).at(-1)!
}

describe('a set of offsets', () => {
  test('answers as one flag for each offset would, and older sets stay as they were', () => {
    fc.assert(
      fc.property(
        fc.constantFrom(0, 2 ** 40),
        offset,
        fc.array(ranges),
        fc.array(offset),
        (base, floor, added, asked) => {
          const steps = [
            { set: new OffsetSet(base + floor), flags: new Uint8Array(span + 1).fill(1, 0, floor) },
          ]
          for (const [turn, each] of added.entries()) {
            const call = turn % 3 === 1 ? 'without' : 'with'
            const flags = steps.at(-1)!.flags.slice()
            for (let at = 0; at < each.length; at += 2)
              flags.fill(call === 'with' ? 1 : 0, each[at], each[at + 1])
            steps.push({ set: steps.at(-1)!.set[call](each.map((end) => base + end)), flags })
          }
          for (const { set, flags } of steps) {
            const countBelow = (end: number) =>
              flags.subarray(0, end).reduce((sum, flag) => sum + flag, 0)
            expect([set.floor, set.end, set.size].map((value) => value - base)).toEqual([
              flags.indexOf(0),
              flags.lastIndexOf(1) + 1,
              countBelow(span),
            ])
            expect(asked.map((from) => set.nextMissing(base + from) - base)).toEqual(
              asked.map((from) => flags.indexOf(0, from)),
            )
            const [end = 0] = asked
            expect(set.missingBelow(base + end)).toBe(end - countBelow(end))
            const near = Array.from({ length: Math.min(end, 70) }, (_, at) => end - 1 - at)
            expect(set.gapsBetween(base + end - near.length, base + end)).toEqual(
              rangesOf(near.filter((each) => flags[each] === 0).map((each) => base + each)),
            )
          }
        },
      ),
      { numRuns: 300 },
    )
  })

  test('keeps one list entry for an open record, however many are settled behind it', () => {
    let set = new OffsetSet(7)
    for (let from = 8; from < 10_000_000; from += 9999) set = set.with([from, from + 9999])
    expect([set.floor, set.holes, set.spans.length]).toEqual([7, 1, 2])
    expect(set.with([7, 8]).spans).toEqual([])
  })
})

describe('a cursor', () => {
  test('goes on from a checkpoint exactly as it would have without one', () => {
    fc.assert(
      fc.property(fc.array(progress, { maxLength: 5 }), (steps) => {
        let [kept, read] = [cursorAt(3, 0, 1), cursorAt(3, 0, 1)]
        for (const step of steps) {
          kept = progressed(kept, step, 2)
          read = restored(progressed(read, step, 2))
          const bytes = stored(kept)
          expect(Buffer.compare(stored(read), bytes)).toBe(0)
          expect([byteLengthOf(kept), byteLengthOf(read)]).toEqual([bytes.length, bytes.length])
        }
      }),
    )
  })

  test('keeps its resets in a checkpoint', () => {
    const cursor = { ...cursorAt(3, 0, 1), resets: { count: 2, endOffset: 2 ** 40 } }
    expect(restored(cursor).resets).toEqual(cursor.resets)
    expect(stored(cursor)).toHaveLength(byteLengthOf(cursor))
  })

  test('needs nothing below where retention has overtaken it', () => {
    fc.assert(
      fc.property(progress, offset, (step, start) => {
        const before = progressed(cursorAt(3, 0, 1), step, 2)
        const after = overtaken(before, start, neededBelow(before, start))
        expect(firstNeeded(after)).toBeGreaterThanOrEqual(start)
        expect(after.lost + neededBelow(after, span)).toBe(neededBelow(before, span))
      }),
    )
  })

  test('keeps the error of every dead letter, and the latest 64 of the others', () => {
    const failures = Array.from({ length: 200 }, (_, at) => ({
      offset: at,
      attempts: 1,
      crashes: 0,
      dead: at < 100,
      timeMs: 1,
      error: errorText(`${at}`),
    }))
    const { all } = progressed(cursorAt(3, 0, 1), { ...nothing, failures }, 2).failures
    expect(all.map(({ error }) => error.text)).toEqual(
      failures.map((_, at) => (at < 100 || at >= 136 ? `${at}` : '')),
    )
  })
})

describe('a sparse cursor', () => {
  const sparse: Cursor = { ...cursorAt(3, 0, 1), isSparse: true }
  const settledExcept = (cursor: Cursor, open: readonly number[], end: number): Cursor => {
    const settled = new OffsetSet(0).with(rangesOf(open)).gapsBetween(0, end)
    return progressed(cursor, { ...nothing, settled }, 2)
  }

  // Guarantee 41.
  test.each([64, 4000, 10 ** 7])('takes 8 bytes for each unsettled record, %i apart', (apart) => {
    const settled = Array.from({ length: 2000 }, (_, at) => [at * apart + 1, (at + 1) * apart])
    const cursor = progressed(sparse, { ...nothing, settled: settled.flat() }, 2)
    expect(byteLengthOf(cursor)).toBeLessThan(8.1 * 2000 + 600)
    expect(cursor.passed.spans.length).toBeLessThan(20)
    expect(restored(cursor).passed.gapsBetween(0, 2000 * apart)).toEqual(
      settled.flatMap(([from]) => [from! - 1, from!]),
    )
  })

  test('has the same bytes however its changes were divided, and with or without a checkpoint', () => {
    const scattered = fc.array(fc.noBias(fc.nat(span - 1)), { maxLength: 500, size: 'max' })
    fc.assert(
      fc.property(scattered, scattered, fc.boolean(), (open, settledLater, isSparse) => {
        const start = { ...sparse, isSparse }
        const direct = settledExcept(start, open, span)
        const later = rangesOf(settledLater.filter((each) => !open.includes(each)))
        const first = settledExcept(start, [...open, ...settledLater], span)
        for (const each of [first, restored(first)]) {
          const stepwise = progressed(each, { ...nothing, settled: later }, 2)
          expect(Buffer.compare(stored(stepwise), stored(direct))).toBe(0)
          expect(byteLengthOf(stepwise)).toBe(stored(direct).length)
        }
      }),
      { numRuns: 30 },
    )
  })

  test('is the only kind that lists offsets, because older nodes compute the same size', () => {
    const open = [5, 3 * pageOffsets + 5]
    const hex = (cursor: Cursor) => Buffer.from(stored(cursor)).toString('hex')
    // Two bitmaps, two runs of full pages, and the cursor's own row.
    expect(stored(settledExcept(cursorAt(3, 0, 1), open, span))).toHaveLength(2 * 521 + 2 * 17 + 33)
    const rows =
      '0f 0000000000000000 0e02 0000000000000005 0000000000003005 01 0000000000000000 0000000000006000 00'
    expect(hex(settledExcept(sparse, open, span)).slice(0, -64)).toBe(rows.replaceAll(' ', ''))
  })
})

describe('a cursor that counts', () => {
  const fresh = cursorAt(3, 0, 1)
  const counting: Cursor = { ...fresh, endings: endingsOf(fresh) }

  test('keeps its counts, reasons, and displaced and replayed records in a checkpoint', () => {
    fc.assert(
      fc.property(ranges, ranges, ranges, offset, (filtered, displaced, replayed, to) => {
        const ended = progressed(counting, { ...nothing, ended: { filtered, displaced } }, 2)
        const cursor = afterUnparking(ended, replayed, true)
        for (const each of [
          cursor,
          overtaken(cursor, to, 7),
          afterReset(cursor, to, span),
          afterKeepingReset(cursor, to, span),
        ]) {
          expect(restored(each)).toEqual(each)
          expect(stored(each)).toHaveLength(byteLengthOf(each))
        }
      }),
      { numRuns: 15 },
    )
  })

  // Guarantee 59.
  test('forgets old reasons within a bound, and never takes a forgotten record for acknowledged', () => {
    const pages = 3 * limits.markedSpansMax
    const expired = rangesOf(Array.from({ length: pages }, (_, page) => page * pageOffsets + 5))
    const ended = progressed(counting, { ...nothing, ended: { expired } }, 2)
    const all = progressed(ended, { ...nothing, settled: [0, pages * pageOffsets] }, 2)
    const endings = endingsOf(all)
    const states = [...offsetsOf(expired)].map((each) => endingAt(endings, each))
    expect(states).toEqual(
      states.map((_, at) => (at < pages - limits.markedSpansMax ? 'unknown' : 'expired')),
    )
    expect([endings.counts.expired, endingAt(endings, expired.at(-1)!)]).toEqual([pages, 'settled'])
    expect(byteLengthOf(all)).toBeLessThan(540 * limits.markedSpansMax)
  })
})

describe('a cursor entry', () => {
  test('is read as it was written', () => {
    fc.assert(
      fc.property(progress, fc.maxSafeNat(), (step, large) => {
        const changes = [
          { kind: 'progress', groupId: 9, ...step },
          { kind: 'start', groupId: large, offset: large },
          { kind: 'reset', groupId: 1, offset: large },
          { kind: 'reset', groupId: 1, offset: large, keepsSetAside: true },
          { kind: 'reset', groupId: 1, offset: large, keepsMarks: true, keepsSetAside: true },
          { kind: 'reset', groupId: 1, offset: 5, keepsSetAside: true, skippedMax: large },
          {
            kind: 'reset',
            groupId: 1,
            offset: 5,
            keepsMarks: true,
            keepsSetAside: true,
            skippedMax: 0,
          },
          { kind: 'seen', groupId: 1 },
          { kind: 'overtake', groupId: 1, offset: 5, lost: large },
          { kind: 'drop', groupId: 1 },
          { kind: 'sparse', groupId: 1 },
          {
            kind: 'progress',
            groupId: 9,
            ...step,
            ended: { expired: step.settled, displaced: [1, 2] },
          },
          { kind: 'count', groupId: 1, offset: large },
          { kind: 'discard', groupId: 1, ranges: step.settled },
          { kind: 'discard', groupId: 1, ranges: step.settled, reason: 'skipped' },
          { kind: 'lose-letters', groupId: 0, offset: large },
        ] as const
        expect(decodeCursorEntry(chunksOf(...changes.map(encodeCursorChange)))).toEqual(changes)
      }),
      { numRuns: 30 },
    )
  })

  test('has these bytes for ever', () => {
    const failures = [
      { offset: 4, attempts: 2, crashes: 1, dead: true, timeMs: 9, error: errorText('e') },
    ]
    const bytes = encodeCursorChange({
      ...nothing,
      kind: 'progress',
      groupId: 300,
      settled: [1, 2, 5, 9],
      failures,
    })
    const ofFailure = '0000000000000004 00000002 01 01 0000000000000009 0000 0000'
    expect(Buffer.from(bytes).toString('hex')).toBe(
      `01 ac02 02 02 0704 00 01 000165 01 ${ofFailure} 00 00`.replaceAll(' ', ''),
    )
  })

  test('takes less than a byte for a record when every second one is settled at random', () => {
    const offsets = fc
      .sample(fc.noBias(fc.boolean()), 10_000)
      .flatMap((is, at) => (is ? [1e9 + at] : []))
    const bytes = encodeCursorChange({
      ...nothing,
      kind: 'progress',
      groupId: 1,
      settled: rangesOf(offsets),
    })
    expect(bytes.length).toBeLessThan(offsets.length)
  })
})
