// `quorate chaos replay` runs one fault plan in this process, and prints a summary or a trace of
// all events. self-test/harness/run-plan.ts runs and checks the plan, and
// self-test/trace/trace-line.ts formats the trace.
import { basename } from 'node:path'
import { runPlan } from '@quorate/laboratory/self-test/harness/run-plan'
import {
  type RunResult,
  type RunSummary,
  Totals,
} from '@quorate/laboratory/self-test/harness/run-result'
import { writeHistory } from '@quorate/laboratory/self-test/history/file.io'
import {
  runForReport,
  type SimulationReport,
} from '@quorate/laboratory/self-test/runs/simulation-report'
import {
  isTraceKind,
  type TraceKind,
  traceKinds,
} from '@quorate/laboratory/self-test/trace/trace-kinds'
import {
  checkLine,
  type TraceLine,
  traceHeading,
  traceLine,
  traceText,
} from '@quorate/laboratory/self-test/trace/trace-line'
import type { Trace } from '@quorate/laboratory/simulator/cluster/cluster'
import { counted } from '@quorate/node/text/units'
import { optionalWholeNumber } from '../common/arguments.ts'
import { isVerbose } from '../common/command.ts'
import { UsageError } from '../common/errors.ts'
import { Output, type OutputFormat, printResult } from '../common/output.ts'
import { preparePage, simulationReplay, writePage } from './html-report.ts'
import { namedPlan } from './plan.ts'
import { verdictLine } from './summary.ts'

interface ReplayOptions extends TraceFilterOptions {
  readonly kind: string
  /** The file to which the history of client operations is written. */
  readonly history?: string
  /** The file to which the HTML report is written. */
  readonly report?: string
  readonly output: OutputFormat
}

export async function runReplay(name: string, options: ReplayOptions): Promise<void> {
  const filter = traceFilter(options)
  if (options.trace === true && options.output === 'json') {
    throw new UsageError('--trace cannot be combined with -o json')
  }
  const plan = namedPlan(name, options.kind)
  const { report: pageFile } = options
  if (pageFile !== undefined) preparePage(pageFile)
  const run: Run = (told) =>
    pageFile === undefined ? { result: runPlan(plan, told) } : runForReport(plan, told)
  const { result, report } = options.trace === true ? await trace(run, filter) : run()
  const { history: _, ...summary } = result
  if (options.history !== undefined) keep(options.history, result)
  if (summary.violations.length > 0) process.exitCode = 1
  if (options.trace !== true)
    printResult(options.output, summary, summaryLines(summary, isVerbose()).join('\n'))
  if (pageFile === undefined || report === undefined) return
  writePage(pageFile, {
    ...report,
    title: `Simulation of ${/^\d+$/.test(name) ? `seed ${name} (${options.kind})` : basename(name)}`,
    introduction: `This page shows one simulated run of a fault plan with ${counted(plan.nodes, 'node')} and ${counted(plan.steps.length, 'fault')}.`,
    replay: simulationReplay(name, options.kind),
  })
}

/** Runs the fault plan. The answer has a report if `--report` asked for one. */
type Run = (trace?: Trace) => { readonly result: RunResult; readonly report?: SimulationReport }

function keep(file: string, { history }: RunResult): void {
  try {
    writeHistory(file, history)
  } catch (error) {
    throw new UsageError(`--history ${(error as Error).message}`)
  }
}

async function trace(run: Run, filter: TraceFilter): Promise<ReturnType<Run>> {
  const output = new Output()
  const print = (text: string): void => void output.add(Buffer.from(`${text}\n`))
  print(traceHeading)
  const ran = run((ms, event, fields) => {
    const line: TraceLine = traceLine(ms, event, fields)
    if (filter(line)) print(traceText(line))
  })
  const { simulatedMs, violations } = ran.result
  for (const violation of violations) print(traceText(checkLine(simulatedMs, violation)))
  if (violations.length === 0) print(traceText(checkLine(simulatedMs, 'nothing violated')))
  await output.flush()
  return ran
}

function summaryLines(summary: RunSummary, verbose: boolean): string[] {
  const { hash, violations } = summary
  return [
    `hash: ${hash}`,
    ...(verbose ? counterLines(summary) : overviewLines(summary)),
    ...violations.map((text) => `violation: ${text}`),
    verdictLine(violations.length),
  ]
}

function overviewLines(summary: RunSummary): string[] {
  const { simulatedMs, acked, unknown, notApplied, elections, applied } = summary
  const faults = Object.entries(applied).filter(([, times]) => times > 0)
  return [
    `simulated: ${Math.round(simulatedMs / 1000)} s`,
    `sends: ${acked} acked, ${unknown} unknown, ${notApplied} not applied`,
    `elections: ${elections}`,
    `faults: ${faults.map(([name, times]) => `${times} ${name}`).join(', ') || 'none'}`,
  ]
}

function counterLines(summary: RunSummary): string[] {
  const totals = new Totals()
  totals.add(summary)
  return totals.lines()
}

interface TraceFilterOptions {
  readonly trace?: boolean
  readonly only?: string
  readonly node?: string
  readonly from?: string
  readonly to?: string
}

type TraceFilter = (line: TraceLine) => boolean

/** Builds the filter for trace lines from `--only`, `--node`, `--from` and `--to`. */
function traceFilter(options: TraceFilterOptions): TraceFilter {
  const { trace, only, node, from, to } = options
  const named = [only, node, from, to].some((option) => option !== undefined)
  if (named && trace !== true) throw new UsageError('--only, --node, --from and --to need --trace')
  const kinds = only?.split(',').map(kindOf)
  const fromMs = optionalWholeNumber('--from', from, 0) ?? 0
  const toMs = optionalWholeNumber('--to', to, 0)
  return (line) => {
    if (kinds !== undefined && !kinds.includes(line.kind)) return false
    if (node !== undefined && !line.nodes.includes(node)) return false
    return line.ms >= fromMs && (toMs === undefined || line.ms <= toMs)
  }
}

function kindOf(text: string): TraceKind {
  if (isTraceKind(text)) return text
  throw new UsageError(`--only must be a list of ${traceKinds.join(', ')}, not ${text}`)
}
