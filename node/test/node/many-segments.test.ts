// Retention in a partition that has more segments than a replica remembers.
import fc from 'fast-check'
import { expect, onTestFinished, test } from 'vitest'
import { sizeLevel } from '../../src/limits/level.ts'
import { limits } from '../../src/limits/limits.ts'
import { thinnedRolls } from '../../src/replication/thinned-rolls.ts'
import { TestCluster } from './cluster.ts'

/** Sends a record every 500 ms for 40 s, and returns the start offsets of the replicas. Retention keeps 50 records. */
function startOffsets(level: number): number[] {
  const { rollPointsMax } = limits
  onTestFinished(() => void Object.assign(limits, { rollPointsMax }))
  Object.assign(limits, { rollPointsMax: 32 })
  const cluster = TestCluster.ready('many-segments', 3, { level, levelMax: level })
  const client = cluster.client('n1')
  client.create('logs', { partitions: 1, retentionMs: 25_000, segmentBytes: 16_384 })
  for (let count = 0; count < 80; count += 1) {
    expect(client.produce('logs', 'x'.repeat(16_384)).error).toBeUndefined()
    cluster.pass(500)
  }
  expect(cluster.defects).toEqual([])
  const replicas: { startOffset: number }[] = client.call('describe', 'logs').partitionStates[0]
    .replicas
  return replicas.map(({ startOffset }) => startOffset)
}

test('retention goes on under steady load, and deletes nothing early', () => {
  const [first, ...others] = startOffsets(sizeLevel)
  expect(first).toBeGreaterThan(5)
  expect(first).toBeLessThanOrEqual(32)
  expect(others).toEqual([first, first])
})

test('no segment end is thinned while a node of an earlier version may replay the log', () => {
  expect(startOffsets(sizeLevel - 1)).toEqual([0, 0, 0])
})

test('thinning leaves few segment ends, and joins only segments that span at most one part of the log', () => {
  const step = fc.oneof(fc.constant(0), fc.nat(10), fc.nat(10_000))
  const segments = fc.array(fc.tuple(step, step), { minLength: 1, maxLength: 200, size: 'max' })
  const property = fc.property(segments, fc.integer({ min: 1, max: 8 }), (steps, parts) => {
    let [recordsTimeMs, logBytes] = [1, 0]
    const rolls = steps.map(([timeMs, bytes], index) => {
      recordsTimeMs += timeMs
      logBytes += bytes
      return { index, recordsTimeMs, logBytes }
    })
    const kept = thinnedRolls(rolls, parts)
    expect(kept.length).toBeLessThanOrEqual(4 * parts + 2)
    expect([kept[0], kept.at(-1)]).toEqual([rolls[0], rolls.at(-1)])
    for (const [at, to] of kept.entries()) {
      const from = kept[at - 1]
      if (from === undefined || to.index === from.index + 1) continue
      for (const size of ['recordsTimeMs', 'logBytes'] as const)
        expect(to[size] - from[size]).toBeLessThanOrEqual(
          (rolls.at(-1)![size] - rolls[0]![size]) / parts,
        )
    }
  })
  fc.assert(property, { seed: 1, numRuns: 100 })
})
