// Carries out the field `mistake` of a fault plan, on a cluster that has passed all other checks. An operator formats
// nodes again from the old cluster plan, or starts old copies of their data directories.
//
// While every node with the data is down, the others may serve without it. Once those nodes are back, each node must
// either serve all that was acknowledged or refuse to serve, and neither side may have lost a record. Guarantee 80.
//
// The ledgers of the cluster assume one history, so this run ignores them and keeps its own account.

import { limits } from '@quorate/node/limits/limits'
import { askBeforeFormat, type FormatAnswer } from '@quorate/node/mesh/format-question'
import { membersOfPlan } from '@quorate/node/storage/folder/plan'
import type { ClusterStatus } from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { dataFolder, type SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import {
  type FolderSnapshot,
  restoreSnapshot,
  snapshotOf,
} from '../../simulator/devices/disk-snapshot.ts'
import { makeValue, valueMark } from '../../simulator/history/values.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import { mistakes, type PlanMistake } from '../../simulator/plan/plan-mistake.ts'
import { recordsOn } from '../checkers/surviving-copies.ts'
import { SimulatedClient } from '../clients/simulated-client.ts'
import { type TrackedSend, takeRecords } from '../workloads/workload.ts'
import type { Feature } from './feature.ts'

/** The time within which a cluster that can serve must do so. */
const serveMs = 60_000
/** How long a client tries at a node that may refuse. */
const tryMs = 5_000
/** The time within which running nodes must have found each other, and have saved what they have seen. */
const meetMs = 6_000
/** The number in the values of this run, which no producer of the workload has. */
const ownProducer = 99
const encoder = new TextEncoder()

export const mistakeFeature: Feature = ({ plan: { mistake }, cluster, workload, damages }) => {
  if (mistake === undefined) return undefined
  let run: MistakeRun | undefined
  return {
    conclude: () => {
      // The checks assume that all nodes run, and that no disk is damaged.
      if (damages.done.length + cluster.away.size > 0) return []
      run = new MistakeRun(cluster, mistake)
      return run.run(workload.sends)
    },
    counters: () => (run ? { mistake: run.tally } : {}),
  }
}

class MistakeRun {
  /** How often each notable thing has happened, such as a second history. */
  readonly tally: Record<string, number> = {}
  readonly #cluster: SimulatedCluster
  readonly #plan: PlanMistake
  /** The nodes that get a wrong data directory. */
  readonly #victims: readonly SimulatedNode[]
  readonly #laggards: readonly SimulatedNode[]
  /** The nodes that keep their data directories, and have taken part in everything. */
  readonly #survivors: readonly SimulatedNode[]
  /** The marks of all acknowledged values. */
  readonly #acked = new Set<string>()
  readonly #violations: string[] = []
  #clients = 0
  #sent = 0

  constructor(cluster: SimulatedCluster, plan: PlanMistake) {
    const { nodes, simulation } = cluster
    const first = simulation.random.integer('mistake/first', nodes.length)
    const turned = [...nodes.slice(first), ...nodes.slice(0, first)]
    const victims = Math.min(plan.nodes, nodes.length - 1)
    const laggards = Math.min(plan.laggard, nodes.length - 1 - victims)
    this.#cluster = cluster
    this.#plan = plan
    this.#victims = turned.slice(0, victims)
    this.#laggards = turned.slice(victims, victims + laggards)
    this.#survivors = turned.slice(victims + laggards)
  }

  /** Returns the violations. `sends` are those of the workload. */
  run(sends: readonly TrackedSend[]): string[] {
    const { awayMs, powerCut } = this.#plan
    const others = [...this.#victims, ...this.#laggards]
    for (const { outcome, value } of sends)
      if (outcome === 'acked') this.#acked.add(valueMark(value))
    this.#cluster.trace('phase', { name: 'an operator makes a mistake' })
    this.#wait(meetMs)
    this.#powerOff(this.#laggards)
    const copies = this.#takeCopies()
    if (this.#send(this.#survivors[0]!, serveMs) === 0) return ['no write before the mistake']
    this.#powerOff(awayMs > 0 ? this.#cluster.nodes : this.#victims)
    const kept = this.#ackedOn(this.#survivors)
    for (const [at, node] of this.#victims.entries()) this.#replaceFolder(node, copies[at])
    this.#start(others)
    if (awayMs > 0) {
      // Nothing can be promised yet, because no running node knows what is missing.
      if (this.#send(others[0]!, Math.min(awayMs, tryMs)) > 0) this.#count('second histories')
      this.#wait(awayMs)
      this.#start(this.#survivors)
    }
    const keptByOthers = this.#ackedOn(others)
    this.#wait(meetMs)
    if (powerCut === 1) this.#cutPower(others)
    this.#checkServing()
    this.#checkStatus()
    for (const [copy, node] of [...kept, ...keptByOthers]) this.#checkKept(node, copy)
    return [...this.#violations, ...this.#cluster.alarms]
  }

  #takeCopies(): (FolderSnapshot | undefined)[] {
    const { what } = this.#plan
    if (what === mistakes.format) return []
    if (what === mistakes.stoppedCopy) this.#powerOff(this.#victims)
    const copies = this.#victims.map(({ disk }) => snapshotOf(disk, dataFolder))
    this.#start(this.#victims)
    // A snapshot can be detected only once its node has announced another age.
    this.#wait(what === mistakes.snapshot ? limits.folderAgeMs + meetMs : meetMs)
    return copies
  }

  #replaceFolder(node: SimulatedNode, copy: FolderSnapshot | undefined): void {
    this.#count(copy === undefined ? 'formats' : 'old copies')
    if (copy !== undefined) {
      restoreSnapshot(node.disk, dataFolder, copy)
      return
    }
    if (this.#plan.awayMs === 0 && this.#cluster.fabric === undefined) this.#checkQuestion(node)
    node.disk.tree.lose(dataFolder)
    this.#cluster.format(node, [])
  }

  /** Checks that `server format` would refuse. The operator formats all the same, as an older version does. */
  #checkQuestion({ name }: SimulatedNode): void {
    const { clusterPlan: plan, network, simulation } = this.#cluster
    const member = (id: string) => membersOfPlan(plan).nodes.find(({ nodeId }) => nodeId === id)!
    const host = simulation.host(`format-${name}`)
    const nodes = { formatted: member(name), asked: member(this.#survivors[0]!.name) }
    const nonce = this.#cluster.drawHex(32)
    const question = { plan, secret: plan.secret, ...nodes, nonce, timeoutMs: tryMs }
    let answer: FormatAnswer | undefined
    askBeforeFormat(network.host(host.name, host), question, (given) => {
      answer = given
    })
    this.#wait(tryMs, () => answer !== undefined)
    if (answer === 'has-run') this.#count('refused formats')
    else this.#violations.push(`the question about ${name} gets the answer ${answer}`)
  }

  /** Checks that the wrong directories stay out of service while the nodes that have exposed them are down. */
  #cutPower(others: readonly SimulatedNode[]): void {
    this.#powerOff(this.#cluster.nodes)
    this.#start(others)
    if (this.#send(this.#victims[0]!, tryMs) > 0)
      this.#violations.push('nodes that are out of date take writes again after a restart')
    this.#start(this.#survivors)
    this.#wait(meetMs)
  }

  #checkServing(): void {
    const { nodes, plan } = this.#cluster
    const { replicas } = plan.workload
    const wrong = this.#victims.length + this.#laggards.length
    const mustServe = 2 * wrong < replicas
    let isServed = false
    for (const node of nodes) {
      const isBound = mustServe && this.#survivors.includes(node)
      const read = this.#read(node, isBound ? serveMs : tryMs)
      const missing = read && [...this.#acked].find((mark) => !read.has(mark))
      if (missing !== undefined)
        this.#violations.push(`${node.name} serves without the acked ${missing}`)
      if (read === undefined && isBound)
        this.#violations.push(`${node.name} does not serve, though a quorum is intact`)
      isServed ||= read !== undefined
    }
    for (const { name, broker } of this.#victims) {
      if (broker?.ready().every(({ ok }) => ok))
        this.#violations.push(`${name} is out of date, but ready`)
    }
    this.#count(isServed ? 'clusters that serve' : 'clusters that refuse')
  }

  /** Checks that each node with a wrong directory says so, and that a node with the data says why it has no link. */
  #checkStatus(): void {
    const survivor = this.#survivors[0]!
    const { refusals = [] } = this.#statusOf(survivor) ?? {}
    for (const node of this.#victims) {
      if (this.#statusOf(node)?.outOfDate === undefined)
        this.#violations.push(`the status of ${node.name} does not say that it is out of date`)
      if (!refusals.some((each) => each.node === node.name))
        this.#violations.push(
          `the status of ${survivor.name} does not say that it refuses ${node.name}`,
        )
    }
  }

  /** Returns the acknowledged records that are on the disks of these nodes. */
  #ackedOn(nodes: readonly SimulatedNode[]): (readonly [string[], SimulatedNode])[] {
    const isAcked = (copy: string): boolean => this.#acked.has(copy.slice(0, copy.lastIndexOf(' ')))
    return nodes.map((node) => [[...this.#recordsOn(node)].filter(isAcked), node] as const)
  }

  #checkKept(node: SimulatedNode, copies: readonly string[]): void {
    const now = this.#recordsOn(node)
    const lost = copies.find((copy) => !now.has(copy))
    if (lost !== undefined) this.#violations.push(`${node.name} has deleted the acked ${lost}`)
  }

  #recordsOn({ disk }: SimulatedNode): ReadonlySet<string> {
    return recordsOn(disk, dataFolder, this.#cluster.topic!.id)
  }

  // ── what a new client sees ─────────────────────────────────────────────────────────────────

  /** Sends a record to each partition, and returns how many are acknowledged. It creates the topic if necessary. */
  #send(node: SimulatedNode, forMs: number): number {
    const { partitions, replicas, valueBytes } = this.#cluster.plan.workload
    const before = this.#acked.size
    this.#withClient(node, forMs, (client, done) => {
      const calling = { deadlineMs: forMs, repeatable: true }
      client.call('create', topicName, { partitions, replicas }, calling, () => {
        const producer = client.core.producer({
          ...{ lingerMs: 0, deliveryTimeoutMs: forMs, compression: 'none' },
          ...{ maxBatchBytes: 16 * 1024, maxBufferedBytes: 1024 * 1024 },
        })
        let open = partitions
        for (let partition = 0; partition < partitions; partition += 1) {
          const value = makeValue(ownProducer, this.#sent++, valueBytes)
          producer.send({
            ...{
              topic: topicName,
              partition,
              key: null,
              value: encoder.encode(value),
              headers: [],
            },
            timestampMs: client.host.wallMs(),
            settled: (error) => {
              if (error === undefined) this.#acked.add(valueMark(value))
              if (--open === 0) done()
            },
          })
        }
      })
    })
    return this.#acked.size - before
  }

  /** Returns the marks of all values in the topic, or undefined if it is not served. A missing topic has none. */
  #read(node: SimulatedNode, forMs: number): ReadonlySet<string> | undefined {
    const marks = new Set<string>()
    let isServed = false
    this.#withClient(node, forMs, (client, done) => {
      const take = (): void => {
        for (const { value } of takeRecords(reader, topicName)) marks.add(valueMark(value))
        isServed = reader.ended
        if (isServed) done()
      }
      const failed = ({ code }: { readonly code: string }): void => {
        isServed = code === 'QUORATE_UNKNOWN_TOPIC'
        done()
      }
      const reader = client.core.reader(
        {
          topic: topicName,
          from: { kind: 'earliest' },
          partitions: undefined,
          untilEnd: true,
          maxBufferedBytes: 1024 * 1024,
        },
        { started: () => {}, ready: take, failed },
      )
    })
    return isServed ? marks : undefined
  }

  /** Returns what a node says about itself in the status. */
  #statusOf(node: SimulatedNode) {
    let status: ClusterStatus | undefined
    this.#withClient(node, serveMs, (client, done) => {
      const calling = { deadlineMs: serveMs, repeatable: true }
      client.call<ClusterStatus>('status', undefined, undefined, calling, (reply) => {
        status = reply
        done()
      })
    })
    const own = status?.nodes.find((each) => each.node === node.name)
    return own?.up ? own : undefined
  }

  /** Runs a client that knows only the address of `node`, until it is done or `forMs` has passed. */
  #withClient(
    node: SimulatedNode,
    forMs: number,
    use: (client: SimulatedClient, done: () => void) => void,
  ): void {
    const client = new SimulatedClient(`operator-${++this.#clients}`, this.#cluster, [node.address])
    let isDone = false
    client.connect()
    this.#wait(forMs, () => client.connected)
    if (client.connected) {
      use(client, () => {
        isDone = true
      })
      this.#wait(forMs, () => isDone)
    }
    client.crash()
  }

  #powerOff(nodes: readonly SimulatedNode[]): void {
    for (const node of nodes) node.crash('power')
  }

  #start(nodes: readonly SimulatedNode[]): void {
    for (const node of nodes) node.start()
  }

  #wait(forMs: number, isDone: () => boolean = () => false): void {
    const { simulation } = this.#cluster
    simulation.runUntilTrue(isDone, simulation.nowMs + forMs)
  }

  #count(what: string): void {
    this.tally[what] = (this.tally[what] ?? 0) + 1
  }
}
