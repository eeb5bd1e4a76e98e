// Shuts a node down gracefully. In order, it hands over its leaderships, sends its clients to other nodes, writes
// checkpoints, closes its links, stops its actors, fsyncs and seals the WAL, and closes the door. No step waits
// indefinitely for the previous one. Everything acknowledged is already on disk, so any step may safely be cut short.
import type { ActorRef } from '@quorate/actors'
import { limits } from '../limits/limits.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { MetadataMessage } from '../metadata/metadata-message.ts'
import type { PartitionMessage } from '../partition/interface/partition-message.ts'
import type { ShardKey } from '../storage/log/log-entry.ts'
import type { Storage } from '../storage/storage.ts'

export interface ShardTerm {
  readonly shard: ShardKey | 'metadata'
  readonly term: number
}

/**
 * A node stops waiting for a leadership that has come back three times, which takes six terms. Its successor is then
 * probably stopping too, and the two would pass the leadership back and forth until their time is up.
 */
const returnTermsMax = 6

/** The most checkpoints that are written at once. Each needs a file descriptor and a buffer. */
const checkpointsMax = 64

export interface StoppedNode {
  readonly metadata: ActorRef<MetadataMessage>
  readonly mesh: Mesh
  readonly storage: Storage
  monotonicMs(): number
  partitions(): readonly ActorRef<PartitionMessage>[]
  /** Returns the leaderships of this node that another node could take over. */
  leaderships(): readonly ShardTerm[]
  /**
   * Returns true while consumers are still handling records that the next leader would deliver again. It returns false
   * after a timeout of its own, so the shutdown can safely wait for it.
   */
  draining?(): boolean
  after(delayMs: number, run: () => void): void
  /** Closes the connections of all clients, which then reconnect to other nodes. */
  dismissClients(dismissed: () => void): void
  /** Stops the actors that write to storage. */
  endReplicas(): void
  /** Stops the rest of the node. It is the last step, and runs after storage has closed. */
  end(storageError: Error | undefined): void
}

export function stopNode(node: StoppedNode): void {
  handOver(node, node.monotonicMs() + limits.handOverMs, new Map())
}

/** `firstTerms` has the term in which this node first tried to hand over each shard. */
function handOver(
  node: StoppedNode,
  untilMs: number,
  firstTerms: Map<ShardTerm['shard'], number>,
): void {
  const awaited = node.leaderships().filter(({ shard, term }) => {
    const firstTerm = firstTerms.get(shard) ?? term
    firstTerms.set(shard, firstTerm)
    return term - firstTerm < returnTermsMax
  })
  const isDraining = node.draining?.() === true
  if (!isDraining && (awaited.length === 0 || node.monotonicMs() >= untilMs)) {
    finish(node)
    return
  }
  transferAll(node)
  node.after(limits.handOverRetryMs, () =>
    isDraining ? stopNode(node) : handOver(node, untilMs, firstTerms),
  )
}

function transferAll(node: StoppedNode): void {
  for (const ref of [node.metadata, ...node.partitions()]) ref.send({ type: 'transfer', to: 0 })
}

/**
 * Dismisses the clients, writes checkpoints and closes the node. The node can win elections until its links close,
 * but it refuses writes, so it keeps handing over its leaderships.
 */
function finish(node: StoppedNode): void {
  let isClosed = false
  const handOverAgain = (): void => {
    if (isClosed) return
    if (node.leaderships().length > 0) transferAll(node)
    node.after(limits.handOverRetryMs, handOverAgain)
  }
  node.after(limits.handOverRetryMs, handOverAgain)
  node.dismissClients(() =>
    checkpoint(node, () => {
      isClosed = true
      close(node)
    }),
  )
}

/** Calls `done` once, when every replica has written a checkpoint or has been deleted, or when the time is up. */
function checkpoint(node: StoppedNode, done: () => void): void {
  const waiting = [node.metadata, ...node.partitions()].values()
  /** The actor paths of the replicas that are currently writing their checkpoints. */
  const awaited = new Set<string>()
  let ended = false
  const end = (): void => {
    if (ended) return
    ended = true
    done()
  }
  const askMore = (): void => {
    while (!ended && awaited.size < checkpointsMax) {
      const { value: ref } = waiting.next()
      if (ref === undefined) break
      const respond = (): void => finished(ref.path)
      if (ref.reply({ type: 'checkpoint', respond })) awaited.add(ref.path)
    }
    if (awaited.size === 0) node.after(0, end)
  }
  const finished = (path: string): void => {
    if (awaited.delete(path)) askMore()
  }
  const skipDeleted = (): void => {
    if (ended) return
    const running = new Set([node.metadata, ...node.partitions()].map(({ path }) => path))
    for (const path of [...awaited]) if (!running.has(path)) finished(path)
    node.after(limits.handOverRetryMs, skipDeleted)
  }
  node.after(limits.handOverMs, end)
  node.after(limits.handOverRetryMs, skipDeleted)
  askMore()
}

/** Closes the mesh, the replicas and then storage. Storage comes last, because nothing may use it once it is closed. */
function close(node: StoppedNode): void {
  node.mesh.close()
  node.endReplicas()
  node.storage.close((error) => node.after(0, () => node.end(error)))
}
