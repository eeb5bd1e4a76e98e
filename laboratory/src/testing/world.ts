// The simulated world of one test: a cluster, the machines of the user's processes and clients, and
// synchronous operations on them. Machines are addressed by name, and an unknown name is an error.
// test-cluster.ts exposes the world to users, and fault-runner.ts injects faults into it.

import { eventClass, type SimulatedHost } from '@quorate/actors/testing'
import type { TopicSummary } from '@quorate/client'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { delays } from '@quorate/node/partition/parts/delays'
import { metadataKey, parseShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { pausedDueMs } from '@quorate/protocol/private'
import { SimulatedCluster } from '../simulator/cluster/cluster.ts'
import { Damages } from '../simulator/cluster/damage.ts'
import { dataFolder, type SimulatedNode } from '../simulator/cluster/simulated-node.ts'
import type { Machine } from '../simulator/cluster/struck.ts'
import type { SimulatedNetwork } from '../simulator/devices/simulated-network.ts'
import type { TargetFileKind } from '../simulator/plan/fault-table.ts'
import type { Plan } from '../simulator/plan/plan.ts'
import { deliveries, usualTiming } from '../simulator/plan/plan-menu.ts'
import type { RunTimeline } from '../simulator/report/model.ts'
import { invalid } from './invalid.ts'
import { brokenPromises } from './kept-promises.ts'
import type { FinishedMessage } from './lost-acks.ts'
import { ObservedHistory } from './observed-history.ts'
import { SimulatedPostgres } from './postgres/server.ts'
import type { PGliteDatabase } from './postgres/session.io.ts'
import { mayBePassedOver, storedRecords } from './stored-records.ts'
import { TestClusterError } from './test-cluster-error.ts'
import { Timeline } from './timeline.ts'
import { type ProcessFunction, type ProcessOptions, UserProcess } from './user-process.ts'
import { Users } from './users.ts'
import { WorldChart } from './world-chart.ts'

export interface WorldListener {
  touch(): void
  lagMs(): number
  /** Returns the time on the test's own clock, which no fault changes. */
  wallMs(): number
  guard(process: string, start: () => void): void
  /** Called with an error that must fail the test. */
  failed(error: TestClusterError): void
}

interface NotedMachine extends Machine {
  /** Stops the machine gracefully. For a process it returns a promise that resolves when the process has ended. */
  stop(): Promise<void> | void
}

/** The time limit, in virtual milliseconds, for a cluster without faults to elect its first leader. */
const formMs = 60_000
/**
 * How many random bits `corrupt` tries before it gives up. A bit is skipped if the cluster could not survive
 * its loss.
 */
const damageAttemptsMax = 20

export class World {
  readonly cluster: SimulatedCluster
  readonly timeline = new Timeline()
  readonly chart = new WorldChart(() => this.nowMs)
  readonly history = new ObservedHistory(() => Math.floor(this.nowMs))
  readonly processes: UserProcess[] = []
  readonly databases = new Map<PGliteDatabase, SimulatedPostgres>()
  readonly partitions: Partitions
  readonly users: Users
  /** The listeners that are called whenever a group has handled a message, before its acknowledgement is sent. */
  readonly finishListeners = new Set<(message: FinishedMessage) => void>()
  readonly #damages: Damages
  readonly #listener: WorldListener
  /** The simulated machines of the test's own clients, by name. */
  readonly #clients = new Map<string, SimulatedHost>()
  readonly #topicIds = new Map<string, number>()
  /** The keys of all partitions that have ever had a leader, in the order of their first election. */
  readonly #shards = new Set<string>()
  /** The total time that `skipTime` has skipped. The clock of a new machine starts that far ahead. */
  #skippedMs = 0

  constructor(
    nodes: 1 | 3 | 5,
    seed: number,
    listener: WorldListener,
    users: Users = new Users(undefined),
  ) {
    this.users = users
    this.#listener = listener
    this.cluster = new SimulatedCluster(planOf(nodes, seed), (_atMs, event, fields) =>
      this.#traced(event, fields),
    )
    this.#damages = new Damages(this.cluster, 'within')
    this.partitions = new Partitions(this.cluster.network, this.chart)
    for (const name of this.cluster.nodeNames) this.partitions.add(name)
  }

  get nowMs(): number {
    return this.cluster.simulation.nowMs
  }

  /** Starts the nodes and lets time pass until the cluster can be used. */
  form(): void {
    this.cluster.start()
    const formed = () =>
      this.cluster.nodes.every(({ broker: started }) => started !== undefined) &&
      this.cluster.leaderOf('metadata') !== undefined
    if (!this.cluster.waitUntil(formed, formMs)) {
      throw new TestClusterError('violated', `no leader after ${formMs} ms without faults`)
    }
    this.users.lock(this.cluster)
  }

  note(text: string | (() => string)): void {
    this.timeline.add(this.nowMs, text)
  }

  /** Adds a note or a warning from a machine to the timeline and the chart. Without a machine, it is the test's own. */
  noteOf(machine: string | undefined, text: string): void {
    this.note(text)
    this.chart.note(machine, text)
  }

  /** Returns the timeline for an HTML report. Call it once, when the run is over. */
  finishChart(): RunTimeline {
    return this.chart.finish(this.history.outcomes(), (topicId) => this.#topicOf(topicId))
  }

  finished(message: FinishedMessage): void {
    this.chart.handled(message)
    for (const listener of this.finishListeners) listener(message)
  }

  /** Returns the guarantees that the cluster has broken, judged by its disks, logs and client history. */
  violations(): readonly string[] {
    const { cluster, history } = this
    const topics = history.promises().filter(({ sends, known }) => sends.length + known.size > 0)
    const disks = topics.length === 0 ? [] : cluster.nodes.map(({ disk }) => disk)
    const stored = storedRecords(disks, dataFolder)
    const damaged = new Set(this.#damages.done.map(({ node }) => node))
    return [
      ...cluster.violations,
      ...history.violations((shard, from, to) =>
        mayBePassedOver(stored.get(shardKey(shard)), from, to),
      ),
      ...brokenPromises(topics, stored, damaged.size),
    ]
  }

  // ── machines ───────────────────────────────────────────────────────────────────────────────

  /** Adds a machine for one of the test's own clients. */
  addClient(name: string): SimulatedHost {
    this.#refuseTaken(name)
    const host = this.cluster.simulation.host(name, { wallOffsetMs: this.#skippedMs })
    this.#clients.set(name, host)
    this.chart.recorder.lane(name, 'client')
    this.partitions.add(name)
    return host
  }

  addProcess(name: string, run: ProcessFunction, options: ProcessOptions): UserProcess {
    this.#refuseTaken(name)
    const { simulation, network, addresses: servers } = this.cluster
    const added = new UserProcess(name, run, options, {
      simulation,
      network,
      servers,
      security: this.users.securityOf(options.user),
      touch: this.#listener.touch,
      lagMs: this.#listener.lagMs,
      guard: this.#listener.guard,
      postgres: (database) => this.postgres(database),
      topic: (topic) => this.topicKnown(topic),
      history: this.history,
      note: (text) => this.noteOf(name, text),
      changed: (change, error) => {
        this.note(error === undefined ? `${name} ${change}` : `${name} ${change} ${error}`)
        this.chart.processChanged(name, change, error)
      },
      finished: (key) => this.finished({ machine: name, role: 'process', key }),
      failed: (error) => {
        const why = error instanceof Error ? error.message : String(error)
        const message = `process ${name} threw: ${why}`
        this.#listener.failed(new TestClusterError('process-failed', message, { cause: error }))
      },
    })
    this.processes.push(added)
    this.chart.recorder.lane(name, 'process')
    this.partitions.add(name)
    added.jumpClock(this.#skippedMs)
    added.start()
    return added
  }

  /** Returns the simulated server of a PGlite database, and starts it on first use. */
  postgres(database: PGliteDatabase): SimulatedPostgres {
    const server =
      this.databases.get(database) ??
      new SimulatedPostgres(database, {
        wallMs: this.#listener.wallMs,
        random: this.cluster.simulation.random,
        after: (ms, run) => this.after(ms, run),
        note: (text) => this.noteOf(undefined, text),
      })
    this.databases.set(database, server)
    return server
  }

  topicKnown(summary: TopicSummary): void {
    const topicId = topicIndexOf(summary.topicId)
    this.#topicIds.set(summary.topic, topicId)
    this.history.topicCreated({ ...summary, topicId })
  }

  /** Returns the node that was last elected for the partition, or undefined before the first election. */
  leaderOf(topic: string, partition: number): string | undefined {
    const topicId = this.#topicIds.get(topic)
    if (topicId === undefined) {
      throw invalid(`topic ${topic} was not created by a client of this cluster`)
    }
    return this.cluster.roles.leaderOf(shardKey({ topicId, partition }))
  }

  /** Returns the leader of the n-th partition, counting across all topics and wrapping around. */
  leaderOfNumber(number: number): string | undefined {
    const shards = [...this.#shards]
    if (shards.length === 0) return undefined
    return this.cluster.roles.leaderOf(shards[number % shards.length]!)
  }

  node(name: string): SimulatedNode {
    const found = this.cluster.nodes.find((node) => node.name === name)
    if (found !== undefined) return found
    throw invalid(`${name} is not a node; the nodes are ${this.cluster.nodeNames.join(', ')}`)
  }

  /** Returns the node or process of that name. Throws for a client, which cannot be killed. */
  machine(name: string): SimulatedNode | UserProcess {
    const found = this.processes.find((each) => each.name === name)
    if (found !== undefined) return found
    if (this.#clients.has(name)) {
      throw invalid(`${name} is a client of the test itself: only a process can be killed`)
    }
    return this.node(this.known(name))
  }

  /** Returns the name if a machine has it, and throws otherwise. */
  known(name: string): string {
    const names = this.names
    if (names.includes(name)) return name
    throw invalid(
      `no machine is named ${JSON.stringify(name)}; the machines are ${names.join(', ')}`,
    )
  }

  get names(): readonly string[] {
    return (['node', 'process', 'client'] as const).flatMap((role) => this.namesOf(role))
  }

  /** Returns the names of the machines with that role, in the order in which they were added. */
  namesOf(role: 'node' | 'process' | 'client'): readonly string[] {
    if (role === 'node') return this.cluster.nodeNames
    return role === 'process' ? this.processes.map(({ name }) => name) : [...this.#clients.keys()]
  }

  // ── actions on machines ────────────────────────────────────────────────────────────────────

  /** Returns the machine of that name, wrapped so that every action on it adds a line to the timeline. */
  noted(name: string): NotedMachine {
    const noting = (text: string): SimulatedNode | UserProcess => {
      const machine = this.machine(name)
      this.note(text)
      return machine
    }
    const crash = (how: 'power' | 'kill'): void => {
      if (!this.machine(name).running) return
      noting(how === 'power' ? `${name} loses power` : `${name} is killed`).crash(how)
      this.chart.killed(name)
    }
    const start = (): void => {
      const machine = this.machine(name)
      // A process adds its own line to the timeline when it starts.
      if (!machine.running && !(machine instanceof UserProcess)) this.note(`${name} starts`)
      machine.start()
    }
    return {
      crash,
      start,
      stop: () => {
        const machine = noting(`${name} is told to stop`)
        this.chart.fault(name, 'told to stop')
        return machine.stop()
      },
      startAfterStop: () => {
        // A machine that has not stopped yet is killed, as a supervisor would do.
        crash('kill')
        start()
      },
      pause: () => {
        noting(`${name} is paused`).pause()
        if (this.machine(name).running) this.chart.recorder.paused(name, this.nowMs)
      },
      resume: () => {
        noting(`${name} resumes`).resume()
        this.chart.recorder.resumed(name, this.nowMs)
      },
      jumpClock: (byMs) => {
        const client = this.#clients.get(name)
        if (client !== undefined) client.jumpWall(byMs)
        else this.machine(name).jumpClock(byMs)
        this.note(`the clock of ${name} jumps by ${byMs} ms`)
        this.chart.clockJumped(name, byMs)
      },
    }
  }

  /**
   * Flips one bit in a file of the node. Returns the path, or undefined if it found no bit whose corruption
   * the cluster could survive.
   */
  corrupt(name: string, kind: TargetFileKind, purpose: string): string | undefined {
    const node = this.node(name)
    for (let attempt = 0; attempt < damageAttemptsMax; attempt += 1) {
      if (!this.#damages.strike(node, 'flip', kind, `${purpose}/${attempt}`)) continue
      const { path } = this.#damages.done.at(-1)!
      this.note(`a bit flips in ${path} on ${name}`)
      this.chart.fault(name, 'bit flip', path)
      return path
    }
    return undefined
  }

  fillDisk(name: string): void {
    const { disk } = this.node(name)
    disk.capacityBytes = disk.usedBytes()
    this.note(`the disk of ${name} is full`)
    this.chart.begin(`full ${name}`, [name], 'full disk')
  }

  freeDisk(name: string): void {
    this.node(name).disk.capacityBytes = Number.POSITIVE_INFINITY
    this.note(`the disk of ${name} has room`)
    this.chart.end(`full ${name}`)
  }

  /** Moves the wall clocks of all machines ahead together. Their timers do not move. */
  skipTime(byMs: number): void {
    this.#skippedMs += byMs
    for (const node of this.cluster.nodes) node.skipTime(byMs)
    for (const each of this.processes) each.jumpClock(byMs)
    for (const client of this.#clients.values()) client.jumpWall(byMs)
    this.note(`all clocks skip ${byMs} ms`)
  }

  /**
   * Returns the time until the next delayed record or tick is due, or infinity if there is none. It ignores overdue
   * records, paused schedules, and partitions without a leader.
   */
  nextDueInMs(): number {
    let leastMs = Number.POSITIVE_INFINITY
    for (const { broker } of this.cluster.nodes) {
      for (const led of broker?.held.led.values() ?? []) {
        const nowMs = led.leadership.clusterTimeMs()
        const pending = led.leadership.machine.part(delays)
        led.visitDelayed((number, dueMs) => {
          if (dueMs > nowMs && dueMs !== pausedDueMs && pending.get(number))
            leastMs = Math.min(leastMs, dueMs - nowMs)
          return dueMs - nowMs < leastMs
        })
      }
    }
    return leastMs
  }

  /** Calls `run` after `ms` milliseconds of virtual time. */
  after(ms: number, run: () => void): void {
    const { simulation } = this.cluster
    simulation.at(simulation.nowMs + ms, eventClass.fault, () => {
      this.#listener.touch()
      run()
    })
  }

  #refuseTaken(name: string): void {
    if (!/^[\w.-]{1,64}$/.test(name)) {
      throw invalid(
        `name is ${JSON.stringify(name)}, not 1 to 64 characters from A-Z a-z 0-9 . _ -`,
      )
    }
    if (this.names.includes(name)) throw invalid(`the name ${name} is taken`)
  }

  #traced(event: string, fields: object): void {
    this.chart.recorder.nodeEvent(this.nowMs, event, fields)
    if (event === 'node.exited') {
      const { node, reason } = fields as { node: string; reason: string }
      this.note(`${node} ended by itself: ${reason.split('\n')[0]}`)
    }
    if (event !== 'raft.leader-elected') return
    const { group: shard, node } = fields as { group: string; node: string }
    if (shard !== metadataKey) this.#shards.add(shard)
    this.note(() => `${node} leads ${this.#nameOf(shard)}`)
  }

  #nameOf(shard: string): string {
    if (shard === metadataKey) return 'the metadata'
    const { topicId, partition } = parseShardKey(shard)
    return `${this.#topicOf(topicId)}/${partition}`
  }

  #topicOf(topicId: number): string {
    return [...this.#topicIds].find(([, id]) => id === topicId)?.[0] ?? `topic ${topicId}`
  }
}

/**
 * Returns a minimal `Plan`, without workload or steps. It is needed because the code in laboratory/ can build
 * a cluster only from a `Plan`.
 */
function planOf(nodes: 1 | 3 | 5, seed: number): Plan {
  const replicas = nodes === 5 ? 3 : nodes
  return {
    version: 1,
    seed,
    nodes,
    settings: {
      ...usualTiming,
      ...deliveries[0]!,
      appendBytesMax: 512 * 1024,
      inflightMessagesMax: 64,
      latencyMinMs: 0,
      latencyMaxMs: 1,
      splitPerMille: 0,
      diskMinMs: 0,
      diskMaxMs: 1,
      // A WAL file must be large enough for the largest batch that a client may send.
      walFileBytes: 1_152 * 1024,
      segmentBytes: 64 * 1024,
      retentionBytes: 0,
      cacheBytesMax: 1024 * 1024,
    },
    workload: {
      durationMs: 1,
      partitions: 1,
      replicas,
      producers: 0,
      everyMs: 1,
      burst: 1,
      valueBytes: 1,
      keys: 0,
      churnEveryMs: 0,
    },
    steps: [],
  }
}

interface Partition {
  readonly side: readonly string[]
  /** The machines that `side` cannot reach. Undefined means all other machines. */
  readonly others: readonly string[] | undefined
}

/**
 * Tracks the active network partitions, and applies them to the simulated network, which can only cut links
 * between pairs of machines. A network partition also applies to machines that are added later, until `heal`.
 */
class Partitions {
  readonly #network: SimulatedNetwork
  readonly #chart: WorldChart
  #partitions: Partition[] = []
  readonly #machines: string[] = []

  constructor(network: SimulatedNetwork, chart: WorldChart) {
    this.#network = network
    this.#chart = chart
  }

  /** Registers a new machine, and applies the current network partitions to it. */
  add(name: string): void {
    this.#machines.push(name)
    this.#apply()
  }

  /** Starts a network partition, which blocks all traffic between `side` and `others` until `end` or `heal`. */
  begin(side: readonly string[], others: readonly string[] | undefined): Partition {
    const partition = { side, others }
    this.#partitions.push(partition)
    this.#chart.begin(
      partition,
      side,
      'cut off',
      `from ${others?.join(', ') ?? 'all other machines'}`,
    )
    this.#apply()
    return partition
  }

  end(partition: Partition): void {
    this.#chart.end(partition)
    this.#partitions = this.#partitions.filter((each) => each !== partition)
    this.#network.healAll()
    this.#apply()
  }

  heal(): void {
    for (const partition of this.#partitions) this.#chart.end(partition)
    this.#partitions = []
    this.#network.healAll()
  }

  #apply(): void {
    for (const { side, others } of this.#partitions) {
      const rest = others ?? this.#machines.filter((name) => !side.includes(name))
      for (const one of side) for (const other of rest) this.#network.cut(one, other)
    }
  }
}
