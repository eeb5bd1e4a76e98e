// Chooses and orders the findings of doctor that a page shows.
import type { Diagnosis, Finding } from '@quorate/protocol'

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
