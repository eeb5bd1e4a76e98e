// The actor that stores the terms, votes and configurations of all replicas on the node. Changes
// that arrive during a write are gathered into the next one, so many shards share one fsync per
// file. A is synced before B is written, and `done` is called only after both are synced. If the
// disk is full, the write is retried until it succeeds. If a request has both hard state and
// entries, storage.ts waits for this actor before it passes the entries to wal.ts.
import type { Actor, ActorContext } from '@quorate/actors'
import { invariant, outOfBounds } from '../../observe/invariants.ts'
import { type Disk, type DiskError, type DiskFile, type Done, mayPass } from '../disk/disk.ts'
import { blockBytes } from '../log-files/wal-format.ts'
import {
  encodeSlot,
  pairBytes,
  pairsPerExtent,
  type SlotContent,
  slotBytes,
  slotPosition,
} from './hard-state-format.ts'
import type { RecoveredHardState } from './hard-state-recovery.ts'

export interface SlotChange {
  readonly pair: number
  readonly content: SlotContent
}

export type HardStateMessage =
  | { readonly type: 'put'; readonly changes: readonly SlotChange[]; readonly done: () => void }
  /** Extends both files to hold this pair of slots. If the disk is full, the capacity stays as it was. */
  | { readonly type: 'grow'; readonly pair: number; readonly done: Grown }
  /** Writes all earlier changes to both files, and then closes them. */
  | { readonly type: 'close'; readonly done: () => void }
  | { readonly type: 'flush' }
  | { readonly type: 'continue'; readonly run: () => void }

/** The callback of a `grow` message. `capacity` is the number of pairs of slots that both files now have room for. */
export type Grown = (error: DiskError | undefined, capacity: number) => void

export interface HardStateOptions {
  readonly disk: Disk
  /** The pause before a write to a full disk is retried. */
  readonly retryMs: number
  readonly failed: (error: DiskError) => void
  /** Called with true when a write finds the disk full, and with false otherwise. */
  readonly diskFull: (full: boolean) => void
  /** Reports a transient error other than a full disk. The write is retried. */
  readonly workFailed: (error: DiskError) => void
}

interface PairState {
  readonly sequence: number
  readonly crc: number
}

/**
 * Changed slots that are at most this far apart are written together with the unchanged bytes
 * between them, which costs less than a second write.
 */
const joinedWithinBytes = 64 * 1024

export class HardStateActor implements Actor<HardStateMessage> {
  readonly #files: readonly [HardStateFile, HardStateFile]
  readonly #options: HardStateOptions
  readonly #pairs = new Map<number, PairState>()
  /**
   * An in-memory copy of all slots, which is written to both files. Invariant: it does not change
   * while a write is in progress.
   */
  #slots: Uint8Array
  #capacity: number
  #gathered = new Map<number, SlotContent>()
  #waiting: (() => void)[] = []
  #growing: { readonly pair: number; readonly done: Grown }[] = []
  #busy = false
  #flushAsked = false
  #dead = false
  #closing: (() => void) | undefined
  #context!: ActorContext<HardStateMessage>

  constructor(recovered: RecoveredHardState, options: HardStateOptions) {
    const [first, second] = recovered.files
    invariant(first !== undefined && second !== undefined, 'recovery has opened both files')
    const { disk } = options
    this.#files = [new HardStateFile(disk, first), new HardStateFile(disk, second)]
    this.#capacity = recovered.capacity
    this.#slots = recovered.slots
    this.#options = options
    for (const { pair, slot } of recovered.pairs) {
      this.#pairs.set(pair, { sequence: slot.sequence, crc: slot.crc })
    }
  }

  get files(): readonly DiskFile[] {
    return this.#files.map(({ file }) => file)
  }

  started(context: ActorContext<HardStateMessage>): void {
    this.#context = context
  }

  receive(message: HardStateMessage): void {
    if (this.#dead) return
    switch (message.type) {
      case 'put':
        for (const { pair, content } of message.changes) this.#gathered.set(pair, content)
        this.#waiting.push(message.done)
        this.#askFlush()
        return
      case 'grow':
        this.#growing.push(message)
        this.#askFlush()
        return
      case 'close':
        this.#closing = message.done
        this.#askFlush()
        return
      case 'flush':
        this.#flushAsked = false
        this.#next()
        return
      case 'continue':
        message.run()
        return
    }
  }

  /** Schedules a flush after all ready actors have run, so that their changes share the write. */
  #askFlush(): void {
    if (this.#busy || this.#flushAsked) return
    this.#flushAsked = true
    this.#context.self.reply({ type: 'flush' })
  }

  #next(): void {
    if (this.#busy || this.#dead) return
    if (this.#growing.length > 0) this.#grow()
    else if (this.#waiting.length > 0) this.#write()
    else if (this.#closing !== undefined) this.#close(this.#closing)
  }

  #close(done: () => void): void {
    this.#dead = true
    for (const file of this.#files) file.close()
    done()
  }

  #write(): void {
    this.#busy = true
    const done = this.#waiting
    const ranges = this.#encode()
    this.#waiting = []
    this.#writeRetryingWhileFull(this.#files[0], ranges, () => {
      this.#writeRetryingWhileFull(this.#files[1], ranges, () => {
        this.#busy = false
        for (const call of done) call()
        this.#next()
      })
    })
  }

  #encode(): FileRange[] {
    const starts: number[] = []
    for (const [pair, content] of this.#gathered) {
      if (pair >= this.#capacity) throw new Error(`pair ${pair} of ${this.#capacity}`)
      const state = this.#pairs.get(pair) ?? { sequence: 0, crc: 0 }
      const sequence = state.sequence + 1
      const { bytes, crc } = encodeSlot(sequence, state.crc, content)
      this.#pairs.set(pair, { sequence, crc })
      const start = slotPosition(pair, sequence) - blockBytes
      this.#slots.set(bytes, start)
      starts.push(start)
    }
    this.#gathered = new Map()
    return this.#joined(starts.sort((first, second) => first - second))
  }

  /**
   * Returns the file ranges to write, merging changed slots that are close together. `starts` are
   * the positions of those slots, in increasing order.
   */
  #joined(starts: readonly number[]): FileRange[] {
    const ranges: FileRange[] = []
    let from: number | undefined
    for (const [index, start] of starts.entries()) {
      from ??= start
      const end = start + slotBytes
      const next = starts[index + 1]
      if (next !== undefined && next - end <= joinedWithinBytes) continue
      ranges.push({ bytes: this.#slots.subarray(from, end), position: blockBytes + from })
      from = next
    }
    return ranges
  }

  /**
   * Writes the ranges, and retries all of them after a transient error such as a full disk. No term
   * or vote is confirmed until the write succeeds.
   */
  #writeRetryingWhileFull(
    file: HardStateFile,
    ranges: readonly FileRange[],
    then: () => void,
  ): void {
    this.#writeFile(file, ranges, (error) => {
      this.#options.diskFull(error?.code === 'ENOSPC')
      if (error === undefined) then()
      else {
        if (error.code !== 'ENOSPC') this.#options.workFailed(error)
        const run = () => this.#writeRetryingWhileFull(file, ranges, then)
        this.#context.setTimer('retry', this.#options.retryMs, { type: 'continue', run })
      }
    })
  }

  /**
   * Writes and syncs the ranges, and then calls `then`, with the error if it is transient, such as
   * a full disk. Any other error stops the node's storage.
   */
  #writeFile(
    file: HardStateFile,
    ranges: readonly FileRange[],
    then: (full: DiskError | undefined) => void,
  ): void {
    file.write(ranges, (error) => {
      const run = () => {
        if (error === undefined || mayPass(error)) then(error)
        else this.#fail(error)
      }
      this.#context.self.reply({ type: 'continue', run })
    })
  }

  /** Extends both files with zeros, so that later slot writes need no new disk space. */
  #grow(): void {
    this.#busy = true
    const asked = this.#growing
    this.#growing = []
    const highest = asked.reduce((pair, each) => Math.max(pair, each.pair), this.#capacity)
    const added = Math.ceil((highest + 1 - this.#capacity) / pairsPerExtent) * pairsPerExtent
    const zeros = new Uint8Array(added * pairBytes)
    const range = { bytes: zeros, position: blockBytes + this.#capacity * pairBytes }
    const finish = (error: DiskError | undefined): void => {
      this.#busy = false
      if (error === undefined) this.#addCapacity(added)
      for (const { done } of asked) done(error, this.#capacity)
      this.#next()
    }
    this.#writeFile(this.#files[0], [range], (error) => {
      if (error !== undefined) finish(error)
      else this.#writeFile(this.#files[1], [range], finish)
    })
  }

  #addCapacity(pairs: number): void {
    const usedBytes = this.#capacity * pairBytes
    this.#capacity += pairs
    if (this.#capacity * pairBytes <= this.#slots.byteLength) return
    // The buffer gets twice the size that is needed, so that it is rarely reallocated while many replicas are added.
    const slots = new Uint8Array(2 * this.#capacity * pairBytes)
    slots.set(this.#slots.subarray(0, usedBytes))
    this.#slots = slots
  }

  #fail(error: DiskError): void {
    if (this.#dead) return
    this.#dead = true
    this.#options.failed(error)
  }
}

export interface FileRange {
  readonly bytes: Uint8Array
  readonly position: number
}

/** The maximum number of concurrent writes to one file. */
const writesOutstandingMax = 2

/**
 * Writes and fsyncs ranges of one of the two hard-state files, with as few system calls as
 * possible. After an error, it reopens the file before the next write. The caller must then write
 * the same ranges again, because a failed fsync may have discarded them.
 */
class HardStateFile {
  readonly #disk: Disk
  #file: DiskFile
  #broken = false

  constructor(disk: Disk, file: DiskFile) {
    this.#disk = disk
    this.#file = file
  }

  get file(): DiskFile {
    return this.#file
  }

  /** Calls `done` once all ranges are synced. After an error, their state on disk is unknown. */
  write(ranges: readonly FileRange[], done: Done): void {
    const finish: Done = (error) => {
      this.#broken = error !== undefined
      done(error)
    }
    if (!this.#broken) {
      this.#write(ranges, finish)
      return
    }
    this.#disk.open(this.#file.path, 'write', (error, file) => {
      if (error !== undefined) {
        finish(error)
        return
      }
      this.#file.close()
      this.#file = file
      this.#write(ranges, finish)
    })
  }

  close(): void {
    this.#file.close()
  }

  #write(ranges: readonly FileRange[], done: Done): void {
    const [only] = ranges
    if (ranges.length === 1 && only !== undefined) {
      this.#file.writeDurable([only.bytes], only.position, done)
      return
    }
    let started = 0
    let running = 0
    let failure: DiskError | undefined
    const written: Done = (error) => {
      running -= 1
      failure ??= error
      next()
    }
    const next = (): void => {
      while (failure === undefined && running < writesOutstandingMax && started < ranges.length) {
        const { bytes, position } = ranges[started] ?? outOfBounds()
        started += 1
        running += 1
        this.#file.write([bytes], position, written)
      }
      if (running > 0) return
      if (failure === undefined) this.#file.sync(done)
      else done(failure)
    }
    next()
  }
}
