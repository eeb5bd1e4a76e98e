// Implements the deterministic simulation: one event queue, simulated hosts, keyed randomness and a
// rolling hash of all events. Simulated networks and disks are built on top of it with
// `Simulation.at`.
import type { Random } from '../host.ts'
import { keyedRandom } from '../random.ts'
import { EventHash } from './event-hash.ts'
import { type EventOwner, EventQueue, type SimulatedEvent } from './event-queue.ts'
import { eventClass, SimulatedHost, type SimulatedHostOptions } from './simulated-host.ts'

/** Limits on the number of events, which make a runaway `Simulation` throw instead of running forever. */
export interface SimulationBounds {
  /** The total number of events after which the simulation throws. Default 100,000,000. */
  readonly maxEvents?: number
  /**
   * The number of events at a single simulated time after which the simulation throws. It detects
   * loops in which no time passes. Default 1,000,000.
   */
  readonly maxEventsPerMoment?: number
}

/**
 * A deterministic discrete-event simulation for actor systems. Create a host for each process with
 * `host`, and run the events with `runUntil`, `runUntilTrue` or `step`.
 *
 * Time jumps from one event to the next without real waiting, and the same seed gives the same
 * events.
 */
export class Simulation {
  readonly seed: string
  readonly random: Random
  private readonly queue = new EventQueue()
  private readonly hosts = new Map<string, SimulatedHost>()
  private readonly rolling = new EventHash()
  private readonly maxEvents: number
  private readonly maxEventsPerMoment: number
  private now = 0
  private sequences = 0
  private eventsRun = 0
  private eventsAtNow = 0

  constructor(seed: string | number, bounds: SimulationBounds = {}) {
    this.seed = String(seed)
    this.random = keyedRandom(this.seed)
    this.maxEvents = bounds.maxEvents ?? 100_000_000
    this.maxEventsPerMoment = bounds.maxEventsPerMoment ?? 1_000_000
  }

  /** Simulated time since the start. Events may lie between whole milliseconds. */
  get nowMs(): number {
    return this.now
  }

  /** The number of events that have run so far. */
  get events(): number {
    return this.eventsRun
  }

  /** The number of queued events, including cancelled ones and those of crashed hosts. */
  get waiting(): number {
    return this.queue.size
  }

  /**
   * A hash of all events so far, and of everything passed to `note` and `noteEffect`. Two
   * simulations with the same seed, faults and code must have the same hash.
   */
  get hash(): string {
    return this.rolling.value
  }

  /** Creates the host of a new process. A name can be reused only after its host has crashed. */
  host(name: string, options: SimulatedHostOptions = {}): SimulatedHost {
    if (this.hosts.get(name)?.crashed === false) throw new Error(`host ${name} is alive`)
    const host = new SimulatedHost(name, this, options)
    this.hosts.set(name, host)
    return host
  }

  /**
   * Schedules `run` for the simulated time `atMs`, or for now if that time has passed, and returns
   * the event. `kind` is a value of `eventClass`, which orders events at the same time. The event
   * does not run if `owner` has crashed.
   */
  at(atMs: number, kind: number, run: () => void, owner?: EventOwner): SimulatedEvent {
    if (Number.isNaN(atMs)) throw new RangeError('an event needs a time')
    const event: SimulatedEvent = {
      atMs: Math.max(atMs, this.now),
      eventClass: kind,
      sequence: this.sequences,
      run,
      owner,
    }
    this.sequences += 1
    this.queue.push(event)
    return event
  }

  /**
   * Requeues an event that was held back while its owner was paused. It runs at its original time,
   * or now if that time has passed.
   */
  resume(event: SimulatedEvent): void {
    event.atMs = Math.max(event.atMs, this.now)
    // A `nextTurn` callback keeps its sequence number, so that a host's callbacks run in the order of their requests.
    if (event.eventClass !== eventClass.turn) {
      event.sequence = this.sequences
      this.sequences += 1
    }
    this.queue.push(event)
  }

  /** Runs the next event. Returns false if no event is left. */
  step(): boolean {
    const atMs = this.nextMs()
    const event = atMs === Number.POSITIVE_INFINITY ? undefined : this.queue.pop()
    if (event?.run === undefined) return false
    this.advance(atMs)
    const { run } = event
    event.run = undefined
    this.count(event)
    run()
    return true
  }

  /** Runs every event up to and including `atMs`, and then advances the clock to `atMs`. */
  runUntil(atMs: number): void {
    while (this.nextMs() <= atMs) this.step()
    this.advance(atMs)
  }

  /** Runs until `condition` holds after an event. Returns false if time reaches `limitMs` first. */
  runUntilTrue(condition: () => boolean, limitMs: number): boolean {
    while (!condition()) {
      if (this.nextMs() > limitMs) {
        this.advance(limitMs)
        return condition()
      }
      this.step()
    }
    return true
  }

  /** Adds `label` and the current time to `hash`, so that determinism checks also cover what it describes. */
  note(label: string): void {
    this.rolling.addNumber(this.now)
    this.rolling.addText(label)
  }

  /**
   * Adds four 32-bit integers to `hash`. It is a faster alternative to `note` for frequent events.
   * `what` identifies the kind of event, usually as a cached `textHash`, and the others describe
   * it, for example as the position, length and checksum of a write.
   */
  noteEffect(what: number, first: number, second: number, third: number): void {
    const { rolling } = this
    rolling.addWord(what)
    rolling.addWord(first)
    rolling.addWord(second)
    rolling.addWord(third)
  }

  /** Discards dead events, holds paused ones, and returns the next event's time or Infinity. */
  private nextMs(): number {
    for (let event = this.queue.peek(); event !== undefined; event = this.queue.peek()) {
      const dead = event.run === undefined || event.owner?.crashed === true
      if (!dead && event.owner?.paused !== true) return event.atMs
      this.queue.pop()
      if (!dead) event.owner?.hold(event)
    }
    return Number.POSITIVE_INFINITY
  }

  private advance(atMs: number): void {
    if (atMs <= this.now) return
    this.now = atMs
    this.eventsAtNow = 0
  }

  private count(event: SimulatedEvent): void {
    this.eventsRun += 1
    this.eventsAtNow += 1
    if (this.eventsRun > this.maxEvents) {
      throw new Error(`simulation ${this.seed}: more than ${this.maxEvents} events`)
    }
    if (this.eventsAtNow > this.maxEventsPerMoment) {
      throw new Error(
        `simulation ${this.seed}: more than ${this.maxEventsPerMoment} events at ${this.now} ms`,
      )
    }
    this.rolling.addNumber(event.atMs)
    this.rolling.addWord(event.eventClass)
    this.rolling.addWord(event.sequence)
  }
}
