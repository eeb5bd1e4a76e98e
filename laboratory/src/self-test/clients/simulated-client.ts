// One client process of a simulated cluster. It runs the core of the real client on a simulated
// host, and speaks the real wire format over the simulated network. The promise-based public API on
// top of that core is tested elsewhere.
import type { Random } from '@quorate/actors'
import type { SimulatedHost } from '@quorate/actors/testing'
import {
  type ByteNetwork,
  byteLinkOpener,
  type ClientCore,
  clientCore,
} from '@quorate/client/testing'
import { apiSubject, QuorateError, type Verb } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { limitsOf } from '../../simulator/plan/plan-limits.ts'
import { ClientLinkFaults } from './client-link-faults.ts'
import { securityOf } from './client-security.ts'

/** One process of the client. */
interface Incarnation {
  readonly host: SimulatedHost
  readonly network: ByteNetwork
  readonly core: ClientCore
}

const startAgainMs = 200

export class SimulatedClient {
  readonly name: string
  /** The faults that affect this client's requests. They persist across restarts. */
  readonly linkFaults: ClientLinkFaults
  readonly #cluster: SimulatedCluster
  readonly #servers: readonly string[]
  readonly #random: Random
  #incarnation: Incarnation
  #connected = false
  /** For each unanswered call, a function that fails it when the process crashes. */
  readonly #calls = new Set<() => void>()
  #wallOffsetMs = 0

  /** `servers` are the addresses to connect to. The default is those of the initial nodes. */
  constructor(name: string, cluster: SimulatedCluster, servers = cluster.addresses) {
    this.name = name
    this.#cluster = cluster
    this.#servers = servers
    const { random } = cluster.simulation
    this.#random = {
      integer: (purpose: string, bound: number) => random.integer(`${name}/${purpose}`, bound),
    }
    this.linkFaults = new ClientLinkFaults(this.#random)
    this.#incarnation = this.#begin()
  }

  /** The host of the current process. */
  get host(): SimulatedHost {
    return this.#incarnation.host
  }

  get network(): ByteNetwork {
    return this.#incarnation.network
  }

  get core(): ClientCore {
    return this.#incarnation.core
  }

  get connected(): boolean {
    return this.#connected
  }

  /** Connects to the cluster, and retries until a node answers. */
  connect(): void {
    const { core, host } = this.#incarnation
    core.start((error) => {
      if (error === undefined) this.#connected = true
      else host.setTimer(() => this.connect(), startAgainMs)
    })
  }

  /** Crashes the process. Its unanswered calls end with an unknown outcome. */
  crash(): void {
    this.host.crash()
    for (const end of [...this.#calls]) end()
    this.#cluster.network.crash(this.name)
    this.#connected = false
  }

  /** Starts a new process after a crash, with the same name and no state. */
  startAgain(): void {
    if (!this.host.crashed) return
    this.#incarnation = this.#begin()
    this.connect()
  }

  /** Shifts the machine's wall clock. The shift persists across restarts. */
  jumpClock(byMs: number): void {
    this.#wallOffsetMs += byMs
    this.host.jumpWall(byMs)
  }

  healClock(): void {
    this.jumpClock(-this.#wallOffsetMs)
  }

  /** The faults that are still in effect on this client. */
  get lasting(): string[] {
    const all: Readonly<Record<string, boolean>> = {
      'is paused': this.host.paused,
      'is dead': this.host.crashed,
      'has a shifted wall clock': this.#wallOffsetMs !== 0,
      'has links that fail': this.linkFaults.active,
    }
    return Object.keys(all).filter((what) => all[what])
  }

  #begin(): Incarnation {
    const { simulation, plan, probes } = this.#cluster
    const { calendarSpeed = 1 } = plan.settings
    const clocks = { wallOffsetMs: this.#wallOffsetMs, calendarSpeed }
    const host = simulation.host(this.name, clocks)
    const network = this.#cluster.clientNetwork(host)
    const opener = byteLinkOpener(network, host, this.#random, {
      security: securityOf(this.#cluster, host),
    })
    const core = clientCore({
      servers: this.#servers,
      host,
      random: this.#random,
      probe: probes.of(this.name),
      processName: this.name,
      linkOpener: this.linkFaults.around(opener, host),
      limits: {
        writeTimeoutMs: plan.settings.writeTimeoutMs,
        ...limitsOf(plan.settings, 'fetchBytes'),
      },
    })
    return { host, network, core }
  }

  call<Reply>(
    verb: Verb,
    topic: string | undefined,
    body: unknown,
    options: { readonly deadlineMs: number; readonly repeatable: boolean },
    done: (reply: Reply | undefined, error: QuorateError | undefined) => void,
  ): void {
    const end = (): void => {
      this.#calls.delete(end)
      done(undefined, new QuorateError('QUORATE_UNKNOWN_OUTCOME', `${this.name} has crashed`))
    }
    this.#calls.add(end)
    this.core.call(apiSubject(verb, topic), body, options, (error, reply) => {
      if (!this.#calls.delete(end)) return
      this.#cluster.trace(`call.${verb}`, { client: this.name, error: error?.message })
      done(error === undefined ? (reply as Reply) : undefined, error)
    })
  }
}
