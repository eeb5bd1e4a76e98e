// Polls a cluster of real processes for the leader and members of each shard, so that
// ../cluster/targets.ts can resolve the targets of faults. The view always lags a little, and stays
// unchanged while no node answers.
import type { Client } from '@quorate/client'
import type { Aim } from '../../simulator/cluster/targets.ts'
import type { TargetShard } from '../../simulator/plan/target-grammar.ts'
import { readyTimeoutMs } from './local-cluster.ts'
import type { PlannedCluster } from './planned-cluster.ts'

const pollEveryMs = 300
const pollTimeoutMs = 4_000

export class ObservedCluster implements Aim {
  /** This is empty because the proxies cannot single out the connection of one client. */
  readonly clientNames: readonly string[] = []
  readonly #cluster: PlannedCluster
  readonly #client: Client
  readonly #topic: string
  readonly #leaders = new Map<TargetShard, string>()
  readonly #members = new Map<TargetShard, readonly string[]>()
  #stopped = false
  #polling: Promise<void> = Promise.resolve()

  constructor(cluster: PlannedCluster, client: Client, topic: string) {
    this.#cluster = cluster
    this.#client = client
    this.#topic = topic
  }

  get nodeNames(): readonly string[] {
    return this.#cluster.nodes.map(({ id }) => id)
  }

  leaderOf(shard: TargetShard): string | undefined {
    return this.#leaders.get(shard)
  }

  membersOf(shard: TargetShard): readonly string[] {
    return this.#members.get(shard) ?? []
  }

  /** Starts polling, and resolves after the first poll that succeeds. Nodes that have just started can be slow. */
  async start(): Promise<void> {
    const polled = (): Promise<boolean> => this.#poll().then(() => true)
    await this.#cluster.waitUntil('the leaders are known', polled, { timeoutMs: readyTimeoutMs })
    this.#polling = this.#keepPolling()
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await this.#polling
  }

  async #keepPolling(): Promise<void> {
    while (!this.#stopped) {
      await new Promise((resolve) => setTimeout(resolve, pollEveryMs))
      await this.#poll().catch(() => {})
    }
  }

  async #poll(): Promise<void> {
    const options = { timeout: pollTimeoutMs }
    const { partitionStates } = await this.#client.admin.describeTopic(this.#topic, options)
    for (const { partition, leader, replicas } of partitionStates) {
      if (leader !== null) this.#leaders.set(partition, leader)
      this.#members.set(partition, replicas.map(({ node }) => node).sort())
    }
    const { metadataLeader, metadataVoters } = await this.#client.admin.clusterStatus(options)
    if (metadataLeader !== null) this.#leaders.set('metadata', metadataLeader)
    this.#members.set('metadata', metadataVoters)
  }
}
