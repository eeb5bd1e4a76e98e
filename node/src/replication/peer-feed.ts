// Reads what a leader must send to a follower that is too far behind to be served from memory: older log
// entries, or the snapshot if retention has deleted those entries. Storage verifies what it reads. A failed
// read gets no answer, because the Raft core asks again.
import type { Configuration, RaftInput, ReplicaId } from '@quorate/raft'
import type { NodeProbe } from '../observe/probes.ts'
import { type LogEntry, sizeOfEntries } from '../storage/log/log-entry.ts'
import type { ShardLog } from '../storage/storage.ts'
import type { RaftHostOptions } from './raft-owner.ts'
import { SnapshotSource } from './snapshot-source.ts'

type Answer = (input: RaftInput<LogEntry>) => void

interface PendingRead {
  readonly fromIndex: number
  withdraw?: () => boolean
}

export class PeerFeed {
  readonly #log: ShardLog
  readonly #source: SnapshotSource
  readonly #answer: Answer
  readonly #failed: (error: unknown) => void
  readonly #probe: NodeProbe
  readonly #nodes: RaftHostOptions['nodes']
  readonly #catchUps: RaftHostOptions['catchUps']
  /** The read that is waiting or in progress for each follower. */
  readonly #reads = new Map<ReplicaId, PendingRead>()

  constructor(
    key: string,
    options: RaftHostOptions,
    committed: () => Configuration,
    answer: Answer,
    failed: (error: unknown) => void,
  ) {
    const { storage, nodes, admitsSnapshot, recovered } = options
    this.#log = recovered.log
    this.#answer = answer
    this.#failed = failed
    this.#probe = options.probe
    this.#nodes = nodes
    this.#catchUps = options.catchUps
    this.#source = new SnapshotSource({
      key,
      log: recovered.log,
      storage,
      nodeOf: (replica) => nodes.nodeOf(replica),
      committed,
      admits: admitsSnapshot,
    })
  }

  entries(to: ReplicaId, fromIndex: number, bytesMax: number): void {
    const { start, lastIndex } = this.#log
    const isGone = fromIndex <= start.index
    if (isGone || (start.index > 0 && this.#probe.provoke('replica.snapshot-instead'))) {
      this.#answer({ type: 'entries-gone', to })
      return
    }
    // The core asks again after a timeout. On a busy disk, the repeated reads would queue up without bound.
    if (this.#reads.get(to)?.fromIndex === fromIndex) return
    this.#reads.get(to)?.withdraw?.()
    const read: PendingRead = { fromIndex }
    this.#reads.set(to, read)
    const begin = (done: (sizeBytes: number) => void): void => {
      // A queued read starts outside the replica's actor, or inside that of another replica.
      try {
        this.#read(to, read, bytesMax, done)
      } catch (error) {
        done(0)
        this.#failed(error)
      }
    }
    const node = this.#nodes.nodeOf(to)
    const lagEntries = lastIndex - fromIndex + 1
    if (this.#catchUps === undefined || node === undefined) begin(() => {})
    else read.withdraw = this.#catchUps.add(node, { lagEntries, bytesMax, start: begin })
  }

  #read(to: ReplicaId, read: PendingRead, bytes: number, done: (sizeBytes: number) => void): void {
    const limit = { index: this.#log.lastIndex, bytes }
    this.#log.read({ index: read.fromIndex }, limit, (error, previous, entries) => {
      if (this.#reads.get(to) === read) this.#reads.delete(to)
      if (error === undefined) this.#answer({ type: 'entries-read', to, previous, entries })
      done(sizeOfEntries(entries))
    })
  }

  /** Withdraws the reads that have not started. Call it when the replica stops leading. */
  withdrawReads(): void {
    for (const [to, read] of this.#reads) if (read.withdraw?.()) this.#reads.delete(to)
  }

  snapshot(to: ReplicaId, offset: number, bytesMax: number): void {
    this.#source.read(offset, bytesMax, (piece) =>
      this.#answer({ type: 'snapshot-read', to, ...piece }),
    )
  }

  /** Frees the cached snapshot data if no peer is asking for it any more. Call it periodically. */
  tick(): void {
    this.#source.tick()
  }
}
