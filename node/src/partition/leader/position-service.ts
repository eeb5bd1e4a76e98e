// Answers queries for a partition's first offset, its end, or the offset at a time. The answers are
// linearizable: each waits until Raft has confirmed the read and its index is applied.
import { limits } from '../../limits/limits.ts'
import type { OffsetsCommand } from '../interface/partition-message.ts'
import { findPosition } from '../reading/positions.ts'
import type { LeaderContext, LeaderService } from '../service/leader-service.ts'

interface PendingPosition {
  readonly command: OffsetsCommand
  /** The log index that the answer must reflect. It is undefined until the read is confirmed. */
  index: number | undefined
}

export class PositionService implements LeaderService {
  readonly #leadership: LeaderContext
  readonly #pending = new Map<number, PendingPosition>()
  #readIds = 0

  constructor(leadership: LeaderContext) {
    this.#leadership = leadership
  }

  offsets(command: OffsetsCommand): void {
    if (this.#pending.size >= limits.waitingReadsMax) {
      command.respond({ error: 'QUORATE_NOT_LEADER' })
      return
    }
    this.#readIds += 1
    this.#pending.set(this.#readIds, { command, index: undefined })
    this.#leadership.host.step({ type: 'read', readId: this.#readIds })
  }

  /** Asks a quorum whether this replica still leads. `done` gets false if the leadership ends first. */
  confirm(done: (isConfirmed: boolean) => void): void {
    this.offsets({ type: 'offsets', at: 'latest', respond: (answer) => done(!('error' in answer)) })
  }

  readReady(readId: number, index: number): void {
    const pending = this.#pending.get(readId)
    if (pending === undefined) return
    pending.index = index
    this.applied()
  }

  readRefused(readId: number): void {
    const pending = this.#pending.get(readId)
    this.#pending.delete(readId)
    pending?.command.respond({ error: 'QUORATE_NOT_LEADER' })
  }

  applied(): void {
    const { admission, host } = this.#leadership
    for (const [readId, { command, index }] of this.#pending) {
      if (index === undefined || index > host.applied || admission === undefined) continue
      this.#pending.delete(readId)
      findPosition(this.#leadership, command.at, (answer) => command.respond(answer))
    }
  }

  close(): void {
    for (const { command } of this.#pending.values()) {
      command.respond({ error: 'QUORATE_NOT_LEADER' })
    }
    this.#pending.clear()
  }
}
