// The assignors of the consumer protocol, which divide the partitions of a group among its members. They are pure
// functions. Each gives every partition of a subscribed topic to exactly one member that subscribes to that topic.

import { groupBy } from '@quorate/protocol/private'
import { outOfBounds } from '../../observe/invariants.ts'
import {
  type ConsumerMember,
  keysPerTopic,
  type PartitionKey,
  partitionKey,
  topicOfKey,
} from '../parts/consumer-change.ts'

export type Assignee = Pick<ConsumerMember, 'memberId' | 'groupInstanceId' | 'topics' | 'target'>

/** Returns the new target of each member, in the order of the members. */
type Assignor = (members: readonly Assignee[]) => Set<PartitionKey>[]

export const defaultAssignor = 'uniform'
export const assignors: ReadonlyMap<string, Assignor> = new Map([
  [defaultAssignor, uniform],
  ['range', range],
])

/**
 * The number of steps after which `uniform` stops balancing, so that it cannot block the node. Only groups with hundreds
 * of members and different subscriptions can reach it. Their assignment is then complete, but may be uneven.
 */
const balancingStepsMax = 3_000_000

/** The partitions that the assignor has given to one member so far. */
interface Share {
  readonly member: Assignee
  /** The partitions by topic id. Invariant: no list is empty. */
  readonly keys: Map<number, PartitionKey[]>
  size: number
}

interface Topic {
  readonly topicId: number
  /** Members may disagree about the count after a topic has grown. The highest is right, because it never falls. */
  count: number
  readonly subscribers: Share[]
}

/**
 * Gives each subscriber of a topic a consecutive range of its partitions. Topics with the same subscribers and the same
 * number of partitions are divided alike, as joins need. Static members are sorted by their instance ids, so that a
 * restart moves nothing.
 */
function range(members: readonly Assignee[]): Set<PartitionKey>[] {
  const shares = members.map(emptyShare)
  const nameOf = ({ member }: Share): string =>
    member.groupInstanceId === null ? `1${member.memberId}` : `0${member.groupInstanceId}`
  const sorted = shares.toSorted((one, other) => (nameOf(one) < nameOf(other) ? -1 : 1))
  for (const { topicId, count, subscribers } of topicsOf(sorted).values()) {
    let partition = 0
    for (const [at, share] of subscribers.entries()) {
      const end = partition + Math.ceil((count - partition) / (subscribers.length - at))
      for (; partition < end; partition += 1) give(share, partitionKey(topicId, partition))
    }
  }
  return shares.map(keysOf)
}

/**
 * Gives the members equal numbers of partitions, as far as their subscriptions allow, and leaves as many partitions
 * as it can where they are.
 */
function uniform(members: readonly Assignee[]): Set<PartitionKey>[] {
  const shares = members.map(emptyShare)
  const topics = topicsOf(shares)
  const kept = new Set<PartitionKey>()
  for (const share of shares) {
    for (const key of share.member.target) {
      const count = subscribes(share, topicOfKey(key)) ? topics.get(topicOfKey(key))?.count : 0
      if (key % keysPerTopic >= (count ?? 0) || kept.has(key)) continue
      kept.add(key)
      give(share, key)
    }
  }
  // Place the topics with the fewest subscribers first, because they leave the least choice.
  const byChoice = [...topics.values()].sort((a, b) => a.subscribers.length - b.subscribers.length)
  for (const { topicId, count, subscribers } of byChoice) {
    let ranking: Ranking | undefined
    for (let partition = 0; partition < count; partition += 1) {
      const key = partitionKey(topicId, partition)
      if (kept.has(key)) continue
      ranking ??= new Ranking(subscribers)
      ranking.give(ranking.at(0), key)
    }
  }
  // Balance equal subscriptions among themselves first. That is cheap, because any of them can take any partition.
  const alike = groupBy(shares, ({ member }) => [...member.topics.partitionCounts.keys()].join())
  for (const some of [...alike.values(), shares]) new Ranking(some).balance()
  return shares.map(keysOf)
}

/** Keeps shares sorted by size, smallest first, while partitions are added and moved one at a time. */
class Ranking {
  readonly #shares: Share[]
  readonly #ranks: Map<Share, number>
  #steps = 0

  constructor(shares: readonly Share[]) {
    this.#shares = shares.toSorted((one, other) => one.size - other.size)
    this.#ranks = new Map(this.#shares.map((share, rank) => [share, rank]))
  }

  at(rank: number): Share {
    return this.#shares[rank] ?? outOfBounds()
  }

  give(share: Share, key: PartitionKey): void {
    this.#swap(share, this.#firstOfSize(share.size + 1) - 1)
    give(share, key)
  }

  /**
   * Moves partitions until no member can give one to a member that has at least two fewer. The largest share gives
   * first, so that equal subscriptions need the fewest moves.
   */
  balance(): void {
    for (let rank = this.#shares.length - 1; rank > 0 && this.#steps < balancingStepsMax;)
      rank = this.#moveFrom(this.at(rank)) ? this.#shares.length - 1 : rank - 1
  }

  /** Moves one partition to the smallest share that can take one. Returns false if there is none. */
  #moveFrom(donor: Share): boolean {
    this.#steps += 1
    for (const receiver of this.#shares) {
      if (receiver.size + 2 > donor.size) break
      for (const [topicId, keys] of donor.keys) {
        this.#steps += 1
        if (!subscribes(receiver, topicId)) continue
        this.#swap(donor, this.#firstOfSize(donor.size))
        donor.size -= 1
        this.give(receiver, keys.pop() ?? outOfBounds())
        // Put the topic last, so that the donor gives up its topics in turn.
        donor.keys.delete(topicId)
        if (keys.length > 0) donor.keys.set(topicId, keys)
        return true
      }
    }
    return false
  }

  /** Returns the first rank whose share has at least this size. */
  #firstOfSize(size: number): number {
    let [low, high] = [0, this.#shares.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.at(middle).size < size) low = middle + 1
      else high = middle
    }
    return low
  }

  #swap(share: Share, rank: number): void {
    const [other, from] = [this.at(rank), this.#ranks.get(share) ?? outOfBounds()]
    this.#shares[from] = other
    this.#shares[rank] = share
    this.#ranks.set(other, from).set(share, rank)
  }
}

function topicsOf(shares: readonly Share[]): Map<number, Topic> {
  const topics = new Map<number, Topic>()
  for (const share of shares) {
    for (const [topicId, count] of share.member.topics.partitionCounts) {
      const topic = topics.get(topicId) ?? { topicId, count, subscribers: [] }
      topic.count = Math.max(topic.count, count)
      topic.subscribers.push(share)
      topics.set(topicId, topic)
    }
  }
  return topics
}

function emptyShare(member: Assignee): Share {
  return { member, keys: new Map(), size: 0 }
}

function subscribes({ member }: Share, topicId: number): boolean {
  return member.topics.partitionCounts.has(topicId)
}

function give(share: Share, key: PartitionKey): void {
  const ofTopic = share.keys.get(topicOfKey(key))
  if (ofTopic === undefined) share.keys.set(topicOfKey(key), [key])
  else ofTopic.push(key)
  share.size += 1
}

function keysOf({ keys }: Share): Set<PartitionKey> {
  return new Set([...keys.values()].flat())
}
