// Reads and writes the inputs of `quorate chaos`: fault plans, by seed or from a file, and reports.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { isPlanKind, type PlanKind, planKinds } from '@quorate/laboratory/self-test/draw/plan-kinds'
import { planOfSeed } from '@quorate/laboratory/self-test/draw/plan-of-seed'
import { readSlices, type Slice } from '@quorate/laboratory/self-test/runs/slice'
import { type Plan, parsePlan } from '@quorate/laboratory/simulator/plan/plan'
import { textOf } from '@quorate/node/text/encoding'
import { wholeNumber } from '../common/arguments.ts'
import { UsageError } from '../common/errors.ts'
import { jsonText } from '../common/output.ts'
import { printable } from '../common/text.ts'

/** The highest seed that the commands accept. Above it, fast-check may generate the same values for different seeds. */
export const seedMax = 0x7fff_ffff

export function planKind(text: string): PlanKind {
  if (!isPlanKind(text))
    throw new UsageError(`--kind must be one of ${planKinds.join(', ')}, not ${text}`)
  return text
}

/** Returns the plan that `text` names: a seed if it consists of digits, and otherwise a file. */
export function namedPlan(text: string, kind: string): Plan {
  const drawn = planKind(kind)
  if (/^\d+$/.test(text)) return planOfSeed(wholeNumber('PLAN', text, 0, seedMax), drawn)
  if (!existsSync(text))
    throw new UsageError(`there is no file ${text}; give a plan file or a seed`)
  return planOfFile(text)
}

export function planOfFile(file: string): Plan {
  if (!existsSync(file)) throw new UsageError(`there is no file ${file}`)
  try {
    return parsePlan(JSON.parse(textOf(readFileSync(file), 'the plan')))
  } catch (error) {
    if (error instanceof SyntaxError) {
      throw new UsageError(`${file} is not JSON: ${printable(error.message)}`)
    }
    throw new UsageError(`${file}: ${error instanceof Error ? error.message : String(error)}`)
  }
}

/** Reads the entries (slices) of a report file, one for each run of `chaos sim`. A missing file has none. */
export function slicesOf(file: string): Slice[] {
  try {
    return readSlices(file)
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error))
  }
}

export function writePlan(file: string, plan: Plan): void {
  try {
    writeFileSync(file, jsonText(plan))
  } catch (error) {
    throw new UsageError(error instanceof Error ? error.message : String(error))
  }
}
