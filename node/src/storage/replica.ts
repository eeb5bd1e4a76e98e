// The state of a replica in a running node: its log, its hard state, and the order of its pending
// persist requests.
import { QuorateError } from '@quorate/protocol'
import { takeFirst } from '@quorate/protocol/private'
import type { HardStateRecord } from './hard-state/hard-state-format.ts'
import type { ShardKey } from './log/log-entry.ts'
import type { ShardLogState } from './shard-log/shard-log.ts'
import type { RecoveredShard } from './storage.ts'

export interface Replica {
  /** The number of the replica's pair of slots in the hard-state files. */
  readonly pair: number
  readonly log: ShardLogState
  readonly order: PersistOrder
  /** The hard-state record as of the latest request, which may not be on disk yet. */
  record: HardStateRecord
}

export function recoveredOf({ log, record }: Replica): RecoveredShard {
  const { shard, replicaId, hardState, tailUnknown } = record
  const { configuration } =
    log.configuration !== undefined && log.configuration.index > record.configurationIndex
      ? log.configuration
      : record
  const condition = tailUnknown ? 'unknown-tail' : 'clean'
  return { shard, replicaId, hardState, configuration, condition, log }
}

export function unknownReplica(shard: ShardKey): QuorateError {
  return new QuorateError('QUORATE_CLOSED', `there is no replica of ${shard} on this node`)
}

export type PersistDone = (error?: Error) => void

export class PersistStep {
  readonly done: PersistDone
  /** Queues the request's entries for the WAL. It is called once, in the order of the requests. */
  readonly enterWal: () => void
  hardStateDone: boolean
  settled = false

  constructor(done: PersistDone, enterWal: () => void, waitsForHardState: boolean) {
    this.done = done
    this.enterWal = enterWal
    this.hardStateDone = !waitsForHardState
  }
}

/**
 * Orders one replica's persist requests. Hard state is written before the entries that depend on
 * it. Entries reach the WAL in the order of the requests, and the requests complete in that order
 * too.
 */
export class PersistOrder {
  /** Requests not yet completed, oldest first. */
  readonly #open: PersistStep[] = []
  /** The requests whose entries cannot enter the WAL until their own or an earlier request's hard state is written. */
  readonly #gate: PersistStep[] = []

  add(step: PersistStep): void {
    this.#open.push(step)
    this.#gate.push(step)
    this.#advance()
  }

  /** Calls `done` once all earlier requests have completed, which may be at once. */
  whenSettled(done: () => void): void {
    const step = new PersistStep(done, () => this.settle(step), false)
    this.add(step)
  }

  hardStateWritten(step: PersistStep): void {
    step.hardStateDone = true
    this.#advance()
  }

  /** Marks a request as durable. Durable requests then complete in order, up to the first one that is not durable. */
  settle(step: PersistStep): void {
    step.settled = true
    for (let first = this.#open[0]; first?.settled; first = this.#open[0]) {
      takeFirst(this.#open)
      first.done()
    }
  }

  #advance(): void {
    for (let first = this.#gate[0]; first?.hardStateDone; first = this.#gate[0]) {
      takeFirst(this.#gate)
      first.enterWal()
    }
  }
}
