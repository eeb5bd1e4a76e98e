import fc from 'fast-check'
import { expect, test } from 'vitest'
import { playedThrough, ways } from '../../storage/crash-model.ts'
import type { Operation } from '../../storage/crash-replica.ts'

const weighted: Record<Operation['kind'], number> = {
  append: 10,
  replace: 3,
  vote: 2,
  commit: 6,
  roll: 4,
  checkpoint: 3,
  retain: 2,
  trim: 1,
  'crash-after-append': 0,
  create: 3,
  drop: 1,
  read: 3,
  run: 8,
  'fill-disk': 1,
  'free-disk': 1,
  kill: 1,
  'cut-power': 1,
  'crash-soon': 1,
  'crash-in-start': 1,
  damage: 0,
  install: 1,
  'damage-live': 0,
  misdirect: 0,
  fault: 0,
  remember: 0,
  close: 1,
}

const operation = fc.record<Operation>({
  kind: fc.oneof(
    ...Object.entries(weighted).map(([kind, weight]) => ({
      weight,
      arbitrary: fc.constant(kind as Operation['kind']),
    })),
  ),
  shard: fc.nat(2),
  size: fc.nat(20_000),
  count: fc.nat(12),
})

/** More for a long search. */
const runs = Number(process.env['STORAGE_RUNS'] ?? 200)

// Guarantee 2.
// Invariant 7.
test.each(ways)(
  'whatever happens between, a crash leaves everything that was promised and nothing else, $way',
  ({ appends }) => {
    let appended = 0
    let copied = 0
    let crashes = 0
    let startsCutOff = 0
    fc.assert(
      fc.property(
        fc.array(operation, { maxLength: 120, size: 'max' }),
        fc.nat(1_000_000),
        fc.constantFrom(2, 3, 100),
        (operations, seed, copyForwardFiles) => {
          const model = playedThrough(`model-${seed}`, operations, copyForwardFiles, false, appends)
          appended += model.reached.get('storage.appended') ?? 0
          copied += model.reached.get('storage.appended-copied') ?? 0
          crashes += model.crashes
          startsCutOff += model.startsCutOff
        },
      ),
      { numRuns: runs },
    )
    expect(crashes).toBeGreaterThan(400)
    expect(startsCutOff).toBeGreaterThan(50)
    expect([appended > runs, copied > runs / 4]).toEqual([appends, appends])
  },
  Math.max(60_000, runs * 300),
)

/** More for a long search. */
const rebuildRuns = Number(process.env['REBUILD_RUNS'] ?? 15)

test.each(ways)(
  'without both copies of the manifest a start finds all that was promised, or refuses, $way',
  ({ appends }) => {
    let rebuilds = 0
    let refusals = 0
    fc.assert(
      fc.property(
        fc.array(operation, { maxLength: 60, size: 'max' }),
        fc.nat(1_000_000),
        (operations, seed) => {
          const model = playedThrough(`rebuilt-${seed}`, operations, 3, true, appends)
          rebuilds += model.rebuilds
          refusals += model.refusals
        },
      ),
      { numRuns: rebuildRuns },
    )
    expect(rebuilds).toBeGreaterThan(2 * rebuildRuns)
    expect(refusals * 10).toBeLessThan(rebuilds)
  },
  Math.max(60_000, rebuildRuns * 1000),
)

test('without a manifest, old entries that were copied forward do not pass for a retired log', () => {
  const operations: Operation[] = [
    { kind: 'replace', shard: 0, size: 0, count: 0 },
    { kind: 'close', shard: 0, size: 0, count: 0 },
    { kind: 'crash-soon', shard: 0, size: 0, count: 0 },
    { kind: 'run', shard: 0, size: 0, count: 1 },
    { kind: 'kill', shard: 0, size: 0, count: 0 },
    { kind: 'crash-soon', shard: 1, size: 7967, count: 1 },
    { kind: 'trim', shard: 0, size: 0, count: 0 },
  ]
  expect(playedThrough('rebuilt-0', operations, 3, true).refusals).toBeGreaterThan(0)
})
