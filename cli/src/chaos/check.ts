// `quorate chaos check` checks a recorded history and prints its anomalies. It exits with 1 if one
// is fatal, and with 2 if the file is unreadable or malformed. The checks are in
// laboratory/checkers.

import { readHistory } from '@quorate/laboratory/self-test/history/file.io'
import {
  type HistoryCounts,
  reportOnHistory,
} from '@quorate/laboratory/simulator/checkers/check-history'
import { type Anomaly, isFatal } from '@quorate/laboratory/simulator/history/anomaly'
import { HistoryError, type HistoryHeader } from '@quorate/laboratory/simulator/history/event'
import { UsageError } from '../common/errors.ts'
import { type OutputFormat, printResult, table } from '../common/output.ts'

interface HistoryReport {
  readonly source: string
  readonly seed?: number
  readonly counts: HistoryCounts
  readonly anomalies: readonly Anomaly[]
}

export function runCheck(file: string, options: { readonly output: OutputFormat }): void {
  const report = reportOn(file)
  if (report.anomalies.some(isFatal)) process.exitCode = 1
  printResult(options.output, report, historyLines(report).join('\n'))
}

function reportOn(file: string): HistoryReport {
  try {
    const history = readHistory(file)
    return { ...origin(history.header), ...reportOnHistory(history) }
  } catch (error) {
    if (error instanceof HistoryError) throw new UsageError(`${file}: ${error.message}`)
    if (error instanceof Error && 'syscall' in error) throw new UsageError(error.message)
    throw error
  }
}

function origin({ source, seed }: HistoryHeader): Pick<HistoryReport, 'source' | 'seed'> {
  return seed === undefined ? { source } : { source, seed }
}

function historyLines({ source, seed, counts, anomalies }: HistoryReport): string[] {
  const { sends, acked, failed, unknown, read, ends, registerCalls } = counts
  const lines = [
    `source: ${source}${seed === undefined ? '' : `, seed ${seed}`}`,
    `sends: ${sends}, ${acked} acked, ${failed} failed, ${unknown} unknown`,
    `records read: ${read}`,
    `end offset queries answered: ${ends}`,
    `register calls: ${registerCalls}`,
  ]
  const rows = anomalies.map(({ name, severity, events, text }) => ({
    anomaly: name,
    severity,
    events,
    text,
  }))
  const verdict = anomalies.some(isFatal) ? 'GUARANTEES VIOLATED' : 'no guarantee was violated'
  return rows.length === 0 ? [...lines, verdict] : [...lines, '', table(rows), '', verdict]
}
