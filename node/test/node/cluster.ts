// Simulated nodes of the laboratory without its plans and checkers, with clients that speak NATS as
// bytes. Nothing runs by itself: a test lets time pass. What a node must never do (fail an actor, halt
// a replica, end by itself) is collected and looked at by the test.

import { readFileSync } from 'node:fs'
import { noProbe, type Probe } from '@quorate/actors'
import { type SimulatedHost, Simulation } from '@quorate/actors/testing'
import { withMembers } from '@quorate/cli/common/plan-file'
import {
  dataFolder,
  type NodeDependencies,
  SimulatedNode,
} from '@quorate/laboratory/simulator/cluster/simulated-node'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import {
  type NodeFabricSettings,
  SimulatedStreamLink,
  simulatedFabric,
} from '@quorate/laboratory/simulator/devices/simulated-fabric'
import { SimulatedIssuer } from '@quorate/laboratory/simulator/devices/simulated-issuer'
import {
  SimulatedNats,
  type SimulatedNatsOptions,
} from '@quorate/laboratory/simulator/devices/simulated-nats'
import type {
  SimulatedBus,
  SimulatedBusOptions,
} from '@quorate/laboratory/simulator/devices/simulated-nats-bus'
import { SimulatedNetwork } from '@quorate/laboratory/simulator/devices/simulated-network'
import { FabricEndpoint, FabricSubjects, fabricLimits } from '@quorate/protocol/private'
import type { NodeOptions } from '../../src/config/node-environment.ts'
import { latestLevel } from '../../src/limits/level.ts'
import type { Certificate, Network } from '../../src/mesh/network.ts'
import type { LogRecord } from '../../src/observe/log.ts'
import type { MemoryMeter } from '../../src/observe/memory-meter.ts'
import { type ClusterPlan, newPlan, planNode } from '../../src/storage/folder/plan.ts'
import { formatNode } from '../../src/storage/offline/format.ts'
import { TestClient, type TestLogin } from './client.ts'

const defects = new Set([
  'actor.failed',
  'door.connection-failed',
  'door.handler-failed',
  'handler.failed',
  'partition.halted',
  'metadata.halted',
])
/** The page that lists the events. The tests of the docs keep it equal to the events in the sources. */
const eventReference = readFileSync(
  new URL('../../../docs/reference/observability.md', import.meta.url),
  'utf8',
)
const documentedEvents = new Set(
  eventReference.match(/(?<=^\| `)[^`]+(?=` \| (?:info|warn|error))/gm),
)
const kib = 1024

export interface TestClusterOptions {
  readonly autoCreateTopics?: boolean
  /** Opens the Kafka door of each node at its `kafkaAddress`. */
  readonly kafka?: boolean
  /** Makes the nodes trust the tokens of the cluster's `issuer`. */
  readonly issuer?: boolean
  readonly cacheBytesMax?: number
  /** The default is 0, so that a full disk is one that has no byte left. */
  readonly diskReserveBytes?: number
  /** At which the cluster was formed. */
  readonly level?: number
  /** That its nodes know, until one is started with another. */
  readonly levelMax?: number
  /** Returns the meter with which the named node measures its memory. */
  readonly meter?: (name: string) => MemoryMeter
  /** Of one node's name. */
  readonly probe?: (name: string) => Probe
  /** Puts the nodes, and the clients that `client` returns, on the simulated NATS. `{}` gives the defaults. */
  readonly fabric?: NodeFabricSettings
  readonly nats?: Partial<SimulatedNatsOptions>
}

/** With what tests look at of its present process. */
class TestNode extends SimulatedNode {
  host: SimulatedHost | undefined
  options: Partial<NodeOptions> = {}
  /** How the node uses the fabric from its next start on. Undefined means that it uses none. */
  fabric: NodeFabricSettings | undefined
  readonly records: LogRecord[] = []
}

export class TestCluster {
  readonly simulation: Simulation
  readonly network: SimulatedNetwork
  readonly issuer: SimulatedIssuer
  names: readonly string[]
  /** As the plan file of an operator would hold it. */
  plan: ClusterPlan
  readonly nodes = new Map<string, TestNode>()
  /** What must not happen and did. */
  readonly defects: string[] = []
  /** The certificate of all nodes. It may be set while they run. */
  certificate: Certificate | undefined
  readonly #options: TestClusterOptions
  #clients = 0
  #nats: SimulatedNats | undefined

  constructor(seed: string, count: number, options: TestClusterOptions = {}) {
    this.#options = options
    this.simulation = new Simulation(seed)
    const { simulation } = this
    const { random } = simulation
    this.network = new SimulatedNetwork(simulation, random)
    this.issuer = new SimulatedIssuer(simulation)
    this.names = Array.from({ length: count }, (_, at) => `n${at + 1}`)
    const listed = this.names.map((id, at) => ({ id, address: `10.0.0.${at + 1}:4222` }))
    const hex = (digits: number) =>
      Array.from({ length: digits }, () => random.integer('format', 16).toString(16)).join('')
    this.plan = newPlan(listed, hex, options.level)
    for (const { id, address } of listed) this.#format(id, address)
  }

  get nats(): SimulatedNats {
    this.#nats ??= new SimulatedNats(this.network, this.#options.nats)
    return this.#nats
  }

  #format(id: string, address: string, format = formatNode): void {
    const { simulation } = this
    const disk = new SimulatedDisk({
      name: id,
      scheduler: simulation,
      random: simulation.random,
    })
    format(disk.process(), this.plan, id, dataFolder)
    this.nodes.set(id, new TestNode(id, address, disk, this.#dependencies(id)))
    this.node(id).fabric = this.#options.fabric
  }

  /** Replaces the cluster with that of `plan`, on new disks that `format` writes. Nodes with other names keep running. */
  refound(plan: ClusterPlan, format: typeof formatNode): void {
    this.plan = plan
    this.names = plan.nodes.map(({ id }) => id)
    for (const { id, address } of plan.nodes) {
      if (this.nodes.has(id)) this.crash(id)
      this.#format(id, address, format)
    }
  }

  /** As `cluster add-node` or `replace-node`, then `server format` and a start. */
  join(verb: 'node-add' | 'node-replace', name: string, by: TestClient): void {
    this.agree(verb, name, by)
    this.form(name)
  }

  agree(verb: 'node-add' | 'node-replace', name: string, by: TestClient): void {
    const address = `10.0.0.${Number(name.slice(1))}:4222`
    const incarnation = this.simulation.random
      .integer('join', 2 ** 32)
      .toString(16)
      .padStart(16, '0')
    const { members } = by.call(verb, undefined, { node: name, incarnation, address })
    this.plan = withMembers(this.plan, members)
  }

  /** A new disk, formatted from the plan as it is now. */
  form(name: string, options: Partial<NodeOptions> = {}): void {
    this.#format(name, planNode(this.plan, name)!.address)
    if (!this.names.includes(name)) this.names = [...this.names, name]
    this.start(name, options)
  }

  /** A cluster whose nodes are all ready. */
  static ready(seed: string, count: number, options: TestClusterOptions = {}): TestCluster {
    const cluster = new TestCluster(seed, count, options)
    for (const name of cluster.names) cluster.start(name)
    cluster.untilReady()
    return cluster
  }

  node(name: string): TestNode {
    return this.nodes.get(name)!
  }

  /** The name of the first node that runs. */
  get anyRunning(): string {
    return this.names.find((name) => this.node(name).running)!
  }

  start(name: string, options: Partial<NodeOptions> = {}): void {
    const node = this.node(name)
    if (node.running) throw new Error(`${name} runs already`)
    node.options = options
    node.records.length = 0
    node.start()
  }

  #dependencies(name: string): NodeDependencies {
    return {
      simulation: this.simulation,
      network: this.network,
      calendarSpeed: 1,
      probe: this.#options.probe ?? (() => noProbe),
      options: () => ({
        autoCreateTopics: this.#options.autoCreateTopics ?? false,
        version: '0.0.0-test',
        levelMax: this.#options.levelMax ?? latestLevel,
        timing: { heartbeatMs: 100, electionTimeoutMinMs: 600, electionTimeoutMaxMs: 900 },
        storage: {
          // A WAL file must hold the largest batch.
          walFileBytes: (this.#options.kafka ? 1152 : 1024) * kib,
          walBatchBytesMax: 256 * kib,
          cacheBytesMax: this.#options.cacheBytesMax ?? 1024 * kib,
          diskReserveBytes: this.#options.diskReserveBytes ?? 0,
        },
        ...(this.#options.kafka && { kafka: { listen: this.node(name).kafkaAddress } }),
        ...this.node(name).options,
      }),
      environment: (_name, environment) => {
        this.node(name).host = environment.host as SimulatedHost
        const { fabric } = this.node(name)
        // The process goes on, so that tests see what a failed node still answers.
        return {
          ...environment,
          ...(fabric && { fabric: simulatedFabric(this.nats, name, fabric) }),
          ...(this.#options.meter && { memoryMeter: this.#options.meter(name) }),
          ...(this.#options.issuer && { tokenVerifier: this.issuer.verifier(environment.host) }),
          certificate: () => this.certificate,
          failed: (why) => this.defects.push(`${name} failed: ${why}`),
        }
      },
      opened: () => {},
      trace: () => {},
      logged: (_name, level, event, fields) =>
        this.#logged(name, { level, event, fields: { ...fields } }),
      exited: (_name, reason, code) => {
        throw Object.assign(new Error(`${name} cannot start: ${reason}`), { code })
      },
    }
  }

  #logged(name: string, record: LogRecord): void {
    this.node(name).records.push(record)
    const { event, fields } = record
    if (!defects.has(event)) return
    const error = fields['error']
    const text = error instanceof Error ? error.stack : JSON.stringify(fields)
    this.defects.push(`${name} ${event}: ${text}`)
  }

  /** `kill`: what is written stays. `power`: what is not synced is lost. */
  crash(name: string, kind: 'kill' | 'power' = 'kill'): void {
    const node = this.node(name)
    if (node.running) node.crash(kind)
    else node.disk.crash(kind)
    node.host = undefined
  }

  /** A clean stop, as after SIGTERM; then the process ends. */
  stop(name: string): void {
    let stopped = false
    this.node(name).broker!.stop(() => {
      stopped = true
    })
    this.until(`${name} has stopped`, () => stopped)
    this.pass(10)
    this.crash(name)
  }

  pass(forMs: number): void {
    this.simulation.runUntil(this.simulation.nowMs + forMs)
  }

  until(what: string, condition: () => boolean, forMs = 20_000): void {
    const { simulation } = this
    if (simulation.runUntilTrue(condition, simulation.nowMs + forMs)) return
    throw new Error(`not within ${forMs} ms: ${what}; defects: ${this.defects.join('\n')}`)
  }

  untilReady(): void {
    this.until('all nodes are ready', () => this.names.every((name) => this.isReady(name)))
  }

  isReady(name: string): boolean {
    return (
      this.node(name)
        .broker?.ready()
        .every(({ ok }) => ok) === true
    )
  }

  /** Throws if no such event exists, because a check for its absence could never fail. */
  events(name: string, event: string): LogRecord[] {
    if (!documentedEvents.has(event)) throw new Error(`a node has no event ${event}`)
    return this.node(name).records.filter((record) => record.event === event)
  }

  /** Connects a client to a node. It uses the fabric if the node does. `cert` comes from `simulatedClientCertificate`. */
  client(name = this.anyRunning, login?: TestLogin, cert?: string): TestClient {
    const { host, network } = this.clientProcess(name)
    return new TestClient(this, host.name, network, this.node(name).address, login, cert)
  }

  /** Starts a process on a new host. Its network is the fabric if the node `name` uses one. */
  clientProcess(name = 'n1'): { host: SimulatedHost; network: Pick<Network, 'connect'> } {
    const { fabric } = this.node(name)
    const { host, network } = this.directProcess()
    return { host, network: fabric ? this.#fabricNetwork(host, fabric.name) : network }
  }

  /** Starts a process on a new host, and connects it to the simulated NATS. */
  natsClient(options?: SimulatedBusOptions): { host: SimulatedHost; bus: SimulatedBus } {
    const { host } = this.directProcess()
    return { host, bus: this.nats.connect(host.name, options) }
  }

  /** Starts a process on a new host, which never uses the fabric. */
  directProcess(): { host: SimulatedHost; network: Network } {
    this.#clients += 1
    const host = this.simulation.host(`c${this.#clients}`)
    return { host, network: this.network.host(host.name, host) }
  }

  #fabricNetwork(host: SimulatedHost, fabricName: string | undefined): Pick<Network, 'connect'> {
    const subjects = new FabricSubjects(fabricName)
    const bus = this.nats.connect(host.name)
    const ends = `_INBOX.${host.name}`
    const endpoint = new FabricEndpoint({ bus, host, subjects, limits: fabricLimits, ends })
    return {
      connect: (address, handlers, open) => {
        endpoint.dial(subjects.open(this.plan.clusterId, address), 'client', handlers, (stream) => {
          const link = new SimulatedStreamLink(this.nats, stream, address)
          stream.handlers = link.attach(handlers)
          open(link)
        })
      },
    }
  }
}
