// Checks that each leader of this node still had its quorum after the pause of a backup. One leader asks its quorum first.
// Meanwhile the peers answer a node heartbeat, which usually confirms all other leaders without a message of their own.

import type { Host } from '@quorate/actors'
import { outOfBounds } from '../../observe/invariants.ts'
import type { CutService, PausedAt } from './cut-service.ts'

export interface PausedLeader {
  readonly leader: CutService
  /** Where the leader stood. It is undefined for a leader that was not ready, and is therefore not paused. */
  readonly at: PausedAt | undefined
  /** True once a quorum has confirmed the leader's term after the pause. */
  isConfirmed: boolean
}

/**
 * The number of leaders that ask their quorums at a time, once the first has got its answer. If thousands asked at once,
 * sends and heartbeats would wait for all of their messages.
 */
const usualAsking = 8
/**
 * The interval at which a node checks its pace. If it would miss its deadline, because the network is slow or some leaders
 * have no quorum, twice as many leaders may ask at a time, but at most `growthMax` more.
 */
const paceCheckMs = 100
/** The most by which one check raises the number of leaders that may ask their quorums at a time. */
const growthMax = 32

export class Confirmation {
  readonly #host: Pick<Host, 'setTimer'>
  readonly #leaders: readonly PausedLeader[]
  readonly #sequence: number
  /** The callback for the end of the confirmation. It is undefined once it has been called. */
  #done: (() => void) | undefined
  /** The position in `#leaders` of the first leader that has not been visited. */
  #next = 0
  /** The number of leaders that are waiting for their quorums. Invariant: it is at most `#allowed`. */
  #asking = 0
  /** The number of leaders that may ask at a time. It is 1 until the first answer or the first check of the pace. */
  #allowed = 1
  #isVisiting = false

  /** `sequence` is what `NodeLiveness.beat` returned after the pause. */
  constructor(
    host: Pick<Host, 'setTimer'>,
    leaders: readonly PausedLeader[],
    sequence: number,
    done: () => void,
  ) {
    this.#host = host
    this.#leaders = leaders
    this.#sequence = sequence
    this.#done = done
  }

  /**
   * Sets `isConfirmed` of the leaders, and calls `done` when all have their answers. It calls `done` after `allowedMs` at
   * the latest, so that one stuck leader does not cost the node its whole reply.
   */
  start(allowedMs: number): void {
    this.#host.setTimer(() => this.#end(), allowedMs)
    this.#visitMore()
    // The last checks are left out, so that the leaders that start last have time for their answers.
    this.#checkPaceLater(Math.floor(allowedMs / paceCheckMs) - 4)
  }

  #visitMore(): void {
    // A leader whose actor has stopped answers synchronously, which must not deepen the stack.
    if (this.#isVisiting) return
    this.#isVisiting = true
    while (this.#hasUnvisited && this.#asking < this.#allowed) {
      const paused = this.#leaders[this.#next++] ?? outOfBounds()
      const { leader, at } = paused
      if (at === undefined) continue
      if (leader.isConfirmedAfter(at.term, this.#sequence)) paused.isConfirmed = true
      else this.#ask(paused, at.term)
    }
    this.#isVisiting = false
    if (this.#asking === 0) this.#end()
  }

  #ask(paused: PausedLeader, term: number): void {
    this.#asking += 1
    paused.leader.askQuorum(term, (isConfirmed) => {
      paused.isConfirmed = isConfirmed
      this.#asking -= 1
      this.#allowed = Math.max(this.#allowed, usualAsking)
      this.#visitMore()
    })
  }

  #checkPaceLater(checksLeft: number): void {
    if (!this.#hasUnvisited) return
    const answeredBefore = this.#next - this.#asking
    // An interval that begins with a single leader asking says nothing about the later pace.
    const canGrow = this.#allowed >= usualAsking
    this.#host.setTimer(() => {
      const answered = this.#next - this.#asking
      const isLate = (answered - answeredBefore) * checksLeft < this.#leaders.length - answered
      this.#allowed = Math.max(this.#allowed, usualAsking)
      if (isLate && canGrow) this.#allowed += Math.min(this.#allowed, growthMax)
      this.#visitMore()
      this.#checkPaceLater(checksLeft - 1)
    }, paceCheckMs)
  }

  get #hasUnvisited(): boolean {
    return this.#done !== undefined && this.#next < this.#leaders.length
  }

  #end(): void {
    const done = this.#done
    this.#done = undefined
    done?.()
  }
}
