// Measures the CPU time and the memory of processes and their children, and pauses them. It needs Linux.
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import type { LocalNode } from '@quorate/cluster-tests'

/** The unit of the CPU times in /proc. */
export const tickSeconds = 0.01

export function pidsOf(servers: readonly LocalNode[]): number[] {
  return servers.flatMap(({ pid }) => pid ?? [])
}

/** Sends a signal to the processes and their children. */
export function signalAll(pids: readonly number[], signal: 'SIGSTOP' | 'SIGCONT'): void {
  for (const pid of withChildren(pids)) unlessEnded(() => process.kill(pid, signal))
}

/**
 * Starts to measure the CPU time of all threads and children of the processes, and returns a function that gives the
 * seconds since. Only running threads have counters in nanoseconds. If threads or children end meanwhile, the
 * totals of the processes are larger, and the result comes from those, which count in ticks of 10 ms. Pass the
 * current process ids to that function if processes were started meanwhile.
 */
export function cpuSeconds(pids: readonly number[]): (pidsNow?: readonly number[]) => number {
  const before = cpuCounters(pids)
  return (pidsNow = pids) => {
    const after = cpuCounters(pidsNow)
    let precise = 0
    for (const [thread, seconds] of after.threads) {
      precise += seconds - (before.threads.get(thread) ?? 0)
    }
    // The kernel rounds down user time and system time separately.
    const roundingTicks = 2 * pidsNow.length
    return Math.max(precise, (after.ticks - before.ticks - roundingTicks) * tickSeconds)
  }
}

/** Resets the kernel's record of peak resident memory, and returns a function that gives the largest peak since. */
export function peakResidentBytes(pids: readonly number[]): () => number {
  for (const pid of withChildren(pids)) {
    unlessEnded(() => writeFileSync(`/proc/${pid}/clear_refs`, '5'))
  }
  return () => Math.max(...peaksWithChildren(pids))
}

/** Returns the peak resident memory of each process, followed by that of each of their running children. */
export function peaksWithChildren(pids: readonly number[]): number[] {
  return withChildren(pids).map(
    (pid) => 1024 * Number(/^VmHWM:\s+(\d+)/m.exec(read(`${pid}/status`))?.[1] ?? 0),
  )
}

/** Returns the numbers of the cores on which this process may run. */
export function allowedCores(): number[] {
  const list = /^Cpus_allowed_list:\s+(\S+)/m.exec(read('self/status'))?.[1] ?? ''
  return list.split(',').flatMap((range) => {
    const [first = 0, last = first] = range.split('-').map(Number)
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
}

/** Confines a process to some cores. The threads and children that it starts later inherit that. */
export function confineTo(cores: readonly number[], pid: number): void {
  execFileSync('taskset', ['--all-tasks', '--pid', '--cpu-list', cores.join(','), `${pid}`])
}

/** What the kernel has counted for a process since its start. */
export interface KernelCounters {
  /** `wakeUps` is the number of times that the thread was given a core. */
  readonly threads: readonly { name: string; seconds: number; wakeUps: number }[]
  readonly kernelSeconds: number
  readonly pageFaults: number
  /** The system calls that read or write a file or a socket. */
  readonly ioCalls: number
  readonly diskBytes: number
}

export function kernelCounters(pid: number): KernelCounters {
  const threads = readdirSync(`/proc/${pid}/task`).map((thread) => {
    const [nanoseconds = 0, , wakeUps = 0] = read(`${pid}/task/${thread}/schedstat`)
      .split(' ')
      .map(Number)
    return { name: read(`${pid}/task/${thread}/comm`), seconds: nanoseconds / 1e9, wakeUps }
  })
  const [stat, io] = [statOf(pid), read(`${pid}/io`)]
  const ioField = (name: string): number =>
    Number(new RegExp(`^${name}: (\\d+)`, 'm').exec(io)?.[1])
  return {
    threads,
    kernelSeconds: Number(stat[12]) * tickSeconds,
    pageFaults: Number(stat[7]),
    ioCalls: ioField('syscr') + ioField('syscw'),
    diskBytes: ioField('write_bytes'),
  }
}

function cpuCounters(pids: readonly number[]): { threads: Map<string, number>; ticks: number } {
  const threads = new Map<string, number>()
  let ticks = 0
  for (const pid of withChildren(pids)) {
    // These four fields are the user and system time of the process and of its ended children.
    for (const field of statOf(pid).slice(11, 15)) ticks += Number(field)
    for (const thread of unlessEnded(() => readdirSync(`/proc/${pid}/task`)) ?? []) {
      const nanoseconds = Number.parseInt(read(`${pid}/task/${thread}/schedstat`), 10)
      if (nanoseconds >= 0) threads.set(thread, nanoseconds / 1e9)
    }
  }
  return { threads, ticks }
}

/** Returns the processes, followed by their running children. */
export function withChildren(pids: readonly number[]): number[] {
  const all = readdirSync('/proc').map(Number).filter(Number.isInteger)
  return [...pids, ...all.filter((pid) => pids.includes(Number(statOf(pid)[1])))]
}

/** Returns the fields after the program's name, which is in brackets and may contain spaces. */
function statOf(pid: number): string[] {
  const stat = read(`${pid}/stat`)
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ')
}

function read(path: string): string {
  return unlessEnded(() => readFileSync(`/proc/${path}`, 'utf8')) ?? ''
}

function unlessEnded<Result>(action: () => Result): Result | undefined {
  try {
    return action()
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined
    throw error
  }
}
