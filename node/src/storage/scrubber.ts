// The actor that rereads every segment and checkpoint in the background, so that damage is found
// while other replicas still have the same entries. One pass over all files is a cycle. A cycle
// starts every `cycleMs` (by default once a day), or right after the previous one if that took
// longer. The actor does one read at a time, within the limit on background IO (io-gate.ts), and
// pauses while the WAL is busy. Apparent damage is read a second time before it is reported.
import type { Actor, ActorContext } from '@quorate/actors'
import { mayFail } from '../observe/background-work.ts'
import { required } from '../observe/invariants.ts'
import type { NodeProbe } from '../observe/probes.ts'
import type { IoGate } from '../scheduling/io-gate.ts'
import { CheckpointCheck } from './checkpoints/checkpoint.ts'
import type { DiskError, DiskFile } from './disk/disk.ts'
import type { OpenFiles } from './disk/open-files.ts'
import { backgroundPieceBytes } from './disk/replace-file.ts'
import { checkpointPath } from './folder/layout.ts'
import type { Segment, SegmentOwner } from './log-files/segment.ts'
import type { WalIdentity } from './log-files/wal-file.ts'
import { SegmentCheck, type SegmentDamage } from './segments/segment-check.ts'
import type { ShardLogState } from './shard-log/shard-log.ts'

export type ScrubberMessage =
  | { readonly type: 'next' }
  | { readonly type: 'continue'; readonly run: () => void }
  | { readonly type: 'close'; readonly done: () => void }

export interface ScrubberOptions {
  readonly identity: WalIdentity
  readonly gate: IoGate
  readonly openFiles: OpenFiles
  readonly bytesPerSecond: number
  /** The time between the starts of two cycles, unless the rate limit makes a cycle take longer. */
  readonly cycleMs: number
  readonly logs: () => readonly ShardLogState[]
  /** Returns true if the disk has more urgent work, so that scrubbing should pause. */
  readonly busy: () => boolean
  readonly found: (finding: ScrubFinding) => void
  readonly probe: NodeProbe
  /** The scrub's counters. They are kept outside the actor, so that they survive its restart after a failure. */
  readonly metrics: ScrubMetrics
}

export interface ScrubMetrics {
  bytes: number
  cycles: number
  damage: number
  /** The fraction of the current cycle's files that have been checked, from 0 to 1. It is 1 between cycles. */
  position: number
  /** Wall-clock time at which the last complete cycle began; 0 before there is one. */
  cycleStartedMs: number
}

export function noScrubYet(): ScrubMetrics {
  return { bytes: 0, cycles: 0, damage: 0, position: 1, cycleStartedMs: 0 }
}

const busyPauseMs = 200
const startPauseMs = 60_000

/** The file that is being scrubbed, and the position reached in it. The file stays open until `release` is called. */
interface Reading {
  readonly item: ScrubItem
  readonly file: DiskFile
  readonly release: () => void
  position: number
}

export class ScrubberActor implements Actor<ScrubberMessage> {
  readonly metrics: ScrubMetrics
  readonly #options: ScrubberOptions
  /** The files left in this cycle, starting with the current one. */
  #items: ScrubItem[] = []
  #done = 0
  /** When the cycle started, for scheduling the next one and for the metrics. */
  #startedMs = 0
  #startedWallMs = 0
  #inCycle = false
  #reading: Reading | undefined
  /** True if the current item looked damaged and is being read a second time. */
  #again = false
  /** True while a file is being opened or read. */
  #busy = false
  #closed = false
  #closing: (() => void) | undefined
  /** True once the actor has failed or stopped. Late callbacks then only release their file. */
  #ended = false
  #context!: ActorContext<ScrubberMessage>

  constructor(options: ScrubberOptions) {
    this.#options = options
    this.metrics = options.metrics
  }

  started(context: ActorContext<ScrubberMessage>): void {
    this.#context = context
    // Delay the first cycle, because a node that has just started has more urgent work.
    this.#later(Math.min(this.#options.cycleMs, startPauseMs))
  }

  stopped(): void {
    this.#ended = true
    this.#busy = false
    this.#finishClosing()
    this.#letGo()
  }

  receive(message: ScrubberMessage): void {
    switch (message.type) {
      case 'next':
        this.#next()
        return
      case 'continue':
        message.run()
        return
      case 'close':
        this.#closed = true
        this.#closing = message.done
        this.#finishClosing()
        return
    }
  }

  #finishClosing(): void {
    if (this.#closing === undefined || this.#busy) return
    this.#letGo()
    const done = this.#closing
    this.#closing = undefined
    done()
  }

  #next(): void {
    if (this.#closed || this.#busy) return
    mayFail(this.#options.probe, 'scrub')
    if (this.#options.busy()) {
      this.#later(busyPauseMs)
      return
    }
    if (!this.#inCycle) this.#begin()
    while (this.#items[0]?.isGone() === true) this.#itemDone()
    const item = this.#items[0]
    if (item === undefined) this.#end()
    else if (this.#reading === undefined) this.#openItem(item)
    else this.#read(this.#reading)
  }

  /**
   * Starts a scrub cycle at a random file, so that all files get checked eventually even if the
   * node always restarts before a cycle ends.
   */
  #begin(): void {
    const { logs, identity } = this.#options
    const items = scrubItems(logs(), identity)
    const first = items.length === 0 ? 0 : this.#context.random.integer('scrub', items.length)
    this.#items = [...items.slice(first), ...items.slice(0, first)]
    this.#done = 0
    this.#inCycle = true
    this.#startedMs = this.#context.clock.monotonicMs()
    this.#startedWallMs = this.#context.clock.wallMs()
    this.metrics.position = items.length === 0 ? 1 : 0
  }

  #end(): void {
    this.#inCycle = false
    this.metrics.cycles += 1
    this.metrics.position = 1
    this.metrics.cycleStartedMs = this.#startedWallMs
    const took = this.#context.clock.monotonicMs() - this.#startedMs
    this.#later(Math.max(this.#options.cycleMs - took, busyPauseMs))
  }

  #openItem(item: ScrubItem): void {
    this.#busy = true
    this.#options.openFiles.acquire(item.path, (error, file, release) => {
      this.#continue(() => {
        if (error !== undefined) {
          if (!this.#ended) this.#unreadable(item, error)
          return
        }
        if (this.#ended) {
          release()
          return
        }
        this.#reading = { item, file, release, position: 0 }
        item.begin(file.sizeSync())
        this.#next()
      })
    })
  }

  #read(reading: Reading): void {
    const { item, file, position } = reading
    const length = Math.min(item.sizeBytes - position, backgroundPieceBytes)
    if (length <= 0) {
      this.#finishItem(item)
      return
    }
    const into = new Uint8Array(length)
    this.#busy = true
    this.#options.gate.run((freed) => {
      file.read(into, position, (error, read) => {
        freed()
        this.#continue(() => this.#took(reading, into, error === undefined ? read : 0))
      })
    })
  }

  /**
   * Feeds the bytes of a completed read to the file's check. Unreadable bytes become zeros, so that
   * they fail verification.
   */
  #took(reading: Reading, into: Uint8Array, read: number): void {
    if (this.#ended) return
    const { item } = reading
    into.fill(0, read)
    item.feed(into)
    reading.position += into.byteLength
    this.metrics.bytes += into.byteLength
    if (reading.position >= item.sizeBytes) this.#finishItem(item)
    this.#later((into.byteLength * 1000) / this.#options.bytesPerSecond)
  }

  #finishItem(item: ScrubItem): void {
    this.#letGo()
    if (item.isGone()) {
      this.#itemDone()
      this.#later(0)
      return
    }
    const findings = item.finish()
    if (findings.length > 0 && !this.#again) {
      this.#again = true
      this.#later(busyPauseMs)
      return
    }
    this.#tell(findings)
    this.#itemDone()
    this.#later(0)
  }

  #unreadable(item: ScrubItem, error: DiskError): void {
    // Only a file that should exist but does not is damage. Other open errors prove nothing.
    if (error.code === 'ENOENT' && !item.isGone()) this.#tell(item.missing())
    this.#itemDone()
    this.#later(busyPauseMs)
  }

  #tell(findings: readonly ScrubFinding[]): void {
    for (const finding of findings) {
      this.metrics.damage += 1
      this.#options.found(finding)
    }
  }

  #itemDone(): void {
    this.#letGo()
    this.#again = false
    this.#items.shift()
    this.#done += 1
    this.metrics.position = this.#done / (this.#done + this.#items.length)
  }

  #letGo(): void {
    this.#reading?.release()
    this.#reading = undefined
  }

  #later(delayMs: number): void {
    this.#context.setTimer('next', delayMs, { type: 'next' })
  }

  #continue(run: () => void): void {
    this.#context.self.reply({
      type: 'continue',
      run: () => {
        this.#busy = false
        run()
        this.#finishClosing()
      },
    })
  }
}

export interface ScrubFinding {
  readonly log: ShardLogState
  readonly file: string
  readonly range: SegmentDamage
  /** The damaged segment. It is absent if the file is a checkpoint. */
  readonly segment?: Segment
}

export interface ScrubItem {
  readonly path: string
  /** The number of bytes to read. It is set by `begin`. */
  readonly sizeBytes: number
  isGone(): boolean
  /** Starts or restarts the check at the first byte. */
  begin(fileBytes: number): void
  feed(bytes: Uint8Array): void
  finish(): ScrubFinding[]
  /** Returns the findings to report if the file does not exist. */
  missing(): ScrubFinding[]
}

/**
 * Lists the files that one scrub cycle reads, ordered by shard and index. Segments are checked
 * entry by entry and checkpoints chunk by chunk. A file may be deleted during the cycle.
 */
function scrubItems(logs: readonly ShardLogState[], identity: WalIdentity): ScrubItem[] {
  return logs.flatMap((log): ScrubItem[] => {
    const owner = { identity, shard: log.shard, replicaId: log.replicaId }
    return [
      ...log.segmentList.map((segment) => new SegmentItem(log, segment, owner)),
      ...log.checkpointList.map((index) => new CheckpointItem(log, index, owner)),
    ]
  })
}

class SegmentItem implements ScrubItem {
  readonly path: string
  sizeBytes = 0
  readonly #log: ShardLogState
  readonly #segment: Segment
  readonly #owner: SegmentOwner
  #check: SegmentCheck | undefined

  constructor(log: ShardLogState, segment: Segment, owner: SegmentOwner) {
    this.path = segment.path
    this.#log = log
    this.#segment = segment
    this.#owner = owner
  }

  isGone(): boolean {
    return this.#log.dropped || !this.#log.segmentList.includes(this.#segment)
  }

  begin(): void {
    this.#check = new SegmentCheck(this.#segment, this.#owner)
    this.sizeBytes = this.#check.sizeBytes
  }

  feed(bytes: Uint8Array): void {
    required(this.#check, 'the check of a file has begun').feed(bytes)
  }

  finish(): ScrubFinding[] {
    const check = required(this.#check, 'the check of a file has begun')
    check.finish()
    return check.damage.map((range) => this.#finding(range))
  }

  missing(): ScrubFinding[] {
    const { firstIndex, last, sizeBytes: to } = this.#segment
    const detail = 'the file is missing'
    return [this.#finding({ from: 0, to, firstIndex, lastIndex: last.index, detail })]
  }

  #finding(range: SegmentDamage): ScrubFinding {
    return { log: this.#log, file: this.path, segment: this.#segment, range }
  }
}

class CheckpointItem implements ScrubItem {
  readonly path: string
  sizeBytes = 0
  readonly #log: ShardLogState
  readonly #index: number
  readonly #owner: SegmentOwner
  #check: CheckpointCheck | undefined

  constructor(log: ShardLogState, index: number, owner: SegmentOwner) {
    this.path = checkpointPath(log.folder, index)
    this.#log = log
    this.#index = index
    this.#owner = owner
  }

  isGone(): boolean {
    return this.#log.dropped || !this.#log.checkpointList.includes(this.#index)
  }

  begin(fileBytes: number): void {
    this.sizeBytes = fileBytes
    this.#check = new CheckpointCheck(this.#owner, fileBytes)
  }

  feed(bytes: Uint8Array): void {
    required(this.#check, 'the check of a file has begun').feed(bytes)
  }

  finish(): ScrubFinding[] {
    const found = required(this.#check, 'the check of a file has begun').finish()
    this.#check = undefined
    if (typeof found === 'object' && found.index === this.#index) return []
    return [this.#finding('it is damaged', this.sizeBytes)]
  }

  missing(): ScrubFinding[] {
    return [this.#finding('the file is missing', 0)]
  }

  #finding(detail: string, to: number): ScrubFinding {
    const indexes = { firstIndex: this.#index, lastIndex: this.#index }
    return { log: this.#log, file: this.path, range: { from: 0, to, ...indexes, detail } }
  }
}
