// Chooses the replica for each read of a backup, and keeps the reads from each node within the rate limit. Followers
// come first, because a leader also serves producers and consumers.

import type { CallResult } from '@quorate/node/api/request'
import { type BackupPiece, decodeBackupPiece } from '@quorate/node/replication/backup-piece'
import { sleep, type Task, waitFor } from '@quorate/node/scheduling/task'
import { type ShardId, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import type { BackupReadRequest } from '@quorate/protocol/private'
import { committedIn, type ListedReplica, type Listing } from './listing.ts'
import { type BackupRun, giveUpMs, incomplete } from './run.ts'

/**
 * The number of reads that one node serves at a time. A second one hides the round trip. Reads with `recentBytes` may
 * exceed it, because their caller limits their total size.
 */
const readsPerNodeMax = 2
/** A follower that is more entries behind is asked only after the leader, because its log start may be old. */
const lagMax = 1024
/** How long a node is left alone after it has said that repairs go first. */
const yieldMs = 500
/** The time for which an unused rate is saved up, so that late timers do not lower the average. */
const creditMs = 100

/** The reads of data from one node. */
interface NodeReads {
  /** The earliest time for the next read. */
  notBeforeMs: number
  /** The time since which the node has refused every read as overloaded, if it has. */
  busySinceMs?: number | undefined
  inFlight: number
  readonly waiting: { readonly isRecent: boolean; readonly start: () => void }[]
  isTimerSet: boolean
}

export class Sources {
  /** The bytes of states and entries that have arrived. */
  readBytes = 0
  readonly #run: BackupRun
  readonly #bytesPerMs: number
  readonly #nodes = new Map<string, NodeReads>()
  #listing: Listing
  /** The nodes that have failed since the listing. They are not asked again before the next listing. */
  readonly #unreachable = new Map<string, QuorateError>()
  #hasSetback = false

  constructor(run: BackupRun, listing: Listing, bytesPerSecond: number) {
    this.#run = run
    this.#listing = listing
    this.#bytesPerMs = bytesPerSecond / 1000
  }

  get listing(): Listing {
    return this.#listing
  }

  set listing(listing: Listing) {
    this.#listing = listing
    this.#unreachable.clear()
    this.#hasSetback = false
  }

  /**
   * True if, since the last listing, a read has failed or a replica had not yet committed the requested entries. The caller
   * should then list the replicas again, because they may have moved or fallen behind.
   */
  get hasSetback(): boolean {
    return this.#hasSetback
  }

  /** The error of a node that could not be listed or read, if there is one. */
  get failure(): QuorateError | undefined {
    return [...this.#unreachable.values(), ...this.#listing.failures][0]
  }

  /**
   * Returns the replica from which a log should be read, or undefined if none is left. It skips the nodes in `excluded`,
   * and prefers a follower that is known to have committed `lastIndex`.
   */
  choose(
    shard: ShardId,
    lastIndex: number,
    excluded: ReadonlySet<string>,
  ): ListedReplica | undefined {
    const log = this.#listing.logs.get(shardKey(shard))
    if (log === undefined) return undefined
    const committed = committedIn(log)
    const nowMs = this.#run.monotonicMs()
    const rank = ({ isLeader, commitIndex }: ListedReplica): number =>
      isLeader ? 2 : committed - commitIndex > lagMax ? 3 : commitIndex < lastIndex ? 1 : 0
    const waitMs = ({ node }: ListedReplica): number =>
      Math.max(0, this.#readsOf(node).notBeforeMs - nowMs)
    const load = ({ node }: ListedReplica): number =>
      this.#readsOf(node).inFlight + this.#readsOf(node).waiting.length
    return log.replicas
      .filter(({ node }) => !excluded.has(node) && !this.#unreachable.has(node))
      .sort((a, b) => rank(a) - rank(b) || load(a) - load(b) || waitMs(a) - waitMs(b))[0]
  }

  /** Reads one piece. After QUORATE_OVERLOADED the caller may ask again at once, because the next read will wait. */
  *read(replica: ListedReplica, body: BackupReadRequest): Task<CallResult<BackupPiece>> {
    const reads = this.#readsOf(replica.node)
    yield* waitFor((resume) => {
      reads.waiting.push({ isRecent: body.recentBytes !== undefined, start: resume })
      this.#startDue(reads)
    })
    const outcome = yield* this.#send(replica, body)
    reads.inFlight -= 1
    const nowMs = this.#run.monotonicMs()
    if ('value' in outcome) {
      const { byteLength } = outcome.value.data
      this.readBytes += byteLength
      reads.busySinceMs = undefined
      if (outcome.value.commitIndex < (body.lastIndex ?? 0)) this.#hasSetback = true
      const fromMs = Math.max(reads.notBeforeMs, nowMs - creditMs)
      reads.notBeforeMs = fromMs + byteLength / this.#bytesPerMs
    } else if (outcome.error.code === 'QUORATE_OVERLOADED') {
      reads.notBeforeMs = Math.max(reads.notBeforeMs, nowMs + yieldMs)
      reads.busySinceMs ??= nowMs
      if (nowMs - reads.busySinceMs >= giveUpMs) {
        const detail = `${replica.node} has been overloaded for 1 minute`
        this.#unreachable.set(replica.node, incomplete(detail))
      }
    } else this.#hasSetback = true
    this.#startDue(reads)
    return outcome
  }

  #startDue(reads: NodeReads): void {
    for (let next = reads.waiting[0]; next && !reads.isTimerSet; next = reads.waiting[0]) {
      if (!next.isRecent && reads.inFlight >= readsPerNodeMax) return
      const waitMs = reads.notBeforeMs - this.#run.monotonicMs()
      if (waitMs <= 0) {
        reads.inFlight += 1
        reads.waiting.shift()
        next.start()
      } else {
        reads.isTimerSet = true
        this.#run.after(Math.ceil(waitMs), () => {
          reads.isTimerSet = false
          this.#startDue(reads)
        })
      }
    }
  }

  *#send({ node, address }: ListedReplica, body: object): Task<CallResult<BackupPiece>> {
    // A read that was waiting for its turn need not also wait for the timeout of a node that has just failed.
    const known = this.#unreachable.get(node)
    if (known !== undefined) {
      yield* sleep(0)
      return { error: known }
    }
    const outcome = yield* this.#run.send({ address, verb: 'backup-read', body })
    if ('error' in outcome) {
      const { error } = outcome
      if (error.code === 'QUORATE_CONNECTION_FAILED') this.#unreachable.set(node, error)
      return outcome
    }
    const piece = decodeBackupPiece(outcome.value)
    if (piece !== undefined) return { value: piece }
    return { error: new QuorateError('QUORATE_INTERNAL', 'the reply cannot be decoded') }
  }

  #readsOf(node: string): NodeReads {
    let reads = this.#nodes.get(node)
    if (reads === undefined) {
      reads = { notBeforeMs: this.#run.monotonicMs(), inFlight: 0, waiting: [], isTimerSet: false }
      this.#nodes.set(node, reads)
    }
    return reads
  }
}
