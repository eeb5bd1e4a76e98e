// Tracks which node leads each partition. It keeps one route (the leaders of a topic's partitions) per topic
// name, and updates it from replies and from events that nodes push. If two reports name different leaders, the
// one with the higher Raft term wins. Routes are reread on request, with backoff. A topic that is recreated
// under the same name is a different topic with a higher id. The route of one topic can gain partitions, but never
// loses any.
import type { TimerHandle } from '@quorate/actors'
import {
  apiSubject,
  type LeaderHint,
  partitionForKey,
  type QuorateError,
  type Route,
  type RouteRequest,
} from '@quorate/protocol'
import { RetryBackoff } from '../base/backoff.ts'
import type { CoreEnvironment } from '../base/environment.ts'
import type { Connections } from './connections.ts'
import { errorOfReply, isRoute, jsonBytes, parseJson } from './reply.ts'

interface Leader {
  /** The leader's address, or undefined while it is unknown. */
  readonly address: string | undefined
  /**
   * The highest term in which a leader was known. A term without a leader does not count, because its candidate may
   * stop before anybody else hears of it, and the old leader then goes on. Invariant: it never decreases.
   */
  readonly term: number
}

export interface TopicRoute {
  readonly topic: string
  readonly topicId: number
  /** The leaders, by partition number. */
  readonly leaders: Leader[]
  /** Every number of partitions that the topic has had, oldest first. Invariant: the last is `leaders.length`. */
  partitionCounts: readonly number[]
  /** Addresses of the nodes that have a replica of some partition. */
  replicas: readonly string[]
}

/** Returns the partition of a record with a key. A timer is always hashed by the topic's original partition count. */
export function keyPartition(
  { partitionCounts }: Pick<TopicRoute, 'partitionCounts'>,
  key: Uint8Array,
  isTimer: boolean,
): number {
  return partitionForKey(key, partitionCounts.at(isTimer ? 0 : -1)!)
}

export interface RoutingListener {
  /** The address or the term of a partition's leader has changed. */
  leaderChanged(topicId: number, partition: number): void
  /** A route was read, whether or not it has changed. */
  routeRead(route: TopicRoute): void
  /** An attempt to read the route failed, but a retry may succeed. */
  routeMissed(topic: string): void
  /** The route cannot be read, because the topic does not exist or the request was permanently refused. */
  routeFailed(topic: string, error: QuorateError): void
}

/**
 * Why a route is requested. If automatic topic creation is on, a node creates an unknown
 * topic only for `produce`.
 */
export type RoutePurpose = 'produce' | 'read'

interface Entry {
  readonly topic: string
  readonly backoff: RetryBackoff
  purpose: RoutePurpose
  route: TopicRoute | undefined
  loading: boolean
  timer: TimerHandle | undefined
  notBeforeMs: number
  /** The address to avoid in the next attempt, because it did not answer or did not know the topic. */
  avoid: string | undefined
  /** The number of consecutive QUORATE_UNKNOWN_TOPIC replies to requests for this route. */
  unknownReplies: number
  /**
   * Until this time, the topic counts as newly created, so a node that does not know the topic is assumed to
   * have stale metadata.
   */
  createdUntilMs: number
  /** When the route was last requested. */
  askedMs: number
  /** The highest partition that was passed to `expect` and that the route still lacks. */
  expected: number | undefined
  /** The number of consecutive requests with `expected` that have failed. */
  expectedMisses: number
}

/** How many consecutive replies must say that a topic is unknown before the client believes it. */
const unknownRepliesNeeded = 2
/**
 * After this many failed requests, the client accepts a route from a node that has not caught up with the metadata.
 * Catching up needs a quorum of the metadata log. Without this limit, one wrong partition number would block the whole
 * topic while that log has no quorum.
 */
const expectedMissesMax = 3

export class RouteTable {
  readonly #environment: CoreEnvironment
  readonly #connections: Connections
  readonly #listener: RoutingListener
  readonly #entries = new Map<string, Entry>()
  readonly #byId = new Map<number, Entry>()
  #closed = false

  constructor(environment: CoreEnvironment, connections: Connections, listener: RoutingListener) {
    this.#environment = environment
    this.#connections = connections
    this.#listener = listener
  }

  route(topic: string): TopicRoute | undefined {
    return this.#entries.get(topic)?.route
  }

  /** Returns the route unless it is older than `routeAgeMs`, in which case it may lack added partitions. */
  recentRoute(topic: string): TopicRoute | undefined {
    const { host, limits } = this.#environment
    const entry = this.#entries.get(topic)
    return entry && host.monotonicMs() - entry.askedMs < limits.routeAgeMs ? entry.route : undefined
  }

  leader(topicId: number, partition: number): Leader | undefined {
    return this.#byId.get(topicId)?.route?.leaders[partition]
  }

  topicOf(topicId: number): string | undefined {
    return this.#byId.get(topicId)?.topic
  }

  /** Reads the route now, or after a pause if it was just read. Repeated calls are coalesced. */
  refresh(topic: string, purpose: RoutePurpose, avoid?: string): void {
    if (this.#closed) return
    const entry = this.#entry(topic)
    if (purpose === 'produce') entry.purpose = purpose
    if (avoid !== undefined) entry.avoid = avoid
    if (entry.loading || entry.timer !== undefined) return
    const { host } = this.#environment
    const pauseMs = entry.notBeforeMs - host.monotonicMs()
    if (pauseMs <= 0) {
      this.#read(entry)
      return
    }
    entry.timer = host.setTimer(() => {
      entry.timer = undefined
      this.#read(entry)
    }, pauseMs)
  }

  /**
   * Records that the caller needs a partition. If the route lacks it, the next route that listeners get comes from a
   * node that has caught up with the metadata, so it shows whether the partition has been added.
   */
  expect(topic: string, partition: number): void {
    if (this.#closed || partition < (this.route(topic)?.leaders.length ?? 1)) return
    const entry = this.#entry(topic)
    entry.expected = Math.max(entry.expected ?? 0, partition)
  }

  /** Reads the route again if it is older than `routeAgeMs`. Call it whenever the route is used. It creates no topic. */
  keepFresh(topic: string): void {
    const { host, limits } = this.#environment
    const entry = this.#entries.get(topic)
    if (entry?.route === undefined || entry.loading || entry.timer !== undefined) return
    if (host.monotonicMs() - entry.askedMs >= limits.routeAgeMs) this.#read(entry, 'read')
  }

  /** Merges what a node said about a partition's leader. */
  hint(topicId: number, partition: number, hint: Partial<LeaderHint> & { term: number }): void {
    const entry = this.#byId.get(topicId)
    const known = entry?.route?.leaders[partition]
    if (hint.node !== undefined && hint.address !== undefined) {
      this.#connections.learn([{ id: hint.node, address: hint.address }])
    }
    // A hint about an unknown partition means that the topic has grown. Nodes send no other notification of that.
    if (entry !== undefined && known === undefined) {
      this.expect(entry.topic, partition)
      this.refresh(entry.topic, 'read')
    }
    if (entry === undefined || known === undefined || hint.term < known.term) return
    if (hint.term === known.term) {
      if (hint.address === undefined || known.address !== undefined) return
    }
    if (hint.address === undefined && known.address === undefined) return
    const term = hint.address === undefined ? known.term : hint.term
    entry.route!.leaders[partition] = { address: hint.address, term }
    if (hint.address !== undefined) entry.backoff.reset()
    this.#listener.leaderChanged(topicId, partition)
  }

  /** Forgets the leader's address after the node at `address` has replied that it does not lead the partition. */
  notLeader(topicId: number, partition: number, address: string): void {
    const leaders = this.#byId.get(topicId)?.route?.leaders
    const known = leaders?.[partition]
    if (leaders === undefined || known?.address !== address) return
    leaders[partition] = { address: undefined, term: known.term }
  }

  created(topic: string): void {
    const { host, limits } = this.#environment
    this.#entry(topic).createdUntilMs = host.monotonicMs() + limits.createdTopicMs
  }

  close(): void {
    this.#closed = true
    for (const entry of this.#entries.values()) this.#clearTimer(entry)
  }

  #entry(topic: string): Entry {
    let entry = this.#entries.get(topic)
    if (entry === undefined) {
      const { random, limits } = this.#environment
      entry = {
        topic,
        backoff: new RetryBackoff(random, 'client/route', limits.retryMs),
        purpose: 'read',
        route: undefined,
        loading: false,
        timer: undefined,
        notBeforeMs: 0,
        avoid: undefined,
        unknownReplies: 0,
        createdUntilMs: 0,
        askedMs: 0,
        expected: undefined,
        expectedMisses: 0,
      }
      this.#entries.set(topic, entry)
    }
    return entry
  }

  #read(entry: Entry, purpose: RoutePurpose = entry.purpose): void {
    const { host, limits } = this.#environment
    const address = this.#connections.any(entry.avoid) ?? this.#connections.any()
    // No link is open. Callers that need the route ask again when one opens.
    if (this.#closed || address === undefined) return
    entry.loading = true
    const sentMs = host.monotonicMs()
    entry.askedMs = sentMs
    const { expected: partition } = entry
    const request: RouteRequest = {
      create: purpose === 'produce',
      ...(partition !== undefined && { partition }),
    }
    const subject = apiSubject('route', entry.topic)
    this.#connections.request(
      address,
      subject,
      jsonBytes(request),
      limits.routeAttemptMs,
      (failure, reply) => {
        if (this.#closed || this.#entries.get(entry.topic) !== entry) return
        entry.loading = false
        // The previous read of this route was long ago, so this is not a retry. Reset the backoff.
        if (sentMs - entry.notBeforeMs > limits.retryMs[1] * 2) entry.backoff.reset()
        entry.notBeforeMs = host.monotonicMs() + entry.backoff.next()
        entry.avoid = failure === undefined ? undefined : address
        const error = reply === undefined ? undefined : errorOfReply(reply)
        const body =
          reply === undefined || error !== undefined ? undefined : parseJson(reply.payload)
        entry.expectedMisses =
          partition !== undefined && body === undefined ? entry.expectedMisses + 1 : 0
        if (entry.expectedMisses >= expectedMissesMax) entry.expected = undefined
        if (error === undefined || error.retriable) this.#replied(entry, body, partition)
        else if (error.code !== 'QUORATE_UNKNOWN_TOPIC') this.#failed(entry, error)
        // A producer has asked for the route in the meantime. Do not fail, because a request on its behalf
        // may create the topic automatically.
        else if (purpose !== entry.purpose) this.#listener.routeMissed(entry.topic)
        else this.#unknown(entry, error, address)
      },
    )
  }

  #replied(entry: Entry, body: unknown, asked: number | undefined): void {
    if (!isRoute(body) || body.topicId < (entry.route?.topicId ?? 0)) {
      this.#connections.reachFurther()
      this.#listener.routeMissed(entry.topic)
      return
    }
    entry.unknownReplies = 0
    if (body.topicId !== entry.route?.topicId) this.#adopt(entry, body)
    enlarge(entry.route!, body)
    this.#connections.learn(body.nodes)
    const { topicId } = entry.route!
    const replicaNodes = new Set(body.partitions.flatMap(({ replicas }) => replicas))
    const { length } = entry.route!.leaders
    // A node whose metadata lags does not list the replicas of added partitions.
    if (body.partitions.length === length)
      entry.route!.replicas = body.nodes.flatMap(({ id, address }) =>
        replicaNodes.has(id) ? address : [],
      )
    for (const { partition, leader, term } of body.partitions) {
      const address = leader === undefined ? undefined : this.#connections.addressOf(leader)
      this.hint(topicId, partition, { term, ...(address === undefined ? {} : { address }) })
    }
    if (entry.route!.leaders.some(({ address }) => address === undefined))
      this.#connections.reachFurther()
    if (entry.expected !== asked && (entry.expected ?? 0) >= length) {
      // A caller has asked for an unknown partition since this request was sent. The reply may be older than that
      // partition, so read the route again.
      this.refresh(entry.topic, 'read')
      return
    }
    entry.expected = undefined
    this.#listener.routeRead(entry.route!)
  }

  #adopt(entry: Entry, body: Route): void {
    if (entry.route !== undefined) this.#byId.delete(entry.route.topicId)
    entry.route = {
      topic: entry.topic,
      topicId: body.topicId,
      leaders: [],
      partitionCounts: [],
      replicas: [],
    }
    this.#byId.set(body.topicId, entry)
  }

  #unknown(entry: Entry, error: QuorateError, address: string): void {
    entry.unknownReplies += 1
    entry.avoid = address
    const behind = this.#environment.host.monotonicMs() < entry.createdUntilMs
    if (behind || entry.unknownReplies < unknownRepliesNeeded) {
      this.#listener.routeMissed(entry.topic)
    } else {
      this.#failed(entry, error)
    }
  }

  #failed(entry: Entry, error: QuorateError): void {
    this.forget(entry.topic)
    this.#listener.routeFailed(entry.topic, error)
  }

  forget(topic: string): void {
    const entry = this.#entries.get(topic)
    if (entry === undefined) return
    this.#clearTimer(entry)
    this.#entries.delete(topic)
    if (entry.route !== undefined) this.#byId.delete(entry.route.topicId)
  }

  #clearTimer(entry: Entry): void {
    if (entry.timer !== undefined) this.#environment.host.clearTimer(entry.timer)
    entry.timer = undefined
  }
}

/** Adds the partitions that a node has reported and the route lacks. */
function enlarge(
  route: TopicRoute,
  { partitions, partitionCounts = [partitions.length] }: Route,
): void {
  if (partitions.length <= route.leaders.length) return
  while (route.leaders.length < partitions.length)
    route.leaders.push({ address: undefined, term: 0 })
  route.partitionCounts = partitionCounts
}
