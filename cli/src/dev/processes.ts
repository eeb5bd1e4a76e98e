// Starts, watches and stops the node processes of a local cluster. Each is detached, so that Ctrl-C
// reaches only `dev`, and has an IPC channel, so that it exits when `dev` is gone. A node that dies
// is reported but not restarted. On exit, every node that holds its data directory is stopped,
// including nodes that were restarted by hand.
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, statSync } from 'node:fs'
import { request } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { dataFolderHolder } from '@quorate/node/storage/folder/lock.io'
import { QuorateError } from '@quorate/protocol'
import { devNodeEnvironment, NodeChannel } from '../common/dev-channel.ts'
import { GuidedError } from '../common/errors.ts'
import { type FabricFlags, fabricWords } from '../common/fabric-flags.ts'
import { isServerProcess, processState, signalProcess } from './system-process.ts'
import { type DevHint, errorOfLine, lastWords } from './text.ts'

export interface DevNode {
  readonly id: string
  readonly data: string
  /** The node's client address, as `host:port`. On a fabric it is only a name. */
  readonly address: string
  /** The fabric on which all nodes of the cluster run, if any. They then open no client port. */
  readonly fabric?: FabricFlags | undefined
  /** True if the node runs on a fabric without TLS, which it does only with `--insecure`. */
  readonly isInsecure?: boolean
  /** The address of the node's HTTP listener, as `host:port`. */
  readonly http: string
  /** The node's address for Kafka clients, as `host:port`, if it serves them. */
  readonly kafka?: string | undefined
  /** The problem with the node's data directory, if it has one. Such a node is not started. */
  readonly problem?: QuorateError
}

/** A node that is not ready, while the others serve without it. */
export interface AwayNode {
  readonly node: DevNode
  readonly error: QuorateError
  /** The pid if the node is running and may still become ready. Undefined if it failed to start. */
  readonly pid: number | undefined
}

/** The process that runs a node, or that appears to hold its data directory. */
export interface NodeProcess {
  readonly pid: number
  /**
   * Who started the process: this `dev` (`child`) or the user (`by-hand`). A `stranger` is a process that the
   * pid file names but that is not this node, so it must never be signalled.
   */
  readonly kind: 'child' | 'by-hand' | 'stranger'
  /** The IPC channel to the process. It exists only if `kind` is `'child'`. */
  readonly channel?: NodeChannel
}

interface Running {
  readonly process: ChildProcess
  readonly channel: NodeChannel
  /** True if `dev` itself is stopping the process, so that its exit is not reported as a failure. */
  isExitExpected: boolean
  /** The size of the node's log file when this process started, which is where its own output begins. */
  readonly logStart: number
}

const shim = fileURLToPath(new URL('../../../node/bin/quorate.js', import.meta.url))
const stopTimeoutMs = 25_000
export const readyTimeoutMs = 60_000
export const pollMs = 40
/**
 * How often to check whether a missing node has become ready. It is slower than `pollMs`, because the wait
 * may last hours.
 */
const backPollMs = 500
const readinessTimeoutMs = 1000

export class DevProcesses {
  readonly nodes: readonly DevNode[]
  readonly #report: (line: string) => void
  readonly #hint: DevHint
  readonly #running = new Map<string, Running>()
  /**
   * The ids of the nodes that `ready` has stopped waiting for. Only their exits are printed, because `ready`
   * itself reports a node that exits while starting.
   */
  readonly #settled = new Set<string>()
  #stopping = false
  #killing = false

  constructor(nodes: readonly DevNode[], report: (line: string) => void, hint: DevHint) {
    this.nodes = nodes
    this.#report = report
    this.#hint = hint
  }

  commandOf(node: DevNode): string[] {
    const peers = this.nodes
      .filter(({ id }) => id !== node.id)
      .flatMap(({ id, address }) => ['--peer', `${id}=${address}`])
    const { fabric, address } = node
    const way = fabric ? [...fabricWords(fabric), '--advertise', address] : ['--listen', address]
    const server = ['server', 'start', '--data', node.data, ...way]
    const insecure = node.isInsecure ? ['--insecure'] : []
    const kafka = node.kafka === undefined ? [] : ['--kafka-listen', node.kafka]
    const rest = ['--http', node.http, ...kafka, ...peers, '--auto-create-topics', ...insecure]
    return [process.execPath, shim, ...server, ...rest]
  }

  pidOf(id: string): number {
    return this.#running.get(id)?.process.pid ?? 0
  }

  start(): void {
    for (const node of this.nodes) if (node.problem === undefined) this.startNode(node)
  }

  /**
   * Finds the process that runs a node: a child of `dev`, or else the one in the pid file. Returns undefined
   * if the node is down.
   */
  async find(node: DevNode): Promise<NodeProcess | undefined> {
    const running = this.#running.get(node.id)
    if (running !== undefined && !hasEnded(running.process)) {
      return { pid: this.pidOf(node.id), kind: 'child', channel: running.channel }
    }
    const pid = await dataFolderHolder(node.data)
    if (pid === undefined) return undefined
    return { pid, kind: isServerProcess(pid, node.data) ? 'by-hand' : 'stranger' }
  }

  assertNotStopping(): void {
    if (this.#stopping) throw new QuorateError('QUORATE_SHUTTING_DOWN', 'quorate dev is stopping')
  }

  /**
   * Waits until every node is ready or has failed to start, or until `late` aborts, and returns the
   * nodes that are not ready. Throws if those are half of the nodes or more.
   */
  async ready(late: AbortSignal): Promise<AwayNode[]> {
    const startMs = performance.now()
    const away: AwayNode[] = []
    const settle = async (node: DevNode) => {
      const found = await this.#settle(node, late, startMs)
      this.#settled.add(node.id)
      if (found === undefined) return
      away.push(found)
      if (away.length * 2 >= this.nodes.length) throw away[0]!.error
    }
    await Promise.all(this.nodes.map(settle))
    return away.sort((one, other) => this.nodes.indexOf(one.node) - this.nodes.indexOf(other.node))
  }

  async #settle(node: DevNode, late: AbortSignal, startMs: number): Promise<AwayNode | undefined> {
    while (!this.#stopping && !(await answersOk(node.http, '/readyz'))) {
      const refusal = node.problem ?? this.failureOf(node)
      if (refusal !== undefined) return { node, error: refusal, pid: undefined }
      if (late.aborted) {
        const seconds = Math.round((performance.now() - startMs) / 1000)
        const detail = `node ${node.id} is not ready after ${seconds} s; see ${logFile(node)}`
        return {
          node,
          error: new QuorateError('QUORATE_TIMEOUT', detail),
          pid: this.pidOf(node.id),
        }
      }
      await sleep(pollMs)
    }
    return undefined
  }

  /**
   * Calls `back` with the pid when a missing node becomes ready, no matter who started it. Resolves
   * then, or when the cluster is stopped.
   */
  async whenBack(node: DevNode, back: (pid: number) => void): Promise<void> {
    while (!this.#stopping) {
      if (await answersOk(node.http, '/readyz')) {
        const pid = await dataFolderHolder(node.data)
        if (pid !== undefined && !this.#stopping) {
          back(pid)
          return
        }
      }
      await sleep(backPollMs)
    }
  }

  /** Returns the error that ended the process that `dev` last started for this node, or undefined while it runs. */
  failureOf(node: DevNode): QuorateError | undefined {
    const running = this.#running.get(node.id)
    const isRunning = running !== undefined && !hasEnded(running.process)
    return isRunning ? undefined : startFailure(node, running)
  }

  /**
   * Stops the nodes one at a time, so that each can transfer leadership of its partitions to a remaining node. It
   * first blocks further starts, and then awaits `prepare`.
   */
  async stop(prepare: () => Promise<void>): Promise<void> {
    this.#stopping = true
    await prepare()
    for (const node of this.nodes) await this.stopNode(node, 'SIGTERM')
  }

  /** Makes `stop` use SIGKILL from now on. No acknowledged write is lost. */
  kill(): void {
    this.#killing = true
  }

  /**
   * Resolves when the node's process has ended and its data directory is free. SIGTERM is followed
   * by SIGKILL if the node takes too long.
   */
  async stopNode(node: DevNode, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const deadlineMs = performance.now() + stopTimeoutMs
    const running = this.#running.get(node.id)
    if (running !== undefined) running.isExitExpected = true
    const told = new Set<number>()
    for (;;) {
      const found = await this.find(node)
      if (found === undefined) return
      const isLate = this.#killing || performance.now() > deadlineMs
      if (found.kind === 'stranger') {
        // A process that we have signalled looks like a stranger while it exits, because its command line
        // disappears before it releases the lock. Keep waiting for such a process.
        if (!told.has(found.pid) || performance.now() > deadlineMs + stopTimeoutMs) return
      } else {
        if (isLate || !told.has(found.pid)) signalProcess(found.pid, isLate ? 'SIGKILL' : signal)
        told.add(found.pid)
      }
      await sleep(pollMs)
    }
  }

  /** Starts a node that is down and returns its pid, without waiting for it to be ready. */
  startNode(node: DevNode): number {
    this.assertNotStopping()
    const [command = '', ...args] = this.commandOf(node)
    const log = openSync(logFile(node), 'a', 0o600)
    const logStart = statSync(logFile(node)).size
    const child = spawn(command, args, {
      detached: true,
      stdio: ['ignore', log, log, 'ipc'],
      env: devNodeEnvironment(),
    })
    closeSync(log)
    const channel = new NodeChannel(child)
    const running: Running = { process: child, channel, logStart, isExitExpected: false }
    this.#running.set(node.id, running)
    child.on('error', (error) => this.#report(`node ${node.id}: ${error.message}`))
    child.on('exit', (code, why) => {
      if (this.#stopping || running.isExitExpected || !this.#settled.has(node.id)) return
      this.#report(`node ${node.id} (pid ${child.pid}) ended: ${why ?? `exit code ${code}`}`)
      const words = lastWords(logFile(node), logStart)
      if (words !== undefined) this.#report(`  ${words}`)
      this.#report(`  start it again: ${this.#hint('restart', node.id)}`)
    })
    return this.pidOf(node.id)
  }
}

/** Returns the URL that clients connect to in order to reach a node, which on a fabric is that of NATS. */
export function natsUrlOf({ address, fabric }: DevNode): string {
  return fabric?.fabric ?? `nats://${address}`
}

export function logFile(node: Pick<DevNode, 'data'>): string {
  return `${node.data}.log`
}

/** Throws QUORATE_DATA_IN_USE if a process uses one of these data directories. */
export async function assertDataUnused(folders: readonly string[]): Promise<void> {
  for (const folder of folders) {
    const holder = await dataFolderHolder(folder)
    if (holder !== undefined) throw dataInUse(folder, holder)
  }
}

/**
 * Builds the error for a data directory that another process holds. If that process is a frozen node whose
 * `dev` was killed, it will never exit by itself, so the error advises killing it.
 */
function dataInUse(data: string, pid: number): Error {
  const error = new QuorateError('QUORATE_DATA_IN_USE', `${data}, by process ${pid}`)
  if (processState(pid) !== 'frozen' || !isServerProcess(pid, data)) return error
  const reason = 'that process is a frozen node of an earlier run'
  return new GuidedError(error, { reason, next: `kill -9 ${pid}, then run this again` })
}

/** Returns the error that the node logged, or a general one if it logged none. */
function startFailure(node: DevNode, running: Running | undefined): QuorateError {
  const words = running === undefined ? undefined : lastWords(logFile(node), running.logStart)
  const log = `see ${logFile(node)}`
  const found = errorOfLine(words)
  if (found !== undefined) {
    return new QuorateError(found.code, `${found.detail ?? ''} (node ${node.id}; ${log})`)
  }
  return new QuorateError('QUORATE_INTERNAL', `node ${node.id} ended; ${log}`)
}

function hasEnded(child: ChildProcess): boolean {
  return child.pid === undefined || child.exitCode !== null || child.signalCode !== null
}

/** Whether a health check of the node at this HTTP address succeeds. */
export function answersOk(address: string, path: '/readyz' | '/startupz'): Promise<boolean> {
  return new Promise((resolve) => {
    const readiness = request(
      `http://${address}${path}`,
      { timeout: readinessTimeoutMs },
      (response) => {
        response.resume()
        resolve(response.statusCode === 200)
      },
    )
    readiness.on('error', () => resolve(false))
    readiness.on('timeout', () => readiness.destroy())
    readiness.end()
  })
}
