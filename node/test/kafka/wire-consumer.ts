// A member of the consumer protocol that talks to a simulated node. It reads whatever it is assigned, at once.

import type { SentKafkaRequest } from '../../src/doors/kafka/wire/messages.ts'
import { errorIn, type TopicsClient } from './topics-rig.ts'

type Heartbeat = SentKafkaRequest<'ConsumerGroupHeartbeat'>

export class WireConsumer {
  client: TopicsClient
  memberId: string
  memberEpoch = 0
  errorMessage: string | null = null
  readonly #settings: Partial<Heartbeat>
  #owned: NonNullable<Heartbeat['topicPartitions']> = []
  #isConfirmed = true

  /** By default, it subscribes to `orders` in the group `g`. */
  constructor(client: TopicsClient, memberId: string, settings: Partial<Heartbeat> = {}) {
    this.client = client
    this.memberId = memberId
    this.#settings = { groupId: 'g', subscribedTopicNames: ['orders'], ...settings }
  }

  /** The fields by which a commit names this member. */
  get membership() {
    return { memberId: this.memberId, generationId: this.memberEpoch }
  }

  /** Sends a heartbeat with only the fields that have changed, and returns the name of its error. */
  beat(fields: Partial<Heartbeat> = {}, version?: number) {
    const { memberId, memberEpoch } = this
    const first = memberEpoch === 0 && {
      rebalanceTimeoutMs: 60_000,
      topicPartitions: [],
      ...this.#settings,
    }
    const confirmation = !this.#isConfirmed && { topicPartitions: this.#owned }
    const request = {
      groupId: this.#settings.groupId!,
      memberId,
      memberEpoch,
      ...confirmation,
      ...first,
      ...fields,
    }
    const response = this.client.request('ConsumerGroupHeartbeat', request, version)
    this.errorMessage = response.errorMessage
    if (response.errorCode !== 0) return errorIn(response)
    this.memberId = response.memberId!
    this.memberEpoch = response.memberEpoch
    this.#owned = response.assignment?.topicPartitions ?? this.#owned
    this.#isConfirmed = response.assignment === null
    return 'NONE'
  }

  /** Returns the assigned partitions, such as `orders/0`, by the names that Metadata gives their topics. */
  partitions(): string[] {
    return this.#owned.flatMap(({ topicId, partitions }) => {
      const { name } = this.client.request('Metadata', { topics: [{ topicId }] }).topics[0]!
      return partitions.map((partition) => `${name}/${partition}`)
    })
  }
}

/** Sends enough heartbeats for a rebalance to end, and returns the partitions of each member. */
export function settle(...members: WireConsumer[]): string[][] {
  for (let round = 0; round < 4; round += 1) {
    for (const member of members) {
      const error = member.beat()
      if (error !== 'NONE') throw new Error(`${member.memberId}: ${error}: ${member.errorMessage}`)
    }
  }
  return members.map((member) => member.partitions())
}
