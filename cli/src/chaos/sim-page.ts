// Chooses the run that `chaos sim --report FILE.html` shows: the first failing plan, or else the last
// plan. It runs that plan once more with a trace, so that all other plans run at full speed.
import { planOfSeed } from '@quorate/laboratory/self-test/draw/plan-of-seed'
import type { SimulationReport } from '@quorate/laboratory/self-test/runs/simulation-report'
import type { SeedTally } from '@quorate/laboratory/self-test/runs/tally'
import { WorkerEnded, WorkerProcess } from '@quorate/laboratory/self-test/runs/worker-process'
import type { Plan } from '@quorate/laboratory/simulator/plan/plan'
import type { Fact, RunReport } from '@quorate/laboratory/simulator/report/model'
import { counted, roughDurationText } from '@quorate/node/text/units'
import { simulationReplay } from './html-report.ts'

/** The first failing plan after shrinking, and the file that holds it. */
export interface KeptPlan {
  readonly plan: Plan
  readonly file: string
}

/** At least one plan must have run, and `kept` must be given if one has failed. */
export async function simPage(
  tally: SeedTally,
  commit: string,
  kept: KeptPlan | undefined,
): Promise<RunReport> {
  const { kind, firstSeed, plans, violations, acked, unknown, notApplied, simulatedMs } = tally
  const lastSeed = firstSeed + plans - 1
  const seed = violations[0]?.seed ?? lastSeed
  const drawn = planOfSeed(seed, kind)
  const shown = await reportOf(kept?.plan ?? drawn)
  const explanation = 'This did not happen again when the plan was run for this page.'
  const { endMs: atMs } = shown.timeline
  const unrepeated = (violations[0]?.texts ?? []).map((text) => ({ text, atMs, explanation }))
  const totals: Fact[] = [
    ['All plans', `seeds ${firstSeed} to ${lastSeed}, ${roughDurationText(simulatedMs)} simulated`],
    ['Sends of all plans', `${acked} acknowledged, ${notApplied} failed, ${unknown} unknown`],
    ['Commit', commit],
  ]
  return {
    ...shown,
    violations: shown.violations.length > 0 ? shown.violations : unrepeated,
    title: `Simulation of seed ${seed} (${kind})`,
    introduction:
      kept === undefined
        ? `${counted(plans, 'fault plan')} ran and none failed. This page shows the last one.`
        : `${violations.length} of ${counted(plans, 'fault plan')} failed. ${shownText(drawn, kept.plan)}`,
    replay: simulationReplay(kept?.file ?? String(seed), kind),
    facts: [...shown.facts, ...totals],
  }
}

function shownText(drawn: Plan, smallest: Plan): string {
  const shown = 'This page shows the first one that failed'
  if (JSON.stringify(drawn) === JSON.stringify(smallest)) return `${shown}, which was not shrunk.`
  return `${shown}, shrunk to ${smallest.steps.length} of its ${counted(drawn.steps.length, 'fault')}.`
}

/** Runs the plan in a worker process, because a failing plan may crash the process that runs it. */
async function reportOf(plan: Plan): Promise<SimulationReport> {
  const worker = new WorkerProcess()
  try {
    return await worker.report(plan)
  } catch (error) {
    if (!(error instanceof WorkerEnded)) throw error
    const explanation = 'The process that ran the plan did not finish, so there is no timeline.'
    return {
      violations: [{ text: error.message, atMs: 0, explanation }],
      facts: [],
      timeline: { endMs: 0, lanes: [], events: [], omitted: 0, bucketMs: 1 },
    }
  } finally {
    worker.stop()
  }
}
