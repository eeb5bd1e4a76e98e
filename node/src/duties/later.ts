// Runs deferred callbacks so that an exception is reported, and stops neither the node nor other callbacks. `Later`
// is a small actor that runs the retries of the handlers and the node. `guardedHost` provides timers and event-loop
// turns to code that runs outside the actors: doors, gossip and heartbeats.

import type { Actor, ActorContext, Host } from '@quorate/actors'

export type LaterMessage = Delayed | Due

interface Delayed {
  readonly delayMs: number
  readonly run: () => void
}

/** Runs a callback as soon as it is this actor's turn. */
interface Due {
  readonly due: () => void
}

export class Later implements Actor<LaterMessage> {
  readonly #failed: (error: unknown) => void
  #timers = 0

  constructor(failed: (error: unknown) => void) {
    this.#failed = failed
  }

  receive(message: LaterMessage, context: ActorContext<LaterMessage>): void {
    if ('due' in message) {
      try {
        message.due()
      } catch (error) {
        this.#failed(error)
      }
      return
    }
    this.#timers += 1
    context.setTimer(`later-${this.#timers}`, message.delayMs, { due: message.run })
  }
}

export function guardedHost(host: Host, failed: (error: unknown) => void): Host {
  const guarded = (run: () => void) => (): void => {
    try {
      run()
    } catch (error) {
      failed(error)
    }
  }
  return {
    monotonicMs: () => host.monotonicMs(),
    wallMs: () => host.wallMs(),
    setTimer: (fire, delayMs) => host.setTimer(guarded(fire), delayMs),
    clearTimer: (handle) => host.clearTimer(handle),
    nextTurn: (run) => host.nextTurn(guarded(run)),
  }
}
