// Runs drawn plans on the given workers, adds up what they showed, and fails with a small plan and the
// command that runs it again.
import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { runSeedsOn } from '@quorate/laboratory/self-test/runs/run-seeds'
import type { WorkerProcess } from '@quorate/laboratory/self-test/runs/worker-process'
import {
  type PlanKind,
  planOfSeed,
  type SeedResult,
  shrinkFailing,
  Totals,
} from 'quorate/laboratory'
import { rareLine } from './rare-probes.ts'

const repository = resolve(import.meta.dirname, '../../..')
const shrinkLimitMs = 60_000

export interface SampleSize {
  /** The number of plans that always run. */
  readonly plansMin: number
  /** Further plans run until the sample has reached enough, but only up to this number. */
  readonly plansMax: number
  /**
   * The further seeds to try first, because they are likely to reach something rare. Each is above
   * `plansMin`. If they fall short, the others follow in order.
   */
  readonly promisingSeeds?: readonly number[]
  /**
   * Seeds that run before seeds 1, 2, 3 and so on, and count towards `plansMin`. List a seed here if its fault plan
   * injects a fault, or detects a deliberate bug, that the rest of the sample misses.
   */
  readonly chosenSeeds?: readonly number[]
}

/** Returns the seeds of a sample, in the order in which they run. */
export function seedsOf(sample: SampleSize): number[] {
  const { plansMin, plansMax, promisingSeeds = [], chosenSeeds = [] } = sample
  const seeds = [...chosenSeeds, ...Array.from({ length: plansMax }, (_, at) => at + 1)]
  return [...new Set([...seeds.slice(0, plansMin), ...promisingSeeds, ...seeds])]
}

/** Runs the plans of a sample, until `isEnough` accepts their totals. Prints the totals. */
export async function runPlans(
  workers: readonly WorkerProcess[],
  kind: PlanKind,
  sample: SampleSize,
  isEnough: (totals: Totals) => boolean,
): Promise<Totals> {
  const seeds = seedsOf(sample)
  const totals = new Totals()
  const enough = new AbortController()
  let failed: SeedResult | undefined
  // `runSeedsOn` takes consecutive numbers, so it is given the positions in `seeds`.
  const byPosition = workers.map((worker) => ({
    run: (_kind: PlanKind, position: number) => worker.run(kind, seeds[position]!),
  }))
  const onResult = (result: SeedResult): void => {
    if (result.violations.length > 0) failed = { ...result, seed: seeds[result.seed]! }
    // Plans that were already running are left out, so that the totals do not depend on the number of workers.
    if (enough.signal.aborted) return
    if (result.summary !== undefined) totals.add(result.summary)
    if (totals.runs >= sample.plansMin && isEnough(totals)) enough.abort()
  }
  const ranges = [
    { firstSeed: 0, count: sample.plansMin },
    { firstSeed: sample.plansMin, count: seeds.length - sample.plansMin },
  ]
  for (const range of ranges) {
    await runSeedsOn(byPosition, { kind, ...range, signal: enough.signal, onResult })
    if (failed !== undefined) throw await failure(kind, failed)
  }
  process.stdout.write(`${kind}: ${[...totals.lines(), rareLine(totals)].join('\n')}\n`)
  return totals
}

async function failure(kind: PlanKind, { seed, violations }: SeedResult): Promise<Error> {
  const { plan } = await shrinkFailing({ plan: planOfSeed(seed, kind), limitMs: shrinkLimitMs })
  const smallest = JSON.stringify(plan, null, 2)
  const path = `failing-plan-${kind}-${seed}.json`
  writeFileSync(resolve(repository, path), `${smallest}\n`)
  const again = `npx quorate chaos replay ${path}`
  return new Error([`plan ${seed}:`, ...violations, 'smaller:', smallest, again].join('\n'))
}
