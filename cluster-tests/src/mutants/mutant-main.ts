// A program that runs fault plans on a patched build. It answers the question on its command line with one line of JSON.
// Without arguments, it answers questions from its parent, one at a time. All modes end with the first plan that fails:
//   NAME replay FILE SEEDS          one plan with so many seeds, from its own on
//   NAME search FIRST-SEED PLANS    drawn plans
//   NAME shrink FIRST-SEED PLANS [LIMIT-MS]   and the one that fails is made smaller, for so long
import { readFileSync } from 'node:fs'
import type { Plan } from 'quorate/laboratory'
import { loadMutant } from './builds.ts'
import type { Mutant } from './mutant.ts'
import { mutants } from './table.ts'

export interface MutantResult {
  /** The violations of the plan that failed, or an empty list if none failed. */
  readonly violations: readonly string[]
  /** Plans that were run until then. */
  readonly plans: number
  readonly cpuSeconds: number
  /** Number of the drawn plan. */
  readonly seed?: number
  readonly steps?: number
  readonly shrunk?: Shrunk
}

export interface Shrunk {
  readonly plan: Plan
  readonly violations: readonly string[]
  readonly runs: number
  readonly cpuSeconds: number
}

const shrinkLimitMs = 600_000

/** Patches a file that no part of a cluster needs: proves that such a patch is noticed. */
const unloaded: Omit<Mutant, 'harm' | 'budget'> = {
  name: 'unloaded',
  says: /./,
  patches: [
    { file: 'node/src/main.ts', find: 'host: hostOfNode()', replace: 'host: hostOfNode()' },
  ],
}

/** Calls a function that does not exist. It proves that a crash does not count as finding a bug. */
const crashing: typeof unloaded = {
  name: 'crashing',
  says: /./,
  patches: [{ file: 'raft/src/step.ts', find: '  dispatch(raft, input)\n', replace: '  gone()\n' }],
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1e6
}

async function main([name, mode, ...rest]: readonly string[]): Promise<MutantResult> {
  const mutant = [...mutants, unloaded, crashing].find((each) => each.name === name)
  if (mutant === undefined) throw new Error(`no mutant ${String(name)}`)
  const { parsePlan, planOfSeed, runPlan, shrinkPlan } = await loadMutant(mutant)
  /** Runs a plan and returns the violations that match the mutant's `says`. */
  const violated = (plan: Plan) => {
    const violations = runPlan(plan).violations.filter((text) => mutant.says.test(text))
    const crash = violations.find((text) => /\b(?:ReferenceError|TypeError)\b/.test(text))
    if (crash !== undefined)
      throw new Error(`mutant ${mutant.name} crashes instead of doing its harm: ${crash}`)
    return violations
  }
  const started = cpuSeconds()
  if (mode === 'replay') {
    const plan = parsePlan(JSON.parse(readFileSync(rest[0]!, 'utf8')))
    return firstFailure(Number(rest[1]), (more) => violated({ ...plan, seed: plan.seed + more }))
  }
  const [first, plans, limitMs = shrinkLimitMs] = rest.map(Number) as [number, number, number?]
  const found = firstFailure(plans, (more) => violated(planOfSeed(first + more, mutant.kind)))
  if (found.violations.length === 0) return found
  const seed = first + found.plans - 1
  const plan = planOfSeed(seed, mutant.kind)
  const answer = { ...found, seed, steps: plan.steps.length }
  if (mode !== 'shrink') return answer
  const before = cpuSeconds()
  const shrunk = shrinkPlan(plan, found.violations, violated, limitMs)
  return { ...answer, shrunk: { ...shrunk, cpuSeconds: cpuSeconds() - before } }

  function firstFailure(count: number, run: (more: number) => readonly string[]): MutantResult {
    for (let more = 0; more < count; more += 1) {
      const violations = run(more)
      if (violations.length === 0) continue
      return { violations, plans: more + 1, cpuSeconds: cpuSeconds() - started }
    }
    return { violations: [], plans: count, cpuSeconds: cpuSeconds() - started }
  }
}

const commandLine = process.argv.slice(2)
if (commandLine.length > 0) process.stdout.write(`${JSON.stringify(await main(commandLine))}\n`)
else process.on('message', async (question: string[]) => process.send?.(await main(question)))
