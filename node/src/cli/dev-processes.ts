// The node processes of a local cluster. Each is detached, so that Ctrl-C reaches `dev` alone, and
// has a channel to it, so that it ends when `dev` is gone. A node that dies is reported and left
// dead: whoever killed it decides when it comes back. At the end every node whose data folder is
// held is stopped, also one that was started again by hand.
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, openSync, statSync } from 'node:fs'
import { request } from 'node:http'
import { fileURLToPath } from 'node:url'
import { QuorateError } from '@quorate/protocol'
import { shellLine } from '../shell.ts'
import { dataFolderHolder } from '../storage/folder/lock-node.ts'
import { errorOfLine, lastWords } from './dev-text.ts'

export interface DevNode {
  readonly id: string
  readonly data: string
  /** `host:port` */
  readonly address: string
  /** `host:port` */
  readonly http: string
  /** Why it is not started. */
  readonly problem?: QuorateError
}

/** A node without which the others serve. */
export interface AwayNode {
  readonly node: DevNode
  readonly error: QuorateError
  /** It runs and may still become ready; absent when it does not start. */
  readonly pid: number | undefined
}

interface Running {
  readonly process: ChildProcess
  /** Size of the log before this process wrote to it. */
  readonly logStart: number
}

const shim = fileURLToPath(new URL('../../bin/quorate.js', import.meta.url))
const stopTimeoutMs = 25_000
const pollMs = 40
/** Of a node that may be away for hours. */
const backPollMs = 500
const readinessTimeoutMs = 1000

export class DevProcesses {
  readonly nodes: readonly DevNode[]
  readonly #report: (line: string) => void
  readonly #running = new Map<string, Running>()
  /** Nodes of which it is known whether they started: until then `ready` tells of their end. */
  readonly #settled = new Set<string>()
  #stopping = false
  #killing = false

  constructor(nodes: readonly DevNode[], report: (line: string) => void) {
    this.nodes = nodes
    this.#report = report
  }

  commandOf(node: DevNode): string[] {
    const peers = this.nodes
      .filter(({ id }) => id !== node.id)
      .flatMap(({ id, address }) => ['--peer', `${id}=${address}`])
    const server = ['server', 'start', '--data', node.data, '--listen', node.address]
    const rest = ['--http', node.http, ...peers, '--auto-create-topics']
    return [process.execPath, shim, ...server, ...rest]
  }

  pidOf(id: string): number {
    return this.#running.get(id)?.process.pid ?? 0
  }

  /** Throws QUORATE_DATA_IN_USE, and has started nothing then. */
  async start(): Promise<void> {
    for (const { data } of this.nodes) {
      const holder = await dataFolderHolder(data)
      if (holder !== undefined) {
        throw new QuorateError('QUORATE_DATA_IN_USE', `${data}, by process ${holder}`)
      }
    }
    for (const node of this.nodes) if (node.problem === undefined) this.#spawn(node)
  }

  /**
   * Resolves when every node answers ready, does not start or is `late`, with those that are away.
   * Throws when they are half of all or more.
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
    while (!this.#stopping && !(await answersReady(node.http))) {
      const refusal = this.#refusal(node)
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
   * Calls `back` when a node that was away is ready, whoever started it, with its process. Resolves
   * then, or when the nodes are stopped.
   */
  async whenBack(node: DevNode, back: (pid: number) => void): Promise<void> {
    while (!this.#stopping) {
      if (await answersReady(node.http)) {
        const pid = await dataFolderHolder(node.data)
        if (pid !== undefined && !this.#stopping) {
          back(pid)
          return
        }
      }
      await sleep(backPollMs)
    }
  }

  #refusal(node: DevNode): QuorateError | undefined {
    if (node.problem !== undefined) return node.problem
    const running = this.#running.get(node.id)
    const isRunning = running !== undefined && !hasEnded(running.process)
    return isRunning ? undefined : startFailure(node, running)
  }

  /**
   * One after the other, so that a node can hand over what it leads to one that stays. Resolves
   * when none runs any more.
   */
  async stop(): Promise<void> {
    this.#stopping = true
    for (const node of this.nodes) await this.#stopNode(node)
  }

  /** `stop` goes on, with SIGKILL. Loses nothing that was acknowledged. */
  kill(): void {
    this.#killing = true
  }

  async #stopNode(node: DevNode): Promise<void> {
    const until = Date.now() + stopTimeoutMs
    const told = new Set<number>()
    for (;;) {
      const pids = await this.#pidsOf(node)
      if (pids.length === 0) return
      const kill = this.#killing || Date.now() > until
      for (const pid of pids) {
        if (kill) signal(pid, 'SIGKILL')
        else if (!told.has(pid)) signal(pid, 'SIGTERM')
        told.add(pid)
      }
      await sleep(pollMs)
    }
  }

  /** Our own process while it lives, and whoever holds the data. */
  async #pidsOf(node: DevNode): Promise<number[]> {
    const running = this.#running.get(node.id)?.process
    const own = running === undefined || hasEnded(running) ? undefined : running.pid
    const holder = await dataFolderHolder(node.data)
    return [...new Set([own, holder])].filter((pid) => pid !== undefined)
  }

  #spawn(node: DevNode): void {
    const [command = '', ...args] = this.commandOf(node)
    const log = openSync(logFile(node), 'a', 0o600)
    const logStart = statSync(logFile(node)).size
    const child = spawn(command, args, { detached: true, stdio: ['ignore', log, log, 'ipc'] })
    closeSync(log)
    this.#running.set(node.id, { process: child, logStart })
    child.on('error', (error) => this.#report(`node ${node.id}: ${error.message}`))
    child.on('exit', (code, why) => {
      if (this.#stopping || !this.#settled.has(node.id)) return
      this.#report(`node ${node.id} (pid ${child.pid}) ended: ${why ?? `exit code ${code}`}`)
      const words = lastWords(logFile(node), logStart)
      if (words !== undefined) this.#report(`  ${words}`)
      this.#report(`  start it again: ${shellLine(this.commandOf(node))}`)
    })
  }
}

export function logFile(node: Pick<DevNode, 'data'>): string {
  return `${node.data}.log`
}

/** The node's own error where it gave one. */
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

function answersReady(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const readiness = request(
      `http://${address}/readyz`,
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

function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch {
    // It has ended meanwhile.
  }
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
