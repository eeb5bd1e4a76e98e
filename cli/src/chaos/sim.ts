// `quorate chaos sim` runs generated fault plans in worker processes and shows the progress. It
// shrinks the first plan that fails, saves it and prints the command that replays it. Only the
// final report goes to standard output. self-test/runs/run-seeds.ts runs the plans.
import { availableParallelism } from 'node:os'
import type { PlanKind } from '@quorate/laboratory/self-test/draw/plan-kinds'
import { planOfSeed } from '@quorate/laboratory/self-test/draw/plan-of-seed'
import { runSeeds } from '@quorate/laboratory/self-test/runs/run-seeds'
import { shrinkFailing } from '@quorate/laboratory/self-test/runs/shrink-failing'
import {
  appendSlice,
  commitOfSources,
  nextSeed,
  sliceOf,
} from '@quorate/laboratory/self-test/runs/slice'
import {
  type Frequency,
  SeedTally,
  type SeedViolation,
} from '@quorate/laboratory/self-test/runs/tally'
import { counted, durationText } from '@quorate/node/text/units'
import { optionalWholeNumber } from '../common/arguments.ts'
import { isVerbose } from '../common/command.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputFormat, printResult, table } from '../common/output.ts'
import { bar } from '../common/text.ts'
import { isPageFile, preparePage, writePage } from './html-report.ts'
import { planKind, seedMax, slicesOf, writePlan } from './plan.ts'
import { chaosInterruption } from './signal.ts'
import { type KeptPlan, simPage } from './sim-page.ts'
import { plansLine, shownFaults, shrunkLine, verdictLine } from './summary.ts'

interface SimOptions {
  readonly kind: string
  readonly seeds?: string
  readonly minutes?: string
  readonly firstSeed?: string
  readonly workers?: string
  readonly report?: string | undefined
  readonly keepGoing?: boolean
  readonly output: OutputFormat
}

const usualSeeds = 100
const workersMax = 256
const minutesMax = 1440
const shrinkLimitMs = 120_000

export async function runSim(options: SimOptions): Promise<void> {
  const { report: file } = options
  const pageFile = file !== undefined && isPageFile(file) ? file : undefined
  const resultsFile = pageFile === undefined ? file : undefined
  const sim = simOf({ ...options, report: resultsFile })
  if (pageFile !== undefined) preparePage(pageFile)
  const signal = chaosInterruption()
  const tally = new SeedTally(sim.kind, sim.firstSeed)
  const progress = new SimProgress(tally, { seeds: sim.count, limitMs: sim.limitMs })
  const startMs = performance.now()
  const untilMs = sim.limitMs === undefined ? undefined : startMs + sim.limitMs
  await runSeeds({
    ...sim,
    untilMs,
    signal,
    onResult: (result) => {
      tally.add(result)
      const { seed, violations } = result
      for (const text of violations) progress.say(`plan ${seed}: ${text}`)
    },
  })
  progress.end()
  const wallSeconds = (performance.now() - startMs) / 1000
  const [first] = tally.violations
  const commit = commitOfSources()
  if (resultsFile !== undefined && tally.plans > 0) {
    appendSlice(resultsFile, sliceOf(tally, { commit, wallSeconds }))
  }
  const kept = first === undefined ? undefined : await keepFailing(sim.kind, first, signal)
  const report = simReport(tally, { commit, wallSeconds, plan: kept?.file })
  printResult(options.output, report, simReportLines(report, isVerbose()).join('\n'))
  if (first !== undefined) process.exitCode = 1
  if (pageFile !== undefined && tally.plans > 0)
    writePage(pageFile, await simPage(tally, commit, kept))
}

function simOf(options: SimOptions) {
  const kind = planKind(options.kind)
  const minutes = optionalWholeNumber('--minutes', options.minutes, 1, minutesMax)
  const seeds = optionalWholeNumber('--seeds', options.seeds, 1, seedMax)
  const workers = optionalWholeNumber('--workers', options.workers, 1, workersMax)
  return {
    kind,
    firstSeed: firstSeedOf(options, kind),
    count: seeds ?? (minutes === undefined ? usualSeeds : undefined),
    limitMs: minutes === undefined ? undefined : minutes * 60_000,
    workers: workers ?? availableParallelism(),
    keepGoing: options.keepGoing === true,
  }
}

/**
 * Returns the first seed to run. Throws if the report already covers `--first-seed`, because that seed would be
 * counted twice.
 */
function firstSeedOf({ firstSeed, report }: SimOptions, kind: PlanKind): number {
  const next = report === undefined ? 1 : nextSeed(slicesOf(report), kind)
  const first = optionalWholeNumber('--first-seed', firstSeed, 0, seedMax) ?? next
  if (report !== undefined && first < next) {
    throw new UsageError(
      `--first-seed ${first}: ${report} already has ${kind} seeds up to ${next - 1}`,
    )
  }
  return first
}

/** Shrinks the plan of a failing seed, and writes it to a file. */
async function keepFailing(
  kind: PlanKind,
  { seed }: SeedViolation,
  signal: AbortSignal,
): Promise<KeptPlan> {
  const file = `failing-plan-${kind}-${seed}.json`
  const tell = (text: string): void => void process.stderr.write(`${text}\n`)
  tell(
    `shrinking plan ${seed} for up to ${shrinkLimitMs / 1000} s; Ctrl-C keeps the smallest plan found so far`,
  )
  const smallest = await shrinkFailing({
    plan: planOfSeed(seed, kind),
    limitMs: shrinkLimitMs,
    signal,
    onSmaller: ({ plan: { steps }, tries }) => tell(shrunkLine(steps.length, tries)),
  })
  writePlan(file, smallest.plan)
  return { plan: smallest.plan, file }
}

interface SimReport {
  /** The last commit that changed the sources on which a run depends. */
  readonly commit: string
  readonly kind: string
  readonly firstSeed: number
  readonly lastSeed: number
  readonly plans: number
  /**
   * The number of plans that count as meaningful: they ran for at least 10 simulated seconds, had at least
   * 100 sends acknowledged, and had a fault that took effect.
   */
  readonly counted: number
  readonly zeroAcks: number
  readonly wallSeconds: number
  readonly simulatedSeconds: number
  readonly events: number
  readonly acked: number
  readonly unknown: number
  readonly notApplied: number
  readonly faults: Readonly<Record<string, Frequency>>
  /** How many times the runs reached each probe, by probe name. A probe marks a rare code path or random choice. */
  readonly coverage: Readonly<Record<string, Frequency>>
  readonly violations: readonly SeedViolation[]
  /** The file that holds the first failing plan, after shrinking. */
  readonly plan?: string
  /** The hash of each run, in the order of the seeds. */
  readonly hashes: readonly string[]
}

interface Circumstances {
  readonly commit: string
  readonly wallSeconds: number
  readonly plan: string | undefined
}

function simReport(tally: SeedTally, { commit, wallSeconds, plan }: Circumstances): SimReport {
  const { kind, firstSeed, plans, counted, zeroAcks, simulatedMs, events } = tally
  const { acked, unknown, notApplied, faults, coverage, violations, hashes } = tally
  return {
    commit,
    kind,
    firstSeed,
    lastSeed: firstSeed + plans - 1,
    plans,
    counted,
    zeroAcks,
    wallSeconds: rounded(wallSeconds),
    simulatedSeconds: rounded(simulatedMs / 1000),
    events,
    acked,
    unknown,
    notApplied,
    faults,
    coverage,
    violations,
    ...(plan === undefined ? {} : { plan }),
    hashes,
  }
}

function simReportLines(report: SimReport, verbose: boolean): string[] {
  const { commit, kind, firstSeed, lastSeed, plans, zeroAcks, faults, coverage } = report
  const { wallSeconds, simulatedSeconds, acked, unknown, notApplied, violations, plan } = report
  const speed = wallSeconds === 0 ? 0 : simulatedSeconds / wallSeconds
  const failures = violations.flatMap(({ seed, texts }) =>
    texts.map((text) => `plan ${seed}: ${text}`),
  )
  return [
    `${kind} plans ${firstSeed} to ${lastSeed} at commit ${commit}`,
    `${plansLine(plans, report.counted)}, ${zeroAcks} without an acknowledged send`,
    `simulated: ${simulatedSeconds} s in ${wallSeconds} s, ${rounded(speed)} times as fast as real time`,
    `sends: ${acked} acked, ${unknown} unknown, ${notApplied} not applied`,
    ...frequencyLines('fault', shownFaults(faults, verbose)),
    ...(verbose ? frequencyLines('probe', Object.entries(coverage)) : []),
    ...failures,
    verdictLine(failures.length),
    ...(plan === undefined ? [] : [`to replay it: npx quorate chaos replay ${plan} --trace`]),
  ]
}

/** Formats counters as a table, and leaves out those that are zero. */
function frequencyLines(name: string, frequencies: readonly [string, Frequency][]): string[] {
  const rows = frequencies
    .filter(([, { times }]) => times > 0)
    .map(([key, { seeds, times }]) => ({ [name]: key, plans: seeds, times }))
  return rows.length === 0 ? [] : ['', table(rows), '']
}

function rounded(value: number): number {
  return Math.round(value * 10) / 10
}

interface Goal {
  /** The number of plans to run. If undefined, plans are run until the time is up. */
  readonly seeds: number | undefined
  readonly limitMs: number | undefined
}

const redrawMs = 200
const lineEveryMs = 30_000

/**
 * Shows the progress of `chaos sim`. On a terminal, it redraws a block of lines. Without a terminal, it
 * prints a new line periodically.
 */
class SimProgress {
  readonly #tally: SeedTally
  readonly #goal: Goal
  readonly #startMs = performance.now()
  readonly #timer: NodeJS.Timeout
  #drawnLines = 0

  constructor(tally: SeedTally, goal: Goal) {
    this.#tally = tally
    this.#goal = goal
    this.#timer = setInterval(() => this.#draw(), process.stderr.isTTY ? redrawMs : lineEveryMs)
    this.#timer.unref()
  }

  /** Prints a permanent line above the progress block. */
  say(line: string): void {
    this.#erase()
    process.stderr.write(`${line}\n`)
    if (process.stderr.isTTY) this.#draw()
  }

  /** Draws the progress lines one last time and leaves them on the screen. */
  end(): void {
    clearInterval(this.#timer)
    this.#draw()
    this.#drawnLines = 0
  }

  #draw(): void {
    const lines = progressLines(this.#tally, this.#goal, performance.now() - this.#startMs)
    this.#erase()
    if (process.stderr.isTTY) {
      process.stderr.write(`${lines.join('\n')}\n`)
      this.#drawnLines = lines.length
    } else process.stderr.write(`${lines.join(', ')}\n`)
  }

  #erase(): void {
    if (this.#drawnLines > 0) process.stderr.write(`\x1b[${this.#drawnLines}A\x1b[0J`)
    this.#drawnLines = 0
  }
}

/** Formats the progress so that each line fits into 80 columns. */
function progressLines(tally: SeedTally, goal: Goal, elapsedMs: number): string[] {
  const { plans, simulatedMs, acked, unknown, violations, struck, kind } = tally
  const rate = plans / Math.max(elapsedMs / 1000, 0.001)
  const part = partDone(plans, goal, elapsedMs)
  const seeds = goal.seeds === undefined ? `${plans}` : `${plans} of ${goal.seeds}`
  const left = part > 0 && part < 1 ? `, ${shortTime((elapsedMs / part) * (1 - part))} left` : ''
  const hours = (simulatedMs / 3_600_000).toFixed(2)
  return [
    `${kind} ${bar(part)} ${seeds} plans, ${rate.toFixed(1)}/s${left}`,
    `${hours} simulated hours, ${struck} faults, ${acked} acked, ${unknown} unknown`,
    `${counted(violations.length, 'plan')} with violations`,
  ]
}

function partDone(plans: number, { seeds, limitMs }: Goal, elapsedMs: number): number {
  const bySeeds = seeds === undefined ? 0 : plans / seeds
  const byTime = limitMs === undefined ? 0 : elapsedMs / limitMs
  return Math.min(1, Math.max(bySeeds, byTime))
}

/** Formats a duration, rounded up to whole seconds, or to whole minutes if it is two minutes or more. */
function shortTime(ms: number): string {
  const unitMs = ms >= 120_000 ? 60_000 : 1000
  return durationText(Math.ceil(ms / unitMs) * unitMs)
}
