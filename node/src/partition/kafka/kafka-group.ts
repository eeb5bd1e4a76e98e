// Combines the two state machines of one Kafka group: that of the classic protocol, and that of the consumer protocol.
//
// During a rolling deploy, a group has members of both. The partitions stay with the protocol that has them, until its
// last member has left. The members of the other protocol *wait*: they join and send heartbeats as usual, but their
// assignments are empty. `ConsumerHead.isActive` is the logged fact that says which protocol has the partitions.

import type { PartitionName } from '@quorate/protocol'
import type {
  KafkaJoin,
  KafkaJoinReply,
  KafkaMemberName,
  KafkaMembership,
} from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { ConsumerChange, Generation } from '../parts/kafka-change.ts'
import { ClassicGroup, refusedJoin } from './classic-group.ts'
import { ConsumerGroup, type LoggedConsumers } from './consumer-group.ts'
import {
  type ConsumerHeartbeat,
  type ConsumerReply,
  refused,
  specialEpochs,
} from './consumer-heartbeat.ts'

export interface KafkaGroupHost {
  nowMs(): number
  logGeneration(generation: Generation): void
  logConsumers(change: ConsumerChange): void
  /** Returns by how much the group's `memoryBytes` may grow. */
  roomBytes(): number
}

const { NONE, UNKNOWN_MEMBER_ID } = kafkaErrors

export class KafkaGroup {
  readonly classic: ClassicGroup
  readonly consumers: ConsumerGroup

  constructor(host: KafkaGroupHost, generation: Generation, consumers: LoggedConsumers) {
    const { nowMs, roomBytes } = host
    this.consumers = new ConsumerGroup(
      {
        nowMs,
        roomBytes,
        log: host.logConsumers,
        hasClassicMembers: () => this.classic.state !== 'Empty',
      },
      consumers,
    )
    this.classic = new ClassicGroup(
      {
        nowMs,
        roomBytes,
        log: host.logGeneration,
        mustWait: () => this.consumers.head.isActive,
        assigned: () => {
          if (this.consumers.size === 0) this.consumers.deactivate()
        },
      },
      generation,
    )
    this.#endClassicWait()
  }

  /** The protocol whose members have the partitions, or had them last. */
  get type(): 'classic' | 'consumer' {
    const isClassic = this.classic.state !== 'Empty'
    if (isClassic !== this.consumers.size > 0) return isClassic ? 'classic' : 'consumer'
    return this.consumers.head.isActive ? 'consumer' : 'classic'
  }
  get state(): string {
    return this.type === 'classic' ? this.classic.state : this.consumers.state
  }
  get protocolType(): string {
    return this.type === 'classic' ? this.classic.protocolType : 'consumer'
  }
  get isEmpty(): boolean {
    return this.classic.state === 'Empty' && this.consumers.size === 0
  }
  /** The earliest time at which a timeout can expire. `tick` need not be called before then. */
  get dueMs(): number {
    return Math.min(this.classic.dueMs, this.consumers.dueMs)
  }
  /** Roughly the memory that the members take. It is 0 if nobody is in the group or about to join it. */
  get memoryBytes(): number {
    return this.classic.memoryBytes + this.consumers.memoryBytes
  }

  /** Handles JoinGroup. A static member that has stopped under the consumer protocol gives way to its successor. */
  join(request: KafkaJoin, newId: string, answer: (reply: KafkaJoinReply) => void): void {
    if (this.consumers.size > 0 && request.protocolType !== 'consumer') {
      answer(refusedJoin(kafkaErrors.INCONSISTENT_GROUP_PROTOCOL, request.memberId))
      return
    }
    const predecessor = this.consumers.ofInstance(request.groupInstanceId)
    if (predecessor?.isAway) this.leave([predecessor])
    this.classic.join(request, newId, answer)
  }

  /** Handles ConsumerGroupHeartbeat. A static member that joins replaces a classic member with the same `group.instance.id`. */
  consumerHeartbeat(request: ConsumerHeartbeat): ConsumerReply {
    const { classic } = this
    const joins = request.memberEpoch === specialEpochs.join
    if (joins && classic.state !== 'Empty' && classic.protocolType !== 'consumer')
      return refused('GROUP_ID_NOT_FOUND', 'the members of this group are not consumers')
    const reply = this.consumers.heartbeat(request)
    const { groupInstanceId } = request
    if (joins && reply.errorCode === NONE && groupInstanceId !== null)
      classic.leave([{ memberId: '', groupInstanceId }])
    if (reply.errorCode === NONE) this.#endClassicWait()
    return reply
  }

  /** Handles LeaveGroup, with which admin tools remove members of either protocol. Returns an error code for each. */
  leave(names: readonly KafkaMemberName[]): number[] {
    const before = this.consumers.size
    const codes = this.classic
      .leave(names)
      .map((code, at) =>
        code === UNKNOWN_MEMBER_ID && names[at] ? this.consumers.leave(names[at]) : code,
      )
    if (this.consumers.size < before) this.#endClassicWait()
    return codes
  }

  /** Checks whether the sender may commit offsets in these partitions, and returns an error code. */
  admitCommit(sender: KafkaMembership, partitions: readonly PartitionName[]): number {
    const isConsumer =
      this.consumers.record(sender.memberId) !== undefined ||
      (this.consumers.size > 0 && this.classic.state === 'Empty')
    return isConsumer
      ? this.consumers.admitCommit(sender, partitions)
      : this.classic.admitCommit(sender)
  }

  tick(): void {
    const before = this.consumers.size
    this.classic.tick()
    this.consumers.tick()
    if (this.consumers.size < before) this.#endClassicWait()
  }

  /** Starts a rebalance of the waiting classic members, if no other member is left. It gives them the partitions. */
  #endClassicWait(): void {
    if (this.consumers.head.isActive && this.consumers.size === 0) this.classic.rebalance()
  }
}
