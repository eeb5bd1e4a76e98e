// Resolves one half message that its sender did not decide promptly. It runs at the partition's
// leader, chooses a member to ask, logs each check before sending it, and turns the answer into a
// decision.

import {
  type Check,
  type CheckAnswer,
  type Chunks,
  checkLimits,
  chunksOf,
  type HalfName,
  type HalfOwner,
  keptError,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import type { LedHolds } from '../held/node-holds.ts'
import type { Checks, Hold } from '../parts/held-change.ts'
import type { Askable, ProducerMember, ProducerMembers } from './producer-members.ts'

/** All times here are on the clock of `members.nowMs`. */
export interface WatchDependencies {
  readonly held: LedHolds
  readonly members: ProducerMembers
  readonly shard: string
  readonly topic: string
  readonly partition: number
  readonly ledSinceMs: number
  readonly event: TellEvent
}

/** One attempt to get an answer from a member. */
interface Asking {
  readonly member: ProducerMember
  readonly byPerson: boolean
  /** The number of the attempt, or 0 while the check is queued at the member. */
  attempt: number
  untilMs: number
}

const nobody = 'no member of the producer group can be asked'
const rollbackRefused =
  "check answered 'rollback', but only an operator can roll back a half message that was restored from a backup"
const noBytes = chunksOf(new Uint8Array(0))
const showPauseMs = 5000

export class WatchedHalf implements Askable {
  readonly name: HalfName
  readonly topic: string
  readonly owner: HalfOwner
  /** Whether the sender has reported that it will not decide this half message. */
  isLeft = false
  readonly #dependencies: WatchDependencies
  readonly #seenMs: number
  /** When the last check began or, before the first check, when the message was held. */
  #checkedMs: number
  #showMs = 0
  #asking: Asking | undefined
  /** The number of this half message's log writes that are not committed yet. */
  #writes = 0
  #ended = false

  constructor(dependencies: WatchDependencies, hold: Hold, owner: HalfOwner) {
    this.#dependencies = dependencies
    this.name = { shard: dependencies.shard, id: hold.id }
    this.topic = dependencies.topic
    this.owner = owner
    this.#seenMs = dependencies.members.nowMs()
    const ageMs = this.#logTimeMs() - Math.max(hold.startedMs, hold.checks.timeMs)
    this.#checkedMs = this.#seenMs - Math.max(ageMs, 0)
  }

  get isBusy(): boolean {
    return this.#asking !== undefined || this.#writes > 0
  }

  /** Sends a check or gives up, if either is due. Returns false if nothing can happen until a member joins. */
  tick(hold: Hold, nowMs: number): boolean {
    if (nowMs >= (this.#asking?.untilMs ?? Number.POSITIVE_INFINITY)) {
      this.fail('the member that was asked gave no answer')
    }
    if (this.isBusy) return true
    const sender = this.#sender(nowMs)
    if (sender === 'awaited') return true
    if (sender !== 'gone' && !this.isLeft) {
      if (nowMs < this.#showMs) return true
      this.#showMs = nowMs + Math.min(nowMs - this.#seenMs, showPauseMs)
      sender.show(this)
      return true
    }
    const member = this.#choose(hold, nowMs, isExhausted(hold.checks))
    const step = nextStep(hold.checks, nowMs - this.#checkedMs, member !== undefined)
    if (step === 'ask')
      this.#ask(required(member, 'a check is due only if a member can be asked'), false)
    if (step === 'give-up') this.#giveUp(hold.checks, member === undefined)
    return step !== 'rest'
  }

  /** Reopens an unanswered message at an operator's request, and sends a check now if a member can be asked. */
  askNow(): void {
    const hold = this.#undecided()
    if (hold === undefined || this.#asking?.byPerson) return
    this.#endAsking()
    const nowMs = this.#dependencies.members.nowMs()
    const member = this.#choose(hold, nowMs, false)
    this.#checkedMs = nowMs
    if (member !== undefined) this.#ask(member, true)
    else this.#store({ timeMs: this.#logTimeMs(), unanswered: false, lastError: nobody })
  }

  prepare(ready: (check: Check) => void): void {
    const asking = required(this.#asking, 'a member was chosen for the check')
    if (!this.confirm()) return
    const { members, topic, partition } = this.#dependencies
    const { checks } = required(this.#undecided(), 'a confirmed half message is undecided')
    const attempt = checks.count + 1
    this.#checkedMs = members.nowMs()
    asking.attempt = attempt
    asking.untilMs = this.#checkedMs + checkLimits.answerMs + checkLimits.pollMs
    const read = (batch: Chunks | undefined): void => {
      if (this.#asking !== asking) return
      if (batch === undefined) this.fail('its record cannot be read')
      else ready({ ...this.name, topic, partition, attempt, batch })
    }
    const unanswered = isExhausted(checks) && !asking.byPerson
    this.#store({ count: attempt, timeMs: this.#logTimeMs(), unanswered }, (isStored) => {
      if (this.#asking !== asking) return
      const place = this.#undecided()?.places[0]
      if (!isStored) this.#endAsking()
      else if (asking.member.topic === undefined) read(noBytes)
      else if (place === undefined) read(undefined)
      else this.#dependencies.held.read(place, read)
    })
  }

  confirm(): boolean {
    const sender = this.#dependencies.members.living(this.owner, this.topic)
    const isRight = sender === undefined || sender === this.#asking?.member
    const isAllowed = this.#asking?.member.mayProduce(this.topic) !== false
    if (isRight && isAllowed && this.#undecided() !== undefined) return true
    this.#endAsking()
    return false
  }

  fail(lastError: string): void {
    const wasAsked = (this.#asking?.attempt ?? 0) > 0
    this.#endAsking()
    if (wasAsked && lastError !== this.#undecided()?.checks.lastError) this.#store({ lastError })
  }

  /**
   * Applies a member's answer to a check. Even a late commit or rollback counts, because the producer's
   * decision is final.
   */
  answered({ id, attempt, decision, error }: CheckAnswer): void {
    const { held, members, event, topic, partition } = this.#dependencies
    if (decision === 'unknown') {
      if (attempt === this.#asking?.attempt)
        this.fail(keptError(error ?? "check answered 'unknown'"))
      return
    }
    this.#endAsking()
    const hold = this.#undecided()
    if (hold === undefined) return
    if (decision === 'rollback' && hold.restored) {
      this.#giveUp({ ...hold.checks, lastError: rollbackRefused }, false)
      return
    }
    this.#writes += 1
    held.transact([{ kind: decision === 'commit' ? 'release' : 'drop', id }], ([result]) => {
      this.#writes -= 1
      if (result === 'open') this.#store({ lastError: 'not all of its records have arrived' })
      const commits = result === 'committed' || result === 'releasing'
      if (decision === 'commit' ? !commits : result !== 'aborted') return
      members.counts[decision] += 1
      const { producerGroup } = this.owner
      event('transaction.answered', { id, topic, partition, producerGroup, decision })
    })
  }

  /** Stops watching, because the half message is decided or leadership has ended. */
  end(): void {
    this.#ended = true
    this.#endAsking()
  }

  #sender(nowMs: number): ProducerMember | 'awaited' | 'gone' {
    const { members, ledSinceMs } = this.#dependencies
    const sender = members.living(this.owner, this.topic)
    if (sender !== undefined) return sender
    const untilMs = members.hasEnded(this.owner)
      ? ledSinceMs + limits.sessionClosedMs
      : this.#seenMs + limits.senderAwaitedMs
    return nowMs < untilMs ? 'awaited' : 'gone'
  }

  /**
   * Chooses the member to ask, which is the sender while it is alive. Once the sender is gone, checks rotate
   * among the other members, in case one of them cannot answer. With `onlyNew`, only a member that has joined
   * since the last check is chosen.
   */
  #choose({ order, checks }: Hold, nowMs: number, onlyNew: boolean): ProducerMember | undefined {
    const { members, topic } = this.#dependencies
    const sender = this.#sender(nowMs)
    if (sender === 'awaited') return undefined
    const all = sender === 'gone' ? members.answering(this.owner.producerGroup, topic) : [sender]
    if (!onlyNew) return all[(order + checks.count) % all.length]
    const newest = all.at(-1)
    return newest !== undefined && newest.joinedMs > this.#checkedMs ? newest : undefined
  }

  #ask(member: ProducerMember, byPerson: boolean): void {
    this.#asking = { member, byPerson, attempt: 0, untilMs: Number.POSITIVE_INFINITY }
    member.ask(this, byPerson)
  }

  #endAsking(): void {
    this.#asking?.member.forget(this)
    this.#asking = undefined
  }

  #giveUp(checks: Checks, isAlone: boolean): void {
    const { event, topic, partition } = this.#dependencies
    const lastError = isAlone ? checks.lastError || nobody : checks.lastError
    const about = { id: this.name.id, topic, partition, producerGroup: this.owner.producerGroup }
    this.#store({ unanswered: true, lastError }, (isStored) => {
      if (isStored) event('transaction.unanswered', { ...about, checks: checks.count, lastError })
    })
  }

  #store(change: Partial<Checks>, done?: (isStored: boolean) => void): void {
    const hold = this.#undecided()
    if (hold === undefined) return
    this.#writes += 1
    const checks = { ...hold.checks, ...change }
    this.#dependencies.held.transact([{ kind: 'check', id: hold.id, checks }], ([result]) => {
      this.#writes -= 1
      done?.(result === 'open')
    })
  }

  /** Returns the hold if it is still undecided at the end of the log. */
  #undecided(): Hold | undefined {
    const hold = this.#ended ? undefined : this.#dependencies.held.hold(this.name.id)
    return hold?.committed === false ? hold : undefined
  }

  #logTimeMs(): number {
    return this.#dependencies.held.leadership.host.logTimeMs()
  }
}

/** What to do next about a half message. `rest` means that nothing happens until a member joins. */
type CheckStep = 'ask' | 'wait' | 'give-up' | 'rest'

const firstPauseMs = 1000

/**
 * Decides what to do about a half message. `sinceMs` is the time since its last check, or since it was
 * held.
 */
function nextStep({ count, unanswered }: Checks, sinceMs: number, hasMember: boolean): CheckStep {
  if (!hasMember) {
    if (unanswered) return 'rest'
    return sinceMs < limits.checkAbsenceMs ? 'wait' : 'give-up'
  }
  if (count === 0) return 'ask'
  if (sinceMs < Math.min(firstPauseMs * 2 ** (count - 1), limits.checkPauseMs)) return 'wait'
  // If an operator reopens the half message, it gets another `checksMax` checks.
  return !unanswered && count % limits.checksMax === 0 ? 'give-up' : 'ask'
}

/**
 * Returns whether all checks are used up, or have given an answer that only an operator may act on. The half message
 * then stays unanswered, and only members that join later are asked, because they may include a bug fix.
 */
function isExhausted({ count, unanswered, lastError }: Checks): boolean {
  return unanswered && (count >= limits.checksMax || lastError === rollbackRefused)
}
