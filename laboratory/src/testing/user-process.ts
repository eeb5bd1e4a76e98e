// Runs a user's program on its own simulated machine, across restarts. After a crash, the code of that
// incarnation never runs again, as if the process had been killed, but its store survives. The next
// incarnation calls the function again. real-io.io.ts detects any use of real IO.
import { setMaxListeners } from 'node:events'
import type { Random } from '@quorate/actors'
import { eventClass, type SimulatedHost, type Simulation } from '@quorate/actors/testing'
import type { Client, ConnectOptions, Duration } from '@quorate/client'
import { durationMs, type LinkSecurity, withStoreCaller } from '@quorate/client/testing'
import type { SimulatedNetwork } from '../simulator/devices/simulated-network.ts'
import type { SimulatedPostgres } from './postgres/server.ts'
import type { PGliteDatabase } from './postgres/session.io.ts'
import { type PoolOptions, poolOptions } from './postgres/socket.io.ts'
import { type ProcessStore, processStore, StoredValues } from './process-store.ts'
import type { ClientWatch } from './tracked-client.ts'
import { simulatedClient, userHost, userNetwork } from './user-connection.ts'
import { Waits } from './waits.ts'

/**
 * The argument of a simulated process's function. It is the process's only way to use the cluster,
 * time, randomness and storage.
 */
export interface ProcessContext {
  /** The name that was given to `process`. */
  readonly name: string
  /**
   * Connects to the cluster over the simulated network, from the machine of this process. `openTelemetry` turns on
   * tracing, as it does for a real client.
   */
  connect(options?: Pick<ConnectOptions, 'openTelemetry'>): Promise<Client>
  /**
   * Returns the options for a `pg.Pool` that connects this process to a PGlite database. A crash closes the pool's
   * connections, which rolls back their transactions.
   */
  postgres(database: PGliteDatabase): PoolOptions
  /** Resolves after that much virtual time. Use it instead of timers. */
  sleep(time: Duration): Promise<void>
  /** Returns the milliseconds since 1970 on this machine's clock. Use it instead of `Date.now()`. */
  now(): number
  /**
   * Returns a seeded random number that is at least 0 and less than 1. Use it instead of
   * `Math.random()`.
   */
  random(): number
  /** Aborted when the process is stopped with `stop`, like a SIGTERM. A crash does not abort it. */
  readonly signal: AbortSignal
  /** This machine's key-value store, which survives crashes. */
  readonly store: ProcessStore
  /** Adds a line to the timeline of the run. */
  note(text: string): void
}

/**
 * The program of a simulated process. It must use its context for time, randomness, network and
 * storage.
 */
export type ProcessFunction = (context: ProcessContext) => Promise<void>

/** Options of `process`. */
export interface ProcessOptions {
  /**
   * Restarts the process this long after its function throws, as a supervisor would. By default it is
   * not restarted, and the test fails with the reason `process-failed`.
   */
  readonly restartAfter?: Duration
  /** The user that the process logs in as, from the cluster's option `users`. By default it may do everything. */
  readonly user?: string
}

/** The parts of the test cluster that a simulated process uses. */
export interface ProcessDependencies {
  readonly simulation: Simulation
  readonly network: SimulatedNetwork
  readonly servers: readonly string[]
  readonly security: LinkSecurity
  touch(): void
  /** Returns how far the simulation is behind the real clock, or 0 with virtual time. */
  lagMs(): number
  /** Runs `start`, and reports any real IO in it or in the asynchronous work that it begins. */
  guard(process: string, start: () => void): void
  postgres(database: PGliteDatabase): SimulatedPostgres
  readonly topic: ClientWatch['topic']
  readonly history: ClientWatch['history']
  readonly finished: ClientWatch['finished']
  /** Called when the process's function has thrown, unless `restartAfter` is set or the process was told to stop. */
  failed(error: unknown): void
  note(text: string): void
  /** Called when the process starts, and when its function returns or throws. `error` is the text of what it threw. */
  changed(change: ProcessChange, error?: string): void
}

export type ProcessChange = 'starts' | 'ends' | 'throws'

/**
 * A planned crash of the process. It happens once `left` more of its calls to the client, store or `sleep`
 * have taken effect.
 */
interface CrashPoint {
  left: number
  readonly crash: () => void
}

interface Incarnation {
  readonly host: SimulatedHost
  readonly waits: Waits
  readonly abort: AbortController
  /**
   * Aborted at a crash, to roll back the open transactions of the process's stores as a real crash
   * would.
   */
  readonly death: AbortController
  /** The callers of `stop` that wait for the end of the incarnation. */
  readonly stoppers: (() => void)[]
}

/**
 * The maximum latency of each half of a store operation: before it takes effect, and from then until it
 * resolves. The minimum is 1 ms.
 */
const storeMsMax = 3

export class UserProcess {
  readonly name: string
  readonly values = new StoredValues()
  readonly #run: ProcessFunction
  readonly #restartMs: number | undefined
  readonly #dependencies: ProcessDependencies
  readonly #random: Random
  #incarnation: Incarnation | undefined
  #wallOffsetMs = 0
  #crashPoints: CrashPoint[] = []

  constructor(
    name: string,
    run: ProcessFunction,
    options: ProcessOptions,
    dependencies: ProcessDependencies,
  ) {
    const { restartAfter } = options
    this.name = name
    this.#run = run
    this.#restartMs =
      restartAfter === undefined ? undefined : durationMs('restartAfter', restartAfter)
    this.#dependencies = dependencies
    const { random } = dependencies.simulation
    this.#random = { integer: (purpose, bound) => random.integer(`${name}/${purpose}`, bound) }
  }

  /** Whether an incarnation has started and its function has not ended. */
  get running(): boolean {
    return this.#incarnation !== undefined
  }

  /** Describes what the process is waiting for, for error messages. */
  get state(): string {
    const incarnation = this.#incarnation
    if (incarnation === undefined) return 'is not running'
    if (incarnation.host.paused) return 'is paused'
    return incarnation.waits.waiting
      ? `waits for ${incarnation.waits.text}`
      : 'is not waiting for anything simulated'
  }

  start(): void {
    if (this.#incarnation !== undefined) return
    const { simulation, network } = this.#dependencies
    const host = simulation.host(this.name, { wallOffsetMs: this.#wallOffsetMs })
    const waits = new Waits({
      nowMs: () => simulation.nowMs,
      began: () => {},
      settled: () => this.#settled(),
    })
    const death = new AbortController()
    setMaxListeners(0, death.signal)
    const incarnation: Incarnation = {
      host,
      waits,
      abort: new AbortController(),
      death,
      stoppers: [],
    }
    this.#incarnation = incarnation
    this.#dependencies.changed('starts')
    const context = this.#context(incarnation, network.host(this.name, host))
    const run = (): void => {
      this.#dependencies.touch()
      this.#dependencies.guard(this.name, () => {
        // Wrap the call in a promise, so that a synchronous throw becomes a rejection.
        new Promise<void>((resolve) => resolve(this.#run(context))).then(
          () => this.#ended(incarnation),
          (error: unknown) => this.#threw(incarnation, error),
        )
      })
    }
    const caller = { host: userHost(host, this.#dependencies.touch), random: this.#random }
    const { signal } = death
    host.nextTurn(() => withStoreCaller({ ...caller, warn: undefined, signal, death: signal }, run))
  }

  /** Kills the current incarnation. None of the promises that it waits for will settle. */
  crash(): void {
    const incarnation = this.#incarnation
    if (incarnation === undefined) return
    this.#incarnation = undefined
    incarnation.waits.silence()
    incarnation.host.crash()
    this.#dependencies.network.crash(this.name, 'process')
    incarnation.death.abort()
    this.#dependencies.touch()
    for (const resolve of incarnation.stoppers) resolve()
  }

  /**
   * Calls `crash` once `calls` more of the process's promises have settled, in this incarnation or later
   * ones. The process does not see the result of the last promise.
   */
  crashAfter(calls: number, crash: () => void): void {
    this.#crashPoints.push({ left: calls, crash })
  }

  /** Cancels the crashes that `crashAfter` has scheduled and that have not happened yet. */
  clearCrashPoints(): void {
    this.#crashPoints = []
  }

  /**
   * Aborts the process's `signal`, like a SIGTERM, and resolves when its function has returned, thrown or
   * been killed.
   */
  stop(): Promise<void> {
    const incarnation = this.#incarnation
    if (incarnation === undefined) return Promise.resolve()
    const ended = new Promise<void>((resolve) => incarnation.stoppers.push(resolve))
    this.#dependencies.guard(this.name, () => incarnation.abort.abort())
    return ended
  }

  pause(): void {
    this.#incarnation?.host.pause()
  }

  resume(): void {
    this.#incarnation?.host.resume()
  }

  jumpClock(byMs: number): void {
    this.#wallOffsetMs += byMs
    this.#incarnation?.host.jumpWall(byMs)
  }

  #settled(): boolean {
    for (const point of this.#crashPoints) point.left -= 1
    const due = this.#crashPoints.filter(({ left }) => left <= 0)
    if (due.length === 0) return true
    this.#crashPoints = this.#crashPoints.filter(({ left }) => left > 0)
    for (const { crash } of due) crash()
    return false
  }

  #ended(incarnation: Incarnation): void {
    if (this.#incarnation !== incarnation) return
    this.crash()
    this.#dependencies.changed('ends')
  }

  #threw(incarnation: Incarnation, error: unknown): void {
    if (this.#incarnation !== incarnation) return
    const stopped = incarnation.abort.signal.aborted
    this.crash()
    this.#dependencies.changed('throws', String(error))
    if (stopped) return
    const { simulation } = this.#dependencies
    if (this.#restartMs === undefined) this.#dependencies.failed(error)
    else {
      const atMs = simulation.nowMs + this.#restartMs
      simulation.at(atMs, eventClass.fault, () => this.start())
    }
  }

  #context(
    incarnation: Incarnation,
    network: ReturnType<SimulatedNetwork['host']>,
  ): ProcessContext {
    const { touch, servers, security, note, topic, history, finished } = this.#dependencies
    const host = userHost(incarnation.host, touch)
    const links = userNetwork(network, touch)
    const track = <Result>(what: string, promise: Promise<Result>) =>
      incarnation.waits.track(what, promise)
    const delayMs = () => 1 + this.#random.integer('store', storeMsMax)
    const random = this.#random
    const isAlive = (): boolean => this.#incarnation === incarnation
    const watch = { track, topic, history, finished, isAlive }
    return {
      name: this.name,
      connect: (options) =>
        track(
          'connect',
          simulatedClient(this.name, {
            servers,
            security,
            host,
            random,
            links,
            note,
            openTelemetry: options?.openTelemetry,
            ...watch,
          }),
        ),
      postgres: (database) => {
        const machine = { name: this.name, host, track, death: incarnation.death.signal }
        return poolOptions(this.#dependencies.postgres(database), machine)
      },
      sleep: (time) => {
        const ms = durationMs('time', time)
        const waitMs = ms + this.#dependencies.lagMs()
        return track(`sleep(${ms})`, new Promise<void>((resolve) => host.setTimer(resolve, waitMs)))
      },
      now: () => host.wallMs(),
      random: () => this.#random.integer('random', 2 ** 32) / 2 ** 32,
      signal: incarnation.abort.signal,
      store: processStore(this.values, { host, delayMs, track }),
      note: (text) => {
        if (isAlive()) note(`${this.name}: ${text}`)
      },
    }
  }
}
