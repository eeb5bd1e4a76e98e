// Tracks the writes of one appender from their fsync until the manifest lists them. It lets the segment grow as the
// writes are committed, and keeps the WAL files from which start-up would recover them until they are listed.

import type { ActorRef } from '@quorate/actors'
import type { ManifestSegment } from '../folder/manifest.ts'
import type { ManifestMessage } from '../folder/manifest-store.ts'
import { sameChain } from '../log/chain.ts'
import type { LogMark } from '../log/log-view.ts'
import type { Segment } from '../log-files/segment.ts'
import type { WalFile } from '../log-files/wal-file.ts'
import type { ShardLogState } from '../shard-log/shard-log.ts'
import type { WalMessage } from '../wal/wal.ts'
import type { AppendedWrite } from './appended-file.ts'
import { isStale, withMoved } from './manifest-changes.ts'
import type { SegmentActor } from './segment-writer.ts'

export interface UnlistedOptions {
  readonly wal: ActorRef<WalMessage>
  readonly manifest: ActorRef<ManifestMessage>
  readonly segmentActor: Pick<SegmentActor, 'metrics' | 'thinIndexes'>
  readonly continueWith: (run: () => void) => void
}

export class UnlistedWrites {
  readonly log: ShardLogState
  /** The value of `log.epoch` at the start. */
  readonly epoch: number
  /** The writes that are not part of the segment yet, oldest first. */
  readonly unsettled: AppendedWrite[] = []
  /** The state of the segment after the last settled write, or undefined if there is none. */
  settled: ManifestSegment | undefined
  /** The size up to which the manifests list the file. */
  listedBytes: number
  readonly #segment: Segment
  readonly #options: UnlistedOptions
  /** The WAL files that are kept, each with the last settled index that it holds or refers to. */
  readonly #kept = new Map<WalFile, number>()

  constructor(log: ShardLogState, segment: Segment, options: UnlistedOptions) {
    this.log = log
    this.epoch = log.epoch
    this.#segment = segment
    this.#options = options
    this.listedBytes = segment.sizeBytes
  }

  /** Returns true if the log still has this entry, and has been neither dropped nor reset. */
  isInLog({ index, chain }: LogMark): boolean {
    const point = isStale(this) ? undefined : this.log.pointAt(index)
    return point !== undefined && sameChain(point.chain, chain)
  }

  /** Adds the committed and durable writes to the segment, up to the index at which that segment must end. */
  settle(): void {
    const { log, unsettled } = this
    for (let write = unsettled[0]; write !== undefined; write = unsettled[0]) {
      const { last } = write.state
      const [roll = Number.POSITIVE_INFINITY] = log.rolls
      const isEnded = this.#segment.ended && last.index > log.settled.index
      if (last.index > Math.min(log.commitIndex, log.durableIndex, roll)) return
      if (isEnded || !this.isInLog(last)) return
      unsettled.shift()
      this.#grow(write, this.#segment.ended || last.index === roll)
    }
  }

  /** Lets go of the WAL files that are kept only for entries up to this index. */
  releaseWal(index: number): void {
    const { size } = this.#kept
    for (const [file, lastIndex] of this.#kept) {
      if (lastIndex > index) continue
      this.#kept.delete(file)
      file.readers -= 1
    }
    if (this.#kept.size < size) this.#options.wal.reply({ type: 'release' })
  }

  #grow({ state, run, entries, bytes }: AppendedWrite, ended: boolean): void {
    const { log } = this
    for (let index = log.settled.index + 1; index <= state.last.index; index += 1) {
      const { file } = log.tail.at(index)
      if (file === undefined) continue
      if (!this.#kept.has(file)) file.readers += 1
      this.#kept.set(file, index)
    }
    if (this.#segment.sizeBytes === 0) log.segmentList.push(this.#segment)
    this.settled = { ...state, ended }
    this.#segment.grow(this.settled, run)
    log.settle(state.last)
    const { metrics } = this.#options.segmentActor
    metrics.segmentEntries += entries
    metrics.segmentBytes += bytes
  }
}

/** A state of a segment that the manifest may list. */
export interface SegmentListing {
  readonly writes: UnlistedWrites
  readonly state: ManifestSegment
}

/** Has the manifest list these states in one change, and then lets go of the WAL files that they make unnecessary. */
export function listSegments(
  listings: readonly SegmentListing[],
  { manifest, segmentActor, continueWith }: UnlistedOptions,
  done?: () => void,
): void {
  const grown = listings.map(({ writes: { log, epoch }, state }) => ({
    log,
    epoch,
    moved: [{ state }],
  }))
  const listed = (): void => {
    for (const { writes, state } of listings) {
      writes.listedBytes = state.sizeBytes
      // The manifest ignores a log that was dropped or reset. Its WAL files are needed until that change is on disk.
      if (!isStale(writes)) writes.releaseWal(state.last.index)
    }
    segmentActor.thinIndexes()
    done?.()
  }
  manifest.reply({
    type: 'change',
    change: (found) => withMoved(found, grown),
    done: () => continueWith(listed),
  })
}
