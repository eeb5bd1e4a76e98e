// Chooses the replica for each read of a backup, and keeps the reads from each node within the rate limit. Followers
// come first, because a leader also serves producers and consumers.

import type { CallResult } from '@quorate/node/api/request'
import {
  type BackupPiece,
  decodeBackupPiece,
  decodeRecentPieces,
  type RecentPiece,
} from '@quorate/node/replication/backup-piece'
import { sleep, type Task, waitFor } from '@quorate/node/scheduling/task'
import { type ShardId, shardKey } from '@quorate/node/storage/log/log-entry'
import { type Chunks, QuorateError } from '@quorate/protocol'
import type { BackupReadRequest, BackupRecentRequest } from '@quorate/protocol/private'
import { committedIn, type ListedReplica, type Listing } from './listing.ts'
import { type BackupRun, giveUpMs, incomplete } from './run.ts'

/** The number of reads that one node serves at a time. A second one hides the round trip. */
const readsPerNodeMax = 2
/** A follower that is more entries behind is asked only after the leader, because its log start may be old. */
const lagMax = 1024
/** How long a node is left alone after it has said that repairs go first. */
const yieldMs = 500
/** The time for which an unused rate is saved up, so that late timers do not lower the average. */
const creditMs = 100

export type SourceNode = Pick<ListedReplica, 'node' | 'address'>

type ReadRequest =
  | { readonly verb: 'backup-read'; readonly body: BackupReadRequest }
  | { readonly verb: 'backup-recent'; readonly body: BackupRecentRequest }

/** The reads of data from one node. */
interface NodeReads {
  /** The earliest time for the next read. */
  notBeforeMs: number
  /** The time since which the node has refused every read as overloaded, if it has. */
  busySinceMs?: number | undefined
  inFlight: number
  readonly waiting: (() => void)[]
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

  /** The number of nodes that have a listed replica, but at least 1. Each of them has its own rate limit. */
  get nodeCount(): number {
    const replicas = [...this.#listing.logs.values()].flatMap((log) => log.replicas)
    return Math.max(1, new Set(replicas.map(({ node }) => node)).size)
  }

  /** The error of a node that could not be listed or read, if there is one. */
  get failure(): QuorateError | undefined {
    return [...this.#unreachable.values(), ...this.#listing.failures][0]
  }

  /**
   * Returns the replica from which a log should be read, or undefined if none is left. It skips the nodes in `excluded`,
   * and prefers a follower that is known to have committed `lastIndex`. Among equally good replicas it takes the one whose
   * node has the fewest reads. A caller that plans reads before it sends them counts those with `plannedOn`.
   */
  choose(
    shard: ShardId,
    lastIndex: number,
    excluded: ReadonlySet<string>,
    plannedOn: (node: string) => number = () => 0,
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
      this.#readsOf(node).inFlight + this.#readsOf(node).waiting.length + plannedOn(node)
    return log.replicas
      .filter(({ node }) => !excluded.has(node) && !this.#unreachable.has(node))
      .sort((a, b) => rank(a) - rank(b) || load(a) - load(b) || waitMs(a) - waitMs(b))[0]
  }

  /** Reads one piece. After QUORATE_OVERLOADED the caller may ask again at once, because the next read will wait. */
  *read(replica: ListedReplica, body: BackupReadRequest): Task<CallResult<BackupPiece>> {
    const request = { verb: 'backup-read', body } as const
    const outcome = yield* this.#read(replica, request, decodeBackupPiece, sizeOfPiece)
    if ('value' in outcome && outcome.value.commitIndex < (body.lastIndex ?? 0))
      this.#hasSetback = true
    return outcome
  }

  /** Reads many logs from a node's memory. The result has one item for each log, which is undefined if the node lacks it. */
  *readRecent(
    source: SourceNode,
    body: BackupRecentRequest,
  ): Task<CallResult<readonly (RecentPiece | undefined)[]>> {
    const outcome = yield* this.#read(
      source,
      { verb: 'backup-recent', body },
      decodeRecentPieces,
      (pieces) => pieces.reduce((sum, piece) => sum + sizeOfPiece(piece), 0),
    )
    if ('error' in outcome) return outcome
    const commitIndexAt = (at: number): number => outcome.value[at]?.commitIndex ?? -1
    if (body.logs.some(([, , , lastIndex], at) => commitIndexAt(at) < (lastIndex ?? 0)))
      this.#hasSetback = true
    return outcome
  }

  /** Sends a read when the node's limits allow it, and counts the data of the reply against the rate limit. */
  *#read<Reply>(
    source: SourceNode,
    request: ReadRequest,
    decode: (bytes: Chunks) => Reply | undefined,
    sizeOf: (reply: Reply) => number,
  ): Task<CallResult<Reply>> {
    const reads = this.#readsOf(source.node)
    yield* waitFor((resume) => {
      reads.waiting.push(resume)
      this.#startDue(reads)
    })
    const outcome = yield* this.#send(source, request, decode)
    reads.inFlight -= 1
    const nowMs = this.#run.monotonicMs()
    if ('value' in outcome) {
      const byteLength = sizeOf(outcome.value)
      this.readBytes += byteLength
      reads.busySinceMs = undefined
      const fromMs = Math.max(reads.notBeforeMs, nowMs - creditMs)
      reads.notBeforeMs = fromMs + byteLength / this.#bytesPerMs
    } else if (outcome.error.code === 'QUORATE_OVERLOADED') {
      reads.notBeforeMs = Math.max(reads.notBeforeMs, nowMs + yieldMs)
      reads.busySinceMs ??= nowMs
      if (nowMs - reads.busySinceMs >= giveUpMs) {
        const detail = `${source.node} has been overloaded for 1 minute`
        this.#unreachable.set(source.node, incomplete(detail))
      }
    } else this.#hasSetback = true
    this.#startDue(reads)
    return outcome
  }

  #startDue(reads: NodeReads): void {
    while (reads.waiting.length > 0 && reads.inFlight < readsPerNodeMax && !reads.isTimerSet) {
      const waitMs = reads.notBeforeMs - this.#run.monotonicMs()
      if (waitMs <= 0) {
        reads.inFlight += 1
        reads.waiting.shift()?.()
      } else {
        reads.isTimerSet = true
        this.#run.after(Math.ceil(waitMs), () => {
          reads.isTimerSet = false
          this.#startDue(reads)
        })
      }
    }
  }

  *#send<Reply>(
    { node, address }: SourceNode,
    request: ReadRequest,
    decode: (bytes: Chunks) => Reply | undefined,
  ): Task<CallResult<Reply>> {
    // A read that was waiting for its turn need not also wait for the timeout of a node that has just failed.
    const known = this.#unreachable.get(node)
    if (known !== undefined) {
      yield* sleep(0)
      return { error: known }
    }
    const outcome = yield* this.#run.send({ address, ...request })
    if ('error' in outcome) {
      const { error } = outcome
      if (error.code === 'QUORATE_CONNECTION_FAILED') this.#unreachable.set(node, error)
      return outcome
    }
    const reply = decode(outcome.value)
    if (reply !== undefined) return { value: reply }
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

function sizeOfPiece(piece: RecentPiece | undefined): number {
  return piece?.data.byteLength ?? 0
}
