// The faults that can be set on the nodes of a running `quorate dev`, and the state of those nodes.
// This runs inside the `dev` process and knows nothing of sockets or command lines. Each action
// resolves once it is in effect, and the actions on one node run one after another. A fault belongs
// to a process, so a restarted node has none. Requests arrive from control.ts and playground.ts, and
// processes.ts finds, starts and stops the processes.
import { setTimeout as sleep } from 'node:timers/promises'
import { dataFolderHolder } from '@quorate/node/storage/folder/lock.io'
import { QuorateError } from '@quorate/protocol'
import {
  answersOk,
  type DevNode,
  type DevProcesses,
  logFile,
  type NodeProcess,
  natsUrlOf,
  pollMs,
  readyTimeoutMs,
} from './processes.ts'
import { processState, signalProcess } from './system-process.ts'

export const faultActions = ['kill', 'freeze', 'isolate', 'heal', 'restart'] as const
export type FaultAction = (typeof faultActions)[number]

export interface DevNodeStatus {
  readonly id: string
  /** The node's state. A node that is both isolated and frozen is reported as `frozen`. */
  readonly state: 'running' | 'frozen' | 'isolated' | 'down'
  /** Null while the node is down. */
  readonly pid: number | null
  readonly nats: string
  readonly http: string
  /** The node's address for Kafka clients. It is present only with `--kafka`. */
  readonly kafka?: string
}

export interface FaultOutcome {
  readonly id: string
  /** `refused` means that the action is impossible in the node's present state. */
  readonly result: 'changed' | 'unchanged' | 'refused'
  /** What happened, as a sentence for people. */
  readonly message: string
  /** The action that undoes this one, or that removes the reason for a refusal. */
  readonly next?: FaultAction
}

interface FaultEvents {
  changed(outcome: FaultOutcome): void
  failed(id: string, action: FaultAction, error: Error): void
  /** Called when a restart has given the node a new process. */
  started(id: string, pid: number): void
}

/** How long a process may take to react to a signal or a message. */
const reactionTimeoutMs = 10_000

export class DevFaults {
  readonly #processes: DevProcesses
  readonly #events: FaultEvents
  /** The most recent action on each node. The next one waits for it. */
  readonly #lastAction = new Map<string, Promise<unknown>>()
  /** For each node, the pid of the process that `freeze` last suspended. */
  readonly #frozen = new Map<string, number>()
  readonly #restarting = new Set<string>()

  constructor(processes: DevProcesses, events: FaultEvents) {
    this.#processes = processes
    this.#events = events
  }

  status(): Promise<DevNodeStatus[]> {
    return Promise.all(this.#processes.nodes.map((node) => this.#statusOf(node)))
  }

  /** True from the moment that `restart` begins to stop the node until the new process is ready. */
  isRestarting(id: string): boolean {
    return this.#restarting.has(id)
  }

  /**
   * Applies an action to a node, after any earlier actions on that node. Rejects with QUORATE_UNKNOWN_NODE,
   * or with the reason why the action did not take effect. A restart calls `spawned` as soon as the new process exists.
   */
  async apply(action: FaultAction, id: string, spawned?: () => void): Promise<FaultOutcome> {
    const { nodes } = this.#processes
    const node = nodes.find((each) => each.id === id)
    if (node === undefined) {
      const known = nodes.map((each) => each.id).join(', ')
      throw new QuorateError('QUORATE_UNKNOWN_NODE', `${id}; quorate dev runs ${known}`)
    }
    const run = (): Promise<FaultOutcome> => this.#run(action, node, spawned)
    const done = (this.#lastAction.get(id) ?? Promise.resolve()).then(run, run)
    this.#lastAction.set(id, done)
    return done
  }

  healAll(): Promise<FaultOutcome[]> {
    return Promise.all(this.#processes.nodes.map(({ id }) => this.apply('heal', id)))
  }

  /**
   * Unfreezes and reconnects all nodes without waiting for the effect, so that they can shut down cleanly
   * when `dev` ends.
   */
  async lift(): Promise<void> {
    for (const node of this.#processes.nodes) {
      const found = await this.#processes.find(node)
      if (found === undefined || found.kind === 'stranger') continue
      found.channel?.setIsolated(false)
      if (this.#frozen.get(node.id) === found.pid) signalProcess(found.pid, 'SIGCONT')
    }
  }

  async #run(action: FaultAction, node: DevNode, spawned?: () => void): Promise<FaultOutcome> {
    try {
      const outcome = { id: node.id, ...(await this.#act(action, node, spawned)) }
      if (outcome.result === 'changed') this.#events.changed(outcome)
      return outcome
    } catch (error) {
      this.#events.failed(node.id, action, error as Error)
      throw error
    }
  }

  async #act(action: FaultAction, node: DevNode, spawned?: () => void): Promise<Outcome> {
    const found = await this.#processes.find(node)
    this.#processes.assertNotStopping()
    if (found?.kind === 'stranger') {
      const detail = `${node.data}, but its pid file names process ${found.pid}, which is not node ${node.id}`
      throw new QuorateError('QUORATE_DATA_IN_USE', detail)
    }
    if (action === 'restart') {
      this.#restarting.add(node.id)
      return this.#restart(node, found, spawned).finally(() => this.#restarting.delete(node.id))
    }
    if (found === undefined) {
      const result = action === 'kill' ? 'unchanged' : 'refused'
      const said = action === 'kill' ? 'already down' : `down, so there is no process to ${action}`
      return { result, message: `node ${node.id} is ${said}`, next: 'restart' }
    }
    if (action === 'freeze') return this.#freeze(node, found)
    if (action === 'isolate') return this.#isolate(node, found)
    if (action === 'heal') return this.#heal(node, found)
    await this.#processes.stopNode(node, 'SIGKILL')
    return { result: 'changed', message: `${named(node, found)} was killed`, next: 'restart' }
  }

  async #freeze(node: DevNode, found: NodeProcess): Promise<Outcome> {
    const wasFrozen = isFrozen(found)
    this.#frozen.set(node.id, found.pid)
    signalProcess(found.pid, 'SIGSTOP')
    await reaction(node, found, () => isFrozen(found))
    return faultSet(`${named(node, found)} is`, 'frozen', wasFrozen)
  }

  async #isolate(node: DevNode, found: NodeProcess): Promise<Outcome> {
    const { channel } = found
    const name = named(node, found)
    if (node.fabric !== undefined) {
      const message = `${name} runs on a fabric, where quorate dev cannot cut it off from its peers`
      return { result: 'refused', message, next: 'freeze' }
    }
    if (channel === undefined) {
      const message = `${name} was started by hand, and only nodes that quorate dev started can be isolated`
      return { result: 'refused', message, next: 'restart' }
    }
    const wasIsolated = channel.isolated
    if (!wasIsolated && isFrozen(found)) {
      const message = `${name} is frozen, and a node has to be running to be isolated`
      return { result: 'refused', message, next: 'heal' }
    }
    channel.setIsolated(true)
    await reaction(node, found, () => channel.confirmed)
    return faultSet(`${name} is`, 'isolated from its peers', wasIsolated)
  }

  async #heal(node: DevNode, found: NodeProcess): Promise<Outcome> {
    const { pid, channel } = found
    const faults = [isFrozen(found) && 'frozen', channel?.isolated && 'isolated'].filter(Boolean)
    this.#frozen.delete(node.id)
    signalProcess(pid, 'SIGCONT')
    channel?.setIsolated(false)
    await reaction(node, found, () => !isFrozen(found) && (channel?.confirmed ?? true))
    const name = named(node, found)
    if (faults.length === 0) return { result: 'unchanged', message: `${name} has no fault to heal` }
    return { result: 'changed', message: `${name} is no longer ${faults.join(' or ')}` }
  }

  async #restart(
    node: DevNode,
    old: NodeProcess | undefined,
    spawned?: () => void,
  ): Promise<Outcome> {
    // A frozen process cannot react to SIGTERM.
    if (old !== undefined)
      await this.#processes.stopNode(node, isFrozen(old) ? 'SIGKILL' : 'SIGTERM')
    const pid = this.#processes.startNode(node)
    spawned?.()
    const lack = await this.#untilReady(node, pid)
    this.#events.started(node.id, pid)
    const state = lack === undefined ? 'and is ready' : `but cannot serve yet: ${lack}`
    return { result: 'changed', message: `node ${node.id} (pid ${pid}) was restarted ${state}` }
  }

  /**
   * Waits until a restarted node is ready, and returns undefined. Without a quorum, the node cannot become ready.
   * In that case, waits only until the node has opened its data and is listening, and returns a message that names
   * the missing nodes.
   */
  async #untilReady(node: DevNode, pid: number): Promise<string | undefined> {
    const deadlineMs = performance.now() + readyTimeoutMs
    for (;;) {
      const nodes = await this.status()
      const running = nodes.filter(({ state }) => state === 'running').length
      const quorum = Math.floor(nodes.length / 2) + 1
      const answers = await answersOk(node.http, running >= quorum ? '/readyz' : '/startupz')
      // Also check who holds the data directory, because the answer may have come from another process on the
      // same port.
      const isDone = answers && (await dataFolderHolder(node.data)) === pid
      this.#processes.assertNotStopping()
      const failure = this.#processes.failureOf(node)
      if (failure !== undefined) throw failure
      if (isDone && running >= quorum) return undefined
      if (isDone) {
        const missing = nodes.filter(({ state }) => state !== 'running')
        const states = missing.map(({ id, state }) => `${id} is ${state}`).join(', ')
        return `a quorum needs ${quorum} of the ${nodes.length} nodes running and connected (${states})`
      }
      if (performance.now() > deadlineMs) {
        const detail = `node ${node.id} is not ready after ${readyTimeoutMs / 1000} s; see ${logFile(node)}`
        throw new QuorateError('QUORATE_TIMEOUT', detail)
      }
      await sleep(pollMs)
    }
  }

  async #statusOf(node: DevNode): Promise<DevNodeStatus> {
    const { id, kafka } = node
    const addresses = {
      nats: natsUrlOf(node),
      http: `http://${node.http}`,
      ...(kafka && { kafka }),
    }
    const found = await this.#processes.find(node)
    if (found === undefined || found.kind === 'stranger') {
      return { id, state: 'down', pid: null, ...addresses }
    }
    const awake = found.channel?.isolated ? 'isolated' : 'running'
    return { id, state: isFrozen(found) ? 'frozen' : awake, pid: found.pid, ...addresses }
  }
}

type Outcome = Omit<FaultOutcome, 'id'>

function faultSet(subject: string, fault: string, wasSet: boolean): Outcome {
  const message = `${subject} ${wasSet ? 'already ' : ''}${fault}`
  return { result: wasSet ? 'unchanged' : 'changed', message, next: 'heal' }
}

function named({ id }: DevNode, { pid }: NodeProcess): string {
  return `node ${id} (pid ${pid})`
}

function isFrozen({ pid }: NodeProcess): boolean {
  return processState(pid) === 'frozen'
}

/** Waits until the process has reacted, and fails if it ends or takes too long. */
async function reaction(node: DevNode, found: NodeProcess, isDone: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + reactionTimeoutMs
  while (!isDone()) {
    const see = `see ${logFile(node)}`
    if (processState(found.pid) === 'gone') {
      throw new QuorateError('QUORATE_CONNECTION_FAILED', `${named(node, found)} ended; ${see}`)
    }
    if (performance.now() > deadlineMs) {
      const detail = `${named(node, found)} did not react within ${reactionTimeoutMs / 1000} s; ${see}`
      throw new QuorateError('QUORATE_TIMEOUT', detail)
    }
    await sleep(pollMs)
  }
}
