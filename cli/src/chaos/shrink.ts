// `quorate chaos shrink` reduces a failing fault plan and prints the result.
// simulator/plan/plan-shrink.ts decides how a plan is reduced.
import { shrinkFailing } from '@quorate/laboratory/self-test/runs/shrink-failing'
import { wholeNumber } from '../common/arguments.ts'
import { UsageError } from '../common/errors.ts'
import { jsonText } from '../common/output.ts'
import { namedPlan, writePlan } from './plan.ts'
import { chaosInterruption } from './signal.ts'
import { shrunkLine } from './summary.ts'

interface ShrinkOptions {
  readonly kind: string
  readonly minutes: string
  readonly out?: string
}

const minutesMax = 1440

export async function runShrink(name: string, options: ShrinkOptions): Promise<void> {
  const plan = namedPlan(name, options.kind)
  const limitMs = 60_000 * wholeNumber('--minutes', options.minutes, 1, minutesMax)
  const smallest = await shrinkFailing({
    plan,
    limitMs,
    signal: chaosInterruption(),
    onSmaller: ({ plan: { steps }, tries }) => {
      process.stderr.write(`${shrunkLine(steps.length, tries)}\n`)
    },
  })
  if (smallest.violations.length === 0)
    throw new UsageError(`plan ${name} violates no guarantee, so there is nothing to shrink`)
  for (const text of smallest.violations) process.stderr.write(`violation: ${text}\n`)
  if (options.out === undefined) process.stdout.write(jsonText(smallest.plan))
  else writePlan(options.out, smallest.plan)
}
