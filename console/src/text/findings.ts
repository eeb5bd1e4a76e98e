// Chooses and orders the findings of doctor that a page shows.
import type { Diagnosis, Finding } from '@quorate/protocol'
import { counted } from './format.ts'

/**
 * Returns the findings with the largest backlogs first. With `onlyProblems`, it leaves out those that ask for no action,
 * such as the one that every group with a timer has.
 */
export function shownFindings(
  diagnoses: readonly Diagnosis[],
  onlyProblems: boolean,
): { readonly diagnosis: Diagnosis; readonly finding: Finding }[] {
  return diagnoses
    .toSorted((a, b) => (b.evidence.lag ?? 0) - (a.evidence.lag ?? 0))
    .flatMap((diagnosis) =>
      [diagnosis, ...diagnosis.also].map((finding) => ({ diagnosis, finding })),
    )
    .filter(({ finding }) => finding.verdict !== 'healthy')
    .filter(({ finding }) => !(onlyProblems && finding.advice.startsWith('nothing to do')))
    .sort(
      (a, b) =>
        Number(a.finding.verdict === 'scheduled-only') -
        Number(b.finding.verdict === 'scheduled-only'),
    )
}

/** Returns the text to show when `doctor` finds no problem. For Kafka groups, it adds what `doctor` cannot detect. */
export function noFindingsText(diagnoses: readonly Diagnosis[]): string {
  const kafka = diagnoses
    .filter(({ protocol }) => protocol === 'kafka')
    .map(({ evidence }) => evidence)
  const records = kafka.reduce((sum, { recordsWithoutCommit = 0 }) => sum + recordsWithoutCommit, 0)
  const notes = [
    kafka.some(({ lag = 0 }) => lag > 0) &&
      'A Kafka group is reported only when it is more than 90 seconds behind, because some consumers commit rarely.',
    records > 0 &&
      `Lag leaves out ${counted(records, 'record')} in partitions where a Kafka group has never committed an offset.`,
  ].filter(Boolean)
  return notes.length === 0
    ? 'No backlog is stuck or growing.'
    : `No problem was found. ${notes.join(' ')}`
}
