// Changes the cluster's membership during a run, with the requests that an operator's commands
// send. It adds, removes and replaces nodes, moves partitions and rebalances replicas. Each request
// is repeated until its outcome is known, and new nodes are then formatted and started. It also
// tracks what must be true at the end. faults.ts decides when a change happens.
import {
  type ClusterStatus,
  type GiveUpReply,
  type MoveReply,
  type NodeAddReply,
  type NodeRequest,
  QuorateError,
  type RebalanceReply,
  type Verb,
} from '@quorate/protocol'
import type { SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import type { Damages } from '../../simulator/cluster/damage.ts'
import { dataFolder, type SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import { nothingToUndo, type Struck } from '../../simulator/cluster/struck.ts'
import { DiskCrash } from '../../simulator/devices/crash-points.ts'
import { topicName } from '../../simulator/plan/plan.ts'
import type { SimulatedClient } from '../clients/simulated-client.ts'

/**
 * The requests that the operator sends: the membership changes of fault plans, and `give-up-node`, which may
 * be needed after the faults.
 */
type Request = MembershipChange | 'give-up-node'

export type MembershipChange =
  'add-node' | 'remove-node' | 'replace-node' | 'move-partition' | 'rebalance'

const changes: ReadonlySet<string> = new Set<MembershipChange>([
  'add-node',
  'remove-node',
  'replace-node',
  'move-partition',
  'rebalance',
])

export function isChange(fault: string): fault is MembershipChange {
  return changes.has(fault)
}

const deadlineMs = 5_000
const askAgainMs = 500
const diskErrors: ReadonlySet<string> = new Set(['QUORATE_DISK_FULL', 'QUORATE_STORAGE_FAILED'])
/** No cluster is shrunk below this number of nodes. */
const nodesMin = 3
const nodesMax = 7

export class MembershipFaults {
  /** How many changes of each kind the cluster has accepted. */
  readonly agreed: Record<Request, number> = {
    'add-node': 0,
    'remove-node': 0,
    'replace-node': 0,
    'move-partition': 0,
    rebalance: 0,
    'give-up-node': 0,
  }
  /** Nodes that were told to leave. */
  readonly leaving = new Set<string>()
  readonly #cluster: SimulatedCluster
  readonly #damages: Damages
  readonly #client: SimulatedClient
  /** The machines with an empty disk whose node the cluster has not accepted yet. */
  readonly #waiting = new Set<string>()
  /** The nodes with an add or replace request in progress. A second request would start the node twice. */
  readonly #asking = new Set<string>()
  /** The nodes with a `give-up-node` request in progress. */
  readonly #givingUp = new Set<string>()
  #open = 0

  constructor(cluster: SimulatedCluster, damages: Damages, client: SimulatedClient) {
    this.#cluster = cluster
    this.#damages = damages
    this.#client = client
  }

  /** Whether every request has received its final answer. */
  get idle(): boolean {
    return this.#open === 0
  }

  /** Whether the node cannot start yet, because it is waiting to be accepted and formatted. */
  waits(node: string): boolean {
    return this.#waiting.has(node)
  }

  /** The smallest number of nodes that the cluster may shrink to. Each replica of a partition needs its own node. */
  get nodesNeeded(): number {
    return Math.max(nodesMin, this.#cluster.plan.workload.replicas)
  }

  /** Starts a change. Returns undefined if the change is not possible now. */
  change(kind: MembershipChange, target: SimulatedNode, number: number): Struck | undefined {
    const before = this.agreed[kind]
    if (!this.#begin(kind, target, number)) return undefined
    return { undo: nothingToUndo, met: () => this.agreed[kind] > before }
  }

  #begin(kind: MembershipChange, target: SimulatedNode, number: number): boolean {
    switch (kind) {
      case 'add-node':
        return this.#add()
      case 'remove-node':
        return this.#remove(target)
      case 'replace-node':
        return this.#replace(target)
      case 'move-partition':
        return this.#move(target, number)
      case 'rebalance':
        this.#ask<RebalanceReply>(kind, 'rebalance', undefined, {}, () => {})
        return true
    }
  }

  /** Lists the changes that the cluster's status shows as unfinished. */
  unfinished({ nodes, leaving, moves }: ClusterStatus): string[] {
    const there = new Set(nodes.map(({ node }) => node))
    return [
      ...[...this.leaving].filter((node) => there.has(node)).map((node) => `${node} has not left`),
      ...leaving.map(
        ({ node, replicas }) => `${node} is leaving, but still has replicas: ${replicas}`,
      ),
      ...moves.map(({ topic, partition }) => `${topic}/${partition} moves`),
    ]
  }

  /** Runs `run` after the delay, unless the client has crashed by then. */
  later(delayMs: number, run: () => void): void {
    this.#client.host.setTimer(run, delayMs)
  }

  /**
   * Tells the cluster that the node's disk is lost for good, so that shards stop waiting for it. A refused
   * request is not retried.
   */
  giveUp(node: string): void {
    if (this.#givingUp.has(node)) return
    this.#givingUp.add(node)
    const incarnation = this.#damages.atlas.lostIncarnation(node)
    const body = { node, ...(incarnation && { incarnation }) }
    this.#ask<GiveUpReply>('give-up-node', 'node-give-up', undefined, body, () =>
      this.#givingUp.delete(node),
    )
  }

  /** Replaces a node that lost its disk and would otherwise have stayed down. */
  bringBack(node: SimulatedNode): void {
    if (this.#asking.has(node.name) || this.#waiting.has(node.name)) return
    const { away } = this.#cluster
    this.#cluster.away = new Set([...away].filter((name) => name !== node.name))
    node.callBack()
    this.#bring('replace-node', 'node-replace', node)
  }

  #add(): boolean {
    const { nodes } = this.#cluster
    if (nodes.length >= nodesMax) return false
    const node = this.#cluster.spareNode()
    this.#bring('add-node', 'node-add', node)
    return true
  }

  #remove(node: SimulatedNode): boolean {
    const left = this.#cluster.nodes.filter(({ name }) => !this.leaving.has(name))
    // Skip a removal that would leave too few nodes, or whose node is already leaving.
    if (left.length <= this.nodesNeeded || this.leaving.has(node.name)) return false
    this.leaving.add(node.name)
    this.#ask<NodeRequest>(
      'remove-node',
      'node-remove',
      undefined,
      { node: node.name },
      (reply, error, isSecond) => {
        // On a retry, "unknown node" means that an earlier attempt removed the node. On the first attempt, it
        // means that the node never joined.
        const hasLeft = isSecond && error?.code === 'QUORATE_UNKNOWN_NODE'
        if (reply === undefined && !hasLeft) this.leaving.delete(node.name)
      },
    )
    return true
  }

  #replace(node: SimulatedNode): boolean {
    if (this.leaving.has(node.name) || this.#asking.has(node.name)) return false
    if (!this.#damages.atlas.out.has(node.name)) {
      node.crash('power')
      if (!this.#damages.strike(node, 'lose-disk', 'any', `replace/${node.name}`)) {
        node.start()
        return false
      }
    }
    this.#bring('replace-node', 'node-replace', node)
    return true
  }

  /** Asks the cluster to accept the node, then formats it from the reply and starts it. */
  #bring(kind: 'add-node' | 'replace-node', verb: Verb, node: SimulatedNode): void {
    const { address, name } = node
    // The fault atlas has already decided that the cluster can do without the disk.
    const force = kind === 'replace-node' && { force: true }
    const body = { node: name, incarnation: this.#cluster.drawHex(16), address, ...force }
    node.crash('power')
    // The remains of a damaged data directory would prevent formatting a new one.
    node.disk.tree.lose(dataFolder)
    this.#waiting.add(name)
    this.#asking.add(name)
    this.#ask<NodeAddReply>(kind, verb, undefined, body, (reply) => {
      if (reply === undefined) this.#asking.delete(name)
      else this.#formatAndStart(node, reply)
    })
  }

  /**
   * Formats and starts the node. It retries after a full disk, a disk error or a power failure,
   * because all of those end when the faults are healed.
   */
  #formatAndStart(node: SimulatedNode, reply: NodeAddReply): void {
    const error = this.#format(node, reply)
    if (error !== undefined) {
      this.#cluster.trace('membership.format', { node: node.name, error: error.message })
      this.#client.host.setTimer(() => this.#formatAndStart(node, reply), askAgainMs)
      return
    }
    this.#asking.delete(node.name)
    this.#waiting.delete(node.name)
    this.#damages.atlas.replaced(node.name)
    node.start()
  }

  /** Formats the node's disk. Returns the error if the failure is temporary. */
  #format(node: SimulatedNode, { members }: NodeAddReply): Error | undefined {
    try {
      this.#cluster.format(node, members)
    } catch (error) {
      if (error instanceof DiskCrash) {
        node.disk.crash('power')
        // Formatting may have completed before the crash. Delete the directory, or the retry would be refused.
        node.disk.tree.lose(dataFolder)
        return error
      }
      if (error instanceof QuorateError && diskErrors.has(error.code)) return error
      throw error
    }
    return undefined
  }

  /** Moves one replica of a partition to `node`. Returns false if that is not possible now. */
  #move(node: SimulatedNode, number: number): boolean {
    const { topic } = this.#cluster
    if (topic === undefined || this.leaving.has(node.name)) return false
    const partition = number % topic.members.length
    const members = topic.members[partition]!
    if (members.includes(node.name)) return false
    const replicas = [node.name, ...members.slice(1)]
    this.#ask<MoveReply>('move-partition', 'move', topicName, { partition, replicas }, () => {})
    return true
  }

  #ask<Reply>(
    kind: Request,
    verb: Verb,
    topic: string | undefined,
    body: object,
    done: (reply: Reply | undefined, error: QuorateError | undefined, isSecond: boolean) => void,
  ): void {
    const { simulation } = this.#cluster
    this.#open += 1
    let isSecond = false
    const ask = (): void => {
      const options = { deadlineMs, repeatable: false }
      this.#client.call<Reply>(verb, topic, body, options, (reply, error) => {
        this.#cluster.trace(`membership.${kind}`, { ...body, error: error?.message })
        // Repeating the request is safe, because it names the same change.
        if (error !== undefined && (error.retriable || error.outcome === 'unknown')) {
          isSecond = true
          this.#client.host.setTimer(ask, askAgainMs)
          return
        }
        this.#open -= 1
        if (reply !== undefined) this.agreed[kind] += 1
        simulation.note(`${kind} ${reply === undefined ? 'refused' : 'agreed'}`)
        done(reply, error, isSecond)
      })
    }
    ask()
  }
}
