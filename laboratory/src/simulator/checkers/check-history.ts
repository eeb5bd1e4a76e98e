// Checks whether what clients saw in a history is consistent with the guarantees of a log. Each
// checker searches the same facts for its own anomalies. The simulator, the load tests on real
// processes and `quorate chaos check` all use it. It takes O(n log n) time for n events.
import { type Anomaly, Findings } from '../history/anomaly.ts'
import type { History } from '../history/event.ts'
import { HistoryFacts } from '../history/facts.ts'
import { checkEnds, checkGroups, checkLag, checkPolls, checkReads } from './history-reads.ts'
import {
  checkLost,
  checkPlaces,
  checkSendOrder,
  checkSequences,
  checkSplitKeys,
  checkTransactions,
} from './history-writes.ts'
import { checkRegisters } from './registers.ts'

const checks: readonly ((facts: HistoryFacts, findings: Findings) => void)[] = [
  checkPlaces,
  checkLost,
  checkReads,
  checkSplitKeys,
  checkPolls,
  checkSendOrder,
  checkEnds,
  checkSequences,
  checkTransactions,
  checkGroups,
  checkRegisters,
  checkLag,
  checkNotes,
]

/** The size of a history. Finding no anomaly proves nothing if the history is nearly empty. */
export interface HistoryCounts {
  readonly sends: number
  readonly acked: number
  readonly failed: number
  readonly unknown: number
  /** How many records readers received, including repeated reads. */
  readonly read: number
  /** How many queries for a partition's end offset were answered. */
  readonly ends: number
  readonly registerCalls: number
}

/**
 * Returns the anomalies of a history, the fatal ones first, and at most 100 of each name.
 * @throws {HistoryError} if the history itself is malformed.
 */
export function checkHistory(history: History): Anomaly[] {
  return judge(new HistoryFacts(history))
}

/** Returns the same anomalies as `checkHistory`, together with the size of the history. */
export function reportOnHistory(history: History): {
  readonly counts: HistoryCounts
  readonly anomalies: readonly Anomaly[]
} {
  const facts = new HistoryFacts(history)
  return { counts: countsOf(facts), anomalies: judge(facts) }
}

function judge(facts: HistoryFacts): Anomaly[] {
  const findings = new Findings(facts.header)
  for (const check of checks) check(facts, findings)
  return findings.anomalies
}

function countsOf({ sends, operations }: HistoryFacts): HistoryCounts {
  const ofOutcome = (wanted: string) =>
    sends.reduce((sum, { outcome }) => sum + (outcome === wanted ? 1 : 0), 0)
  let read = 0
  for (const steps of operations.readers.values()) {
    for (const step of steps) if (step.kind === 'poll') read += step.records.length
  }
  return {
    sends: sends.length,
    acked: ofOutcome('acked'),
    failed: ofOutcome('failed'),
    unknown: ofOutcome('unknown'),
    read,
    ends: operations.ends.filter(({ offset }) => offset >= 0).length,
    registerCalls: operations.registers.length,
  }
}

/**
 * Notes what could not be checked, so that an empty report is not mistaken for proof.
 * - no-final-read: the history has sends, but no completed final read.
 * - excused: the named partitions suffered more damage than a cluster must survive.
 */
function checkNotes({ final, sends, operations }: HistoryFacts, findings: Findings): void {
  if (final === undefined && sends.length > 0) {
    findings.add('no-final-read', 'no reader read all records up to the end', [])
  }
  for (const { index, excuse } of operations.excuses) {
    const names = excuse.partitions.map(({ topic, partition }) => `${topic}/${partition}`)
    findings.add('excused', `${names.join(', ')}: ${excuse.why}`, [index])
  }
}
