// `quorate chaos run` runs real node processes on loopback under load and faults. This file checks
// the options, shows the progress, prints the report and writes the history; the run itself is in
// self-test/processes/chaos-run.ts. A full-disk fault needs to mount a small disk. If that is
// allowed only in a user namespace, the command restarts itself in one.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { basename } from 'node:path'
import { writeHistory } from '@quorate/laboratory/self-test/history/file.io'
import {
  type FaultWord,
  faultWords,
  isProcessFault,
  whyNot,
} from '@quorate/laboratory/self-test/processes/applicable-faults'
import { ChaosFabric } from '@quorate/laboratory/self-test/processes/chaos-fabric'
import {
  type ChaosRunProgress,
  type ChaosRunReport,
  soakFacts,
} from '@quorate/laboratory/self-test/processes/chaos-report'
import { ChaosRun, type ChaosRunOptions } from '@quorate/laboratory/self-test/processes/chaos-run'
import {
  mountingPrefix,
  smallDiskProblem,
} from '@quorate/laboratory/self-test/processes/disk-faults'
import {
  drawProcessPlan,
  drawSoakPlan,
} from '@quorate/laboratory/self-test/processes/draw-process-plan'
import type { Plan } from '@quorate/laboratory/simulator/plan/plan'
import type { RunReport } from '@quorate/laboratory/simulator/report/model'
import { counted } from '@quorate/node/text/units'
import { shellLine } from '@quorate/protocol/private'
import { wholeNumber } from '../common/arguments.ts'
import { UsageError } from '../common/errors.ts'
import { type OutputFormat, printResult, table } from '../common/output.ts'
import { bar } from '../common/text.ts'
import { preparePage, writePage } from './html-report.ts'
import { planOfFile, seedMax } from './plan.ts'
import { chaosInterruption } from './signal.ts'
import { verdictLine } from './summary.ts'

export interface RunOptions {
  readonly nodes: string
  readonly minutes: string
  readonly rate: string
  readonly faults: string
  readonly seed: string
  readonly natsServer?: string
  readonly soak?: boolean
  readonly plan?: string
  readonly history?: string
  readonly report?: string
  readonly keep?: boolean
  readonly output: OutputFormat
}

const partitions = 6
const minutesMax = 60
const soakMinutesMax = 240
/** The history of a run stays in memory until it is checked, which limits the number of sends. */
const soakRecordsMax = 2_000_000
const rateMax = 20_000
const versionTimeoutMs = 30_000

export async function runChaos(options: RunOptions): Promise<void> {
  const plan = options.plan === undefined ? drawnPlan(options) : processPlanOfFile(options.plan)
  const rate = wholeNumber('--rate', options.rate, 1, rateMax)
  if (options.soak) checkSoak(options, plan, rate)
  const fabric = options.natsServer === undefined ? undefined : fabricOf(options.natsServer)
  if (options.report !== undefined) preparePage(options.report)
  const wantsDisks = plan.steps.some(({ fault }) => fault === 'full-disk')
  const diskProblem = wantsDisks ? smallDiskProblem() : undefined
  if (diskProblem !== undefined && (await runInside())) return
  const signal = chaosInterruption()
  const run = new ChaosRun({
    plan,
    rate,
    disks: wantsDisks && diskProblem === undefined,
    fabric,
    soak: options.soak === true,
    keep: options.keep === true,
    page: options.report !== undefined,
    signal,
    told: ({ fault, nodes, forMs }) => progress.say(`${fault} ${nodes.join(',')} for ${forMs} ms`),
  })
  const progress = new RunProgress(process.stderr, run, plan.workload.durationMs)
  const { report, history, folder, page } = await run.run().finally(() => progress.end())
  const violated = report.violations.length > 0
  const kept = options.history ?? (violated ? `chaos-run-${plan.seed}.history.jsonl` : undefined)
  if (kept !== undefined) writeHistory(kept, history)
  const files = {
    ...(kept === undefined ? {} : { history: kept }),
    ...(folder === undefined ? {} : { folder }),
  }
  printResult(options.output, { ...report, ...files }, reportLines(report, files).join('\n'))
  if (violated) process.exitCode = 1
  if (options.report === undefined || page === undefined) return
  writePage(options.report, {
    ...page,
    title: `${options.soak ? 'Soak test' : 'Chaos run'} of ${options.plan === undefined ? `seed ${plan.seed}` : basename(options.plan)}`,
    introduction: `This page shows ${plan.nodes} real node processes${options.natsServer === undefined ? '' : ' and three NATS servers'} under load and faults. Times count from the start of the load.`,
    replay: replayOf(options),
  })
}

function checkSoak({ natsServer }: RunOptions, plan: Plan, rate: number): void {
  if (natsServer !== undefined) throw new UsageError('--soak cannot be combined with --nats-server')
  const most = Math.floor((1000 * soakRecordsMax) / plan.workload.durationMs)
  if (rate > most)
    throw new UsageError(
      `--rate must be at most ${most} for a soak test of this length, not ${rate}, because it can check only ${soakRecordsMax} records`,
    )
  if (spawnSync('kcat', ['-V'], { timeout: versionTimeoutMs }).status !== 0)
    throw new UsageError(
      '--soak needs the Kafka client kcat; install it, for example with apt or brew',
    )
}

/** Checks the value of `--nats-server`, and returns a function that starts the servers. */
function fabricOf(program: string): ChaosRunOptions['fabric'] {
  if (program === '') throw new UsageError('--nats-server is empty')
  if (spawnSync(program, ['--version'], { timeout: versionTimeoutMs }).status !== 0)
    throw new UsageError(`--nats-server must be a program that can be run, not ${program}`)
  return (folder, nodes) => ChaosFabric.start(program, folder, nodes)
}

function replayOf(options: RunOptions): RunReport['replay'] {
  const { plan, nodes, minutes, faults, seed, rate, natsServer } = options
  const fabric = natsServer === undefined ? [] : ['--nats-server', natsServer]
  const drawn = ['--seed', seed, '--nodes', nodes, '--minutes', minutes, '--faults', faults]
  const chosen = [
    ...(options.soak ? ['--soak'] : []),
    ...(plan === undefined ? drawn : ['--plan', plan]),
  ]
  return {
    command: shellLine(['npx', 'quorate', 'chaos', 'run', ...chosen, ...fabric, '--rate', rate]),
    explanation:
      'This injects the same faults again. Real processes do not repeat a run event by event, ' +
      'so the result may differ.',
  }
}

function drawnPlan(options: RunOptions): Plan {
  const nodes = wholeNumber('--nodes', options.nodes, 3, 5)
  if (nodes === 4) throw new UsageError('--nodes must be 3 or 5, not 4')
  const [draw, most] = options.soak ? [drawSoakPlan, soakMinutesMax] : [drawProcessPlan, minutesMax]
  return draw({
    seed: wholeNumber('--seed', options.seed, 0, seedMax),
    nodes: nodes as 3 | 5,
    durationMs: 60_000 * wholeNumber('--minutes', options.minutes, 1, most),
    partitions,
    faults: faultsOf(options.faults),
    fabric: options.natsServer !== undefined,
  })
}

function faultsOf(text: string): FaultWord[] {
  const words = Object.keys(faultWords)
  return text.split(',').map((word) => {
    if (word === 'power') throw new UsageError(`--faults power: ${whyNot('power')}`)
    if (!words.includes(word))
      throw new UsageError(`--faults must be a list of ${words.join(', ')}, not ${word}`)
    return word as FaultWord
  })
}

function processPlanOfFile(file: string): Plan {
  const plan = planOfFile(file)
  if (plan.nodes === 1)
    throw new UsageError(
      `${file}: a single node cannot survive faults; the plan must have 3 or 5 nodes`,
    )
  if (!plan.steps.some(({ fault }) => isProcessFault(fault))) {
    throw new UsageError(`${file}: none of its faults can be applied to real processes`)
  }
  return plan
}

/** Reruns this command as root of a new user namespace. Returns false if that is not possible. */
async function runInside(): Promise<boolean> {
  // A user namespace would give root no further rights. This check also stops the child from restarting itself again.
  if (process.getuid?.() === 0) return false
  const [command, ...prefix] = mountingPrefix() ?? []
  if (command === undefined) return false
  const own = [process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const child = spawn(command, [...prefix, ...own], { stdio: 'inherit' })
  // Forward signals to the child. If it also gets one from the terminal, it treats the two as a single signal.
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.on(name, () => child.kill(name))
  const [code] = (await once(child, 'exit')) as [number | null]
  process.exitCode = code ?? 1
  return true
}

const redrawMs = 500
const lineEveryMs = 30_000
const barColumns = 20

interface Terminal {
  write(text: string): unknown
  readonly isTTY?: boolean
}

/**
 * Shows the progress of `chaos run`. On a terminal, it redraws one line and lists the injected faults above
 * it. Without a terminal, it prints a new line periodically.
 */
export class RunProgress {
  readonly #terminal: Terminal
  readonly #run: { readonly progress: ChaosRunProgress }
  readonly #durationMs: number
  readonly #timer: NodeJS.Timeout
  #last: ChaosRunProgress | undefined

  constructor(
    terminal: Terminal,
    run: { readonly progress: ChaosRunProgress },
    durationMs: number,
  ) {
    this.#terminal = terminal
    this.#run = run
    this.#durationMs = durationMs
    const everyMs = this.#isTerminal ? redrawMs : lineEveryMs
    this.#timer = setInterval(() => this.#draw(everyMs), everyMs)
    this.#timer.unref()
  }

  /** Prints a permanent line above the progress line. It does nothing without a terminal. */
  say(line: string): void {
    if (this.#isTerminal) this.#terminal.write(`\r\x1b[K${line}\n`)
  }

  end(): void {
    clearInterval(this.#timer)
    if (this.#isTerminal) this.#terminal.write('\r\x1b[K')
  }

  get #isTerminal(): boolean {
    return this.#terminal.isTTY === true
  }

  #draw(everyMs: number): void {
    const now = this.#run.progress
    const perSecond = ((now.acked - (this.#last?.acked ?? now.acked)) * 1000) / everyMs
    this.#last = now
    const line = progressLine(now, this.#durationMs, Math.round(perSecond))
    this.#terminal.write(this.#isTerminal ? `\r\x1b[K${line}` : `${line}\n`)
  }
}

/** Formats the progress so that it fits into 100 columns. */
export function progressLine(now: ChaosRunProgress, durationMs: number, perSecond: number): string {
  const part = Math.min(1, now.elapsedMs / durationMs)
  const leftSeconds = Math.max(0, Math.ceil((durationMs - now.elapsedMs) / 1000))
  const left = `${Math.floor(leftSeconds / 60)}:${String(leftSeconds % 60).padStart(2, '0')}`
  const phase = now.phase === 'faults' ? `${left} left` : now.phase
  return (
    `${bar(part, barColumns)} ${phase}, ${perSecond} acked/s, ${counted(now.faults, 'fault')} (${now.active} now), ` +
    `${now.nodesUp}/${now.nodes} nodes up, ${counted(now.violations, 'violation')}`
  )
}

interface WrittenFiles {
  readonly history?: string
  readonly folder?: string
}

export function reportLines(report: ChaosRunReport, files: WrittenFiles): string[] {
  const { faults, skipped, violations, longestGap: gap } = report
  const rows = Object.entries(faults).map(([fault, times]) => ({ fault, times }))
  const levels = (report.soak?.levels ?? []).map(({ node, name, before, after, worst }) => {
    const [early, late] = [before, after].map((value) => (Number.isNaN(value) ? '-' : value))
    return { node, measure: name, early, late, highest: worst }
  })
  return [
    `${report.nodes} nodes, ${counted(report.minutes, 'minute')}, ${report.rate} records/s, seed ${report.seed}`,
    `sends: ${report.acked} acked, ${report.unknown} unknown, ${report.failed} not stored`,
    `read: ${counted(report.read, 'record')}`,
    `longest time in which a partition acknowledged nothing: ${gap.ms} ms, starting at ${gap.fromMs} ms`,
    ...(rows.length === 0 ? [] : [table(rows)]),
    ...(levels.length === 0 ? [] : [table(levels)]),
    ...soakFacts(report).map(([name, value]) => `${name}: ${value}`),
    ...Object.entries(skipped).map(([fault, why]) => `skipped ${fault}: ${why}`),
    ...(files.history === undefined
      ? []
      : [`history: ${files.history}; to check it again: quorate chaos check ${files.history}`]),
    ...(files.folder === undefined ? [] : [`data and logs: ${files.folder}`]),
    ...violations.map((text) => `violation: ${text}`),
    verdictLine(violations.length),
  ]
}
