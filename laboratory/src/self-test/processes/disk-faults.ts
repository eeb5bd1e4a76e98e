// Fills and frees the disks of real nodes. Each node gets a small file system in memory, so that
// its disk can really run full. Mounting needs root, or a user namespace in which this process is
// root. The file systems are unmounted when this process ends, unless SIGKILL ends it.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmdirSync, rmSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Random } from '@quorate/actors'

const mounted = new Set<string>()
const fillerBytes = 1024 * 1024

process.on('exit', () => {
  // The unmount is lazy, because the processes that use the disk have only just been killed.
  for (const folder of [...mounted]) tryTo(() => unmount(folder, ['--lazy']))
})

/** Returns the reason why this process cannot mount a small disk, or undefined if it can. */
export function smallDiskProblem(): string | undefined {
  if (process.platform !== 'linux') return 'small disks need Linux'
  const folder = mkdtempSync(join(tmpdir(), 'quorate-mount-'))
  try {
    mount(folder, fillerBytes)
    unmount(folder, [])
    return undefined
  } catch {
    return 'this process may not mount a file system: it needs root, or user namespaces'
  } finally {
    rmdirSync(folder)
  }
}

/**
 * Returns a command prefix that runs a program as root of a new user namespace, where it may mount
 * file systems. Returns undefined if such namespaces are not available.
 */
export function mountingPrefix(): readonly string[] | undefined {
  const prefix = ['unshare', '--user', '--map-root-user', '--mount']
  const [command = '', ...args] = prefix
  const works = tryTo(() => execFileSync(command, [...args, 'true'], { stdio: 'ignore' }))
  return works ? prefix : undefined
}

export class SmallDisk {
  readonly folder: string
  readonly #filler: string

  /** Mounts a disk at `folder`, which is created if necessary. Throws if mounting fails. */
  constructor(folder: string, sizeBytes: number) {
    this.folder = folder
    this.#filler = join(folder, 'filler')
    mkdirSync(folder, { recursive: true })
    mount(folder, sizeBytes)
  }

  /** Fills the disk until only `leftBytes` are free. */
  async fill(leftBytes: number): Promise<void> {
    const piece = new Uint8Array(fillerBytes)
    const file = await open(this.#filler, 'a')
    try {
      // The write that uses up the last space is short, and the next one fails with ENOSPC.
      while ((await file.write(piece)).bytesWritten > 0);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    } finally {
      const { size } = await file.stat()
      await file.truncate(Math.max(0, size - leftBytes))
      await file.close()
    }
  }

  free(): void {
    rmSync(this.#filler, { force: true })
  }

  /** Unmounts the disk, which discards its contents. */
  remove(): void {
    unmount(this.folder, [])
  }
}

function mount(folder: string, sizeBytes: number): void {
  const options = ['-t', 'tmpfs', '-o', `size=${sizeBytes}`, 'quorate', folder]
  execFileSync('mount', options, { stdio: 'ignore' })
  mounted.add(folder)
}

function unmount(folder: string, options: readonly string[]): void {
  mounted.delete(folder)
  execFileSync('umount', [...options, folder], { stdio: 'ignore' })
}

function tryTo(act: () => void): boolean {
  try {
    act()
    return true
  } catch {
    return false
  }
}

/**
 * For this long after a disk is freed, a node's exit is still blamed on the full disk, because exits are
 * noticed with a delay.
 */
const excusedMs = 5_000
/** The amounts of free space that the `full-disk` fault may leave. With the larger one, a node can still start. */
const leftBytes: readonly number[] = [0, 512 * 1024]

type Disks = ReadonlyMap<string, Pick<SmallDisk, 'fill' | 'free'>>

/**
 * Fills small disks and frees them again. Faults on one disk may overlap, and the space is freed when the
 * last one ends. The class also reports whether a full disk explains the exit of a node.
 */
export class DiskFaults {
  /** The disk of each node. */
  readonly #disks: Disks
  readonly #random: Random
  readonly #filled = new Map<string, number>()
  readonly #freedMs = new Map<string, number>()

  constructor(disks: Disks, random: Random) {
    this.#disks = disks
    this.#random = random
  }

  /** True if there is a disk that can be filled. */
  get any(): boolean {
    return this.#disks.size > 0
  }

  /** Fills the disks of the nodes, and returns a function that ends the fault. */
  async strike(nodes: readonly string[]): Promise<() => void> {
    for (const id of nodes) this.#filled.set(id, (this.#filled.get(id) ?? 0) + 1)
    const left = leftBytes[this.#random.integer('left', leftBytes.length)]!
    await Promise.all(nodes.map((id) => this.#disks.get(id)?.fill(left)))
    return () => {
      for (const id of nodes) this.#release(id)
    }
  }

  /**
   * Returns true if a full disk explains why a node exited with this output. A node cannot start
   * without any free space (see docs/troubleshooting.md).
   */
  excuses(id: string, words: string): boolean {
    const isFull = (this.#filled.get(id) ?? 0) > 0
    const sinceMs = performance.now() - (this.#freedMs.get(id) ?? Number.NEGATIVE_INFINITY)
    return (isFull || sinceMs < excusedMs) && words.startsWith('QUORATE_DISK_FULL')
  }

  #release(id: string): void {
    const left = this.#filled.get(id)! - 1
    this.#filled.set(id, left)
    if (left > 0) return
    this.#disks.get(id)?.free()
    this.#freedMs.set(id, performance.now())
  }
}
