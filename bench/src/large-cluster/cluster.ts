// A simulated cluster of any size, with default timing, and the steps that it goes through: topics are created,
// records are sent, and a node dies and returns. Real nodes run on simulated disks and a simulated
// network, so the counts of events, frames and bytes are exact and the same in every run.
import { SimulatedClient } from '@quorate/laboratory/self-test/clients/simulated-client'
import {
  groupKey,
  metadataGroup,
  type Plan,
  SimulatedCluster,
  type SimulatedNode,
} from 'quorate/laboratory'

export interface ClusterSize {
  readonly nodes: number
  /** The number of partitions in all topics together. */
  readonly partitions: number
}

/** What all nodes have done so far. */
export interface ClusterCounts {
  readonly simulatedMs: number
  /** The timers, event-loop turns, disk operations and network deliveries of the simulation. */
  readonly events: number
  readonly elections: number
  /** The frames and bytes that the nodes have sent to each other. */
  readonly frames: number
  readonly bytes: number
}

/** The simulated time that one step may take. */
const stepMsMax = 120_000
/** How often a condition that is expensive to check is checked, in simulated time. */
const checkEveryMs = 50
const partitionsPerTopic = 100
const value = new Uint8Array(100)

/** The settings of the simulated nodes, disks and network. The steps send their own records, so the workload does not run. */
const basePlan: Plan = {
  version: 1,
  seed: 1,
  nodes: 5,
  settings: {
    heartbeatMs: 100,
    electionTimeoutMinMs: 600,
    electionTimeoutMaxMs: 900,
    appendBytesMax: 512 * 1024,
    inflightMessagesMax: 64,
    latencyMinMs: 0,
    latencyMaxMs: 1,
    splitPerMille: 0,
    diskMinMs: 0,
    diskMaxMs: 1,
    walFileBytes: 4 * 1024 * 1024,
    segmentBytes: 1024 * 1024,
    retentionBytes: 0,
    cacheBytesMax: 16 * 1024 * 1024,
    writeTimeoutMs: 2_000,
    deliveryTimeoutMs: 30_000,
  },
  workload: {
    durationMs: 60_000,
    partitions: 19,
    replicas: 3,
    producers: 10,
    everyMs: 20,
    burst: 1,
    valueBytes: 100,
    keys: 0,
    churnEveryMs: 0,
  },
  steps: [],
}

export class LargeCluster {
  readonly #size: ClusterSize
  readonly #cluster: SimulatedCluster
  readonly #client: SimulatedClient
  /** The node that has won the latest election of each partition. */
  readonly #leaders = new Map<string, string>()
  /** The frames and bytes of processes that were killed. */
  readonly #ended = { frames: 0, bytes: 0 }

  constructor(size: ClusterSize) {
    this.#size = size
    // The type of a fault plan allows at most five nodes, but the simulator runs any number.
    const nodes = size.nodes as Plan['nodes']
    this.#cluster = new SimulatedCluster({ ...basePlan, nodes })
    this.#client = new SimulatedClient('client', this.#cluster, this.#cluster.addresses.slice(0, 3))
    this.#cluster.roles.elected = ({ group, node }) => {
      if (group !== groupKey(metadataGroup)) this.#leaders.set(group, node)
    }
  }

  counts(): ClusterCounts {
    const { simulation, roles, nodes } = this.#cluster
    let { frames, bytes } = this.#ended
    for (const sent of nodes.map(sentBy)) {
      frames += sent.frames
      bytes += sent.bytes
    }
    const { nowMs: simulatedMs, events } = simulation
    return { simulatedMs, events, elections: roles.elections, frames, bytes }
  }

  /** Starts all nodes, and returns when they are ready and the client is connected. */
  start(): void {
    this.#cluster.start()
    this.#client.connect()
    this.#until('all nodes are ready', () => this.#client.connected && this.#isReady())
  }

  /** Creates the topics one after another, and returns when every partition has a leader. */
  createTopics(): void {
    for (const { topic, partitions } of topicsOf(this.#size)) {
      this.#create(topic, partitions)
    }
    this.#until('every partition has a leader', () => this.#isLed())
  }

  idle(forMs: number): void {
    this.#cluster.waitUntil(() => false, forMs)
    this.#check()
  }

  /** Sends one record to every partition, and returns when all are acknowledged. */
  sendToEach(): void {
    const producer = this.#client.core.producer({
      lingerMs: 0,
      deliveryTimeoutMs: stepMsMax,
      compression: 'none',
      maxBatchBytes: 128 * 1024,
      maxBufferedBytes: 32 * 1024 * 1024,
    })
    let open = this.#size.partitions
    const settled = (error: Error | undefined): void => {
      if (error !== undefined) throw error
      open -= 1
    }
    const record = { key: null, value, headers: [], timestampMs: 0, settled }
    for (const { topic, partitions } of topicsOf(this.#size)) {
      for (let partition = 0; partition < partitions; partition += 1) {
        producer.send({ ...record, topic, partition })
      }
    }
    this.#until('every record is acknowledged', () => open === 0)
  }

  /** Kills the last node, and returns when every partition has a leader on another node. */
  killNode(): void {
    const node = this.#cluster.nodes.at(-1)!
    const { frames, bytes } = sentBy(node)
    this.#ended.frames += frames
    this.#ended.bytes += bytes
    node.crash('kill')
    this.#until('every partition has a leader', () => this.#isLed())
  }

  /** Starts the killed node, and returns when it is ready. */
  restartNode(): void {
    this.#cluster.nodes.at(-1)!.start()
    this.#until('all nodes are ready', () => this.#isReady())
  }

  #isReady(): boolean {
    return this.#cluster.nodes.every(({ broker }) => broker?.ready().every(({ ok }) => ok))
  }

  #isLed(): boolean {
    const { nodes } = this.#cluster
    const running = new Set(nodes.filter((node) => node.running).map(({ name }) => name))
    const leaders = [...this.#leaders.values()]
    return leaders.length === this.#size.partitions && leaders.every((node) => running.has(node))
  }

  #create(topic: string, partitions: number): void {
    let isCreated = false
    const options = { deadlineMs: stepMsMax, repeatable: true }
    this.#client.call('create', topic, { partitions, replicas: 3 }, options, (_, error) => {
      if (error !== undefined) throw error
      isCreated = true
    })
    this.#cluster.waitUntil(() => isCreated, stepMsMax)
    this.#check()
    if (!isCreated) throw new Error(`The simulation timed out before ${topic} was created.`)
  }

  #until(what: string, holds: () => boolean): void {
    for (let waitedMs = 0; !holds(); waitedMs += checkEveryMs) {
      if (waitedMs >= stepMsMax) throw new Error(`The simulation timed out before ${what}.`)
      this.idle(checkEveryMs)
    }
  }

  #check(): void {
    if (this.#cluster.violated) throw new Error(this.#cluster.violations.join('\n'))
  }
}

/** Divides the partitions into topics. The last topic may be smaller than the others. */
function topicsOf({ partitions }: ClusterSize): { topic: string; partitions: number }[] {
  return Array.from({ length: Math.ceil(partitions / partitionsPerTopic) }, (_, number) => ({
    topic: `topic-${number}`,
    partitions: Math.min(partitionsPerTopic, partitions - number * partitionsPerTopic),
  }))
}

function sentBy(node: SimulatedNode): Pick<ClusterCounts, 'frames' | 'bytes'> {
  const text = metricsOf(node)
  return {
    frames: metricOf(text, 'quorate_mesh_frames_total'),
    bytes: metricOf(text, 'quorate_mesh_bytes_total'),
  }
}

function metricsOf({ broker }: SimulatedNode): string {
  return broker?.metrics.render() ?? ''
}

/** Returns the sum of a metric over all its labels. */
function metricOf(text: string, name: string): number {
  const samples = text.matchAll(new RegExp(`^${name}(?:\\{.*\\})? (\\S+)$`, 'gm'))
  return [...samples].reduce((sum, [, sample]) => sum + Number(sample), 0)
}
