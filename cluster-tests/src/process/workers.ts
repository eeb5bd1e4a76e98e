// Members of a group in processes of their own (worker-main.ts), to be killed and replaced, and what their
// handlers did, in one order for all. For tests with real processes.
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, type GroupDescription, type GroupOptions, topic } from '@quorate/client'
import { disownProcess, type LocalCluster, ownProcess, waitUntil } from 'quorate/laboratory'

export interface Job {
  readonly key: string
  /** The job's position among those with its key, starting at 0. */
  readonly number: number
  readonly ms: number
  /** `block` blocks the event loop for `ms`. `kill` kills the process after `ms`. */
  readonly does?: 'block' | 'kill'
}

export interface WorkerOrder {
  readonly servers: readonly string[]
  readonly topic: string
  readonly options: GroupOptions
  readonly members: number
  readonly file: string
  /** Handlers then also end when their signal is aborted. */
  readonly notesStarts: boolean
}

export interface WorkerNote extends Pick<Job, 'key' | 'number'> {
  /** The `key` of a warning is its code. */
  readonly what: 'ready' | 'start' | 'end' | 'warning'
  readonly pid: number
  readonly atMs: number
  readonly attempt: number
  readonly tookMs: number
}

export class Workers implements AsyncDisposable {
  /** Oldest first. */
  readonly running = new Set<ChildProcess>()
  readonly #order: WorkerOrder

  /** The group has the name of the topic. */
  constructor(
    cluster: LocalCluster,
    name: string,
    options: Omit<GroupOptions, 'group'>,
    more: Partial<WorkerOrder> = {},
  ) {
    const file = join(cluster.folder, `${name}.notes`)
    const { servers } = cluster
    this.#order = {
      servers,
      file,
      topic: name,
      options: { ...options, group: name },
      members: 1,
      notesStarts: true,
      ...more,
    }
    writeFileSync(file, '')
  }

  spawn(): ChildProcess {
    const words = [
      '--no-warnings',
      join(import.meta.dirname, './worker-main.ts'),
      JSON.stringify(this.#order),
    ]
    const child = spawn(process.execPath, words, { stdio: ['ignore', 'ignore', 'inherit'] })
    ownProcess(child.pid!)
    this.running.add(child)
    child.once('exit', () => {
      this.running.delete(child)
      disownProcess(child.pid!)
    })
    return child
  }

  /** Resolves when all its members consume. */
  async start(): Promise<ChildProcess> {
    const child = this.spawn()
    const isReady = () => this.notes('ready').some(({ pid }) => pid === child.pid)
    await waitUntil('a worker is ready', isReady, { timeoutMs: 60_000 })
    return child
  }

  /** Signals a worker, waits for it to end, and returns its exit code. */
  async end(child: ChildProcess, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    child.kill(signal)
    if (this.running.has(child)) await once(child, 'exit')
    return child.exitCode
  }

  notes(what: WorkerNote['what']): WorkerNote[] {
    const lines = readFileSync(this.#order.file, 'utf8').split('\n').slice(0, -1)
    return lines.map((line): WorkerNote => JSON.parse(line)).filter((note) => note.what === what)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.running].map((child) => this.end(child)))
  }
}

export function jobsOf(keys: Iterable<string>, ms: number): Job[] {
  const counts = new Map<string, number>()
  return [...keys].map((key) => {
    const number = counts.get(key) ?? 0
    counts.set(key, number + 1)
    return { key, number, ms }
  })
}

export async function sendJobs(client: Client, name: string, jobs: readonly Job[]): Promise<void> {
  const target = topic<Job>(name, { key: ({ key }) => key })
  await using producer = client.producer()
  await Promise.all(jobs.map((job) => producer.send(target, job)))
}

/**
 * Returns the first description of a group that has a lag. The lag is unknown while a partition changes its leader,
 * which also happens without a fault: a restarted node takes its partitions back about a second after it is ready.
 */
export function describeWithLag(
  client: Client,
  group: string,
  timeoutMs: number,
): Promise<GroupDescription> {
  const withLag = async (): Promise<GroupDescription | false> => {
    const [described] = await client.admin.describeGroup(group)
    return described?.lag !== undefined && described
  }
  return waitUntil(`the lag of ${group} is known`, withLag, { timeoutMs })
}

export async function untilSettled(
  client: Client,
  group: string,
  timeoutMs: number,
): Promise<void> {
  const describe = () => client.admin.describeGroup(group)
  const explain = async () => JSON.stringify(await describe())
  const isSettled = async () => (await describe()).every(({ lag }) => lag === 0)
  await waitUntil(`${group} has settled all`, isSettled, { timeoutMs, everyMs: 250, explain })
}

/**
 * Returns order violations. A crash may repeat a key's jobs, but none may be skipped, and the key
 * must end with its last job.
 */
export function disorders(jobs: readonly Job[], ends: readonly WorkerNote[]): string[] {
  const found: string[] = []
  const last = new Map<string, number>()
  for (const { key, number } of ends) {
    if (number > (last.get(key) ?? -1) + 1) found.push(`${key}: ${number} after ${last.get(key)}`)
    last.set(key, number)
  }
  for (const [key, number] of new Map(jobs.map((job) => [job.key, job.number]))) {
    if (last.get(key) !== number) found.push(`${key} ends with ${last.get(key)}, not ${number}`)
  }
  return found
}
