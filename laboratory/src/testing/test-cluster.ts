// A whole cluster and the user's programs inside the process of a test, with simulated time, network and disks.
// This file wraps world.ts in promises. By default, time is virtual, and passes only while the test awaits the
// cluster or one of its clients.

import type { Host, Random } from '@quorate/actors'
import { eventClass, type SimulatedHost } from '@quorate/actors/testing'
import type { Client, Duration } from '@quorate/client'
import { checkOptions, durationMs } from '@quorate/client/testing'
import { counted } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { fileKinds } from '../simulator/plan/fault-table.ts'
import type { RunTimeline } from '../simulator/report/model.ts'
import { Driver, stuckMs, type TimeMode } from './driver.ts'
import { type Fault, parseFaults } from './fault.ts'
import { FaultRunner } from './fault-runner.ts'
import { checkFunction, checkNodes, checkWhole, invalid, isNot } from './invalid.ts'
import type { FinishedMessage } from './lost-acks.ts'
import type { PGliteDatabase } from './postgres/session.io.ts'
import { type PoolOptions, poolOptions } from './postgres/socket.io.ts'
import { watchRealIo } from './real-io.io.ts'
import { TestClusterError } from './test-cluster-error.ts'
import type {
  CorruptOptions,
  CrashOptions,
  FillDiskOptions,
  PauseOptions,
  ProcessHandle,
  TestClientOptions,
  TestClusterOptions,
  UntilOptions,
} from './test-cluster-options.ts'
import type { TimelineEntry } from './timeline.ts'
import { drawSeed, nodeTurns, print } from './turns.io.ts'
import { simulatedClient, userHost, userNetwork } from './user-connection.ts'
import type { ProcessFunction, ProcessOptions } from './user-process.ts'
import { refuseLogin, Users } from './users.ts'
import { Waits } from './waits.ts'
import { World, type WorldListener } from './world.ts'

/**
 * Starts a simulated cluster inside this process, and resolves when it is ready for clients. It runs
 * the real broker code, but uses no ports or files, and by default no real time.
 *
 * @example
 * ```ts
 * await using c = await testCluster({ seed: 1 })
 * const client = await c.connect()
 * await client.admin.createTopic('orders')
 * await c.crash(await c.leader('orders'))
 * ```
 */
export async function testCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  checkOptions('testCluster', options, { nodes: true, seed: true, time: true, users: true })
  const { nodes = 3, time = 'virtual', seed } = options
  checkNodes(nodes)
  if (time !== 'virtual' && time !== 'real') throw isNot('time', time, "'virtual' or 'real'")
  if (seed !== undefined) checkWhole('seed', seed, 0)
  const users = new Users(options.users)
  const chosen = seed ?? drawSeed()
  if (seed === undefined) print(`testCluster: seed ${chosen}`)
  return new TestCluster({ nodes, time, seed: chosen, users })
}

/** The world of each cluster. It lets `chartOf` read the world without a public member of `TestCluster`. */
const worlds = new WeakMap<TestCluster, World>()

/** Returns the timeline of a closed cluster for an HTML report. Call it at most once for each cluster. */
export function chartOf(cluster: TestCluster): RunTimeline {
  return worlds.get(cluster)!.finishChart()
}

const untilEveryMs = 10
const untilDefault = '30s'
/**
 * The virtual time that `fastForward` simulates before a record is due. It exceeds the 5 s between two periodic checks
 * of a leader, one of which must notice the record.
 */
const beforeDueMs = 6_000
/** The virtual time that `fastForward` gives handlers after a record was due, before it skips ahead again. */
const afterDueMs = 5_000

/**
 * A simulated cluster, with methods to add clients and processes, inject faults and advance time.
 * `testCluster` creates it.
 */
export class TestCluster implements AsyncDisposable {
  /** The seed that determines every random choice of the run. */
  readonly seed: number
  readonly #world: World
  readonly #waits: TestWaits
  readonly #machine: SimulatedHost
  readonly #host: Host
  readonly #random: Random
  #clients = 0
  #damages = 0
  #wasUnderFaults = false

  /** @internal */
  constructor(
    options: Required<Omit<TestClusterOptions, 'users'>> & { readonly users: Users },
    onFinished?: (message: FinishedMessage) => void,
  ) {
    const { nodes, seed, time, users } = options
    this.seed = seed
    const listener: WorldListener = {
      touch: () => this.#waits.touch(),
      lagMs: () => this.#waits.lagMs(),
      wallMs: this.now,
      guard: (process, start) => {
        if (time === 'real') start()
        else watchRealIo(start, (what, where) => this.#waits.usedReal(process, what, where))
      },
      failed: (error) => this.#waits.fail(error),
    }
    this.#world = new World(nodes, seed, listener, users)
    worlds.set(this, this.#world)
    if (onFinished !== undefined) this.#world.finishListeners.add(onFinished)
    this.#world.form()
    const { simulation } = this.#world.cluster
    this.#waits = new TestWaits(this.#world, time, this.now)
    this.#machine = simulation.host('test')
    this.#host = userHost(this.#machine, this.#waits.touch)
    const { random } = simulation
    this.#random = { integer: (purpose, bound) => random.integer(`test/${purpose}`, bound) }
  }

  /** The names of the nodes: `n1`, `n2` and so on. */
  get nodes(): readonly string[] {
    return this.#world.cluster.nodeNames
  }

  /**
   * A hash of everything that has happened, as 16 hex digits. The same test and seed give the same
   * hash.
   */
  get hash(): string {
    return this.#world.cluster.simulation.hash
  }

  /**
   * The latest 2,000 events of the run, oldest first: faults, elections, process events, warnings and
   * notes.
   */
  get timeline(): readonly TimelineEntry[] {
    return this.#world.timeline.entries
  }

  // ── clients and processes ──────────────────────────────────────────────────────────────────

  /**
   * Connects a client for the test itself, on its own simulated machine. You can pass its name to
   * `partition`, and the default names are `client1`, `client2` and so on. Rejects with
   * QUORATE_CONNECTION_FAILED if no node can be reached.
   *
   * In a cluster with `users`, `connect({ user: 'shop' })` logs in as that user. Other clients are admins.
   */
  connect(nameOrOptions?: string | TestClientOptions): Promise<Client> {
    return this.#waits.track('connect', async () => {
      const options =
        typeof nameOrOptions === 'string' ? { name: nameOrOptions } : (nameOrOptions ?? {})
      refuseLogin('connect', options)
      checkOptions<TestClientOptions>('connect', options, {
        name: true,
        user: true,
        openTelemetry: 'exact',
      })
      const { name, user, openTelemetry }: TestClientOptions = options
      const security = this.#world.users.securityOf(user)
      this.#clients += 1
      const own = name ?? `client${this.#clients}`
      const { network, addresses: servers } = this.#world.cluster
      const machine = this.#world.addClient(own)
      const { touch } = this.#waits
      const { random } = this.#world.cluster.simulation
      return simulatedClient(own, {
        servers,
        security,
        openTelemetry,
        host: userHost(machine, touch),
        random: { integer: (purpose, bound) => random.integer(`${own}/${purpose}`, bound) },
        links: userNetwork(network.host(own, machine), touch),
        track: (what, promise) => this.#waits.track(what, () => promise),
        topic: (topic) => this.#world.topicKnown(topic),
        history: this.#world.history,
        finished: (key) => this.#world.finished({ machine: own, role: 'client', key }),
        isAlive: () => true,
        note: (text) => this.#world.noteOf(own, text),
      })
    })
  }

  /**
   * Starts your program as a simulated process on its own machine. `run` must use its context for the
   * client, time, randomness and storage, and is called again at each restart. If it throws, the test
   * fails, unless you set `restartAfter`.
   */
  process(name: string, run: ProcessFunction, options: ProcessOptions = {}): ProcessHandle {
    this.#waits.refuseClosed()
    checkFunction('the program of a process', run)
    if (this.#world.users.isLocked) refuseLogin('process', options)
    checkOptions('process', options, { restartAfter: true, user: true })
    const added = this.#world.addProcess(name, run, options)
    const { values } = added
    return {
      name,
      get running() {
        return added.running
      },
      stored: <Value>(prefix = '') =>
        values.entries(prefix) as readonly (readonly [string, Value])[],
    }
  }

  /**
   * Returns the options for a `pg.Pool` that connects the test itself to a PGlite database. The database then follows
   * the cluster's clock and seed. A process must use `postgres` from its own context instead.
   *
   * @example
   * ```ts
   * const pool = new pg.Pool(c.postgres(await PGlite.create()))
   * ```
   */
  postgres(database: PGliteDatabase): PoolOptions {
    this.#waits.refuseClosed()
    return poolOptions(this.#world.postgres(database), {
      name: 'the test',
      host: this.#host,
      track: (what, promise) => this.#waits.track(what, () => promise),
    })
  }

  /**
   * Resolves with the name of the node that was last elected leader of the partition. If there has been no
   * election yet, it waits for one, and rejects after 30 seconds of virtual time.
   */
  async leader(topic: string | { readonly name: string }, partition = 0): Promise<string> {
    const name = typeof topic === 'string' ? topic : topic?.name
    const led = () => this.#world.leaderOf(name, partition)
    await this.until(() => led() !== undefined)
    return led()!
  }

  // ── faults ─────────────────────────────────────────────────────────────────────────────────

  /**
   * Cuts the network between `side` and `others` in both directions, until you call `heal`. Without
   * `others`, `side` is cut off from all other machines. Both take the names of nodes, processes and
   * clients.
   */
  partition(side: string | readonly string[], others?: string | readonly string[]): Promise<void> {
    return this.#waits.act('partition', () => {
      const known = (names: string | readonly string[]) =>
        [names].flat().map((name) => this.#world.known(name))
      const rest = others === undefined ? undefined : known(others)
      this.#world.partitions.begin(known(side), rest)
      const from = rest === undefined ? 'all other machines' : rest.join(', ')
      this.#world.note(`${[side].flat().join(', ')} cut off from ${from}`)
    })
  }

  /** Ends all network partitions. */
  heal(): Promise<void> {
    return this.#waits.act('heal', () => {
      this.#world.partitions.heal()
      this.#world.note('the network is healed')
    })
  }

  /** Kills a node or a process, as SIGKILL does. It does nothing if the target is not running. */
  crash(name: string, options: CrashOptions = {}): Promise<void> {
    return this.#waits.act('crash', () => {
      checkOptions('crash', options, { power: true })
      const power = options.power ?? false
      if (typeof power !== 'boolean') throw isNot('power', power, 'true or false')
      this.#world.noted(name).crash(power ? 'power' : 'kill')
    })
  }

  /**
   * Stops a node or a process gracefully, as SIGTERM does, and resolves when it has ended. A node hands
   * over its leaderships, and a process has its `signal` aborted.
   */
  async stop(name: string): Promise<void> {
    const stopping = this.#waits.track('stop', async () => {
      if (this.#world.machine(name).running) await this.#world.noted(name).stop()
    })
    await stopping
    await this.until(() => !this.#world.machine(name).running)
  }

  /**
   * Starts a node or a process, and kills it first if it is still running. The call does not wait for it to
   * become ready.
   */
  restart(name: string): Promise<void> {
    return this.#waits.act('restart', () => this.#world.noted(name).startAfterStop())
  }

  /** Freezes a node or a process, as SIGSTOP does. All clocks keep running. */
  pause(name: string, options: PauseOptions = {}): Promise<void> {
    return this.#waits.act('pause', () => {
      checkOptions('pause', options, { for: true })
      const forMs = options.for === undefined ? undefined : durationMs('for', options.for)
      this.#world.noted(name).pause()
      if (forMs !== undefined) this.#world.after(forMs, () => this.#world.noted(name).resume())
    })
  }

  /** Resumes a paused node or process. The events that became due during the pause happen immediately. */
  resume(name: string): Promise<void> {
    return this.#waits.act('resume', () => this.#world.noted(name).resume())
  }

  /**
   * Flips one bit in a file of a running node, and resolves with the file's path. It never damages data that
   * no other node holds, because no cluster could survive that. Rejects if it finds nothing else to damage.
   */
  corrupt(node: string, options: CorruptOptions = {}): Promise<string> {
    return this.#waits.act('corrupt', () => {
      checkOptions('corrupt', options, { file: true })
      const { file = 'any' } = options
      if (!fileKinds.includes(file)) throw isNot('file', file, `one of ${fileKinds.join(', ')}`)
      this.#damages += 1
      const path = this.#world.corrupt(node, file, `test/${this.#damages}`)
      if (path !== undefined) return path
      throw invalid(`cannot corrupt a file (${file}) of ${node} without losing records`)
    })
  }

  /**
   * Fills a node's disk, so that every write that would grow its files fails until you call `freeDisk`.
   */
  fillDisk(node: string, options: FillDiskOptions = {}): Promise<void> {
    return this.#waits.act('fillDisk', () => {
      checkOptions('fillDisk', options, { for: true })
      const forMs = options.for === undefined ? undefined : durationMs('for', options.for)
      this.#world.fillDisk(node)
      if (forMs !== undefined) this.#world.after(forMs, () => this.#world.freeDisk(node))
    })
  }

  /** Frees the disk of a node after `fillDisk`. */
  freeDisk(node: string): Promise<void> {
    return this.#waits.act('freeDisk', () => this.#world.freeDisk(node))
  }

  /**
   * Moves the wall clock of a node, process or client by `byMs` milliseconds, permanently. A negative
   * number moves it back.
   */
  skewClock(name: string, byMs: number): Promise<void> {
    return this.#waits.act('skewClock', () => {
      if (!Number.isSafeInteger(byMs))
        throw invalid(`byMs is ${byMs}, not a whole number of milliseconds`)
      this.#world.noted(name).jumpClock(byMs)
    })
  }

  /**
   * Runs `work` while the faults are injected, and resolves with its result once both the work and the
   * faults are over. By then the network is healed, and the machines that the faults stopped or paused
   * are running again.
   */
  async underFaults<Result>(
    faults: readonly Fault[],
    work: () => Result | Promise<Result>,
  ): Promise<Result> {
    if (!Array.isArray(faults)) throw isNot('faults', faults, 'a list of faults')
    checkFunction('work', work)
    const checked = parseFaults(faults)
    this.#wasUnderFaults = true
    const runner = new FaultRunner(this.#world)
    await this.#waits.act('underFaults', () => runner.start(checked))
    const result = await work()
    while (!runner.over) await this.advance(untilEveryMs)
    await this.#waits.act('underFaults', () => runner.end())
    return result
  }

  /** Whether `underFaults` has been called on this cluster. */
  get wasUnderFaults(): boolean {
    return this.#wasUnderFaults
  }

  // ── time ───────────────────────────────────────────────────────────────────────────────────

  /** Advances virtual time by a number of milliseconds, or by a duration such as `'10s'`. */
  advance(time: Duration): Promise<void> {
    return this.#waits.track(
      'advance',
      () => {
        const ms = durationMs('time', time) + this.#waits.lagMs()
        return new Promise<void>((resolve) => this.#host.setTimer(resolve, ms))
      },
      { timed: true },
    )
  }

  /**
   * Lets hours or days pass quickly, to test delays, timers and schedules. It simulates only the few seconds
   * around each moment at which a record is due, and moves the wall clocks of all machines over the time in between.
   * The skipped time does not count for `sleep` or for timeouts.
   *
   * @example
   * ```ts
   * await c.fastForward('7d')
   * ```
   */
  async fastForward(time: Duration): Promise<void> {
    const endMs = this.now() + durationMs('time', time)
    let busyUntilMs = this.now() + afterDueMs
    do {
      const dueMs = Math.min(this.now() + this.#world.nextDueInMs(), endMs)
      const isBusy = this.now() < busyUntilMs
      const skippedMs = isBusy ? 0 : Math.floor(dueMs - beforeDueMs - this.now())
      if (skippedMs > 0) {
        this.#world.skipTime(skippedMs)
        this.#machine.jumpWall(skippedMs)
      }
      const untilMs = isBusy ? Math.min(dueMs, busyUntilMs) : dueMs
      await this.advance(Math.max(0, Math.ceil(untilMs - this.now())))
      if (untilMs === dueMs) busyUntilMs = this.now() + afterDueMs
    } while (this.now() < endMs)
  }

  /** Does the same as `advance`. Pass it to code under test that takes a `sleep` function. */
  readonly sleep = (time: Duration): Promise<void> => this.advance(time)

  /**
   * Returns the virtual time in milliseconds since 1970, including the time that `fastForward` has skipped, and
   * unaffected by `skewClock`. Pass it to code that
   * takes a `now` function.
   */
  readonly now = (): number => this.#host.wallMs()

  /**
   * Returns a seeded random number that is at least 0 and less than 1. Pass it to code that takes a
   * `random` function.
   */
  readonly random = (): number => this.#random.integer('random', 2 ** 32) / 2 ** 32

  /**
   * Checks the condition every 10 ms of virtual time, and resolves once its result is truthy. Rejects
   * if the condition throws, or with a `TestClusterError` whose reason is `not-true` if the condition is
   * still false after `within`.
   */
  async until(
    condition: () => unknown | Promise<unknown>,
    options: UntilOptions = {},
  ): Promise<void> {
    checkFunction('condition', condition)
    checkOptions('until', options, { within: true })
    const { within = untilDefault } = options
    const untilMs = this.#world.nowMs + durationMs('within', within)
    for (;;) {
      if (await condition()) return
      if (this.#world.nowMs >= untilMs) {
        const message = `until: the condition is still not true after ${within}${this.#waits.whoWaits()}`
        throw new TestClusterError('not-true', message)
      }
      await this.advance(untilEveryMs)
    }
  }

  // ── the end ────────────────────────────────────────────────────────────────────────────────

  /** Adds a line to the timeline. */
  note(text: string): void {
    this.#world.noteOf(undefined, text)
  }

  /**
   * Checks the disks, the logs and everything that clients sent and read against quorate's guarantees.
   * Throws a `TestClusterError` with the reason `violated` if a guarantee was broken. `close` also runs this
   * check.
   */
  check(): void {
    const violations = this.#world.violations()
    if (violations.length === 0) return
    throw new TestClusterError('violated', `seed ${this.seed}: ${violations.join('\n')}`)
  }

  /**
   * Ends the cluster and all processes immediately, and then runs `check`. Rejects if there is a failure
   * that has not been reported yet. It is safe to call `close` more than once.
   */
  async close(): Promise<void> {
    if (this.#waits.closed) return
    const failure = this.#waits.close()
    for (const each of this.#world.databases.values()) each.close()
    for (const each of this.#world.processes) each.crash()
    if (failure !== undefined) throw failure
    this.check()
  }

  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

/**
 * A test does not count as stuck if a delayed record is due within this time. Longer delays would be too slow
 * to simulate.
 */
const delayedMsMax = 3_600_000

/**
 * Advances virtual time, through driver.ts, while the test awaits the cluster. A failure rejects all pending
 * calls, or the next call if none is pending.
 */
class TestWaits {
  /** Makes the driver yield to user code after the current event. Call it in each event that may reach user code. */
  readonly touch: () => void
  readonly #world: World
  readonly #driver: Driver
  readonly #waits: Waits
  /** A failure that happened while the test was not waiting. The next call rejects with it. */
  #failure: unknown
  #closed = false
  /** The virtual time at which something that the test waited for last happened. */
  #settledMs = 0

  constructor(world: World, time: TimeMode, wallMs: () => number) {
    const { simulation } = world.cluster
    this.#world = world
    this.#waits = new Waits({
      nowMs: () => simulation.nowMs,
      began: () => this.#driver.wake(),
      settled: () => {
        this.#driver.progress()
        this.#settledMs = simulation.nowMs
        return true
      },
    })
    this.#driver = new Driver(simulation, nodeTurns, time, {
      waiting: () => this.#waits.waiting,
      timed: () => this.#waits.timed,
      stuck: () => this.#stuck(wallMs()),
      broke: (error) => this.fail(error),
    })
    this.touch = this.#driver.touch
  }

  get closed(): boolean {
    return this.#closed
  }

  /** Returns how far the simulation is behind the real clock, or 0 with virtual time. */
  lagMs(): number {
    return this.#driver.lagMs()
  }

  refuseClosed(): void {
    if (this.#closed) throw closed()
  }

  /** Stops the simulation, and returns a failure that has not been reported yet, if there is one. */
  close(): unknown {
    this.#closed = true
    this.#driver.stop()
    this.#waits.silence()
    return this.#takeFailure()
  }

  /** Runs `run` as the next event of the simulation. */
  act<Result>(what: string, run: () => Result): Promise<Result> {
    const { simulation } = this.#world.cluster
    const event = () =>
      new Promise<Result>((resolve, reject) => {
        const act = (): void => {
          this.touch()
          try {
            resolve(run())
          } catch (error) {
            reject(error)
          }
        }
        simulation.at(simulation.nowMs, eventClass.fault, act)
      })
    return this.track(what, event)
  }

  track<Result>(
    what: string,
    start: () => Promise<Result>,
    options: { readonly timed?: boolean } = {},
  ): Promise<Result> {
    if (this.#closed) return Promise.reject(closed())
    const failure = this.#takeFailure()
    if (failure !== undefined) return Promise.reject(failure)
    try {
      return this.#waits.track(what, start(), options)
    } catch (error) {
      return Promise.reject(error)
    }
  }

  fail(error: unknown): void {
    if (this.#waits.waiting) this.#waits.fail(error)
    else this.#failure ??= error
  }

  /** Fails the test because a process used something that is not simulated. */
  usedReal(process: string, what: string, where: string): void {
    if (this.#closed) return
    const [thing, advice] = what.split(': ')
    const hint = advice === undefined ? '' : `; ${advice}`
    const message = `process ${process} used ${thing}, which is not simulated, at ${where}${hint}`
    this.fail(new TestClusterError('not-simulated', message))
  }

  /** Describes what each process is waiting for. The text is meant to be appended to an error message. */
  whoWaits(): string {
    const lines = this.#world.processes.map(({ name, state }) => `\n  ${name} ${state}`)
    for (const { longWait } of this.#world.databases.values())
      if (longWait !== undefined) lines.push(`\n  ${longWait}`)
    return `; seed ${this.#world.cluster.plan.seed}${lines.join('')}`
  }

  #takeFailure(): unknown {
    const failure = this.#failure
    this.#failure = undefined
    return failure
  }

  #stuck(wallMs: number): void {
    const world = this.#world
    if (world.history.delayed.firstDueAfter(wallMs - stuckMs) - wallMs <= delayedMsMax) return
    // The cluster may hold other delayed records, such as ticks. A schedule always has a next tick, so these records
    // keep a wait from counting as stuck only during its first hour.
    const [waitedMs, leftMs] = [world.nowMs - this.#settledMs, world.nextDueInMs()]
    if (waitedMs + leftMs <= delayedMsMax + stuckMs) return
    const hint = Number.isFinite(leftMs)
      ? `; a delayed record is due in ${counted(Math.ceil(leftMs / 60_000), 'minute')}; to get there at once, call fastForward`
      : ''
    const message = `nothing the test waits for (${this.#waits.text}) has happened for ${Math.round(waitedMs / 60_000)} minutes of virtual time`
    this.fail(new TestClusterError('stuck', message + hint + this.whoWaits()))
  }
}

function closed(): QuorateError {
  return new QuorateError('QUORATE_CLOSED', 'test cluster')
}
