// Joins one consumer to its group and makes it a member at every node that has a replica of one of its
// topics. The membership follows topics that are created or deleted, and replicas that move.
import {
  type JoinedTopic,
  type JoinReply,
  type JoinRequest,
  QuorateError,
  replayPartition,
} from '@quorate/protocol'
import { hasWildcard, matches, s } from '@quorate/protocol/private'
import { Alarm } from '../base/alarm.ts'
import { RetryBackoff } from '../base/backoff.ts'
import { callApi } from '../cluster/calls.ts'
import type { ConsumedTopic, TopicSubscription } from './consumed-topic.ts'
import type { ConsumerSettings } from './consumer-settings.ts'
import { CreditPlan } from './credit-plan.ts'
import { groupLimits } from './group-limits.ts'
import { type MemberOwner, type TermFence, TopicMember } from './lease.ts'
import type { NodeSession } from './session.ts'
import type { SharedParts } from './shared-parts.ts'

export interface ConsumerParts extends SharedParts {
  /** The subscriptions of all consumers of the client. */
  readonly subscriptions: Set<TopicSubscription>
  topicOf(joined: JoinedTopic): ConsumedTopic
  sessionAt(address: string): NodeSession
}

export class GroupMembership {
  readonly members: Set<TopicMember<NodeSession>> = new Set()
  readonly credits: CreditPlan
  readonly mismatches: MismatchWarnings
  /** Ends the consumer with an error. */
  readonly fail: (error: QuorateError) => void
  /** When the consumer first joined the group, or undefined before that. */
  joinedMs: number | undefined
  readonly #parts: ConsumerParts
  readonly #settings: ConsumerSettings
  readonly #owner: MemberOwner
  readonly #joining: Joining
  /** The consumer's subscriptions, by topic id. */
  readonly #subscriptions = new Map<number, TopicSubscription>()
  #leavers: readonly TopicMember<NodeSession>[] = []

  constructor(
    parts: ConsumerParts,
    settings: ConsumerSettings,
    owner: MemberOwner,
    fail: (error: QuorateError) => void,
  ) {
    this.#parts = parts
    this.#settings = settings
    this.#owner = owner
    this.fail = fail
    this.credits = new CreditPlan(this.members, parts.budget)
    this.mismatches = new MismatchWarnings((text) =>
      parts.environment.warn?.('QUORATE_GROUP_CONFIG_MISMATCH', text),
    )
    this.#joining = new Joining(parts, settings, {
      joined: (topics) => this.#joined(topics),
      failed: fail,
    })
  }

  get joinedTopics(): JoinedTopic[] {
    return [...this.#subscriptions.values()].map(({ joined }) => joined)
  }

  get topics(): string[] {
    return this.joinedTopics.map(({ topic }) => topic)
  }

  /** What a member adds to its session request, so that nodes know which settings it uses. */
  get settingsReference(): { readonly settingsId?: number } {
    const { settingsId } = this.#joining
    return settingsId === undefined ? {} : { settingsId }
  }

  /**
   * Whether every reachable node has confirmed this consumer's latest membership change, such as joining or
   * leaving.
   */
  get isConfirmed(): boolean {
    if ([...this.#subscriptions.values()].some(({ members }) => members.size === 0)) return false
    return ![...this.members, ...this.#leavers].some((member) => member.session.awaits(member))
  }

  some(test: (member: TopicMember<NodeSession>) => boolean): boolean {
    for (const member of this.members) if (test(member)) return true
    return false
  }

  announce(): void {
    for (const member of this.members) member.session.announce(member)
  }

  refused({ topicId, topic }: JoinedTopic, error: QuorateError): void {
    const subscription = this.#subscriptions.get(topicId)
    if (subscription === undefined) return
    const isGone = error.code === 'QUORATE_UNKNOWN_TOPIC' || error.code === 'QUORATE_UNKNOWN_GROUP'
    if (isGone && hasWildcard(this.#settings.topic)) this.#unsubscribe(subscription, error.message)
    else {
      const detail = `${this.#settings.group} at ${topic}: ${error.detail ?? 'refused'}`
      this.fail(new QuorateError(error.code, detail))
    }
  }

  /**
   * Updates the set of nodes that may deliver replayed dead letters. A lagging node's list may be incomplete,
   * so an address is dropped only if the node at that address is unavailable or leaves itself out of its own
   * list.
   */
  further({ joined, session }: TopicMember, named: readonly string[]): void {
    const subscription = this.#subscriptions.get(joined.topicId)
    if (subscription === undefined) return
    const { replays, members } = subscription
    if (named.length + replays.addresses.length === 0) return
    const kept = replays.addresses.filter((address) => {
      return address !== session.address && members.get(address)?.session.trouble === undefined
    })
    replays.addresses = [...new Set([...kept, ...named])]
    this.#place(subscription)
  }

  leave(why: string): void {
    this.#joining.close()
    this.#leavers = [...this.members]
    for (const subscription of this.#subscriptions.values()) this.#unsubscribe(subscription, why)
  }

  #joined(topics: readonly JoinedTopic[]): void {
    const { subscriptions, environment } = this.#parts
    const added = topics.filter(({ topicId }) => !this.#subscriptions.has(topicId))
    if (subscriptions.size + added.length > groupLimits.members) {
      const bound = `one client can have at most ${groupLimits.members} consumers, counting each once per topic`
      this.fail(new QuorateError('QUORATE_OVERLOADED', `${this.#settings.topic}: ${bound}`))
      return
    }
    for (const joined of added) {
      const subscription: TopicSubscription = {
        joined,
        topic: this.#parts.topicOf(joined),
        members: new Map(),
        replays: { addresses: [], term: 0 },
        moved: () => this.#place(subscription),
        failed: (error) => this.refused(joined, error),
      }
      this.#subscriptions.set(joined.topicId, subscription)
      subscriptions.add(subscription)
      subscription.topic.subscriptions.add(subscription)
      this.#place(subscription)
    }
    this.joinedMs ??= environment.host.monotonicMs()
    this.#owner.wake()
  }

  #place(subscription: TopicSubscription): void {
    const { joined, topic, members, replays } = subscription
    const addresses = new Set([...topic.addresses, ...replays.addresses])
    for (const [address, member] of members) {
      if (addresses.has(address) || member.inFlight + member.unanswered > 0) continue
      members.delete(address)
      this.#remove(member)
    }
    for (const address of addresses) {
      if (members.has(address)) continue
      const session = this.#parts.sessionAt(address)
      const terms = termsOf(subscription)
      const member = new TopicMember(this.#owner, joined, terms, session, session.nextMember())
      members.set(address, member)
      this.members.add(member)
      this.credits.add(member)
      session.add(member)
      this.#owner.wake()
    }
  }

  #unsubscribe(subscription: TopicSubscription, why: string): void {
    this.#subscriptions.delete(subscription.joined.topicId)
    this.#parts.subscriptions.delete(subscription)
    subscription.topic.subscriptions.delete(subscription)
    for (const member of subscription.members.values()) {
      member.loseAll(why)
      this.#remove(member)
    }
  }

  #remove(member: TopicMember<NodeSession>): void {
    this.members.delete(member)
    this.credits.remove(member)
    this.mismatches.set(member, undefined)
    member.session.remove(member)
    this.#owner.wake()
  }
}

/**
 * Returns the object that checks whether a record was leased in the current Raft term. The terms of the
 * topic's partitions are shared by all groups. Replayed dead letters come from the group's own dead-letter
 * queue, so their term is tracked per subscription.
 */
function termsOf({ topic, members, replays }: TopicSubscription): TermFence {
  return {
    admit: (partition, term) => {
      if (partition !== replayPartition) return topic.admit(partition, term)
      if (term <= replays.term) return term === replays.term
      replays.term = term
      for (const member of members.values()) member.loseBefore(partition, term)
      return true
    },
  }
}

interface JoiningListener {
  joined(topics: readonly JoinedTopic[]): void
  failed(error: QuorateError): void
}

/** Joining fails after this many replies from nodes that do not support groups. */
const oldAnswersMax = 6

/**
 * Registers the consumer's group, retrying until the cluster answers. For a pattern, it asks again
 * periodically which topics match.
 */
class Joining {
  /** The id that the cluster gave to this consumer's requested settings. It is undefined with older clusters. */
  settingsId: number | undefined
  readonly #parts: SharedParts
  readonly #settings: ConsumerSettings
  readonly #listener: JoiningListener
  readonly #alarm: Alarm
  readonly #backoff: RetryBackoff
  #giveUp = (): void => {}
  #isJoined = false
  /** True if the group was removed and registered again without this consumer's settings. */
  #isForgotten = false
  #hasWarned = false
  #oldAnswers = 0

  constructor(parts: SharedParts, settings: ConsumerSettings, listener: JoiningListener) {
    const { host, random, limits } = parts.environment
    this.#parts = parts
    this.#settings = settings
    this.#listener = listener
    this.#alarm = new Alarm(host, () => this.#ask())
    this.#backoff = new RetryBackoff(random, 'client/join', limits.retryMs)
    this.#ask()
  }

  close(): void {
    this.#giveUp()
    this.#alarm.clear()
  }

  #ask(): void {
    const { limits } = this.#parts.environment
    const { group, topic, from, orderBy, retry, rate, filter, marks } = this.#settings
    const keepsSettings = this.#settings.keepsSettings || (this.#isJoined && !this.#isForgotten)
    const body: JoinRequest = {
      topic,
      orderBy,
      retry,
      ...(rate === undefined ? {} : { rate }),
      ...(filter === undefined ? {} : { filter }),
      ...(marks ? { marks } : {}),
      // A topic that first matches the pattern after the consumer has joined is new, so consume it from its
      // beginning.
      ...(this.#isJoined ? { from: 'earliest' } : { from }),
      ...(keepsSettings && { keepSettings: true }),
      reversible: true,
    }
    const deadlineMs = this.#hasWarned ? limits.streamStartMs : groupLimits.joinWarningMs
    const request = { verb: 'join', group, body } as const
    this.#giveUp = callApi(this.#parts.calls, request, deadlineMs, (error, reply) => {
      if (error !== undefined) this.#refused(error)
      else if (matches(usableJoinReply, reply)) this.#joined(reply)
      else this.#listener.failed(new QuorateError('QUORATE_INTERNAL', 'unreadable answer to join'))
    })
  }

  #joined({ topics, settingsId, forgotten }: JoinReply): void {
    const { group, marks } = this.#settings
    if (marks && topics.some(({ markScope }) => typeof markScope !== 'string')) {
      const detail = `group ${group}: the nodes do not support consumers with a store yet; upgrade all of them`
      this.#listener.failed(new QuorateError('QUORATE_UNSUPPORTED', detail))
      return
    }
    this.#isJoined = true
    if (Number.isSafeInteger(settingsId)) this.settingsId = settingsId
    this.#isForgotten = forgotten === true && this.settingsId !== undefined
    if (hasWildcard(this.#settings.topic))
      this.#askAfter(this.#isForgotten ? 0 : groupLimits.patternEveryMs)
    this.#listener.joined(topics)
  }

  #refused(error: QuorateError): void {
    const { group, topic } = this.#settings
    // A topic that matches the pattern may be deleted while the group is being registered.
    const isRace = error.code === 'QUORATE_UNKNOWN_TOPIC' && hasWildcard(this.#settings.topic)
    if (error.code === 'QUORATE_UNKNOWN_SUBJECT') this.#oldAnswers += 1
    else if (!error.retriable && !isRace) {
      this.#listener.failed(error)
      return
    }
    if (this.#oldAnswers >= oldAnswersMax && !this.#isJoined) {
      const detail = `group ${group}: the nodes do not support consumer groups yet; upgrade all of them`
      this.#listener.failed(new QuorateError('QUORATE_UNSUPPORTED', detail, { cause: error }))
      return
    }
    if (error.retriable && !this.#hasWarned) {
      this.#hasWarned = true
      this.#parts.environment.warn?.(
        error.code,
        `${group} is waiting to join ${topic}: ${error.message}`,
      )
    }
    this.#askAfter(this.#backoff.next())
  }

  #askAfter(pauseMs: number): void {
    this.#alarm.at(this.#parts.environment.host.monotonicMs() + pauseMs)
  }
}

/** The fields that the client relies on. The operation's own schema would refuse group settings of a newer version. */
const usableJoinReply = s.inline({
  topics: s.list(
    s.inline({ topic: s.text, topicId: s.count, groupId: s.count, revision: s.count }),
  ),
})

/**
 * Warns once when the members of a group start to disagree on its settings. Every node describes the mismatch
 * in each session reply, and for each topic of a pattern. The same description causes a new warning only
 * after all nodes have stopped sending it.
 */
class MismatchWarnings {
  readonly #warn: (text: string) => void
  readonly #textOf = new Map<TopicMember, string>()
  /** How many members currently report each mismatch description. Invariant: no count is 0. */
  readonly #counts = new Map<string, number>()

  constructor(warn: (text: string) => void) {
    this.#warn = warn
  }

  /** Records the latest settings mismatch that the member's node has reported. Undefined means that there is none. */
  set(member: TopicMember, text: string | undefined): void {
    const old = this.#textOf.get(member)
    if (old === text) return
    if (old !== undefined) {
      const left = this.#counts.get(old)! - 1
      if (left === 0) this.#counts.delete(old)
      else this.#counts.set(old, left)
      this.#textOf.delete(member)
    }
    if (text === undefined) return
    const count = this.#counts.get(text) ?? 0
    this.#counts.set(text, count + 1)
    this.#textOf.set(member, text)
    if (count === 0) this.#warn(text)
  }
}
