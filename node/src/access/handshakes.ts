// Limits the rate of TLS handshakes, for all doors of a node together. A handshake runs on the event loop, so
// an unlimited number of them could delay heartbeats until other nodes start an election.

import type { Host } from '@quorate/actors'
import { invariant } from '../observe/invariants.ts'
import { FairQueue, sourceOf } from '../scheduling/fair-queue.ts'

/** Each step admits `perStep` handshakes, which makes 200 a second. */
const stepMs = 50
const perStep = 10
/** It leaves room for all connections that the HTTP door holds, so that those beyond its limit can read their 503. */
const waitingMax = 4096
const unfinishedMax = 256

export class Handshakes {
  readonly #host: Pick<Host, 'setTimer'>
  readonly #waiting = new FairQueue<(mayStart: boolean) => void>(waitingMax)
  readonly #unfinished = new FairQueue<() => void>(unfinishedMax)
  /** The handshakes of the current step. Invariant: a timer is set exactly while this is above 0. */
  #started = 0

  constructor(host: Pick<Host, 'setTimer'>) {
    this.#host = host
  }

  /**
   * Calls `turn` once, possibly before it returns: with true when the handshake may start, or with false if too many
   * are waiting. Addresses are served in turn. Returns a function that cancels the wait.
   */
  request(peer: string, turn: (mayStart: boolean) => void): () => void {
    this.#waiting.add(sourceOf(peer), turn)?.(false)
    this.#serve()
    return () => this.#waiting.delete(turn)
  }

  /**
   * Counts a handshake as unfinished until the returned function is called. If there are too many, `abort` is called
   * for the oldest one from the busiest address. Otherwise a client could stall many handshakes after their turn,
   * and then continue them all at the same moment.
   */
  track(peer: string, abort: () => void): () => void {
    this.#unfinished.add(sourceOf(peer), abort)?.()
    return () => this.#unfinished.delete(abort)
  }

  #serve(): void {
    while (this.#started < perStep && this.#waiting.size > 0) {
      if (this.#started === 0) this.#host.setTimer(() => this.#nextStep(), stepMs)
      this.#started += 1
      this.#waiting.take()?.(true)
    }
  }

  #nextStep(): void {
    invariant(this.#started > 0, 'only a step with handshakes has a timer')
    this.#started = 0
    this.#serve()
  }
}
