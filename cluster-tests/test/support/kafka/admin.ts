// Creates topics and inspects groups through Kafka's protocol, which works alike for quorate and for Kafka.
import { Admin, FindCoordinatorKeyTypes } from '@platformatic/kafka'
import type { LocalCluster } from 'quorate/laboratory'

/** Returns the value of `bootstrap.servers` for a cluster whose nodes have a Kafka port. */
export function brokersOf(cluster: LocalCluster): string {
  return cluster.nodes.map(({ kafka }) => kafka).join(',')
}

export class KafkaInspector {
  readonly #brokers: string

  constructor(brokers: string) {
    this.#brokers = brokers
  }

  async createTopics(
    topics: readonly string[],
    partitions: number,
    replicas: number,
    configs: { name: string; value: string }[] = [],
  ): Promise<void> {
    await this.#ask((admin) =>
      admin.createTopics({ topics: [...topics], partitions, replicas, configs }),
    )
  }

  async deleteTopics(topics: readonly string[]): Promise<void> {
    await this.#ask((admin) => admin.deleteTopics({ topics: [...topics] }))
  }

  /** Returns, for each topic, the broker ids of the leaders of its partitions. */
  async leaders(names: readonly string[]): Promise<number[][]> {
    const { topics } = await this.#ask((admin) => admin.metadata({ topics: [...names] }))
    return names.map((name) => topics.get(name)!.partitions.map(({ leader }) => leader))
  }

  /** Returns the committed offsets of a group that consumes one topic, by partition. */
  async committed(group: string): Promise<Map<number, number>> {
    const [found] = await this.#ask((admin) => admin.listConsumerGroupOffsets({ groups: [group] }))
    const rows = found!.topics.flatMap(({ partitions }) => partitions)
    return new Map(rows.map((row) => [row.partitionIndex, Number(row.committedOffset)]))
  }

  async committedSum(group: string): Promise<number> {
    return [...(await this.committed(group)).values()].reduce((sum, offset) => sum + offset, 0)
  }

  async coordinator(group: string): Promise<{ nodeId: number; host: string; port: number }> {
    const request = { keyType: FindCoordinatorKeyTypes.GROUP, keys: [group] }
    return (await this.#ask((admin) => admin.findCoordinator(request)))[0]!
  }

  async group(name: string): Promise<{ state: string; memberIds: string[] }> {
    const groups = await this.#ask((admin) => admin.describeGroups({ groups: [name] }))
    const { state, members } = groups.get(name)!
    return { state, memberIds: [...members.keys()] }
  }

  /** Each call uses a new client, so that no answer comes from a cache or waits for a broker that was killed. */
  async #ask<Answer>(call: (admin: Admin) => Promise<Answer>): Promise<Answer> {
    const bootstrapBrokers = this.#brokers.split(',')
    const admin = new Admin({ clientId: 'inspector', bootstrapBrokers, timeout: 25_000 })
    try {
      return await call(admin)
    } finally {
      await admin.close()
    }
  }
}
