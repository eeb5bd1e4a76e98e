import { readFileSync } from 'node:fs'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { playedThrough, ways } from '../../storage/crash-model.ts'
import type { Operation } from '../../storage/crash-replica.ts'
import { operation } from '../../storage/damage-operations.ts'

/** Runs that found a fault; they are played first. */
const failedOnce: [Operation[], number, number][] = JSON.parse(
  readFileSync(new URL('failed-once.json', import.meta.url), 'utf8'),
)
/** More for a long search. */
const runs = Number(process.env['RUNS'] ?? 150)

test.each(ways)(
  'what was promised is readable and unchanged or reported as damaged, and repairs to what it was, $way',
  ({ appends }) => {
    const seen = {
      holes: 0,
      begun: 0,
      cutOff: 0,
      unknownTails: 0,
      checkpointsLost: 0,
      installs: 0,
      live: 0,
      failures: 0,
    }
    fc.assert(
      fc.property(
        fc.array(operation, { maxLength: 100, size: 'max' }),
        fc.nat(1_000_000),
        fc.constantFrom(2, 100),
        (operations, seed, copyForwardFiles) => {
          const model = playedThrough(
            `damage-${seed}`,
            operations,
            copyForwardFiles,
            false,
            appends,
          )
          for (const name of Object.keys(seen) as (keyof typeof seen)[]) {
            seen[name] += model.seen[name]
          }
        },
      ),
      { numRuns: runs, examples: failedOnce },
    )
    expect(Math.min(...Object.values(seen))).toBeGreaterThan(0)
  },
  Math.max(60_000, runs * 600),
)
