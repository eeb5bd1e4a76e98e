// When a replica's Raft core has to be woken. Most of the time a leader only beats and a follower only
// finds that its leader lives: for that replicas of a node wake together (shared-beat.ts), and here it is
// done, ahead of what waits in the mailbox. What is more goes to the owner as a tick. Used by raft-host.ts.
import type { Clock } from '@quorate/actors'
import { beatRoutine, deadlineMs, type Raft, type RaftMessage, type ReplicaId } from '@quorate/raft'
import type { LogEntry } from '../storage/log/log-entry.ts'
import type { Beating, SharedBeat } from './shared-beat.ts'

export interface HostTimerOptions {
  readonly raft: Raft<LogEntry>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly heartbeatMs: number
  readonly beats: Pick<SharedBeat, 'join'> | undefined
  /** A step is under way. */
  busy(): boolean
  send(to: ReplicaId, message: RaftMessage<LogEntry>): void
  /** A tick is due then. */
  wakeAt(monotonicMs: number): void
  /** A defect of this replica, met beside its actor. */
  failed(error: unknown): void
}

export class HostTimer implements Beating {
  readonly #options: HostTimerOptions
  /** What comes at another time was asked for before, and is out of date. */
  #wakeMs = Number.POSITIVE_INFINITY
  #ended = false

  constructor(options: HostTimerOptions) {
    this.#options = options
  }

  /** After each step. */
  arm(): void {
    const deadline = deadlineMs(this.#options.raft)
    // Only an earlier deadline moves the timer; a later one is found when it fires.
    if (deadline >= this.#wakeMs) return
    const sharedMs = this.#sharedBefore(deadline)
    this.#wakeMs = sharedMs ?? deadline
    if (sharedMs === undefined) this.#options.wakeAt(deadline)
    else this.#options.beats?.join(sharedMs, this)
  }

  /** The tick that was asked for is here. */
  fired(): void {
    this.#wakeMs = Number.POSITIVE_INFINITY
  }

  /** Other shards beat after this one: it throws nothing. */
  beat(dueMs: number): void {
    if (dueMs !== this.#wakeMs || this.#ended) return
    try {
      this.#beat(dueMs)
    } catch (error) {
      this.#options.failed(error)
    }
  }

  #beat(dueMs: number): void {
    const { raft, clock, busy, send, wakeAt } = this.#options
    const leads = raft.leadership !== undefined
    if (leads && (busy() || !beatRoutine(raft, clock.monotonicMs(), send))) wakeAt(dueMs)
    else {
      this.fired()
      this.arm()
    }
  }

  /** The replica is no more, or another host goes on: this one speaks for the shard no longer. */
  end(): void {
    this.#ended = true
  }

  /**
   * A time shared with other shards at which to look again: that of a heartbeat, or the last one before
   * an election time-out, which is mostly put off by then.
   */
  #sharedBefore(deadline: number): number | undefined {
    const { beats, heartbeatMs, clock, raft } = this.#options
    if (beats === undefined || deadline === Number.POSITIVE_INFINITY) return undefined
    const { leadership } = raft
    if (leadership !== undefined) {
      return leadership.heartbeatDeadlineMs === deadline ? deadline : undefined
    }
    const sharedMs = deadline - (deadline % heartbeatMs)
    return sharedMs > clock.monotonicMs() ? sharedMs : undefined
  }
}
