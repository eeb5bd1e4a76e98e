// `quorate chaos report` adds up the runs in a report file. With `--verify` it reruns some of their
// seeds, and exits with 1 if one gives a different hash than the recorded one.
import { randomInt } from 'node:crypto'
import { existsSync } from 'node:fs'
import { runSeeds } from '@quorate/laboratory/self-test/runs/run-seeds'
import {
  commitOfSources,
  type Recorded,
  recordedSeeds,
  type Slice,
  type SliceSum,
  seedsWanted,
  sumSlices,
} from '@quorate/laboratory/self-test/runs/slice'
import { counted } from '@quorate/node/text/units'
import { optionalWholeNumber } from '../common/arguments.ts'
import { isVerbose } from '../common/command.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputFormat, printResult, table } from '../common/output.ts'
import { slicesOf } from './plan.ts'
import { plansLine, shownFaults, verdictLine } from './summary.ts'

interface ReportOptions {
  readonly verify?: string
  readonly output: OutputFormat
}

/** A seed from the report that was run again. `today` is the new run's hash, to compare with the recorded `hash`. */
interface Verified extends Recorded {
  readonly today: string
}

const verifyMax = 10_000

export async function runReport(file: string, options: ReportOptions): Promise<void> {
  const count = optionalWholeNumber('--verify', options.verify, 1, verifyMax)
  if (!existsSync(file)) throw new UsageError(`there is no file ${file}`)
  const slices = slicesOf(file)
  const sum = sumSlices(slices)
  const verified = count === undefined ? undefined : await verify(slices, count)
  if (verified?.some(differs) === true) process.exitCode = 1
  const lines = [...sumLines(sum, isVerbose()), ...(verified ?? []).map(verifiedLine)]
  printResult(options.output, verified === undefined ? sum : { ...sum, verified }, lines.join('\n'))
}

/** Reruns a random sample of the seeds that were recorded at the current commit. */
async function verify(slices: readonly Slice[], count: number): Promise<Verified[]> {
  const commit = commitOfSources()
  const recorded = recordedSeeds(slices.filter((slice) => slice.commit === commit))
  if (recorded.length === 0) {
    const others = [...new Set(slices.map((slice) => slice.commit))].join(', ')
    throw new UsageError(
      `the report has no run at commit ${commit}; check out one of ${others} to verify its seeds`,
    )
  }
  const verified: Verified[] = []
  for (const seed of sample(recorded, count)) verified.push({ ...seed, today: await hashOf(seed) })
  return verified
}

async function hashOf({ kind, seed }: Recorded): Promise<string> {
  let hash = ''
  await runSeeds({
    kind,
    firstSeed: seed,
    count: 1,
    workers: 1,
    onResult: ({ summary, violations }) => {
      hash = summary?.hash ?? violations.join()
    },
  })
  return hash
}

function sample(recorded: readonly Recorded[], count: number): Recorded[] {
  const left = [...recorded]
  const drawn: Recorded[] = []
  while (drawn.length < count && left.length > 0) {
    drawn.push(...left.splice(randomInt(left.length), 1))
  }
  return drawn
}

function differs({ hash, today }: Verified): boolean {
  return hash !== today
}

function verifiedLine(verified: Verified): string {
  const { kind, seed, hash, today } = verified
  const verdict = differs(verified) ? `DIFFERS: ${today}` : 'equal'
  return `${kind} seed ${seed}, recorded ${hash}: ${verdict}`
}

function sumLines(sum: SliceSum, verbose: boolean): string[] {
  const { plans, zeroAcks, kinds, faults, coverage, seldom, violations, commits } = sum
  const share = plans === 0 ? 0 : (100 * zeroAcks) / plans
  const ofKinds = Object.entries(kinds).map(([kind, number]) => `${number} ${kind}`)
  const met = (name: string, seeds: Readonly<Record<string, number>>) => {
    const marked = Object.entries(seeds).map(([key, count]) => {
      const mark = seldom.includes(key) ? `below ${seedsWanted}` : ''
      return [key, { seeds: count, seldom: mark }] as const
    })
    const shown = shownFaults(Object.fromEntries(marked), verbose)
    return shown.map(([key, columns]) => ({ [name]: key, ...columns }))
  }
  return [
    `${counted(sum.slices, 'run')} at ${counted(commits.length, 'commit')}: ${commits.join(', ')}`,
    `${plansLine(plans, sum.counted)} (${ofKinds.join(', ')})`,
    `without an acknowledged send: ${counted(zeroAcks, 'plan')}, ${share.toFixed(2)} %`,
    `simulated: ${sum.simulatedHours} h in ${sum.wallHours} h`,
    `sends acked: ${sum.acked}, events: ${sum.events}`,
    ...[met('fault', faults), verbose ? met('probe', coverage) : []]
      .filter((rows) => rows.length > 0)
      .map((rows) => `\n${table(rows)}`),
    '',
    `faults and rare code paths that occurred in fewer than ${seedsWanted} plans: ${seldom.length}`,
    ...violations.map(({ kind, seed, commit }) => `VIOLATED: ${kind} seed ${seed} at ${commit}`),
    ...(violations.length === 0 ? [verdictLine(0)] : []),
  ]
}
