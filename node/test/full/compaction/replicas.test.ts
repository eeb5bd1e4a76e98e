// Compaction together with failovers, snapshots and delayed records. Guarantee 83.
import { apiSubject, chunksOf } from '@quorate/protocol'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { TableRig } from '../../compaction/table-rig.ts'
import { changeLimits } from '../../node/per-test.ts'

test('a replica that was away serves the survivors after a snapshot and a power failure', () => {
  const rig = new TableRig(3)
  const { cluster } = rig
  rig.write([['cold', '1']])
  const leader = rig.state().node
  const away = leader === 'n3' ? 'n2' : 'n3'
  cluster.crash(away)
  rig.churn(40)
  cluster.pass(15_000)
  for (const name of cluster.names) if (name !== away) cluster.stop(name)
  for (const name of cluster.names) cluster.start(name)
  cluster.until(
    'a snapshot is installed',
    () => cluster.events(away, 'snapshot.installed').length > 0,
  )
  cluster.pass(5000)
  const rows = rig.read()
  expect(rows).toEqual(expect.arrayContaining(rig.latest()))
  for (const name of cluster.names) cluster.crash(name, 'power')
  for (const name of cluster.names) cluster.start(name)
  cluster.pass(5000)
  expect(rig.replicas().map(({ records }) => records)).toEqual([
    rows.length,
    rows.length,
    rows.length,
  ])
  rig.client.call('move', 'table', {
    partition: 0,
    replicas: [away, ...cluster.names.filter((name) => name !== away)],
  })
  cluster.pass(30_000)
  expect(rig.state().node).toBe(away)
  expect(rig.read()).toEqual(rows)
})

test('a delayed record outlives the passes, and replaces its key only when it is released', () => {
  const rig = new TableRig(1, { segmentMs: 1000 })
  rig.write([['k', 'now']])
  const { client } = rig
  const headers = { 'q-delay': '90s', 'q-key': 'k' }
  client.wait(client.ask(apiSubject('send', 'table'), chunksOf(new Uint8Array(40_000)), headers))
  rig.churn(30)
  rig.cluster.pass(40_000)
  const { lastIndex } = rig.state()
  expect(rig.browse({ key: 'k' })).toEqual([0])
  rig.cluster.pass(30_000)
  expect(rig.state().lastIndex).toBe(lastIndex)
  rig.cluster.pass(60_000)
  expect(rig.browse({ key: 'k' })).toEqual([301])
})

const write = fc.tuple(
  fc.oneof({ arbitrary: fc.nat(40).map((key) => `k${key}`), weight: 30 }, fc.constant(null)),
  fc.option(
    fc.nat(900).map((length) => 'v'.repeat(length)),
    { freq: 4 },
  ),
)
const step = fc.record({
  writes: fc.array(write, { minLength: 1, maxLength: 40, size: 'max' }),
  compression: fc.constantFrom('none', 'none', 'zstd' as const),
  pauseMs: fc.constantFrom(0, 0, 0, 1, 3, 6000),
  crashes: fc.nat(9).map((draw) => draw === 0),
})
const plans = fc.record({
  steps: fc.array(step, { minLength: 40, maxLength: 40 }),
  segmentMs: fc.constantFrom(1000, 86_400_000),
  mapBytes: fc.constantFrom(2048, 1 << 20),
})

test.each(fc.sample(plans, { numRuns: 8, seed: Number(process.env['PROPERTY_SEED'] ?? 1) }))(
  'whenever passes are interrupted, readers get the current table, and no removed record returns (%#)',
  ({ steps, segmentMs, mapBytes }) => {
    changeLimits({ compactionMapBytes: mapBytes })
    const rig = new TableRig(1, { segmentMs, deleteRetentionMs: 0 })
    const removed = new Set<number>()
    for (const { writes, compression, pauseMs, crashes } of steps) {
      rig.write(writes, compression)
      rig.cluster.pass(pauseMs)
      if (crashes) {
        rig.cluster.crash('n1', 'power')
        rig.cluster.start('n1')
        rig.cluster.untilReady()
      }
      const rows = rig.read()
      expect(rows).toEqual(rows.map(({ offset }) => rig.written[offset]))
      expect(rows.filter(({ offset }) => removed.has(offset))).toEqual([])
      expect(rows.at(-1)).toEqual(rig.written.at(-1))
      const last = new Map(rows.map((row) => [row.key ?? row.offset, row]))
      for (const row of rig.latest()) {
        const isTombstone = row.key !== null && row.value === null
        expect(last.get(row.key ?? row.offset) ?? (isTombstone && row)).toEqual(row)
      }
      const present = new Set(rows.map(({ offset }) => offset))
      for (const { offset } of rig.written) if (!present.has(offset)) removed.add(offset)
    }
    rig.cluster.pass(200_000)
    const offsets = rig.read().map(({ offset }) => offset)
    expect(rig.browse({ order: 'newest' })).toEqual(offsets.toReversed())
    expect(removed.size).toBeGreaterThan(rig.written.length / 2)
  },
)
