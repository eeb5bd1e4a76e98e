// A member of the consumer protocol in the group `g` of a `GroupRig`. A test can delay or drop its requests and replies.

import { type KafkaErrorName, kafkaErrors } from '../../src/api/kafka-errors.ts'
import type {
  ConsumerHeartbeat,
  ConsumerReply,
} from '../../src/partition/kafka/consumer-heartbeat.ts'
import {
  keysPerTopic,
  type PartitionKey,
  type SubscribedTopics,
} from '../../src/partition/parts/consumer-change.ts'
import { type GroupRig, offsetOf } from './group-rig.ts'

/** Takes the number of partitions by topic id. */
export function topicsOf(counts: Record<number, number>, metadataIndex = 1): SubscribedTopics {
  const entries = Object.entries(counts).map(
    ([topicId, count]) => [Number(topicId), count] as const,
  )
  return { metadataIndex, partitionCounts: new Map(entries) }
}

export function errorName(code: number): KafkaErrorName {
  return (Object.keys(kafkaErrors) as KafkaErrorName[]).find((name) => kafkaErrors[name] === code)!
}

export class RigConsumer {
  readonly memberId: string
  readonly groupInstanceId: string | null
  generationId = 0
  /** The partitions that the member was last told to read. */
  assigned: readonly PartitionKey[] = []
  /** The partitions that it reads. They become `assigned` when it calls `obey`. */
  owned: readonly PartitionKey[] = []
  topics: SubscribedTopics
  readonly #rig: GroupRig
  readonly #settings: Partial<ConsumerHeartbeat>

  /** By default, it subscribes to the topic 7, which has four partitions. */
  constructor(rig: GroupRig, memberId: string, settings: Partial<ConsumerHeartbeat> = {}) {
    this.#rig = rig
    this.#settings = settings
    this.memberId = memberId
    this.groupInstanceId = settings.groupInstanceId ?? null
    this.topics = settings.topics ?? topicsOf({ 7: 4 })
  }

  /** The numbers of the partitions that the member was told to read. */
  get partitions(): number[] {
    return this.assigned.map((key) => key % keysPerTopic).sort((one, other) => one - other)
  }

  request(fields: Partial<ConsumerHeartbeat> = {}): ConsumerHeartbeat {
    const first = { rebalanceTimeoutMs: 20_000, subscription: { names: ['é'], pattern: '.*' } }
    return {
      memberId: this.memberId,
      groupInstanceId: this.groupInstanceId,
      memberEpoch: this.generationId,
      clientId: 'clïent',
      clientHost: '/10.0.0.9',
      rackId: null,
      assignor: null,
      rebalanceTimeoutMs: -1,
      subscription: null,
      ...(this.generationId === 0 && { ...first, ...this.#settings }),
      owned: new Set(this.owned),
      topics: this.topics,
      ...fields,
    }
  }

  /** Handles a request as the node does, but does not deliver the reply. */
  send(request = this.request()): ConsumerReply {
    const { groups } = this.#rig
    return groups.keepAlive('g', request) ?? groups.consumerHeartbeat('g', request)
  }

  receive(reply: ConsumerReply): KafkaErrorName {
    this.generationId = reply.memberEpoch ?? this.generationId
    this.assigned = reply.assigned ?? this.assigned
    return errorName(reply.errorCode)
  }

  beat(fields: Partial<ConsumerHeartbeat> = {}): KafkaErrorName {
    return this.receive(this.send(this.request(fields)))
  }

  obey(): void {
    this.owned = this.assigned
  }

  /** Gives up all partitions, so that the next heartbeat joins again. */
  reset(): void {
    this.generationId = 0
    this.assigned = []
    this.owned = []
  }

  commit(partition: number, generationId = this.generationId): KafkaErrorName {
    return errorName(
      this.#rig.groups.commit('g', { ...this, generationId }, [offsetOf(1, 7, partition)]),
    )
  }
}

/** Lets the members follow their assignments until a rebalance must have ended, and returns their partitions. */
export function settled(...members: RigConsumer[]): number[][] {
  for (let round = 0; round < 5; round += 1) {
    for (const member of members) {
      const error = member.beat()
      if (error !== 'NONE') throw new Error(`${member.memberId} has got ${error}`)
      member.obey()
    }
  }
  return members.map(({ partitions }) => partitions)
}
