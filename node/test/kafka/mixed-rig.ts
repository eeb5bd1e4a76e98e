// A simulated cluster with the topic `orders`, whose groups a test uses as a Kafka client and inspects as an operator.

import type { Diagnosis, GroupDescription, Verb } from '@quorate/protocol'
import { expect } from 'vitest'
import type { Network } from '../../src/mesh/network.ts'
import type { TestClient } from '../node/client.ts'
import type { TestCluster } from '../node/cluster.ts'
import { checkedCluster } from '../node/per-test.ts'
import { KafkaTestClient } from './support.ts'

/** An assignment of the consumer protocol that has only partition 1 of `orders`. */
const secondPartition = Buffer.from('\0\0\0\0\0\x01\0\x06orders\0\0\0\x01\0\0\0\x01')

export class MixedRig {
  readonly cluster: TestCluster
  readonly topicId: number
  #memberNetwork: Network | undefined

  /** Each of the topic's two partitions starts with ten records. */
  constructor(nodes = 1, options: object = {}) {
    this.cluster = checkedCluster('mixed', nodes, { kafka: true })
    this.topicId = this.native().create('orders', { partitions: 2, ...options })
    for (const partition of [0, 1]) this.send(partition, 10)
  }

  native(): TestClient {
    return this.cluster.client()
  }

  send(partition: number, count: number, value = 'value'): void {
    const client = this.native()
    for (let at = 0; at < count; at += 1)
      expect(
        client.produce('orders', value, { 'q-partition': `${partition}` }).error,
      ).toBeUndefined()
  }

  /** Sends a native request about a group, and returns the reply or the error. */
  call(verb: Verb, group: string, body: object = {}, topic?: string) {
    return this.native().callGroup(verb, group, body, topic)
  }

  /** Describes a group, after the time that its cursors need to follow a commit. */
  describe(group: string): GroupDescription {
    this.cluster.pass(2000)
    return this.call('group-describe', group).topics[0]
  }

  cursors(group: string): (number | undefined)[] {
    return this.describe(group).partitions.map(({ offset }) => offset)
  }

  names(): string[] {
    return this.native()
      .call('group-list', undefined)
      .groups.map(({ group }: GroupDescription) => group)
  }

  diagnose(name: string): Diagnosis {
    return this.native().call('diagnose', undefined, { name }).diagnoses[0]
  }

  coordinator(): string {
    return new KafkaTestClient(this.cluster, this.cluster.anyRunning).findCoordinator(
      { key: 'g' },
      0,
    )
  }

  kafka(): KafkaTestClient {
    return new KafkaTestClient(this.cluster, this.coordinator())
  }

  /** Connects from the host on which the members of `join` run. */
  fromMemberHost(node: string): KafkaTestClient {
    this.#memberNetwork ??= this.cluster.directProcess().network
    return new KafkaTestClient(this.cluster, node, this.#memberNetwork)
  }

  /** Commits one offset for each partition from 0 on, and returns the error code. */
  commit(groupId: string, offsets: readonly number[], member: object = {}): number {
    const partitions = offsets.map((committedOffset, partitionIndex) => ({
      partitionIndex,
      committedOffset,
      committedMetadata: '',
    }))
    const request = { groupId, memberId: '', ...member, topics: [{ name: 'orders', partitions }] }
    return this.kafka().request('OffsetCommit', request).topics[0]!.partitions[0]!.errorCode
  }

  committed(groupId: string): number[] {
    const topics = [{ name: 'orders', partitionIndexes: [0, 1] }]
    const [found] = this.kafka().request('OffsetFetch', { groupId, topics }, 7).topics
    return found!.partitions.map(({ committedOffset }) => committedOffset)
  }

  /** Adds the only member of a group. It needs no heartbeat for half an hour. */
  join(groupId: string, assignment: Uint8Array = secondPartition) {
    const client = this.fromMemberHost(this.coordinator())
    const protocols = [{ name: 'range', metadata: new Uint8Array() }]
    const request = {
      groupId,
      sessionTimeoutMs: 1_800_000,
      memberId: '',
      protocolType: 'consumer',
      protocols,
    }
    const { memberId, generationId } = client.request('JoinGroup', request, 0)
    const member = { groupId, memberId, generationId }
    expect(
      client.request('SyncGroup', { ...member, assignments: [{ memberId, assignment }] }, 0)
        .errorCode,
    ).toBe(0)
    return member
  }

  leave(member: { groupId: string; memberId: string }): void {
    expect(this.kafka().request('LeaveGroup', member, 0).errorCode).toBe(0)
  }
}
