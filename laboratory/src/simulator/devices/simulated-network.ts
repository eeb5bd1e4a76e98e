// The simulated `Network`, in which hosts listen and connect over paths with latency. Faults can cut, delay,
// split, refuse and reset connections. It is deterministic, because all random choices come from the seed and
// all events go through the simulation's queue. Every delivery is added to `Simulation.hash`, which is used to
// check that. Nodes and clients use it through mesh/network.ts, just as they use TCP.
import type { Random } from '@quorate/actors'
import { eventClass, type SimulatedHost } from '@quorate/actors/testing'
import type { LinkHandlers, Listener, Network, NetworkLink } from '@quorate/node/mesh/network'
import { formatAddress, parseAddress } from '@quorate/node/text/address'
import { MessageFaults } from './message-faults.ts'
import {
  type DelaySetting,
  episode,
  type FaultEpisode,
  type NetworkFault,
  NetworkFaults,
  type NetworkPath,
} from './network-faults.ts'
import {
  connectionError,
  type HostIncarnation,
  type LinkWorld,
  type NetworkScheduler,
  SimulatedLink,
  type SimulatedNetworkOptions,
} from './simulated-link.ts'

const defaultOptions: SimulatedNetworkOptions = {
  latencyMinMs: 0.2,
  latencyMaxMs: 1,
  bandwidthBytesPerMs: Number.POSITIVE_INFINITY,
  sendBufferBytes: 256 * 1024,
  breakAfterMs: 15_000,
  connectTimeoutMs: 10_000,
}

/** A connection attempt that got no answer is repeated after this time, as TCP does. */
const connectRetryMs = 1_000
const firstFreePort = 40_000

interface BoundListener {
  readonly incarnation: HostIncarnation
  readonly accept: (link: NetworkLink) => LinkHandlers
}

interface Attempt {
  readonly incarnation: HostIncarnation
  readonly address: string
  readonly handlers: LinkHandlers
  readonly open: (link: NetworkLink) => void
  readonly deadlineMs: number
}

/** Traffic other than TCP links that uses the network's paths. It is told when a fault begins or ends. */
export interface SharedTraffic {
  /** Called when some paths may be free again. */
  unblock(): void
  /** Called when a path is no longer slow. Nothing in flight on it may be due later than `latestMs`. */
  hasten(path: NetworkPath, latestMs: number): void
  /** Breaks the connections between two hosts, and returns their number. */
  reset(a: string, b: string): number
  crashed(incarnation: HostIncarnation): void
  healAll(): void
}

export class SimulatedNetwork {
  /** The faults of single messages between nodes. `healAll` ends these too. */
  readonly messages: MessageFaults
  /** Whether `cut` has ever been called. */
  hasBeenCut = false
  readonly #world: LinkWorld
  readonly #faults = new NetworkFaults()
  readonly #options: SimulatedNetworkOptions
  readonly #incarnations = new Map<string, HostIncarnation>()
  readonly #listeners = new Map<string, BoundListener>()
  /** The host that last listened on each address. Connection attempts to the address go to that host. */
  readonly #addressHosts = new Map<string, string>()
  /** Both ends of each live connection, in order of creation. */
  readonly #ends = new Set<SimulatedLink>()
  #nextPort = firstFreePort
  #shared: SharedTraffic | undefined

  constructor(
    scheduler: NetworkScheduler,
    random: Random,
    options: Partial<SimulatedNetworkOptions> = {},
  ) {
    this.#options = { ...defaultOptions, ...options }
    this.messages = new MessageFaults(scheduler, random, this.#faults)
    this.#world = {
      scheduler,
      random,
      faults: this.#faults,
      options: this.#options,
      arrivalMs: (path, sizeBytes) => this.#arrivalMs(path, sizeBytes),
      tlsStarts: 0,
      forget: (end) => {
        this.#ends.delete(end)
        this.#ends.delete(end.other)
      },
    }
  }

  /** How often each kind of fault took effect. A fault that affected no traffic is not counted. */
  get counters(): Readonly<Record<NetworkFault, number>> {
    return this.#faults.counters
  }

  /** The number of live connections, including half-closed ones. */
  get links(): number {
    return this.#ends.size / 2
  }

  /**
   * Returns the network for one process. `owner` is its simulated host, which ensures that nothing
   * reaches the process while it is paused. After `crash`, the returned object is dead, and the
   * restarted process must call this again.
   */
  host(name: string, owner?: SimulatedHost): Network {
    const before = this.#incarnations.get(name)
    if (before?.alive === true) throw new Error(`${name} is already running on the network`)
    if (before?.silent === true) {
      before.silent = false
      // The rebooted machine does not know its earlier connections, so it resets them.
      for (const end of this.#ends) if (end.incarnation === before) end.sendReset()
      this.#planArrivals()
    }
    const incarnation: HostIncarnation = { host: name, owner, alive: true, silent: false }
    this.#incarnations.set(name, incarnation)
    return {
      listen: (address, accept, done) => this.#listen(incarnation, address, accept, done),
      connect: (address, handlers, open, options) => {
        const timeoutMs = options?.timeoutMs ?? this.#options.connectTimeoutMs
        const deadlineMs = this.#world.scheduler.nowMs + timeoutMs
        this.#try({ incarnation, address, handlers, open, deadlineMs }, 0)
      },
    }
  }

  /** Returns the process that runs on a host. */
  process(name: string): HostIncarnation {
    const incarnation = this.#incarnations.get(name)
    if (incarnation?.alive !== true) throw new Error(`${name} is not running on the network`)
    return incarnation
  }

  /** Lets the simulated NATS use the paths, and returns their state. It may be called only once. */
  share(traffic: SharedTraffic): LinkWorld {
    if (this.#shared !== undefined) throw new Error('the paths of the network are already shared')
    this.#shared = traffic
    return this.#world
  }

  /** Blocks bytes and connections from a to b, and by default also from b to a. */
  cut(
    a: string,
    b: string,
    direction: 'both' | 'forward' = 'both',
    fault: FaultEpisode = episode('cut'),
  ): void {
    this.hasBeenCut = true
    this.#faults.path(a, b).cut ??= fault
    if (direction === 'both') this.#faults.path(b, a).cut ??= fault
  }

  /** Ends the cuts, stalls, delays, bandwidth limits and splits between two hosts. */
  heal(a: string, b: string): void {
    const paths = [this.#faults.path(a, b), this.#faults.path(b, a)]
    const slow = paths.filter((path) => path.slow !== undefined)
    for (const path of paths) path.heal()
    for (const path of slow) this.#hasten(path)
    this.#planArrivals()
  }

  /** Ends every fault. */
  healAll(): void {
    const slow = this.#faults.slowPaths()
    this.#faults.clear()
    for (const path of slow) this.#hasten(path)
    this.messages.healAll()
    this.#shared?.healAll()
    this.#planArrivals()
  }

  /** Cuts a host off from all others, including hosts that are added later. */
  isolate(host: string): void {
    this.#faults.isolate(host)
  }

  rejoin(host: string): void {
    this.#faults.rejoin(host)
    this.#planArrivals()
  }

  /** Holds back all bytes between two hosts for `forMs`, without breaking any link. */
  stall(a: string, b: string, forMs: number): void {
    const { scheduler } = this.#world
    const fault = episode('stall')
    const paths = [this.#faults.path(a, b), this.#faults.path(b, a)]
    this.clog(a, b, fault)
    const release = (): void => {
      for (const path of paths) if (path.stall === fault) path.stall = undefined
      this.#planArrivals()
    }
    scheduler.at(scheduler.nowMs + forMs, eventClass.fault, release)
  }

  /** Holds back all bytes between two hosts until the paths are healed. */
  clog(a: string, b: string, fault: FaultEpisode = episode('stall')): void {
    for (const path of [this.#faults.path(a, b), this.#faults.path(b, a)]) path.stall = fault
  }

  /** Limits the bandwidth in both directions until the paths are healed. */
  slow(a: string, b: string, bytesPerMs: number, fault: FaultEpisode = episode('slow')): void {
    for (const path of [this.#faults.path(a, b), this.#faults.path(b, a)]) {
      path.slow = { bytesPerMs, episode: fault }
    }
  }

  /** Adds latency in both directions until the paths are healed. */
  delay(a: string, b: string, setting: DelaySetting, fault: FaultEpisode = episode('delay')): void {
    for (const path of [this.#faults.path(a, b), this.#faults.path(b, a)]) {
      path.delay = { setting, episode: fault }
    }
  }

  /** Splits `perMille` of every 1,000 chunks between two hosts at a random position. */
  split(a: string, b: string, perMille: number): void {
    const fault = episode('split')
    for (const path of [this.#faults.path(a, b), this.#faults.path(b, a)]) {
      path.split = { perMille, episode: fault }
    }
  }

  /** While true, new connections to the host are refused, as if nobody listened. */
  refuse(host: string, refuses: boolean): void {
    this.#faults.refuse(host, refuses)
  }

  /** Breaks all links between two hosts and returns their number. Bytes in flight arrive only in part. */
  reset(a: string, b: string): number {
    let broken = this.#shared?.reset(a, b) ?? 0
    if (broken > 0) this.#faults.count('reset')
    for (const end of [...this.#ends]) {
      if (end.incarnation.host !== a || end.other.incarnation.host !== b) continue
      this.#faults.count('reset')
      end.reset()
      broken += 1
    }
    return broken
  }

  /**
   * Crashes a process, which resets its links and closes its listeners. With `machine`, the host
   * sends no resets and stays silent until `host` is called again. The caller must crash the
   * `SimulatedHost` at the same time.
   */
  crash(name: string, what: 'process' | 'machine' = 'process'): void {
    const incarnation = this.#incarnations.get(name)
    if (incarnation === undefined || !incarnation.alive) return
    incarnation.alive = false
    incarnation.silent = what === 'machine'
    for (const [address, listener] of this.#listeners) {
      if (listener.incarnation === incarnation) this.#listeners.delete(address)
    }
    const own = [...this.#ends].filter((end) => end.incarnation === incarnation)
    if (own.length > 0) this.#faults.count('crash')
    for (const end of own) end.die()
    this.#shared?.crashed(incarnation)
  }

  #arrivalMs(path: NetworkPath, sizeBytes: number): number {
    const { scheduler, random } = this.#world
    const { latencyMinMs, latencyMaxMs, bandwidthBytesPerMs } = this.#options
    // Latencies are whole microseconds, so that no sum depends on rounding.
    const steps = Math.round((latencyMaxMs - latencyMinMs) * 1000) + 1
    let latencyMs = latencyMinMs + random.integer(path.latencyPurpose, steps) / 1000
    const { delay, slow } = path
    if (delay !== undefined) {
      this.#faults.tookEffect(delay.episode)
      const jitterSteps = Math.round(delay.setting.jitterMs * 1000) + 1
      const jitterMs = random.integer(`${path.purpose}/jitter`, jitterSteps) / 1000
      latencyMs += delay.setting.extraMs + jitterMs
    }
    const startsMs = Math.max(scheduler.nowMs, path.freeAtMs)
    const bytesPerMs = Math.min(bandwidthBytesPerMs, slow?.bytesPerMs ?? bandwidthBytesPerMs)
    const leavesMs = startsMs + sizeBytes / bytesPerMs
    if (slow !== undefined && leavesMs > startsMs) this.#faults.tookEffect(slow.episode)
    if (leavesMs > scheduler.nowMs) path.freeAtMs = leavesMs
    return leavesMs + latencyMs
  }

  #planArrivals(): void {
    for (const end of this.#ends) end.planArrival()
    this.#shared?.unblock()
  }

  /** Lets the bytes queued on a slow path arrive as if the path had never been slow. */
  #hasten(path: NetworkPath): void {
    path.freeAtMs = 0
    const latestMs = this.#world.scheduler.nowMs + this.#options.latencyMaxMs
    for (const end of this.#ends) {
      const { from, to } = path
      if (end.incarnation.host === from && end.other.incarnation.host === to) end.hasten(latestMs)
    }
    this.#shared?.hasten(path, latestMs)
  }

  #listen(
    incarnation: HostIncarnation,
    address: string,
    accept: (link: NetworkLink) => LinkHandlers,
    done: (error: Error | undefined, listener: Listener) => void,
  ): void {
    const { scheduler } = this.#world
    const run = (): void => {
      if (!incarnation.alive) return
      const bound = this.#bind(address)
      if (bound instanceof Error) {
        done(bound, { address: '', close: () => {} })
        return
      }
      const listener: BoundListener = { incarnation, accept }
      this.#listeners.set(bound, listener)
      this.#addressHosts.set(bound, incarnation.host)
      const close = (): void => {
        if (this.#listeners.get(bound) === listener) this.#listeners.delete(bound)
      }
      done(undefined, { address: bound, close })
    }
    scheduler.at(scheduler.nowMs, eventClass.network, run, incarnation.owner)
  }

  #bind(address: string): string | Error {
    try {
      const { host, port } = parseAddress(address)
      const bound = formatAddress(host, port === 0 ? this.#nextPort++ : port)
      return this.#listeners.has(bound) ? connectionError('EADDRINUSE', bound) : bound
    } catch (error) {
      return error as Error
    }
  }

  /**
   * Makes a connection attempt, which takes a round trip. Unanswered attempts are repeated until
   * the deadline.
   */
  #try(attempt: Attempt, afterMs: number): void {
    const { scheduler } = this.#world
    const from = attempt.incarnation.host
    const to = this.#addressHosts.get(attempt.address) ?? from
    const there = this.#faults.path(from, to)
    const back = this.#faults.path(to, from)
    const roundTripMs = this.#arrivalMs(there, 0) + this.#arrivalMs(back, 0)
    const atMs = Math.min(roundTripMs - scheduler.nowMs + afterMs, attempt.deadlineMs)
    scheduler.at(
      atMs,
      eventClass.network,
      () => this.#answer(attempt, there, back),
      attempt.incarnation.owner,
    )
  }

  #answer(attempt: Attempt, there: NetworkPath, back: NetworkPath): void {
    const { incarnation, address, handlers, deadlineMs } = attempt
    const { scheduler } = this.#world
    if (!incarnation.alive) return
    const { to } = there
    const fault = this.#faults.holding(there) ?? this.#faults.holding(back)
    const silent = this.#incarnations.get(to)?.silent === true
    if (fault !== undefined) this.#faults.tookEffect(fault)
    if (fault !== undefined || silent) {
      if (scheduler.nowMs >= deadlineMs) handlers.closed(connectionError('ETIMEDOUT', address))
      else this.#try(attempt, connectRetryMs)
      return
    }
    const listener = this.#listeners.get(address)
    const refusing = this.#faults.refusing(to)
    if (listener !== undefined && refusing === undefined) {
      this.#establish(attempt, listener)
      return
    }
    if (listener !== undefined && refusing !== undefined) this.#faults.tookEffect(refusing)
    handlers.closed(connectionError('ECONNREFUSED', address))
  }

  #establish(attempt: Attempt, listener: BoundListener): void {
    const near = new SimulatedLink(this.#world, attempt.incarnation, attempt.address)
    const far = new SimulatedLink(this.#world, listener.incarnation, attempt.incarnation.host)
    near.other = far
    far.other = near
    near.handlers = attempt.handlers
    far.accepted = () => {
      if (this.#listeners.get(attempt.address) === listener) far.handlers = listener.accept(far)
      else far.destroy()
    }
    this.#ends.add(near)
    this.#ends.add(far)
    near.sendOpen()
    attempt.open(near)
  }
}
