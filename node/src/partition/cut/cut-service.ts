// Pauses one partition leader for the cut of a backup. A paused leader goes on appending, replicating and committing,
// but applies nothing. Everything that a partition shows to others follows from applied entries: acknowledgements,
// fetches, deliveries and the messages of transactions. So no entry after the reported index can have an effect during
// the pause, unless another replica has become the leader, which confirmation.ts rules out.

import type { ShardId } from '../../storage/log/log-entry.ts'
import type { LeaderContext, LeaderService } from '../service/leader-service.ts'

/** Where a leader stood when it was paused. */
export interface PausedAt {
  readonly term: number
  /** The applied index. */
  readonly index: number
  /** The index of the log start that was in force at `index`. */
  readonly logStartIndex: number
}

/** Runs a ReadIndex round. `done` gets false if the leadership ends before a quorum has confirmed it. */
type ReadIndex = (done: (isConfirmed: boolean) => void) => void

export class CutService implements LeaderService {
  readonly shard: ShardId
  readonly #leadership: LeaderContext
  readonly #leaders: Set<CutService>
  readonly #readIndex: ReadIndex
  #isClosed = false
  readonly #applyCommitted = (): void => {
    if (!this.#isClosed) this.#leadership.host.applyCommitted()
  }

  /** The service is in `leaders` for as long as its leadership lasts. */
  constructor(leadership: LeaderContext, leaders: Set<CutService>, readIndex: ReadIndex) {
    this.shard = leadership.host.shard
    this.#leadership = leadership
    this.#leaders = leaders
    this.#readIndex = readIndex
    leaders.add(this)
  }

  /**
   * Stops applying entries. Returns undefined instead if the leader has not applied an entry of its own term, because
   * its predecessor may then have acknowledged entries beyond its applied index. It may be called outside the actor.
   */
  pause(): PausedAt | undefined {
    const { host, machine } = this.#leadership
    const { applied, logStart } = machine
    if (applied.term !== host.term) return undefined
    host.pauseApplying(true)
    return { term: host.term, index: applied.index, logStartIndex: logStart.index }
  }

  /** Ends the pause. The entries that were committed meanwhile are applied in the actor's next turn. */
  resume(): void {
    if (this.#isClosed) return
    const { host, runLater } = this.#leadership
    host.pauseApplying(false)
    // An idle leader gets no message, because thousands of them would delay the acknowledgements of the busy ones.
    if (host.applied === host.log.lastIndex) return
    runLater(this.#applyCommitted)
  }

  /**
   * Returns true if a quorum has answered a node heartbeat from after the pause, which proves that this replica was the
   * only leader in `term` until then. `sequence` is what `NodeLiveness.beat` returned. A resting shard is not woken.
   */
  isConfirmedAfter(term: number, sequence: number): boolean {
    return !this.#isClosed && this.#leadership.host.isConfirmedAfter(term, sequence)
  }

  /** Proves the same as `isConfirmedAfter` with a ReadIndex round. */
  askQuorum(term: number, done: (isConfirmed: boolean) => void): void {
    const { host, runLater } = this.#leadership
    runLater(() => {
      if (this.#isClosed || host.term !== term) done(false)
      else this.#readIndex(done)
    })
  }

  applied(): void {}

  close(): void {
    this.#isClosed = true
    this.#leaders.delete(this)
    this.#leadership.host.pauseApplying(false)
  }
}
