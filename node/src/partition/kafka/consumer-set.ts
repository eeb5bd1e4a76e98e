// Holds the members of one group under the consumer protocol. It keeps running totals and an index of the partitions
// that are in use, so that a heartbeat can be handled without a scan of all members.

import type { KafkaMemberName } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import {
  type ConsumerMember,
  type PartitionKey,
  subscriberBytes,
} from '../parts/consumer-change.ts'

export interface LiveConsumer {
  /** The member's durable fields. Only `ConsumerSet.update` may replace them. */
  record: ConsumerMember
  /** When the member is removed unless it sends a heartbeat. */
  sessionEndMs: number
  /** When the member is removed unless it has given up the partitions that are `revoking`. Infinity if there are none. */
  revocationEndMs: number
  /** The highest index of the metadata log at which this coordinator has looked up the member's topics. */
  metadataIndex: number
}

/** The memory that is counted for each member, besides its subscription and its partitions. */
const memberOverheadBytes = 2048
/** The memory that is counted for each subscribed topic, and for each partition in an assignment or a target. */
const itemBytes = 48

export class ConsumerSet {
  readonly #byId = new Map<string, LiveConsumer>()
  readonly #byInstance = new Map<string | null, LiveConsumer>()
  /** The partitions that are assigned to a member or that it is revoking. Invariant: only one member holds each. */
  readonly #held = new Set<PartitionKey>()
  #subscriberBytes = 0
  #memoryBytes = 0
  #unsettled = 0

  get size(): number {
    return this.#byId.size
  }
  /** The sum of `subscriberBytes` over all members. */
  get subscriberBytes(): number {
    return this.#subscriberBytes
  }
  get memoryBytes(): number {
    return this.#memoryBytes
  }
  /** True if each running member holds exactly its target. */
  get isSettled(): boolean {
    return this.#unsettled === 0
  }
  get holdsPartitions(): boolean {
    return this.#held.size > 0
  }

  all(): LiveConsumer[] {
    return [...this.#byId.values()]
  }

  get(memberId: string): LiveConsumer | undefined {
    return this.#byId.get(memberId)
  }

  ofInstance(groupInstanceId: string | null): LiveConsumer | undefined {
    return this.#byInstance.get(groupInstanceId)
  }

  isHeld(key: PartitionKey): boolean {
    return this.#held.has(key)
  }

  /** Returns the member that a request names, or the error code for that request. */
  identify({ memberId, groupInstanceId }: KafkaMemberName): LiveConsumer | number {
    const member = groupInstanceId === null ? this.get(memberId) : this.ofInstance(groupInstanceId)
    if (member === undefined) return kafkaErrors.UNKNOWN_MEMBER_ID
    return member.record.memberId === memberId ? member : kafkaErrors.FENCED_INSTANCE_ID
  }

  add(member: LiveConsumer): void {
    const { record } = member
    this.#byId.set(record.memberId, member)
    if (record.groupInstanceId !== null) this.#byInstance.set(record.groupInstanceId, member)
    for (const key of heldKeys(record)) this.#held.add(key)
    this.#count(record, 1)
  }

  remove({ record }: LiveConsumer): void {
    this.#byId.delete(record.memberId)
    this.#byInstance.delete(record.groupInstanceId)
    for (const key of heldKeys(record)) this.#held.delete(key)
    this.#count(record, -1)
  }

  update(member: LiveConsumer, record: ConsumerMember): void {
    this.remove(member)
    member.record = record
    this.add(member)
  }

  #count(record: ConsumerMember, sign: 1 | -1): void {
    this.#subscriberBytes += sign * subscriberBytes(record)
    this.#memoryBytes += sign * consumerMemoryBytes(record)
    if (!hasTarget(record)) this.#unsettled += sign
  }
}

/** Returns roughly the memory that a member takes. */
export function consumerMemoryBytes(record: ConsumerMember): number {
  const { topics, assigned, revoking, target } = record
  const items = topics.partitionCounts.size + assigned.size + revoking.size + target.size
  return memberOverheadBytes + subscriberBytes(record) + itemBytes * items
}

/** Returns true if the member has reached its target assignment, with no partition left to revoke or to receive. */
export function hasTarget({ isAway, assigned, revoking, target }: ConsumerMember): boolean {
  return isAway || (revoking.size === 0 && hasSameKeys(assigned, target))
}

export function hasSameKeys(
  one: ReadonlyMap<PartitionKey, unknown> | ReadonlySet<PartitionKey>,
  other: ReadonlySet<PartitionKey>,
): boolean {
  return one.size === other.size && [...other].every((key) => one.has(key))
}

function heldKeys({ assigned, revoking }: ConsumerMember): PartitionKey[] {
  return [...assigned.keys(), ...revoking.keys()]
}
