// Limits the memory of a process with a Linux cgroup, as a container does. Each cgroup is created below
// the one of this process, so the limits that apply to the tests also apply to what they start.
import { existsSync, mkdtempSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The files of a cgroup, whose names differ between the two versions of cgroups. */
interface Layout {
  readonly parent: string
  readonly limit: string
  /** The file that has the line `oom_kill`. */
  readonly events: string
  /** Returns the file and the value that keep a cgroup with this limit from swapping. */
  readonly noSwap: (limitBytes: number) => readonly [file: string, value: number]
}

function findLayout(): Layout | undefined {
  if (process.platform !== 'linux') return undefined
  const own = readFileSync('/proc/self/cgroup', 'utf8')
  const version1 = /^\d+:memory:(.*)$/m.exec(own)?.[1]
  if (version1 !== undefined) {
    return {
      parent: join('/sys/fs/cgroup/memory', version1),
      limit: 'memory.limit_in_bytes',
      events: 'memory.oom_control',
      noSwap: (limitBytes) => ['memory.memsw.limit_in_bytes', limitBytes],
    }
  }
  const version2 = /^0::(.*)$/m.exec(own)?.[1]
  if (version2 === undefined) return undefined
  return {
    parent: join('/sys/fs/cgroup', version2),
    limit: 'memory.max',
    events: 'memory.events',
    noSwap: () => ['memory.swap.max', 0],
  }
}

export class MemoryCgroup {
  readonly #path: string
  readonly #layout: Layout

  /** Creates the cgroup. Throws if this process may not create one with a memory limit. */
  constructor(limitBytes: number) {
    const layout = findLayout()
    if (layout === undefined) throw new Error('this system has no cgroups')
    this.#layout = layout
    this.#path = mkdtempSync(join(layout.parent, 'quorate-'))
    try {
      writeFileSync(join(this.#path, layout.limit), String(limitBytes), { flag: 'r+' })
      const [file, value] = layout.noSwap(limitBytes)
      if (existsSync(join(this.#path, file))) writeFileSync(join(this.#path, file), String(value))
    } catch (error) {
      this.remove()
      throw error
    }
  }

  /** A command that runs its arguments inside the cgroup. Node.js then derives its heap limit from the cgroup. */
  get launcher(): readonly string[] {
    return ['/bin/sh', '-c', 'echo $$ >"$0" && exec "$@"', join(this.#path, 'cgroup.procs')]
  }

  /** The number of processes that the kernel has killed because the cgroup was out of memory. */
  get kills(): number {
    const events = readFileSync(join(this.#path, this.#layout.events), 'utf8')
    const count = /^oom_kill (\d+)$/m.exec(events)?.[1]
    if (count === undefined) throw new Error(`${this.#layout.events} has no line oom_kill`)
    return Number(count)
  }

  /** Removes the cgroup. Its processes must have ended. */
  remove(): void {
    rmdirSync(this.#path)
  }
}

export function canLimitMemory(): boolean {
  try {
    new MemoryCgroup(1024 ** 3).remove()
    return true
  } catch {
    return false
  }
}
