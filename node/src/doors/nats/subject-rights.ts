// Decides on which core NATS subjects one client may publish and subscribe. Besides its grants, every client
// may listen on its own inboxes and answer the requests that it has received, so that request and reply work
// without a grant on `_INBOX.>`, which would expose the replies to everybody else.

import type { Guard } from '../../access/guard.ts'
import { covers, isOwnInbox } from '../../access/rights.ts'
import type { AccessTable } from '../../access/table.ts'
import type { Caller } from '../../api/caller.ts'

export const inboxPrefix = '_INBOX.'

/** How long a client may answer a request that it has received. */
const replyWindowMs = 120_000
/** A client may answer at least this many of the latest requests that it has received. */
const repliesMax = 10_000
const rememberedMax = 256

export class SubjectRights {
  readonly #guard: Guard
  readonly #caller: Caller
  readonly #nowMs: () => number
  /** The reply subjects that the client has received, each with the time until which it may publish there. */
  #replies = new Map<string, number>()
  /** The previous `#replies`. Replacing a full map is cheaper than removing its oldest entry for each message. */
  #olderReplies = new Map<string, number>()
  /** The time from which all entries of `#olderReplies` have expired. */
  #olderExpireMs = 0
  /** Some of the subjects that the client's grants in `#table` let it publish to. */
  readonly #granted = new Set<string>()
  #table: AccessTable | undefined

  constructor(guard: Guard, caller: Caller, nowMs: () => number) {
    this.#guard = guard
    this.#caller = caller
    this.#nowMs = nowMs
  }

  /** True if a missing right refuses what this client does. Otherwise it is at most audited. */
  get areEnforced(): boolean {
    return this.#guard.enforcesRights(this.#caller)
  }

  get repliesRemembered(): number {
    return this.#replies.size + this.#olderReplies.size
  }

  mayPublish(subject: string): boolean {
    if (!this.#guard.auditsRights(this.#caller)) return true
    const untilMs = this.#replies.get(subject) ?? this.#olderReplies.get(subject)
    return (untilMs !== undefined && this.#nowMs() < untilMs) || this.#isGranted(subject)
  }

  /**
   * Returns true if the client may ask for a reply on `subject`. The responder is then allowed to publish there, so a
   * free choice would let the client publish anywhere through it.
   */
  mayAskForReply(subject: string): boolean {
    if (!this.#guard.auditsRights(this.#caller) || subject.startsWith(inboxPrefix)) return true
    if (!subject.startsWith('$')) return this.#isGranted(subject)
    const missing = `the right to ask for a reply on subject ${subject}`
    return this.#guard.refuse(this.#caller, 'PUB', missing) === undefined
  }

  maySubscribe(pattern: string): boolean {
    return (
      isOwnInbox(pattern) ||
      this.#guard.check(this.#caller, 'SUB', { right: 'subscribe', on: pattern }) === undefined
    )
  }

  /** Returns true if the client has the right to subscribe, whether or not that is enforced. Nothing is audited. */
  holdsSubscription(pattern: string): boolean {
    return isOwnInbox(pattern) || this.#guard.has(this.#caller, { right: 'subscribe', on: pattern })
  }

  /**
   * Returns true if a subscription to `pattern` receives messages to inboxes. A wide subscription does so only if
   * both it and a grant name inboxes explicitly, so `>` never shows other clients' replies, even to an administrator.
   */
  hearsInboxes(pattern: string): boolean {
    if (!this.areEnforced || isOwnInbox(pattern)) return true
    const grants = this.#guard.userOf(this.#caller)?.grants ?? []
    return grants.some(
      (grant) =>
        grant.right === 'subscribe' && grant.on.startsWith(inboxPrefix) && covers(grant, pattern),
    )
  }

  /** Records that the client has received a message with this reply subject. */
  received(reply: string): void {
    if (!this.#guard.auditsRights(this.#caller)) return
    const nowMs = this.#nowMs()
    if (this.#replies.size >= repliesMax || nowMs >= this.#olderExpireMs) {
      this.#olderExpireMs = nowMs + replyWindowMs
      this.#olderReplies = this.#replies
      this.#replies = new Map()
    }
    this.#replies.set(reply, nowMs + replyWindowMs)
  }

  #isGranted(subject: string): boolean {
    const { table } = this.#guard.current
    if (table !== this.#table || this.#granted.size >= rememberedMax) this.#granted.clear()
    this.#table = table
    if (this.#granted.has(subject)) return true
    const permission = { right: 'publish', on: subject } as const
    if (!this.#guard.has(this.#caller, permission)) {
      return this.#guard.check(this.#caller, 'PUB', permission) === undefined
    }
    this.#granted.add(subject)
    return true
  }
}
