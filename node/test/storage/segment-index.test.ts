// The sparse index of a segment, and the timestamps in it.
import { chunksOf, encodeBatch, readBatchHeader, stampBatch } from '@quorate/protocol'
import { expect, test } from 'vitest'
import { sizeLevel } from '../../src/limits/level.ts'
import { makeEntry } from '../../src/storage/log/entry-format.ts'
import { EntryType, type LogEntry } from '../../src/storage/log/log-entry.ts'
import { TimestampReader, unknownTimestamp } from '../../src/storage/log/record-timestamps.ts'
import { rowSpacingBytes, SegmentIndex } from '../../src/storage/log-files/segment-index.ts'
import type { ShardLogState } from '../../src/storage/shard-log/shard-log.ts'
import { timestampedBatch } from '../kafka/timestamp-rig.ts'
import { metadata, smallOptions, TestNode } from './harness.ts'

function entryWith(...pieces: Uint8Array[]): LogEntry {
  const byteLength = pieces.reduce((sum, piece) => sum + piece.byteLength, 0)
  return { type: EntryType.records, payload: { pieces, byteLength } } as unknown as LogEntry
}

test('the highest timestamp is found wherever a batch is split into pieces', () => {
  const batch = timestampedBatch({ timestamps: [5, 2 ** 50, 0, 7], valueBytes: 3, claimedMs: 7 })
  for (let at = 1; at + 2 < batch.length; at += 1) {
    const pieces = [batch.subarray(0, at), batch.subarray(at, at + 2), batch.subarray(at + 2)]
    expect(new TimestampReader().highestIn(entryWith(...pieces))).toBe(2 ** 50)
  }
  expect(new TimestampReader().highestIn(entryWith(batch.subarray(0, -1)))).toBe(unknownTimestamp)
})

test('batches that inflate enormously are left to the search, so that moves keep up', () => {
  const records = [{ key: null, value: new Uint8Array(400_000), timestampMs: 9 }]
  const fields = { producerId: -1, producerEpoch: -1, baseSequence: -1 }
  const { pieces } = chunksOf(encodeBatch(records, { ...fields, compression: 'zstd' }))
  const reader = new TimestampReader()
  const found = Array.from({ length: 100 }, () => reader.highestIn(entryWith(...pieces)))
  expect([found[0], found[50]]).toEqual([9, unknownTimestamp])
  expect(reader.inflatedBytes).toBeLessThan(6_000_000)
  expect(new TimestampReader(() => false).highestIn(entryWith(...pieces))).toBe(unknownTimestamp)
})

test('a move leaves compressed batches to the search once the WAL has half of its limit in bytes', () => {
  const batch = chunksOf(timestampedBatch({ timestamps: [9], compression: 'zstd' }))
  const isIndexed = (unmovedBytesMax: number): boolean => {
    const node = new TestNode('far-behind', { ...smallOptions, unmovedBytesMax }).open()
    const log = node.log()
    node.setTerm(1)
    // Each write takes whole blocks of the WAL, so these fill a few files, far fewer than `walFilesMax`.
    while (node.storage.metrics().walFiles < 4) {
      const payload = stampBatch(batch, log.endOffset, 1)
      const content = { type: EntryType.records, payload, recordsHeader: readBatchHeader(payload) }
      node.persist([
        makeEntry(log.pointAt(log.lastIndex)!, { term: 1, appendTimeMs: 1, ...content }),
      ])
    }
    log.commit(log.lastIndex)
    node.run(5000)
    expect(log.segments()).toHaveLength(1)
    return log.findSpan({ fromIndex: 1, fromOffset: 0, timestampMs: 10 }).span?.firstIndex !== 1
  }
  expect([isIndexed(10_000_000), isIndexed(10_000)]).toEqual([true, false])
})

test('an index that drops rows stays within its budget, and keeps the highest timestamps', () => {
  const previous = { index: 0, term: 1, chain: { high: 1, low: 2 } }
  const rows = Array.from({ length: 1000 }, (_, at) => {
    return {
      index: at + 1,
      position: 4096 + 100 * at,
      appendTimeMs: at,
      offsetBefore: at,
      previous,
    }
  })
  const timestamps = rows.map((_, at) => (at * 7919) % 1009)
  const run = { rows, maxTimestampsMs: [-Infinity, ...timestamps] }
  const spacingBytes = rowSpacingBytes(100_000, 50)
  const [loaded, thinned] = [new SegmentIndex(spacingBytes), new SegmentIndex()]
  loaded.extend(run)
  thinned.extend(run)
  thinned.thin(spacingBytes)
  for (const index of [loaded, thinned]) {
    expect(index.length).toBe(48)
    for (let at = 0; at < index.length; at += 1) {
      const span = timestamps.slice(index.row(at)!.offsetBefore, index.row(at + 1)?.offsetBefore)
      expect(index.cell(at, 'maxTimestampMs')).toBe(Math.max(...span))
    }
  }
})

test('a segment that grows in many small moves still gets its rows', () => {
  // Entries move whenever a WAL file is full, and a file holds less than the distance between two rows.
  const node = new TestNode('small-moves', { ...smallOptions, indexIntervalBytes: 30_000 }).open()
  for (let count = 1; count <= 100; count += 1) {
    node.append([900], 1)
    node.log().commit(count)
    node.run(50)
  }
  const { span } = node.log().findSpan({ fromIndex: 60, fromOffset: 0, timestampMs: 0 })
  expect(node.log().segments()).toHaveLength(1)
  expect(node.log().segments()[0]!.lastIndex).toBeGreaterThan(80)
  expect(span!.lastIndex - span!.firstIndex).toBeLessThan(32)
})

/** Returns a restarted node with one segment of 40 entries, each of which had a row when it was written. */
function restartedWith(
  indexRowsMax: number,
  before: (node: TestNode, entries: LogEntry[]) => void,
) {
  const node = new TestNode('restarted', { ...smallOptions, indexRowsMax }).open()
  node.storage.raiseLevel(sizeLevel)
  const entries = node.append(Array<number>(41).fill(1100), 1)
  node.log().roll(40)
  node.log().commit(41)
  node.run(500)
  before(node, entries)
  return node.crash('kill').open()
}

const rowsOf = (node: TestNode) => (node.log() as ShardLogState).segmentList[0]!.index

test('start-up keeps the indexes within `indexRowsMax`', () => {
  expect(rowsOf(restartedWith(4, () => {})).length).toBeLessThanOrEqual(5)
})

test('after a restart, an index keeps the rows around the holes that a repair has left', () => {
  const node = restartedWith(4, (node, entries) => {
    const { path, index } = (node.log() as ShardLogState).segmentList[0]!
    const first = index.row(0)!.position
    for (const lost of [5, 30]) {
      const position = first + (lost - 1) * entries[0]!.sizeBytes + 500
      node.disk.damage.apply({ kind: 'flip', path, at: position })
      expect(node.readSome(lost)).toBeInstanceOf(Error)
    }
    const hole = node.log().holes()[0]!
    node.storage.repair(metadata, hole, entries.slice(4, 5), () => {})
    node.run(500)
    expect(node.log().holes()).toMatchObject([{ firstIndex: 30, lastIndex: 30 }])
  })
  expect(node.readSome(31)).toMatchObject({ 0: { index: 31 } })
  expect(rowsOf(node).isPatched).toBe(true)
})
