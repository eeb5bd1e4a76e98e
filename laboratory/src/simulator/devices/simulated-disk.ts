// A deterministic simulated disk, with a page cache that is separate from the synced state, and
// with latency, stalls, a capacity and injected errors. A crash either kills the process, which
// keeps the cache, or cuts the power, which keeps a random part of the unsynced data, torn at 512
// bytes. Each process gets its own `Disk` from `process`, and this class holds the state that
// survives restarts. See also simulated-damage.ts and crash-points.ts.
import type { Random } from '@quorate/actors'
import { type EventOwner, eventClass } from '@quorate/actors/testing'
import type { Disk, DiskErrorCode } from '@quorate/node/storage/disk/disk'
import { DiskError } from '@quorate/node/storage/disk/disk'
import { CrashPoints } from './crash-points.ts'
import { type SimulatedContent, sectorBytes } from './simulated-content.ts'
import { SimulatedDamage } from './simulated-damage.ts'
import { ProcessDisk } from './simulated-process-disk.ts'
import { SimulatedTree } from './simulated-tree.ts'
import { SyncedDisk } from './synced-disk.ts'

/** The part of a `Simulation` that a simulated disk uses. */
export interface DiskScheduler {
  readonly nowMs: number
  at(atMs: number, kind: number, run: () => void, owner?: EventOwner): unknown
  note(label: string): void
  noteEffect(what: number, first: number, second: number, third: number): void
}

export interface SimulatedDiskOptions {
  /** The name of the disk, which prefixes the keys of its random numbers. */
  readonly name: string
  readonly scheduler: DiskScheduler
  readonly random: Random
  /** The latency of an operation is uniform between these bounds. They default to 0.1 and 0.4 ms. */
  readonly latencyMinMs?: number
  readonly latencyMaxMs?: number
  /** The total size that the files may have. By default, there is no limit. */
  readonly capacityBytes?: number
}

export type DiskOperation = 'open' | 'read' | 'write' | 'sync' | 'name'

/** Makes the next operations of one kind fail on the matching paths. */
export interface DiskFault {
  readonly operation: DiskOperation
  readonly path: RegExp
  readonly code: DiskErrorCode
  /** The number of operations that fail. Defaults to 1. */
  readonly times?: number
}

/** Holds back operations on the matching paths until `untilMs`. `held` counts those operations. */
export interface DiskStall {
  readonly path: RegExp
  readonly untilMs: number
  held: number
}

/** Makes each operation take up to `byMs` longer. `held` counts the affected operations. */
export interface DiskSlowness {
  readonly byMs: number
  held: number
}

/** Called when a durable write has reached the disk. */
export type SyncedListener = (path: string, position: number, bytes: Uint8Array) => void

/** An operation in progress. `land` applies its effect to the disk. */
export interface UnderWay {
  /** True if the operation changes the disk, so that crash points count it. */
  readonly changes: boolean
  /**
   * Applies the operation to the disk, and returns its error, if any. `share` is 1 on normal
   * completion, or the fraction of the operation that was done before a crash.
   */
  land(share: number): DiskError | undefined
}

export class SimulatedDisk {
  readonly name: string
  readonly tree = new SimulatedTree()
  readonly random: Random
  readonly damage: SimulatedDamage
  readonly crashPoints = new CrashPoints()
  readonly #scheduler: DiskScheduler
  readonly #latencyMinMs: number
  readonly #latencyMaxMs: number
  readonly #latencyPurpose: string
  capacityBytes: number
  /** On a full disk, even overwriting these files fails, as on a copy-on-write file system. */
  rewritten: RegExp | undefined
  /** Counts the operations that a stall held back, and the writes that found the disk full. */
  readonly counters = { stalled: 0, full: 0 }
  /** The files that the current process has open, each with the path by which it was opened. */
  readonly open = new Map<{ readonly path: string }, SimulatedContent>()
  readonly #faults: { fault: DiskFault; left: number }[] = []
  #stalls: DiskStall[] = []
  /** Completions that wait for the end of a stall, in order. */
  readonly #stalled = new Map<() => void, EventOwner | undefined>()
  #slowness: DiskSlowness | undefined
  #underWay = new Set<UnderWay>()
  #listeners: SyncedListener[] = []
  #sequence = 0
  #incarnation = 0

  constructor(options: SimulatedDiskOptions) {
    this.name = options.name
    this.random = options.random
    this.#scheduler = options.scheduler
    this.#latencyMinMs = options.latencyMinMs ?? 0.1
    this.#latencyMaxMs = options.latencyMaxMs ?? 0.4
    this.#latencyPurpose = `${options.name}/latency`
    this.capacityBytes = options.capacityBytes ?? Number.POSITIVE_INFINITY
    this.damage = new SimulatedDamage(this)
  }

  /** Returns the disk for one process, valid until `crash`. Completions run as events of `owner`. */
  process(owner?: EventOwner): Disk {
    return new ProcessDisk(this, this.#incarnation, owner)
  }

  /** Returns a read-only disk that holds what would survive the worst possible power loss now. */
  syncedView(): Disk {
    return new SyncedDisk(this.tree)
  }

  /** Registers a listener that gets the bytes of each durable write, such as those of the WAL. */
  onSynced(listener: SyncedListener): void {
    this.#listeners.push(listener)
  }

  get life(): number {
    return this.#incarnation
  }

  /** Crashes the process. The operations in progress never report their completion. */
  crash(kind: 'kill' | 'power'): void {
    this.#incarnation += 1
    this.open.clear()
    this.note(kind)
    const underWay = [...this.#underWay]
    this.#underWay = new Set()
    const purpose = `${this.name}/crash`
    for (const operation of underWay) {
      // An operation that the kernel has received may be done fully, partly or not at all.
      operation.land(this.random.integer(purpose, 101) / 100)
    }
    if (kind === 'kill') return
    const survivePercent = [0, 25, 50, 75, 100][this.random.integer(purpose, 5)]!
    for (const content of this.#contents()) content.losePower(this.random, purpose, survivePercent)
    this.tree.losePower(this.random, purpose, survivePercent)
  }

  /** Holds back operations on the matching paths for the next `forMs`. */
  stall(forMs: number, path: RegExp = /^/): Readonly<DiskStall> {
    const stall = { path, untilMs: this.#scheduler.nowMs + forMs, held: 0 }
    this.#stalls.push(stall)
    return stall
  }

  /** Ends every stall, so that the operations it held back complete now. */
  endStalls(): void {
    this.#stalls = []
    for (const [complete, owner] of this.#stalled) {
      this.#scheduler.at(this.#scheduler.nowMs, eventClass.disk, complete, owner)
    }
  }

  /** Describes the faults that are still in effect on this disk. */
  get lasting(): string[] {
    const { nowMs } = this.#scheduler
    const all: Readonly<Record<string, boolean>> = {
      'is full': this.capacityBytes !== Number.POSITIVE_INFINITY,
      'fails operations': this.#faults.some(({ left }) => left > 0),
      stalls: this.#stalls.some(({ untilMs }) => untilMs > nowMs),
      'is slow': this.#slowness !== undefined,
      'damages what is read or written': this.damage.pending,
      'crashes at an operation': this.crashPoints.pending,
    }
    return Object.keys(all).filter((what) => all[what])
  }

  /** Makes every operation take up to `byMs` longer, until `quicken` is called. */
  slow(byMs: number): Readonly<DiskSlowness> {
    this.#slowness = { byMs, held: 0 }
    return this.#slowness
  }

  quicken(): void {
    this.#slowness = undefined
  }

  /** Injects a fault. `left` in the result counts the failures that are still to come. */
  fail(fault: DiskFault): { readonly left: number } {
    const failing = { fault, left: fault.times ?? 1 }
    this.#faults.push(failing)
    return failing
  }

  clearFaults(): void {
    this.#faults.length = 0
  }

  /** Returns the injected error for this operation, if there is one, and counts it as used. */
  faultOf(operation: DiskOperation, path: string): DiskError | undefined {
    if (this.#faults.length === 0) return undefined
    const found = this.#faults.find(
      ({ fault, left }) => left > 0 && fault.operation === operation && fault.path.test(path),
    )
    if (found === undefined) return undefined
    found.left -= 1
    return new DiskError(found.fault.code, path, `injected into ${operation}`)
  }

  /** Adds an event such as a rename or a crash to `Simulation.hash`, which is used to check determinism. */
  note(what: string): void {
    this.#scheduler.note(`${this.name} ${what}`)
  }

  /** Adds a write or a sync to `Simulation.hash`, which is used to check determinism. */
  noteEffect(what: number, position: number, byteLength: number, checksum: number): void {
    this.#scheduler.noteEffect(what, position, byteLength, checksum)
  }

  /** Returns the next sequence number, which orders writes and syncs. */
  nextSequence(): number {
    this.#sequence += 1
    return this.#sequence
  }

  /** Returns true if there is enough space for a write that ends at position `size` of the file. */
  hasRoomFor(content: SimulatedContent, size: number, path?: string): boolean {
    if (this.capacityBytes === Number.POSITIVE_INFINITY) return true
    const isRewritten = path !== undefined && this.rewritten?.test(path) === true
    if (size <= content.size && !isRewritten) return true
    const kept = isRewritten ? 0 : rounded(content.size)
    const fits = this.usedBytes() - kept + rounded(size) <= this.capacityBytes
    if (!fits) this.counters.full += 1
    return fits
  }

  /** The paths of deleted files that are still open. A real disk would not free their space until they are closed. */
  get openWithoutName(): string[] {
    const named = new Set(this.tree.files())
    const left = [...this.open].filter(([, content]) => !named.has(content))
    return left.map(([{ path }]) => path)
  }

  usedBytes(): number {
    let bytes = 0
    for (const content of this.tree.files()) bytes += rounded(content.size)
    return bytes
  }

  /** Completes the operation after its latency, unless a crash comes first. */
  schedule(
    operation: UnderWay,
    path: string,
    owner: EventOwner | undefined,
    done: (error: DiskError | undefined) => void,
  ): void {
    const incarnation = this.#incarnation
    this.#underWay.add(operation)
    const isStalled = this.#stalls.length > 0
    const run = (): void => {
      // `endStalls` schedules the operation a second time, and only the first call may complete it.
      if (isStalled && !this.#stalled.delete(run)) return
      if (incarnation !== this.#incarnation) return
      if (operation.changes && this.crashPoints.before()) return
      this.#underWay.delete(operation)
      const error = operation.land(1)
      if (operation.changes && this.crashPoints.after()) return
      done(error)
    }
    if (isStalled) this.#stalled.set(run, owner)
    this.#scheduler.at(this.#completionMs(path), eventClass.disk, run, owner)
  }

  /** Passes a durable write on to the listeners. */
  told(path: string, position: number, bytes: Uint8Array): void {
    for (const listener of this.#listeners) listener(path, position, bytes)
  }

  #completionMs(path: string): number {
    const spanMicros = Math.round((this.#latencyMaxMs - this.#latencyMinMs) * 1000)
    const micros = this.random.integer(this.#latencyPurpose, spanMicros + 1)
    const usualMs = this.#scheduler.nowMs + this.#latencyMinMs + micros / 1000 + this.#extraMs()
    const atMs = Math.max(usualMs, this.#stalledUntilMs(path))
    if (atMs > usualMs) this.counters.stalled += 1
    return atMs
  }

  #extraMs(): number {
    const slowness = this.#slowness
    if (slowness === undefined) return 0
    slowness.held += 1
    return this.random.integer(`${this.name}/slow`, slowness.byMs + 1)
  }

  #stalledUntilMs(path: string): number {
    if (this.#stalls.length === 0) return 0
    const now = this.#scheduler.nowMs
    this.#stalls = this.#stalls.filter(({ untilMs }) => untilMs > now)
    const stalls = this.#stalls.filter((stall) => stall.path.test(path))
    for (const stall of stalls) stall.held += 1
    return Math.max(0, ...stalls.map(({ untilMs }) => untilMs))
  }

  /** Returns all files, including those that have only a synced or only an unsynced name. */
  #contents(): Set<SimulatedContent> {
    return new Set([...this.tree.files(), ...this.tree.syncedFiles()])
  }
}

function rounded(bytes: number): number {
  return Math.ceil(bytes / sectorBytes) * sectorBytes
}
