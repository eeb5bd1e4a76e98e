// Keeps each node of a cluster down, paused or running, as the faults require. Like a supervisor,
// it restarts any node that no fault keeps down, and it records unexpected exits. Faults on one
// node may overlap, and the node returns when the last of them ends. The NATS servers of a fabric
// are kept like nodes.
import type { DiskFaults } from './disk-faults.ts'
import type { LocalNode } from './local-node.ts'

/** An exit of a node that nobody had stopped or killed. */
export interface OwnEnd {
  readonly node: string
  /** What the node printed since it was started, apart from log events. */
  readonly words: string
  /** True if a fault explains the exit. */
  readonly excused: boolean
}

/** A kill, an unexpected exit or a restart of a node. The events have the same names in a simulation's trace. */
export interface NodeChange {
  readonly node: string
  readonly event: 'process.ended' | 'node.exited' | 'process.started'
  /** The time of the change, by `performance.now()`. */
  readonly atMs: number
  /** For an unexpected exit, the `words` of its `OwnEnd`. */
  readonly reason?: string
}

const tickEveryMs = 50
/** The delay before a node is restarted after an unexpected exit. */
const restartAfterMs = 1_000
const wordsMax = 500

export class NodeKeeper {
  readonly ownEnds: OwnEnd[] = []
  readonly changes: NodeChange[] = []
  readonly #nodes: readonly LocalNode[]
  readonly #disks: DiskFaults
  /** For each node, the length of its `lastWords()` when it was last started. */
  readonly #said = new Map<string, number>()
  /** For each node, the number of faults that keep it down. `#paused` counts those that pause it. */
  readonly #down = new Map<string, number>()
  readonly #paused = new Map<string, number>()
  /** The nodes that were signalled to exit and have not been restarted yet. */
  readonly #ending = new Set<string>()
  #timer: NodeJS.Timeout | undefined
  readonly #starting = new Set<string>()
  #stopped = false

  constructor(nodes: readonly LocalNode[], disks: DiskFaults) {
    this.#nodes = nodes
    this.#disks = disks
  }

  start(): void {
    this.#timer = setInterval(() => {
      for (const node of this.#nodes) void this.#tick(node)
    }, tickEveryMs)
  }

  stop(): void {
    this.#stopped = true
    clearInterval(this.#timer)
  }

  /**
   * Signals the running nodes among `ids` to exit. Returns a function that lets them restart, or
   * undefined if none was running.
   */
  end(ids: readonly string[], signal: 'SIGKILL' | 'SIGTERM'): (() => void) | undefined {
    const nodes = this.#running(ids)
    if (nodes.length === 0) return undefined
    for (const node of nodes) {
      add(this.#down, node.id, 1)
      this.#ending.add(node.id)
      node.signal(signal)
      // After SIGTERM, the node's own log says when it has stopped.
      if (signal === 'SIGKILL') this.#changed({ node: node.id, event: 'process.ended' })
    }
    return () => {
      for (const { id } of nodes) add(this.#down, id, -1)
    }
  }

  pause(ids: readonly string[]): (() => void) | undefined {
    const nodes = this.#running(ids)
    if (nodes.length === 0) return undefined
    for (const node of nodes) {
      add(this.#paused, node.id, 1)
      node.signal('SIGSTOP')
    }
    return () => {
      for (const node of nodes) {
        add(this.#paused, node.id, -1)
        if (this.#paused.get(node.id) === 0 && node.running) node.signal('SIGCONT')
      }
    }
  }

  #remember(node: LocalNode): void {
    const { id } = node
    const words = node
      .lastWords()
      .slice(this.#said.get(id) ?? 0)
      .trimStart()
    this.ownEnds.push({
      node: id,
      words: words.slice(0, wordsMax),
      excused: this.#disks.excuses(id, words),
    })
    this.#changed({ node: id, event: 'node.exited', reason: words.slice(0, wordsMax) })
  }

  #changed(change: Omit<NodeChange, 'atMs'>): void {
    this.changes.push({ ...change, atMs: performance.now() })
  }

  #running(ids: readonly string[]): LocalNode[] {
    return this.#nodes.filter((node) => ids.includes(node.id) && node.running)
  }

  async #tick(node: LocalNode): Promise<void> {
    const { id } = node
    if (node.running || this.#starting.has(id)) return
    if ((this.#down.get(id) ?? 0) > 0) return
    this.#starting.add(id)
    try {
      await node.ended()
      if (!this.#ending.delete(id)) {
        this.#remember(node)
        await new Promise((resolve) => setTimeout(resolve, restartAfterMs))
      }
      // Another fault may have started in the meantime.
      if ((this.#down.get(id) ?? 0) > 0 || this.#stopped) return
      this.#said.set(id, node.lastWords().length)
      node.start()
      this.#changed({ node: id, event: 'process.started' })
    } finally {
      this.#starting.delete(id)
    }
  }
}

function add(counts: Map<string, number>, id: string, number: number): void {
  counts.set(id, (counts.get(id) ?? 0) + number)
}
