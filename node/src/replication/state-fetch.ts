// Fetches the state at a replica's log start when the replica's own checkpoint is lost. It asks each peer in turn,
// leader or not. A received state is saved as a checkpoint if it matches this replica's log and the state machine can
// parse it. The fetch is retried, with pauses, until a peer has such a state.

import type { LogPoint } from '@quorate/raft'
import { limits } from '../limits/limits.ts'
import type { LogFields } from '../observe/log.ts'
import { sameChain } from '../storage/log/chain.ts'
import type { ShardKey } from '../storage/log/log-entry.ts'
import type { ShardLog, Storage } from '../storage/storage.ts'
import type { PeerFetch } from './repair-methods.ts'
import type { StatePiece, StateWanted } from './state-codec.ts'
import type { StateSink } from './state-intake.ts'

export type FetchState = PeerFetch<StateWanted, StatePiece>

/**
 * How many times an unanswered request for a piece is repeated before the transfer is abandoned. Without these
 * retries, a peer's rate limit would restart a large transfer.
 */
const unansweredMax = 3

export interface StateFetchOptions {
  readonly key: ShardKey
  readonly log: ShardLog
  readonly storage: Pick<Storage, 'saveCheckpoint'>
  readonly fetch: FetchState
  /**
   * Returns the range of log indexes that a peer's checkpoint must fall in to replace the lost one, or undefined if no
   * checkpoint is missing.
   */
  missing(): { readonly fromIndex: number; readonly lastIndex: number } | undefined
  /** Returns the nodes of the shard's other replicas, as far as they are known. */
  peers(): readonly string[]
  stateSink(): StateSink
  /** Runs the callback inside the replica's actor, unless the replica has stopped or restarted by then. */
  inTurn(run: () => void): void
  /** Like `inTurn`, but after a delay. */
  runAfter(delayMs: number, run: () => void): void
  /** Called once the fetched state is on disk. */
  fetched(): void
  event(name: string, fields: LogFields): void
}

interface Transfer {
  readonly node: string
  readonly fromIndex: number
  readonly lastIndex: number
  readonly sink: StateSink
  /** The log position and total size of the state, as given in the first piece that was received. */
  begun?: Omit<StatePiece, 'data'>
  received: number
  /** The number of consecutive requests that returned nothing. */
  unanswered: number
}

export class StateFetch {
  readonly #options: StateFetchOptions
  /** True during a transfer, and during the pause before the next one. */
  #busy = false
  /** The number of transfers started so far. It is used to pick the peers in round-robin order. */
  #asked = 0

  constructor(options: StateFetchOptions) {
    this.#options = options
  }

  tick(): void {
    const { missing, peers, stateSink } = this.#options
    const range = missing()
    if (this.#busy || range === undefined) return
    this.#busy = true
    const nodes = peers()
    const node = nodes[this.#asked++ % Math.max(1, nodes.length)]
    if (node === undefined) this.#again()
    else this.#ask({ node, ...range, sink: stateSink(), received: 0, unanswered: 0 })
  }

  #ask(transfer: Transfer): void {
    const { key, fetch, inTurn } = this.#options
    const { node, begun, received } = transfer
    const fromIndex = begun?.point.index ?? transfer.fromIndex
    const lastIndex = begun?.point.index ?? transfer.lastIndex
    const wanted = { group: key, fromIndex, lastIndex, offset: received }
    fetch(node, wanted, (piece) => inTurn(() => this.#came(transfer, piece)))
  }

  #came(transfer: Transfer, piece: StatePiece | undefined): void {
    if (piece === undefined && transfer.received > 0 && transfer.unanswered < unansweredMax) {
      transfer.unanswered += 1
      this.#options.runAfter(limits.repairRetryMs, () => this.#ask(transfer))
      return
    }
    const size = piece?.data.byteLength ?? 0
    if (piece === undefined || size === 0 || !this.#continues(transfer, piece)) {
      this.#again()
      return
    }
    transfer.begun ??= { point: piece.point, totalBytes: piece.totalBytes }
    transfer.unanswered = 0
    transfer.sink.take(piece.data)
    transfer.received += size
    if (transfer.received < piece.totalBytes) this.#ask(transfer)
    else this.#save(transfer, piece.point)
  }

  /**
   * Returns true if a received piece is acceptable. The first piece must describe a state that matches this replica's
   * log, and each later piece must belong to the same state.
   */
  #continues({ begun, fromIndex, lastIndex, received }: Transfer, piece: StatePiece): boolean {
    const { index, term, chain } = piece.point
    if (received + piece.data.byteLength > piece.totalBytes) return false
    if (begun !== undefined) {
      const { point, totalBytes } = begun
      return (
        point.index === index && sameChain(point.chain, chain) && totalBytes === piece.totalBytes
      )
    }
    if (index < fromIndex || index > lastIndex) return false
    const own = this.#options.log.pointAt(index)
    return own === undefined || (own.term === term && sameChain(own.chain, chain))
  }

  #save({ node, sink }: Transfer, point: LogPoint): void {
    const { key, storage, inTurn } = this.#options
    const state = sink.finish(point)
    if (state === undefined) this.#again()
    else {
      storage.saveCheckpoint(key, { ...point, state }, (error) =>
        inTurn(() => this.#saved(node, point.index, error)),
      )
    }
  }

  #saved(peer: string, index: number, error: Error | undefined): void {
    const { event, fetched } = this.#options
    if (error !== undefined) {
      event('checkpoint.failed', { index, reason: error.message })
      this.#again()
      return
    }
    this.#busy = false
    event('replica.state-fetched', { index, peer })
    fetched()
  }

  /** Tries the next peer after a pause. */
  #again(): void {
    this.#options.runAfter(limits.repairRetryMs, () => {
      this.#busy = false
      this.tick()
    })
  }
}
