// The search by record timestamp, through ListOffsets: its answers, and how much it reads.
import { simulatedEpochMs } from '@quorate/actors/testing'
import { dataFolder } from '@quorate/laboratory/simulator/cluster/simulated-node'
import { damageableFiles } from '@quorate/laboratory/simulator/devices/damageable-files'
import type { DiskDamage } from '@quorate/laboratory/simulator/devices/simulated-damage'
import { apiSubject, batchHeaderBytes, chunksOf, encodeWriteRequest } from '@quorate/protocol'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { restore, salvageAll } from '../../../../backup/test/restore-rig.ts'
import { kafkaBatch, withAttributes } from '../../kafka/batches.ts'
import { KafkaTestClient } from '../../kafka/support.ts'
import { expectedAt, nothing, TimestampRig, timestampedBatch } from '../../kafka/timestamp-rig.ts'

const timestamp = fc.oneof(
  fc.nat(40),
  fc.nat(4 * simulatedEpochMs),
  fc.integer({ min: simulatedEpochMs - 5000, max: simulatedEpochMs + 50_000 }),
)
const batch = fc.record({
  timestamps: fc.array(timestamp, { minLength: 1, maxLength: 8 }),
  compression: fc.constantFrom(...(['none', 'gzip', 'zstd', 'snappy', 'lz4'] as const)),
  claimedMs: fc.option(fc.oneof(fc.constant(-1), timestamp), { nil: undefined, freq: 2 }),
  valueBytes: fc.integer({ min: 0, max: 900 }),
})
const step = fc.record({
  batches: fc.array(batch, { minLength: 3, maxLength: 14 }),
  event: fc.constantFrom('none', 'wait', 'wait', 'restart', 'delete', 'delay'),
  share: fc.nat(99),
})
const history = fc.record({
  topic: fc.constantFrom({}, { cleanupPolicy: 'compact' }, { retentionBytes: 65_536 }),
  level: fc.constantFrom(7, 8),
  indexRowsMax: fc.constantFrom(8, 1e6),
  steps: fc.array(step, { minLength: 4, maxLength: 6 }),
})

const numRuns = Number(process.env['FUZZ_RUNS'] ?? 8)

test('ListOffsets agrees with a walk over all records', { timeout: numRuns * 5000 }, () => {
  const property = fc.property(history, ({ topic, level, indexRowsMax, steps }) => {
    const rig = new TimestampRig(topic, { level, levelMax: level, indexRowsMax })
    let written = 0
    for (const { batches, event, share } of steps) {
      const keyOf = (): string => `${written++ % 3 === 0 ? written : written % 7}`
      for (const wish of batches) rig.write({ ...wish, keyOf })
      if (event === 'delay') {
        const { native } = rig
        const headers = { 'q-delay': '1s', 'q-key': 'late' }
        native.wait(native.ask('$Q.1.send.t', chunksOf(Buffer.from('late')), headers))
      }
      if (event === 'delete')
        rig.kafka.deleteRecords('t', Math.floor((rig.at(-1).offset * share) / 100))
      if (event === 'restart') rig.restart()
      // Compaction and retention must have come to rest, or the model would be out of date.
      if (event !== 'none' || Object.keys(topic).length > 0) rig.cluster.pass(12_000)
      const records = rig.records()
      const times = records.filter((_, at) => at % 9 === share % 9).map((each) => each.timestamp)
      const highest = expectedAt(records, -3).timestamp
      for (const at of [-3, 0, highest + 1, ...times, ...times.map((ms) => ms + 1), -3])
        expect(rig.at(at), `at ${at}`).toEqual(expectedAt(records, at))
    }
  })
  fc.assert(property, { numRuns })
})

/** Writes 1.2 MB in 300 batches. The record at each offset has the timestamp 1000 + offset. */
function fill(rig: TimestampRig, wish: object = {}): void {
  for (let first = 1000; first < 2200; first += 4) {
    const timestamps = [first, first + 1, first + 2, first + 3]
    rig.write({ timestamps, valueBytes: 1000, keyOf: (at) => `${first + at}`, ...wish })
  }
  rig.cluster.pass(12_000)
}

/** Each search that finds a record reads its span, or the whole entry with its range of survivors. */
const fewBytes = 250_000

function searchBytes(rig: TimestampRig): number {
  return rig.bytesReadBy(() => {
    expect(rig.at(2101)).toEqual({ offset: 1101, timestamp: 2101 })
    expect(rig.at(-3)).toEqual({ offset: 1199, timestamp: 2199 })
    expect(rig.at(2200)).toEqual(nothing)
  })
}

test.each([{}, { compression: 'lz4', claimedMs: -1 }, { compression: 'zstd', claimedMs: 1000 }])(
  'the first search after a restart does not read the records that it passes: %j',
  (wish) => {
    const rig = new TimestampRig()
    fill(rig, wish)
    rig.restart()
    expect(searchBytes(rig)).toBeLessThan(fewBytes)
  },
)

test('segments from below level 8 are read only once, and later ones not at all', () => {
  const rig = new TimestampRig({}, { level: 7, levelMax: 7 })
  fill(rig)
  rig.restart({ levelMax: 8 })
  expect(searchBytes(rig)).toBeGreaterThan(1_000_000)
  expect(searchBytes(rig)).toBeLessThan(fewBytes)
  rig.kafka.deleteRecords('t', 1200)
  fill(rig)
  rig.restart({ levelMax: 8 })
  expect(rig.bytesReadBy(() => expect(rig.at(2101).offset).toBe(2301))).toBeLessThan(fewBytes)
})

test.each([7, 8])('the survivors of compaction are indexed too, at level %i', (level) => {
  const rig = new TimestampRig({ cleanupPolicy: 'compact' }, { level, levelMax: level })
  fill(rig)
  for (let round = 0; round < 400; round += 1)
    rig.write({ timestamps: [5], valueBytes: 8000, keyOf: () => 'hot' })
  rig.cluster.pass(30_000)
  rig.restart()
  const [replica] = rig.native.call('describe', 't').partitionStates[0].replicas
  expect(replica.logStart).toBeGreaterThan(300)
  expect(searchBytes(rig) < fewBytes).toBe(level === 8)
  expect(searchBytes(rig)).toBeLessThan(fewBytes)
})

test('a restore indexes its segments, and a search passes its gap', () => {
  const rig = new TimestampRig()
  fill(rig)
  rig.cluster.stop('n1')
  restore(rig.cluster, salvageAll(rig.cluster), 1)
  rig.restart()
  expect(searchBytes(rig)).toBeLessThan(fewBytes)
  rig.write({ timestamps: [7, 3000] })
  const last = rig.at(-1).offset - 1
  expect(last).toBeGreaterThan(1e9)
  for (const at of [2200, -3]) expect(rig.at(at)).toEqual({ offset: last, timestamp: 3000 })
})

test.each<[string, (path: string) => DiskDamage]>([
  ['an entry', (path: string) => ({ kind: 'flip', path, at: 4096 + 200 })],
  ['the index', (path: string) => ({ kind: 'truncate', path, to: 20_480 })],
  ['the whole file', (path: string) => ({ kind: 'delete', path })],
])('damage to %s of a segment causes errors, but no wrong answer', (_, damageOf) => {
  const rig = new TimestampRig({ replicas: 3 }, { nodes: 3 })
  for (let first = 1000; first < 1120; first += 4)
    rig.write({ timestamps: [first, first + 1, first + 2, first + 3], valueBytes: 1000 })
  rig.cluster.pass(2000)
  // Each node loses another segment, so that the leader is damaged whichever node it is.
  rig.restart({}, () => {
    for (const [at, name] of rig.cluster.names.entries()) {
      const { disk } = rig.cluster.node(name)
      const files = damageableFiles(disk, dataFolder).filter(({ path }) =>
        /[1-9]-0.*seg-/.test(path),
      )
      disk.damage.apply(damageOf(files[at]!.path))
    }
  })
  for (let offset = 0; offset < 120; offset += 1) {
    let answer: ReturnType<KafkaTestClient['offsetAt']> | undefined
    for (let left = 50; answer?.errorCode !== 0 && left > 0; left -= 1) {
      if (answer !== undefined) rig.cluster.pass(500)
      answer = new KafkaTestClient(rig.cluster, rig.leader ?? 'n1').offsetAt('t', 1000 + offset)
    }
    expect(answer).toMatchObject({ errorCode: 0, offset, timestamp: 1000 + offset })
  }
  const damaged = rig.cluster.names.flatMap((name) => rig.cluster.events(name, 'storage.damaged'))
  expect(damaged).not.toEqual([])
})

test('a batch that cannot be decoded is found by exactly the searches that its header may satisfy', () => {
  const rig = new TimestampRig()
  const broken = timestampedBatch({ timestamps: [20, 30], compression: 'gzip' })
  rig.write({ timestamps: [10] })
  // The Kafka port would refuse this malformed batch, so the test writes it through the NATS port.
  const { native } = rig
  const batch = chunksOf(withAttributes(broken.fill(7, batchHeaderBytes), 1))
  const write = encodeWriteRequest([
    { topicId: native.call('route', 't').topicId, partition: 0, batch },
  ])
  native.wait(native.ask(apiSubject('write', undefined), write))
  rig.write({ timestamps: [40] })
  expect([10, 31, -3].map((at) => rig.at(at).offset)).toEqual([0, 3, 3])
  expect(rig.kafka.offsetAt('t', 25)).toMatchObject({ errorCode: 0, offset: 1, timestamp: 20 })
})

test('records without a timestamp have no highest one', () => {
  const rig = new TimestampRig()
  expect(rig.at(-3)).toEqual(nothing)
  rig.kafka.produce('t', chunksOf(kafkaBatch([{ value: 'a' }])))
  expect([rig.at(-3), rig.at(0)]).toEqual([nothing, nothing])
})
