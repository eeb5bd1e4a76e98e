// The entry point of a worker process, which runs one task at a time and reports to its parent.
// Ctrl-C in a terminal reaches every process, so the worker ignores signals and leaves the decision
// to the parent. It exits when its IPC channel closes.

import type { Plan } from '../../simulator/plan/plan.ts'
import { type Shrinking, shrinkPlan } from '../../simulator/plan/smallest-plan.ts'
import { planOfSeed } from '../draw/plan-of-seed.ts'
import { runPlan } from '../harness/run-plan.ts'
import type { RunSummary } from '../harness/run-result.ts'
import { counts } from '../harness/run-result.ts'
import { runForReport } from './simulation-report.ts'
import type {
  RunAnswer,
  ShrinkAnswer,
  WorkerMessage,
  WorkerReply,
  WorkerTask,
} from './worker-process.ts'

function carryOut(task: WorkerTask): WorkerReply {
  if (task.task === 'report') return runForReport(task.plan).report
  return task.task === 'run' ? runSeed(task) : shrink(task)
}

function runSeed({ kind, seed }: WorkerTask & { task: 'run' }): RunAnswer {
  const startMs = performance.now()
  const { history: _, ...summary } = runPlan(planOfSeed(seed, kind))
  const realMs = performance.now() - startMs
  return { counted: counts(summary satisfies RunSummary), realMs, summary }
}

function shrink({ plan, limitMs }: WorkerTask & { task: 'shrink' }): ShrinkAnswer {
  const violated = (candidate: Plan) => runPlan(candidate).violations
  const violations = violated(plan)
  // `tries` is one more than `runs`, because the original plan was run once before shrinking began.
  const answerOf = ({ runs, ...smallest }: Shrinking): ShrinkAnswer => {
    return { ...smallest, tries: runs + 1 }
  }
  const given = answerOf({ plan, violations, runs: 0 })
  if (violations.length === 0) return given
  const onSmaller = (shrinking: Shrinking): void => {
    tell({ told: 'smaller', answer: answerOf(shrinking) })
  }
  tell({ told: 'smaller', answer: given })
  return answerOf(shrinkPlan(plan, violations, violated, limitMs, onSmaller))
}

function tell(told: WorkerMessage): void {
  process.send?.(told)
}

process.on('SIGINT', () => {})
process.on('SIGTERM', () => {})
process.on('disconnect', () => process.exit(0))
process.on('message', (task: WorkerTask) => {
  try {
    tell({ told: 'answer', answer: carryOut(task) })
  } catch (error) {
    tell({ told: 'error', text: error instanceof Error ? String(error.stack) : String(error) })
  }
})
