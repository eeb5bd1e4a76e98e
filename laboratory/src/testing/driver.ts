// Advances the simulation while the test waits for the cluster. It runs events until one reaches user
// code, lets the resulting promises settle, and continues. Virtual time does not advance while the test is
// not waiting. With `time: 'real'`, events follow the real clock instead, whether or not the test waits.
import type { Simulation } from '@quorate/actors/testing'
import type { EventLoopTurns } from './turns.io.ts'

/**
 * How a test cluster's time passes: `'virtual'` skips ahead while the test waits, and `'real'` follows
 * the clock.
 */
export type TimeMode = 'virtual' | 'real'

/**
 * A test fails as stuck when nothing that it waits for has happened for this much virtual time. It does not
 * fail while it waits for `advance`, or while a delayed record is due within an hour.
 */
export const stuckMs = 600_000
/**
 * The driver yields to the event loop after this many events, so that a test runner's timeout can fire.
 */
const eventsPerTurn = 5_000
const realTickMs = 1

export interface DriverListener {
  /** Whether the test is awaiting a promise that only the simulation can settle. */
  waiting(): boolean
  /** Whether the test waits for something that happens at a known time. */
  timed(): boolean
  stuck(): void
  /** Called when the simulation itself throws an error. */
  broke(error: unknown): void
}

export class Driver {
  readonly #simulation: Simulation
  readonly #turns: EventLoopTurns
  readonly #mode: TimeMode
  readonly #listener: DriverListener
  readonly #startedRealMs: number
  readonly #startedMs: number
  #running = false
  #stopped = false
  /**
   * Whether an event has run user code or settled a promise that user code holds. The driver then lets that
   * code run before the next event.
   */
  #touched = false
  #progressMs: number

  constructor(
    simulation: Simulation,
    turns: EventLoopTurns,
    mode: TimeMode,
    listener: DriverListener,
  ) {
    this.#simulation = simulation
    this.#turns = turns
    this.#mode = mode
    this.#listener = listener
    this.#startedRealMs = turns.realMs()
    this.#startedMs = simulation.nowMs
    this.#progressMs = simulation.nowMs
    if (mode === 'real') this.wake()
  }

  /** Makes the driver yield to user code after the current event. Call it in each event that may reach user code. */
  readonly touch = (): void => {
    this.#touched = true
  }

  /** Starts to advance the simulation, because the test has begun to wait for something. */
  wake(): void {
    if (this.#running || this.#stopped) return
    this.#running = true
    this.#turns.whenQuiet(() => this.#turn())
  }

  /** Records that something the test was waiting for has happened, which resets the `stuckMs` timeout. */
  progress(): void {
    this.#progressMs = this.#simulation.nowMs
  }

  /**
   * Returns how far the simulation is behind the real clock, or 0 with virtual time. The simulation catches
   * up only in the driver's turns, so a wait that must last for a real duration adds this lag.
   */
  lagMs(): number {
    return this.#mode === 'real' ? Math.max(0, this.#realNowMs() - this.#simulation.nowMs) : 0
  }

  stop(): void {
    this.#stopped = true
  }

  /** Returns the simulated time that corresponds to the real clock. */
  #realNowMs(): number {
    return this.#startedMs + this.#turns.realMs() - this.#startedRealMs
  }

  #turn(): void {
    const { waiting } = this.#listener
    if (this.#stopped || (this.#mode === 'virtual' && !waiting())) {
      this.#running = false
      // Time during which the test is not waiting does not count towards `stuckMs`.
      this.progress()
      return
    }
    try {
      this.#run()
    } catch (error) {
      this.#stopped = true
      this.#listener.broke(error)
      return
    }
    if (this.#mode === 'virtual' || this.#touched) this.#turns.whenQuiet(() => this.#turn())
    else this.#turns.after(realTickMs, () => this.#turn())
  }

  #run(): void {
    const simulation = this.#simulation
    this.#touched = false
    let events = 0
    const limitMs =
      this.#mode === 'virtual'
        ? Math.max(simulation.nowMs, this.#progressMs + stuckMs)
        : this.#realNowMs()
    simulation.runUntilTrue(() => {
      events += 1
      return this.#touched || events > eventsPerTurn
    }, limitMs)
    if (this.#mode === 'real') return
    if (this.#listener.timed()) this.progress()
    else if (simulation.nowMs >= this.#progressMs + stuckMs) {
      this.progress()
      this.#listener.stuck()
    }
  }
}
