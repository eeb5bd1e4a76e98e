// Carries the messages of the simulated NATS from one host to another, over the paths of the simulated network. Cuts,
// stalls, delays and bandwidth limits between two hosts therefore affect their messages as they affect their TCP
// links. A route keeps its messages in order. It breaks when it is reset or has been cut for too long, and then loses
// them, as a route between two NATS servers does.
import { eventClass, type SimulatedEvent } from '@quorate/actors/testing'
import type { NetworkPath } from './network-faults.ts'
import type { LinkWorld } from './simulated-link.ts'

interface InFlight {
  readonly deliver: () => void
  arriveAtMs: number
}

/** The time for which a route stays broken after a reset. */
const reconnectMs = 50

/** The route in one direction between two hosts. */
export class NatsRoute {
  readonly path: NetworkPath
  readonly #world: LinkWorld
  /** The messages in flight, oldest first. Invariant: arrival times never decrease. */
  #inFlight: InFlight[] = []
  #planned: SimulatedEvent | undefined
  /** The event that breaks the route. It exists while a cut blocks a message. */
  #breaking: SimulatedEvent | undefined
  #isBrokenByCut = false
  #resetUntilMs = 0

  constructor(world: LinkWorld, path: NetworkPath) {
    this.#world = world
    this.path = path
  }

  /** While a route is broken, its source knows nothing about the subscriptions at its destination. */
  get isBroken(): boolean {
    return this.#isBrokenByCut || this.#world.scheduler.nowMs < this.#resetUntilMs
  }

  /** Calls `deliver` when a message of this size has arrived, unless the route breaks first. */
  send(sizeBytes: number, deliver: () => void): void {
    const earliestMs = this.#inFlight.at(-1)?.arriveAtMs ?? 0
    const arriveAtMs = Math.max(this.#world.arrivalMs(this.path, sizeBytes), earliestMs)
    this.#inFlight.push({ deliver, arriveAtMs })
    if (this.#inFlight.length === 1) this.#plan()
  }

  /** Resumes delivery. Call this when the path may be free again. */
  unblock(): void {
    if (this.#world.faults.holding(this.path) !== undefined) return
    this.#isBrokenByCut = false
    cancel(this.#breaking)
    this.#breaking = undefined
    this.#plan()
  }

  /** Reschedules the messages in flight so that none is due later than `latestMs`. */
  hasten(latestMs: number): void {
    for (const each of this.#inFlight) each.arriveAtMs = Math.min(each.arriveAtMs, latestMs)
    cancel(this.#planned)
    this.#planned = undefined
    this.#plan()
  }

  /** Breaks the route for a moment. A random suffix of the messages in flight is lost. */
  reset(): void {
    const { scheduler, random } = this.#world
    const kept = random.integer(`${this.path.purpose}/half-sent`, this.#inFlight.length + 1)
    this.#inFlight.length = kept
    this.#resetUntilMs = scheduler.nowMs + reconnectMs
  }

  #plan(): void {
    const next = this.#inFlight[0]
    if (next === undefined || this.#planned !== undefined) return
    this.#planned = this.#world.scheduler.at(next.arriveAtMs, eventClass.network, this.#arrive)
  }

  readonly #arrive = (): void => {
    const { scheduler, faults, options } = this.#world
    this.#planned = undefined
    const next = this.#inFlight[0]
    if (next === undefined) return
    const fault = faults.holding(this.path)
    if (fault !== undefined) {
      faults.tookEffect(fault)
      if (fault.kind === 'stall') return
      const breakAtMs = scheduler.nowMs + options.breakAfterMs
      this.#breaking ??= scheduler.at(breakAtMs, eventClass.network, this.#break)
      return
    }
    const isDue = next.arriveAtMs <= scheduler.nowMs
    if (isDue) this.#inFlight.shift()
    this.#plan()
    if (isDue) next.deliver()
  }

  readonly #break = (): void => {
    this.#world.faults.count('broken')
    this.#breaking = undefined
    this.#isBrokenByCut = true
    this.#inFlight = []
  }
}

function cancel(event: SimulatedEvent | undefined): void {
  if (event !== undefined) event.run = undefined
}
