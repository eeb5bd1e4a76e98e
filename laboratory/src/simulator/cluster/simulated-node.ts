// One node of a simulated cluster, across restarts of its process. It runs the real `BrokerNode` on
// a simulated host, disk and network. After a crash, `start` begins a new process on the same disk.
// A node that exits on its own, for example after a disk failure, is restarted with an increasing
// backoff, as a supervisor would do.
import type { Probe, Random } from '@quorate/actors'
import { eventClass, type SimulatedHost, type Simulation } from '@quorate/actors/testing'
import { BrokerNode } from '@quorate/node/assembly/node'
import type { NodeEnvironment, NodeOptions } from '@quorate/node/config/node-environment'
import type { EventLog } from '@quorate/node/observe/log'
import { QuorateError } from '@quorate/protocol'
import { DiskCrash } from '../devices/crash-points.ts'
import type { SimulatedDisk } from '../devices/simulated-disk.ts'
import type { SimulatedNetwork } from '../devices/simulated-network.ts'

export interface NodeDependencies {
  readonly simulation: Simulation
  readonly network: SimulatedNetwork
  /** How many times faster than its timers the node's wall clock runs. */
  readonly calendarSpeed: number
  probe(node: string): Probe
  /** Returns the node's options. It is called at each start. */
  options(): Pick<NodeOptions, 'timing'> & Partial<NodeOptions>
  /** Wraps the environment of a new process, so that the process can be observed. */
  environment(node: string, environment: NodeEnvironment): NodeEnvironment
  /** Called when recovery has finished and the data directory is open. */
  opened(disk: SimulatedDisk): void
  /** Called for each event that the node logs. */
  logged(node: string, level: 'info' | 'warn' | 'error', event: string, fields: object): void
  /** Reports an event to the trace only, so that the hash of the run stays the same. */
  trace(event: string, fields: object): void
  /** Called when the node has exited on its own, or could not start. */
  exited(node: string, reason: string, code: string | undefined): void
}

export const dataFolder = '/data'
const startAgainMs = 250
const startAgainMaxMs = 4_000

export class SimulatedNode {
  readonly name: string
  /** The address on which the node listens, as `host:port`. */
  readonly address: string
  readonly disk: SimulatedDisk
  /** How many times the process has been started. */
  lives = 0
  readonly #dependencies: NodeDependencies
  readonly #random: Random
  #host: SimulatedHost | undefined
  #started: BrokerNode | undefined
  #wallOffsetMs = 0
  /** The total time that `skipTime` has skipped. */
  #skippedMs = 0
  #isWallFrozen = false
  #driftPpm = 0
  #stopping = false
  #startAfterStop = false
  #startAgainMs = startAgainMs
  /** Whether the machine must stay off. `leave` sets this, `callBack` clears it, and `start` does nothing meanwhile. */
  #left = false

  constructor(name: string, address: string, disk: SimulatedDisk, dependencies: NodeDependencies) {
    this.name = name
    this.address = address
    this.disk = disk
    this.#dependencies = dependencies
    const { random } = dependencies.simulation
    this.#random = { integer: (purpose, bound) => random.integer(`${name}/${purpose}`, bound) }
  }

  /** The address at which the node serves Kafka clients, if the fault plan has any. */
  get kafkaAddress(): string {
    return this.address.replace(/\d+$/, (port) => String(Number(port) - 4222 + 9092))
  }

  /** Whether the node has a process, which may be paused. */
  get running(): boolean {
    return this.#host !== undefined
  }

  /** Whether a graceful shutdown is in progress. */
  get stopping(): boolean {
    return this.#stopping
  }

  get broker(): BrokerNode | undefined {
    return this.#started
  }

  start(): void {
    if (this.#host !== undefined || this.#left) return
    const { simulation, calendarSpeed } = this.#dependencies
    const clocks = { wallOffsetMs: this.#wallOffsetMs, driftPpm: this.#driftPpm, calendarSpeed }
    const host = simulation.host(this.name, clocks)
    if (this.#isWallFrozen) host.freezeWall()
    this.lives += 1
    this.#host = host
    this.#dependencies.trace('process.started', { node: this.name })
    try {
      const environment = this.#dependencies.environment(this.name, this.#environment(host))
      BrokerNode.start(environment, this.#options(), (error, node) => {
        if (node !== undefined) this.#opened(node)
        else this.#exit(host, String(error?.message), error?.code)
      })
      this.#dependencies.opened(this.disk)
    } catch (error) {
      if (error instanceof DiskCrash) return
      const code = error instanceof QuorateError ? error.code : undefined
      this.#exit(host, error instanceof Error ? String(error.stack) : String(error), code)
    }
  }

  /** Crashes the node. `power` loses unsynced data, and `kill` leaves it in the page cache. */
  crash(what: 'power' | 'kill'): void {
    const host = this.#host
    if (host === undefined) return
    this.#host = undefined
    this.#started = undefined
    this.#dependencies.trace('process.ended', { node: this.name, how: what })
    host.crash()
    this.disk.crash(what)
    this.#dependencies.network.crash(this.name, what === 'power' ? 'machine' : 'process')
    if (!this.#stopping) return
    this.#stopping = false
    const { simulation } = this.#dependencies
    if (this.#startAfterStop) simulation.at(simulation.nowMs, eventClass.fault, () => this.start())
  }

  /** Powers the machine off, and keeps it from starting until `callBack` is called. */
  leave(): void {
    this.#left = true
    this.crash('power')
  }

  /** Allows the machine, or its replacement, to start again after `leave`. */
  callBack(): void {
    this.#left = false
  }

  /** Begins a graceful shutdown, which completes later. */
  stop(): void {
    const host = this.#host
    if (host === undefined || this.#started === undefined) return
    this.#stopping = true
    this.#startAfterStop = false
    this.#started.stop(() => {
      if (this.#host !== host) return
      this.#dependencies.logged(this.name, 'info', 'node.stopped', {})
      this.crash('kill')
    })
  }

  /** Starts the node now, or as soon as a graceful shutdown in progress has finished. */
  startAfterStop(): void {
    if (this.#stopping) this.#startAfterStop = true
    else this.start()
  }

  pause(): void {
    this.#host?.pause()
  }

  resume(): void {
    this.#host?.resume()
  }

  /** Shifts the machine's wall clock. The shift persists across restarts. */
  jumpClock(byMs: number): void {
    this.#wallOffsetMs += byMs
    this.#host?.jumpWall(byMs)
  }

  /** Moves the wall clock ahead as if that much time had passed, so that the node sees no jump. Timers do not move. */
  skipTime(byMs: number): void {
    this.#skippedMs += byMs
    this.jumpClock(byMs)
  }

  /** Freezes the machine's wall clock, or unfreezes it. */
  freezeClock(frozen: boolean): void {
    this.#isWallFrozen = frozen
    if (frozen) this.#host?.freezeWall()
    else this.#host?.thawWall()
  }

  /** Makes the machine's clocks run faster by `ppm` parts per million. */
  driftClock(ppm: number): void {
    this.#driftPpm = ppm
    this.#host?.setDrift(ppm)
  }

  /** Ends all clock faults. Time that was gained or lost through drift is not corrected. */
  healClock(): void {
    this.jumpClock(this.#skippedMs - this.#wallOffsetMs)
    this.freezeClock(false)
    this.driftClock(0)
  }

  /** The faults that are still in effect on the process, its clocks and its disk. */
  get lasting(): string[] {
    const all: Readonly<Record<string, boolean>> = {
      'is paused': this.#host?.paused === true,
      'has a shifted wall clock': this.#wallOffsetMs !== this.#skippedMs,
      'has a frozen wall clock': this.#isWallFrozen,
      'has clocks that drift': this.#driftPpm !== 0,
    }
    const own = Object.keys(all).filter((what) => all[what])
    return [...own, ...this.disk.lasting.map((what) => `has a disk that ${what}`)]
  }

  #opened(node: BrokerNode): void {
    this.#started = node
    this.#startAgainMs = startAgainMs
  }

  #exit(host: SimulatedHost, reason: string, code: string | undefined): void {
    if (this.#host !== host) return
    this.#dependencies.exited(this.name, reason, code)
    this.crash('kill')
    const { simulation } = this.#dependencies
    const startMs = simulation.nowMs + this.#startAgainMs
    this.#startAgainMs = Math.min(2 * this.#startAgainMs, startAgainMaxMs)
    const { lives } = this
    simulation.at(startMs, eventClass.fault, () => {
      // The node may have been started by other code meanwhile.
      if (this.lives === lives) this.start()
    })
  }

  #environment(host: SimulatedHost): NodeEnvironment {
    const { calendar } = host
    const hex = () => {
      const part = this.#random.integer('nonce', 0x1_0000_0000)
      return part.toString(16).padStart(8, '0')
    }
    return {
      disk: this.disk.process(host),
      calendar: {
        monotonicMs: () => calendar.monotonicMs() + this.#skippedMs,
        wallMs: calendar.wallMs,
      },
      network: this.#dependencies.network.host(this.name, host),
      tap: this.#dependencies.network.messages.tap(this.name, host),
      host,
      random: this.#random,
      log: this.#log(host),
      probe: this.#dependencies.probe(this.name),
      nonce: () => hex() + hex() + hex() + hex(),
      failed: (reason, code) => this.#exit(host, reason, code),
      session: 1 + this.#random.integer('session', 0xffff_0000),
    }
  }

  #log(host: SimulatedHost): EventLog {
    const write =
      (level: 'info' | 'warn' | 'error') =>
      (event: string, fields: object = {}): void => {
        if (!host.crashed) this.#dependencies.logged(this.name, level, event, fields)
      }
    return { info: write('info'), warn: write('warn'), error: write('error') }
  }

  #options(): NodeOptions {
    return {
      folder: dataFolder,
      bind: (planAddress) => ({ listen: planAddress, advertise: undefined }),
      peers: new Map(),
      autoCreateTopics: false,
      version: '0.0.0-simulated',
      ...this.#dependencies.options(),
    }
  }
}
