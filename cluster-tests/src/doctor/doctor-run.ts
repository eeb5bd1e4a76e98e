// Runs cases from faults.ts side by side in one real cluster. Each case starts
// healthy, injects its fault, records doctor's verdict every second and after 25 s, and then runs
// the suggested commands unchanged in a shell.
import { delimiter, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BacklogVerdict, Client, Diagnosis, Finding } from '@quorate/client'
import { PlannedCluster, runCommand } from 'quorate/laboratory'
import { type Case, healthy, mixtures, singles } from './faults.ts'
import { Patient } from './patient.ts'

export interface CaseResult {
  readonly name: string
  /** Verdicts other than healthy while there was no fault. */
  readonly falseAlarms: readonly string[]
  /** Each verdict in order of appearance, with the seconds from the fault until it appeared. */
  readonly verdicts: Readonly<Partial<Record<BacklogVerdict, number>>>
  /** What `quorate doctor` reported 25 s after the fault. */
  readonly last: Diagnosis
  /** True if that diagnosis names the case's first fault. */
  readonly isRight: boolean
  /**
   * True if the first cause named was one of the case's faults. A flood of bad records looks like a
   * burst until the records have failed.
   */
  readonly wasRightAtOnce: boolean
  /** Absent unless doctor has offered one. */
  readonly remedy?: {
    readonly commands: readonly string[]
    readonly lagAfter: number | undefined
    readonly seconds: number | 'never'
  }
}

const [healthyMs, judgedMs, remedyMs] = [15_000, 25_000, 240_000]
const path = [
  dirname(process.execPath),
  join(import.meta.dirname, '../../../node_modules/.bin'),
  process.env['PATH'],
].join(delimiter)

export const slowDiskArguments: readonly string[] = [
  '--no-warnings',
  '--import',
  new URL('./slow-disk.ts', import.meta.url).href,
]

export async function runCases(cases: readonly Case[]): Promise<CaseResult[]> {
  await using cluster = await PlannedCluster.start({
    proxies: cases.some(({ faults }) => faults.some((each) => each.verdict === 'replication-slow')),
    runtimeArguments: slowDiskArguments,
  })
  const client = await cluster.connect()
  await using stack = new AsyncDisposableStack()
  const patients = cases.map(({ name, habits }) =>
    stack.use(new Patient(name, client, cluster.servers, habits)),
  )
  for (const patient of patients) await patient.admit()
  for (const patient of patients) patient.startLoad()
  const before = await watch(client, healthyMs)
  const strikes = cases.map(async ({ faults }, at) => {
    for (const fault of faults) await fault.strike(patients[at]!, cluster)
  })
  const [after] = await Promise.all([watch(client, judgedMs), ...strikes])
  const told = await shell(`quorate doctor -o json --server ${cluster.servers.join(',')}`)
  const lasts: readonly Diagnosis[] = JSON.parse(told)
  const results = cases.map(async ({ name, faults }): Promise<CaseResult> => {
    const [early = {}, verdicts = {}] = [before.get(name), after.get(name)]
    const last = lasts.find(({ group }) => group === name)!
    const causes: readonly string[] = faults.map(({ verdict }) => verdict)
    const [earliest = last.verdict] = Object.keys(verdicts).filter((each) => each !== 'unknown')
    const [wanted = 'healthy'] = causes
    // A slow disk or link that the group keeps up with has to be mentioned, but is not the verdict.
    const isRemark = faults[0]?.isOfCluster === true && last.verdict === 'healthy'
    const isRight = (isRemark ? last.also[0]?.verdict : last.verdict) === wanted
    return {
      name,
      falseAlarms: Object.keys(faults.length > 0 ? early : { ...early, ...verdicts }),
      verdicts,
      last,
      isRight,
      wasRightAtOnce: isRight && [wanted, ...causes].includes(earliest),
      ...(last.remediable && { remedy: await cure(client, last, causes) }),
    }
  })
  return await Promise.all(results)
}

async function watch(client: Client, forMs: number): Promise<Map<string, CaseResult['verdicts']>> {
  const found = new Map<string, CaseResult['verdicts']>()
  for (const startMs = performance.now(); performance.now() - startMs < forMs;) {
    await sleep(1000)
    for (const { group = '', verdict } of await client.admin.diagnose()) {
      if (verdict === 'healthy' || found.get(group)?.[verdict] !== undefined) continue
      found.set(group, { ...found.get(group), [verdict]: secondsSince(startMs) })
    }
  }
  return found
}

/** Runs each verdict's commands once, until only faults that no command can fix remain. */
async function cure(
  client: Client,
  first: Diagnosis,
  causes: readonly string[],
): Promise<NonNullable<CaseResult['remedy']>> {
  const startMs = performance.now()
  const treated = new Set<string>()
  const commands: string[] = []
  const server = first.commands[0]!.replace(/.*(?= --server )/, '')
  for (let now = first; ; now = (await client.admin.diagnose(first.group))[0]!) {
    if (now.remediable && !treated.has(now.verdict)) {
      treated.add(now.verdict)
      const printed = now === first ? now.commands : now.commands.map((line) => line + server)
      for (const line of printed) await shell(line)
      commands.push(...printed)
    }
    const isOver = ({ verdict }: Finding): boolean =>
      verdict === 'healthy' || (causes.includes(verdict) && !treated.has(verdict))
    const outcome = { commands, lagAfter: now.evidence.lag }
    // A group is healthy, too, while a key waits for a handler that was aborted.
    const isFresh = now.verdict !== 'healthy' || (now.evidence.ageMs ?? 0) < 5000
    if (isFresh && [now, ...now.also].every(isOver))
      return { ...outcome, seconds: secondsSince(startMs) }
    if (performance.now() - startMs > remedyMs) return { ...outcome, seconds: 'never' }
    await sleep(1000)
  }
}

/** Runs a shell command and returns its output. Throws if the command fails. */
export async function shell(line: string): Promise<string> {
  const options = { environment: { PATH: path }, timeoutMs: remedyMs }
  const { exitCode, stdout, stderr } = await runCommand('sh', ['-c', line], options)
  if (exitCode !== 0) throw new Error(`${line}: ${stderr}`)
  return stdout
}

function secondsSince(startMs: number): number {
  return Math.round((performance.now() - startMs) / 1000)
}

const casesAtOnce = 9

/**
 * Runs the cases that have one of `words` in their name, or all. Returns false if more than one in fifteen gets a wrong
 * verdict, a healthy group gets any, or a printed command leaves its backlog.
 */
export async function runDoctor(words: readonly string[]): Promise<boolean> {
  const cases = [...singles, ...healthy, ...mixtures].filter(
    ({ name }) => words.length === 0 || words.some((word) => name.includes(word)),
  )
  if (cases.length === 0) throw new Error(`no case has ${words.join(' or ')} in its name`)
  const results: CaseResult[] = []
  for (const wave of wavesOf(cases)) {
    const ended = await runCases(wave)
    process.stdout.write(ended.map(lineOf).join(''))
    results.push(...ended)
  }
  const faulty = results.filter(({ name }) => !healthy.some((each) => each.name === name))
  const remedies = results.flatMap(({ remedy }) => remedy ?? [])
  const totals = {
    faults: faulty.length,
    right: faulty.filter(({ isRight }) => isRight).length,
    rightAtOnce: faulty.filter(({ wasRightAtOnce }) => wasRightAtOnce).length,
    falseAlarms: results.filter(({ falseAlarms }) => falseAlarms.length > 0).length,
    remedies: remedies.length,
    cured: remedies.filter(({ seconds }) => seconds !== 'never').length,
  }
  process.stdout.write(`${JSON.stringify(totals)}\n`)
  const isOftenRight = 15 * totals.right >= 14 * totals.faults
  return isOftenRight && totals.falseAlarms === 0 && totals.cured === totals.remedies
}

/** Splits the cases into batches. A batch shares a cluster, and so its cluster-wide fault. */
function wavesOf(cases: readonly Case[]): Case[][] {
  const kinds = Map.groupBy(cases, ({ faults }) => faults.find((each) => each.isOfCluster))
  return [...kinds.values()].flatMap((all) => [
    ...Map.groupBy(all, (_each, at) => at % Math.ceil(all.length / casesAtOnce)).values(),
  ])
}

function lineOf({ name, isRight, falseAlarms, verdicts, last, remedy }: CaseResult): string {
  const times = Object.entries(verdicts).map(([verdict, seconds]) => `${verdict} at ${seconds} s`)
  const parts = [
    `${isRight ? 'right' : 'WRONG'} ${name}: ${times.join(', ') || 'no verdict'}`,
    ...(falseAlarms.length > 0 ? [`FALSE ALARM: ${falseAlarms.join(', ')}`] : []),
    `${last.verdict}: ${last.cause}`,
    ...(remedy?.commands ?? []),
    ...(remedy
      ? [`lag ${last.evidence.lag}, and ${remedy.lagAfter} after ${remedy.seconds} s`]
      : []),
  ]
  return `${parts.join('\n    ')}\n`
}
