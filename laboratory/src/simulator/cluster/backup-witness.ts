// Observes each node of a fault plan with backups, and changes nothing. It tells checkers/commit-history.ts what the
// nodes commit, and under which ids they show topics and groups to clients.
import type { Witness } from '@quorate/node/config/node-environment'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { markScopeOf } from '@quorate/node/handlers/consumers/join'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { backupLevel } from '@quorate/protocol/private'
import { CommitHistory, type HistoryPoint } from '../checkers/commit-history.ts'
import type { ClusterWitness, SimulatedCluster } from './cluster.ts'

export class BackupWitness implements ClusterWitness {
  readonly history = new CommitHistory()
  readonly #cluster: SimulatedCluster
  /** The context of each node's latest process. */
  readonly #nodes = new Map<string, NodeContext>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** Whether the cluster has reached the feature level that backups need. */
  get hasLevel(): boolean {
    return [...this.#nodes.values()].some(({ cluster }) => cluster.level.has(backupLevel))
  }

  /** Returns the observer of one node process. It passes everything on to `other`. */
  of(node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        this.#nodes.set(node, context)
        return other?.serving(context, handler) ?? handler
      },
      applied: (shard, entry) => {
        const key = shardKey(shard)
        this.#readMetadata()
        this.history.applied(key, entry, this.#cluster.roles.leaderOf(key) === node)
        other?.applied(shard, entry)
      },
    }
  }

  logged(event: string, fields: object): void {
    if (event !== 'raft.leader-elected') return
    const { group: shard, term } = fields as { group: string; term: number }
    this.history.issue(`terms of ${shard}`, term)
  }

  /** Brings the history up to date with the metadata of all nodes, and returns the current moment. */
  now(): HistoryPoint {
    this.#readMetadata()
    return this.history.now()
  }

  #readMetadata(): void {
    const { history } = this
    for (const context of this.#nodes.values()) {
      const { applied, state, lastAppendTimeMs } = context.metadata()
      if (applied.index <= history.metadataIndex) continue
      history.metadataIndex = applied.index
      history.latestMs = Math.max(history.latestMs, lastAppendTimeMs)
      for (const { id, name, createdAtMs } of state.topics.values()) {
        const publicId = `topic id ${context.cluster.topicIds.toClient(id)}`
        history.named.set(`topic ${name} (${id} of ${createdAtMs})`, { id, publicId })
      }
      for (const group of state.groups.records.values()) {
        const { id, name, registeredAtMs } = group
        const publicId = `mark scope ${markScopeOf(context, group)}`
        history.named.set(`group ${name} (${id} of ${registeredAtMs})`, { id, publicId })
      }
    }
  }
}
