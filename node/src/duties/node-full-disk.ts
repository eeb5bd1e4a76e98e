// Hands this node's leaderships to replicas that have room while its own disk is full. A shard stays here if no such
// replica is up to date, so that reads, acknowledgements and the deletion of topics go on when all disks are full.
// partition-supervisor.ts keeps other leaders from handing a partition back before there is room.

import { lagMax } from '../replication/membership.ts'
import { metadataShard, type ShardId, shardKey } from '../storage/log/log-entry.ts'
import type { NodeParts } from './node-parts.ts'

type FullDiskParts = Pick<
  NodeParts,
  | 'nodeId'
  | 'open'
  | 'environment'
  | 'options'
  | 'storage'
  | 'machine'
  | 'directory'
  | 'leadership'
  | 'health'
  | 'shared'
>

/** The pause after a transfer that has failed. A shard commits nothing during a transfer, so it needs time in between. */
const retryMs = 5000

export class NodeFullDisk {
  readonly #parts: FullDiskParts
  /** The latest attempt for each shard, as the term in which it was made and its monotonic time. */
  readonly #attempts = new Map<string, { readonly term: number; readonly atMs: number }>()
  /** Counts the attempts for the metadata shard, whose voters are tried in turn. */
  #metadataTurn = 0

  constructor(parts: FullDiskParts) {
    this.#parts = parts
  }

  tick(): void {
    const { nodeId, storage, shared, leadership } = this.#parts
    const isFull = storage.writable() === 'QUORATE_DISK_FULL'
    const isNews = isFull !== shared.fullDisks.isFull(nodeId)
    shared.fullDisks.told(nodeId, isFull)
    if (isNews) leadership.tellTime()
    if (!isFull) {
      this.#attempts.clear()
      return
    }
    for (const hint of leadership.handable) this.#handOverPartition(hint, hint.term)
    this.#handOverMetadata()
  }

  #handOverPartition(shard: ShardId, term: number): void {
    const { directory, machine, shared, environment, options } = this.#parts
    const { host, ref } = directory.get(shard) ?? {}
    if (host === undefined || ref === undefined) return
    const { progress, lastIndex } = host.inspect()
    const heardAfterMs = environment.host.monotonicMs() - options.timing.electionTimeoutMinMs
    const heir = machine.membersOf(shard)?.find(({ nodeId, replicaId }) => {
      const peer = progress.find(({ id }) => id === replicaId)
      if (peer === undefined || peer.learner || peer.recovering || peer.replaying) return false
      const keepsUp = peer.heardMs > heardAfterMs && lastIndex - peer.match <= lagMax
      return keepsUp && shared.fullDisks.hasRoom(nodeId)
    })
    // Sends are refused meanwhile, so the transfer does not wait for the records that consumers have in flight.
    if (heir !== undefined && this.#mayTry(shard, term))
      ref.send({ type: 'transfer', to: heir.replicaId, urgent: true })
  }

  #handOverMetadata(): void {
    const { nodeId, health, machine, shared, open } = this.#parts
    const { node, term } = health.metadataLeader
    if (node !== nodeId) return
    const { voters } = machine.state.metadataPlaces
    const heirs = voters.filter((voter) => shared.fullDisks.hasRoom(voter.nodeId))
    if (heirs.length === 0 || !this.#mayTry(metadataShard, term)) return
    const heir = heirs[this.#metadataTurn % heirs.length]!
    this.#metadataTurn += 1
    open.metadataActor().send({ type: 'transfer', to: heir.replicaId })
  }

  /** Returns whether a transfer may begin now, and if so, records the attempt. */
  #mayTry(shard: ShardId, term: number): boolean {
    const atMs = this.#parts.environment.host.monotonicMs()
    const last = this.#attempts.get(shardKey(shard))
    if (last?.term === term && atMs - last.atMs < retryMs) return false
    this.#attempts.set(shardKey(shard), { term, atMs })
    return true
  }
}
