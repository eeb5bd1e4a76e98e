// The operations that tests perform on a cluster of real node processes, however it was started:
// connecting, restarting, waiting, inspecting and stopping. planned-cluster.ts starts such a
// cluster.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Client, type ConnectOptions, connect, type TopicDescription } from '@quorate/client'
import type { LocalNode } from './local-node.ts'
import { type WaitOptions, waitUntil } from './wait-until.ts'

export const readyTimeoutMs = 30_000

export abstract class LocalCluster implements AsyncDisposable {
  /** The directory for the data of all nodes, and for any other files of the test. */
  readonly folder: string
  readonly #nodes: LocalNode[]
  readonly #clients = new Set<Client>()

  constructor(folder: string, nodes: readonly LocalNode[]) {
    this.folder = folder
    this.#nodes = [...nodes]
  }

  get nodes(): readonly LocalNode[] {
    return this.#nodes
  }

  node(id: string): LocalNode {
    const found = this.nodes.find((node) => node.id === id)
    if (found === undefined) throw new Error(`no node ${id}`)
    return found
  }

  others(id: string): LocalNode[] {
    return this.nodes.filter((node) => node.id !== id)
  }

  /** Adds `added` to the cluster's nodes and drops `removed`, whose process must have ended. */
  protected exchange(removed: LocalNode | undefined, added: LocalNode | undefined): void {
    const rest = this.#nodes.filter((node) => node !== removed)
    this.#nodes.splice(0, this.#nodes.length, ...rest, ...(added === undefined ? [] : [added]))
  }

  /** The addresses to pass to `connect`. */
  get servers(): string[] {
    return this.nodes.map(({ address }) => `nats://${address}`)
  }

  /** Connects a client, which is closed when the cluster stops. */
  async connect(servers: readonly string[] = this.servers): Promise<Client> {
    const client = await this.open(servers, {})
    this.#clients.add(client)
    return client
  }

  /** Starts a node that is not running, and resolves when it reports that it is ready. */
  async restart(id: string): Promise<void> {
    const node = this.node(id)
    node.start()
    await this.ready(node)
  }

  async ready(node: LocalNode): Promise<void> {
    const settled = async () =>
      node.running ? (await node.ready()) && ('ready' as const) : ('ended' as const)
    const timeoutMs = readyTimeoutMs
    const found = await this.waitUntil(`node ${node.id} is ready`, settled, { timeoutMs })
    if (found === 'ended') throw new Error(`node ${node.id} ended: ${node.lastWords()}`)
  }

  waitUntil<Value>(
    what: string,
    condition: Parameters<typeof waitUntil<Value>>[1],
    options: WaitOptions = {},
  ): Promise<Value> {
    return waitUntil(what, condition, { explain: () => this.table(), ...options })
  }

  describe(client: Client, topic: string): Promise<TopicDescription> {
    return client.admin.describeTopic(topic)
  }

  /** Waits until the partition has a leader, and returns that node. */
  async leaderOf(client: Client, topic: string, partition: number): Promise<LocalNode> {
    const id = await this.waitUntil(`${topic}/${partition} has a leader`, async () => {
      const { partitionStates } = await this.describe(client, topic)
      const state = partitionStates.find((each) => each.partition === partition)
      const leading = state?.replicas.filter(({ role }) => role === 'leader') ?? []
      // Just after a failover, the old leader may still claim to lead.
      return leading.length === 1 && leading[0]!.node === state?.leader && state.leader
    })
    return this.node(id)
  }

  /** Describes the processes and the cluster's status, for error messages. */
  async table(): Promise<string> {
    const lines = this.nodes.map((node) => {
      const state = node.running ? `process ${node.pid}` : 'no process'
      return `${node.id} ${node.address} ${state}\n${indented(node.lastWords())}`
    })
    lines.push(await this.#status().catch((error: unknown) => `no status: ${String(error)}`))
    return lines.join('\n')
  }

  /**
   * Closes the clients, stops the processes and removes the data, unless the environment variable `KEEP_DATA`
   * is 1. It is safe to call this twice.
   */
  async stop(): Promise<void> {
    await this.stopNodes()
    if (process.env['KEEP_DATA'] === '1') process.stderr.write(`kept: ${this.folder}\n`)
    else rmSync(this.folder, { recursive: true, force: true })
  }

  /** Like `stop`, but keeps the data. */
  async stopNodes(): Promise<void> {
    const closing = [...this.#clients].map((client) =>
      client.close({ signal: AbortSignal.abort() }).catch(() => {}),
    )
    this.#clients.clear()
    await Promise.all([...closing, this.endProcesses()])
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  async #status(): Promise<string> {
    const client = await this.open(this.servers, { signal: AbortSignal.timeout(2000) })
    try {
      return JSON.stringify(await client.admin.clusterStatus({ timeout: 3000 }), null, 2)
    } finally {
      await client.close({ signal: AbortSignal.abort() })
    }
  }

  protected open(servers: readonly string[], options: ConnectOptions): Promise<Client> {
    return connect(servers, options)
  }

  protected abstract endProcesses(): Promise<void>
}

export function temporaryFolder(name: string): string {
  return mkdtempSync(join(tmpdir(), `quorate-${name}-`))
}

function indented(text: string): string {
  return text === '' ? '' : `  ${text.replaceAll('\n', '\n  ')}`
}
