// Tracks one topic for all consumers of a client: which nodes they must register with, and the highest known
// term of each partition. The consumers register with every node that has a replica, so that a newly elected
// leader already knows them.
import { type JoinedTopic, QuorateError } from '@quorate/protocol'
import { groupLimits } from './group-limits.ts'
import type { TermFence, TopicMember } from './lease.ts'
import type { NodeSession } from './session.ts'
import type { SharedParts } from './shared-parts.ts'

/** The subscription of one consumer to this topic. */
export interface TopicSubscription {
  readonly joined: JoinedTopic
  readonly topic: ConsumedTopic
  /** The consumer's members for this topic, by node address. */
  readonly members: Map<string, TopicMember<NodeSession>>
  /** Further nodes from which replayed dead letters may come, and the highest known term for replays. */
  readonly replays: { addresses: readonly string[]; term: number }
  moved(): void
  failed(error: QuorateError): void
}

export class ConsumedTopic implements TermFence {
  readonly name: string
  readonly id: number
  readonly subscriptions: Set<TopicSubscription> = new Set()
  /** The nodes that have a replica of the topic. The set is empty until the route has been read. */
  addresses: ReadonlySet<string> = new Set()
  readonly #parts: SharedParts
  readonly #terms: number[] = []
  #readMs = 0

  constructor(parts: SharedParts, { topic, topicId }: JoinedTopic) {
    this.#parts = parts
    this.name = topic
    this.id = topicId
    // Joining the group has just proved that the topic exists, so a node that does not know it has stale
    // metadata.
    parts.routing.created(topic)
    this.seek()
  }

  admit(partition: number, term: number): boolean {
    const known = this.#terms[partition] ?? 0
    if (term <= known) return term === known
    this.#terms[partition] = term
    for (const { members } of this.subscriptions) {
      for (const member of members.values()) member.loseBefore(partition, term)
    }
    return true
  }

  /** Whether the node at `address` leads a partition, or might take over one that has no leader. */
  needs(address: string): boolean {
    const leaders = this.addresses.has(address) ? this.#parts.routing.route(this.name)?.leaders : []
    return leaders?.some((leader) => (leader.address ?? address) === address) ?? false
  }

  seek(): void {
    if (this.addresses.size === 0) this.#parts.routing.refresh(this.name, 'read')
  }

  beat(nowMs: number, isAway: (address: string) => boolean): void {
    const isDoubtful = this.addresses.size === 0 || [...this.addresses].some(isAway)
    const everyMs = isDoubtful ? groupLimits.routeSoonMs : groupLimits.routeEveryMs
    if (nowMs - this.#readMs >= everyMs) this.#parts.routing.refresh(this.name, 'read')
  }

  leaderChanged(partition: number): void {
    const { address, term } = this.#parts.routing.leader(this.id, partition)!
    this.admit(partition, term)
    if (address === undefined || this.addresses.size === 0 || this.addresses.has(address)) return
    this.#place([...this.addresses, address])
    this.#parts.routing.refresh(this.name, 'read')
  }

  routeRead(): void {
    const { routing, environment } = this.#parts
    const { topicId, leaders, replicas } = routing.route(this.name)!
    if (topicId > this.id) {
      this.fail(
        new QuorateError('QUORATE_UNKNOWN_TOPIC', `${this.name} was deleted and created again`),
      )
      return
    }
    this.#readMs = environment.host.monotonicMs()
    if (topicId === this.id)
      this.#place([...replicas, ...leaders.flatMap(({ address }) => address ?? [])])
    this.seek()
  }

  fail(error: QuorateError): void {
    for (const subscription of [...this.subscriptions]) subscription.failed(error)
  }

  #place(addresses: readonly string[]): void {
    this.addresses = new Set(addresses)
    for (const subscription of this.subscriptions) subscription.moved()
  }
}
