// `npm run chaos -- life [--minutes M] [--seed S]` runs a soak test of three real nodes with
// shortened periods, and adds it to the report. It fails if a node exits on its own, records are
// lost or duplicated, a node's memory, open files or disk usage grow, or deleted topics leave
// anything behind.
import { parseArgs } from 'node:util'
import {
  type AllowedGrowth,
  levelsOf,
  risen,
} from '@quorate/laboratory/self-test/processes/usage-levels'
import { LifeRun, lasting } from './life-run.ts'
import { RoundsReport } from './process-report.ts'
import { wholeNumber } from './whole-number.ts'

export const lifeUsage = `usage: npm run chaos -- life [--minutes M] [--seed S]
  --minutes M   how long it lasts, without the end in which all is read back (default 30)
  --seed S      draws what happens (default 1)`

const mib = 1024 * 1024
/** The shortest run whose growth is judged: caches take seven minutes, a quarter of it, to fill. */
const judgedMinutesMin = 28
/** These depend on process age, so they are compared only for the node that never restarts. */
const ofProcess: ReadonlySet<string> = new Set(['residentBytes', 'heapUsed', 'external'])
/** The allowed growth. Topics come and go, so two samples may differ by one topic. */
const allowed: Readonly<Record<string, AllowedGrowth>> = {
  residentBytes: { share: 0.1, step: 32 * mib },
  heapUsed: { share: 0.1, step: 2 * mib },
  external: { share: 0.1, step: 16 * mib },
  openFiles: { share: 0, step: 20 },
  diskBytes: { share: 0.1, step: 64 * mib },
  folders: { share: 0, step: 8 },
}

export async function lifeChaos(commandLine: readonly string[]): Promise<number> {
  const { values } = parseArgs({
    args: [...commandLine],
    options: { minutes: { type: 'string' }, seed: { type: 'string' } },
  })
  const minutes = wholeNumber('minutes', values.minutes, 30)
  const seed = wholeNumber('seed', values.seed, 1)
  const report = new RoundsReport('life', seed)
  const durationMs = minutes * 60_000
  const run = await LifeRun.start(seed)
  const problems: string[] = []
  try {
    await run.live(durationMs)
    await run.finish()
  } catch (error) {
    problems.push(String(error))
  }
  const levels = levelsOf(run.samples, durationMs)
  const comparable = levels.filter(({ node, name }) => node === lasting || !ofProcess.has(name))
  const rises = minutes < judgedMinutesMin ? [] : risen(comparable, allowed)
  problems.push(...run.problems, ...rises)
  const { acked, remade, happened } = run
  const result = { minutes, acked, remade, happened, levels, problems }
  report.add(report.nextRound, result)
  const table = levels.map(
    ({ node, name, before, after, worst }) =>
      `${node} ${name}: ${before}, ${after}, at most ${worst}`,
  )
  process.stdout.write(`${table.join('\n')}\n${JSON.stringify({ ...result, levels: undefined })}\n`)
  if (problems.length === 0) await run.stop()
  else process.stdout.write(`its data are in ${await run.keep()}\n`)
  return problems.length === 0 ? 0 : 1
}
