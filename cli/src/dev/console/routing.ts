// Chooses the node to which the console address forwards requests. It keeps one node for as long as no other is in a
// better state, so that the page does not jump between the slightly different views of the nodes.
import type { PlaygroundState } from '@quorate/protocol/private'

export type PlaygroundNodeState = PlaygroundState['nodes'][number]['state']

export interface ConsoleNode {
  readonly id: string
  readonly state: PlaygroundNodeState
  /** The address of the node's HTTP listener, as `host:port`. */
  readonly http: string
}

/** The states in which a node can answer, from the best to the worst. */
const usableStates: readonly PlaygroundNodeState[] = ['running', 'isolated', 'starting']
/**
 * How old the known states may be, and how often they are read while requests are open. No event tells that a process
 * was frozen by a plain signal.
 */
const refreshMs = 200

export class Routing {
  readonly #read: () => Promise<readonly ConsoleNode[]>
  /** The open requests, each as the function that ends it, with the id of its node. */
  readonly #open = new Map<() => void, string>()
  #known: { readonly atMs: number; readonly nodes: Promise<readonly ConsoleNode[]> } | undefined
  #current: string | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(read: () => Promise<readonly ConsoleNode[]>) {
    this.#read = read
  }

  /** Returns the nodes with their recent states. */
  nodes(): Promise<readonly ConsoleNode[]> {
    const isRecent = this.#known !== undefined && performance.now() - this.#known.atMs < refreshMs
    return isRecent ? this.#known!.nodes : this.refresh()
  }

  /** Reads the states now, and ends the open requests of every node that is no longer among the best. */
  refresh(): Promise<readonly ConsoleNode[]> {
    const nodes = this.#read()
    this.#known = { atMs: performance.now(), nodes }
    const endRequests = (all: readonly ConsoleNode[]): void => {
      const best = bestOf(all)
      for (const [end, id] of this.#open) if (!best.some((node) => node.id === id)) end()
    }
    // A failure to read the states is reported by the requests that wait for them.
    nodes.then(endRequests, () => {})
    return nodes
  }

  /** Returns the node for a request, or undefined if none is left. `failed` has the ids that the request has tried. */
  async choose(failed: ReadonlySet<string>): Promise<ConsoleNode | undefined> {
    const all = await (failed.size === 0 ? this.nodes() : this.refresh())
    const best = bestOf(all).filter(({ id }) => !failed.has(id))
    const node = best.find(({ id }) => id === this.#current) ?? best[0]
    this.#current = node?.id ?? this.#current
    return node
  }

  /** Calls `end` when the node should no longer be used, until the returned function is called. */
  watch({ id }: ConsoleNode, end: () => void): () => void {
    this.#open.set(end, id)
    this.#timer ??= setInterval(() => void this.refresh(), refreshMs)
    return () => {
      this.#open.delete(end)
      if (this.#open.size > 0) return
      clearInterval(this.#timer)
      this.#timer = undefined
    }
  }
}

/** Returns the nodes that are in the best usable state that any node has. */
function bestOf(nodes: readonly ConsoleNode[]): ConsoleNode[] {
  const best = usableStates.find((state) => nodes.some((node) => node.state === state))
  return nodes.filter(({ state }) => state === best)
}
