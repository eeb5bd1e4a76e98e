// Writes the HTML report of a failed `chaosTest`. The page goes into a new temporary directory, so that
// it never appears in the user's project and tests that run in parallel cannot overwrite each other.
import { mkdtempSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'
import type { RunReport, RunTimeline } from '../simulator/report/model.ts'
import { reportPage } from '../simulator/report/page.ts'
import { type ChaosFailureParts, causeText, shrinkingText } from './chaos-failure.ts'
import { TestClusterError } from './test-cluster-error.ts'

/**
 * Writes the page, and returns a sentence for the failure's message that names the file or says why there
 * is none. It never throws, because that would hide the failure of the test.
 */
export function writeFailurePage(parts: ChaosFailureParts, timeline: () => RunTimeline): string {
  try {
    const page = reportPage(failureReport(parts, timeline()), 'Failure')
    const file = join(mkdtempSync(join(tmpdir(), 'quorate-chaos-report-')), 'report.html')
    writeFileSync(file, page)
    return `To see the timeline as a chart, open ${file}`
  } catch (error) {
    return `The HTML report could not be written: ${causeText(error)}`
  }
}

function failureReport(parts: ChaosFailureParts, timeline: RunTimeline): RunReport {
  const { name, run, runs, plan, cause, shrinking } = parts
  // Assertion libraries colour their messages for a terminal.
  const text = stripVTControlCharacters(causeText(cause))
  return {
    title: name,
    introduction:
      shrinking === undefined
        ? 'This page shows the run with the fault plan that you gave.'
        : `The test failed in run ${run} of ${runs}. This page shows the smallest fault plan found that still fails.`,
    violations: [{ text, atMs: timeline.endMs, explanation: explanationOf(cause) }],
    replay: {
      command: `chaosTest(${JSON.stringify(name)}, scenario, { plan: ${JSON.stringify(plan)} })`,
      explanation: 'Add the option plan to the options of the test, and run the test again.',
    },
    facts: [
      ...(shrinking === undefined ? [] : [['Fault plan', shrinkingText(parts)] as const]),
      ['Nodes', String(plan.nodes)],
      ['Seed of the cluster', String(plan.seed)],
    ],
    timeline,
  }
}

function explanationOf(cause: unknown): string {
  if (cause instanceof TestClusterError && cause.reason === 'violated') {
    return 'The cluster broke a guarantee, which is a bug in quorate. Please report it with this page.'
  }
  return 'The scenario ended with this error at the marked time. Its cause may lie earlier.'
}
