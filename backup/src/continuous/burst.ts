// A burst reads the newest entries of many logs from the nodes' memory, with one `backup-recent` request for each node.
// That costs the nodes much less CPU time than one request for each log. A burst never retries, so the caller must copy
// whatever it has left out.
import type { Task } from '@quorate/node/scheduling/task'
import type { ShardId } from '@quorate/node/storage/log/log-entry'
import { recentReadLimits } from '@quorate/protocol/private'
import { appendPiece, type CopyTarget, type LogSink } from '../online/log-copy.ts'
import type { SourceNode, Sources } from '../online/sources.ts'

/** A log that a burst reads. The burst prefers a replica that had committed `index`. */
export interface BurstTarget extends CopyTarget {
  /** The last index that may be read. Without it, the log is read up to the replica's commit index. */
  readonly lastIndex?: number
}

export interface BurstDependencies {
  readonly sources: Sources
  sinkOf(shard: ShardId): LogSink
  /** Called before each request. If it returns true, no further request is sent. */
  mustPause(): boolean
  /** Called for the first damaged piece of each reply. The burst leaves all damaged pieces out. */
  damaged(shard: ShardId, node: string, fault: string): void
}

export class BurstReader {
  readonly #dependencies: BurstDependencies
  readonly #commitIndexes = new Map<CopyTarget, number>()

  constructor(dependencies: BurstDependencies) {
    this.#dependencies = dependencies
  }

  /** Returns one task for each node that must be read. */
  tasks(targets: readonly BurstTarget[], size: BurstSize): Task[] {
    const shares = new Map<string, { source: SourceNode; targets: BurstTarget[] }>()
    const plannedOn = (node: string): number => shares.get(node)?.targets.length ?? 0
    const excluded = new Set<string>()
    for (const target of targets) {
      const source = this.#dependencies.sources.choose(
        target.shard,
        target.index,
        excluded,
        plannedOn,
      )
      if (source === undefined) continue
      const share = shares.get(source.node) ?? { source, targets: [] }
      share.targets.push(target)
      shares.set(source.node, share)
    }
    const nodeBytes = Math.min(recentReadLimits.bytes, size.bytesPerNode(shares.size))
    return [...shares.values()].map((share) =>
      this.#readFrom(share.source, share.targets, nodeBytes),
    )
  }

  /** Returns the commit index that a replica has reported for a target, or undefined if none has answered. */
  commitIndexOf(target: CopyTarget): number | undefined {
    return this.#commitIndexes.get(target)
  }

  *#readFrom(source: SourceNode, targets: readonly BurstTarget[], sizeBytes: number): Task {
    const { sources, sinkOf, mustPause, damaged } = this.#dependencies
    for (let from = 0; from < targets.length && !mustPause(); from += recentReadLimits.logs) {
      const batch = targets.slice(from, from + recentReadLimits.logs)
      const logs = batch.map(
        ({ shard, lastIndex = null }) =>
          [shard.topicId, shard.partition, sinkOf(shard).last.index + 1, lastIndex] as const,
      )
      const read = yield* sources.readRecent(source, { logs, sizeBytes })
      if ('error' in read) return
      let isReported = false
      for (const [at, target] of batch.entries()) {
        const piece = read.value[at]
        if (piece === undefined) continue
        this.#commitIndexes.set(target, piece.commitIndex)
        if (piece.data.byteLength === 0) continue
        const setback = appendPiece(sinkOf(target.shard), piece)
        if (setback === undefined || isReported) continue
        isReported = true
        damaged(target.shard, source.node, setback.fault)
      }
    }
  }
}

/** The replies of a burst total at most this share of a full journal object. By default, that share is 32 MiB. */
const objectShare = 2 ** -4
/** A burst that takes longer than this is too large for the network. A reply that times out would be lost as a whole. */
const slowMs = 2000
/** Slow bursts shrink to no less than this share of the largest size. */
const shareMin = 2 ** -6

/** Chooses the size of the next burst. Each reply has at most one second of a node's rate limit, and it shrinks after a slow burst. */
export class BurstSize {
  readonly #bytesMax: number
  readonly #bytesPerSecond: number
  #share = 1

  constructor(objectBytesMax: number, bytesPerSecond: number) {
    this.#bytesMax = objectBytesMax * objectShare
    this.#bytesPerSecond = bytesPerSecond
  }

  /** Returns the limit for each reply of a burst that reads from `nodes` nodes. */
  bytesPerNode(nodes: number): number {
    return Math.floor(Math.min(this.#bytesMax / nodes, this.#bytesPerSecond) * this.#share)
  }

  took(durationMs: number): void {
    this.#share =
      durationMs > slowMs ? Math.max(shareMin, this.#share / 4) : Math.min(1, this.#share * 2)
  }
}
