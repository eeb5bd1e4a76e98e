// Tracks the members of producer groups that poll this node for checks. Members that have ended are
// remembered for a while, so that no half message waits for a sender that is known to be gone.
// watched-half.ts assigns checks to the members.

import {
  type Check,
  type ChecksReply,
  type ChecksRequest,
  checkLimits,
  type HalfName,
  type HalfOwner,
  maxBatchBytes,
  QuorateError,
} from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { limits } from '../../limits/limits.ts'
import { oldestKey } from '../../observe/invariants.ts'
import type { TellEvent } from '../../replication/replica-events.ts'

interface MembersDependencies extends Omit<MemberDependencies, 'counts' | 'mayProduce'> {
  readonly event: TellEvent
  /** Called when a member has joined or ended. */
  changed(): void
}

export class ProducerMembers {
  /** Counts the checks that were sent, and the half messages that answers have decided. */
  readonly counts = { sent: 0, commit: 0, rollback: 0 }
  readonly nowMs: () => number
  readonly #dependencies: MembersDependencies
  /** The live members by name, in the order in which they joined. */
  readonly #living = new Map<string, ProducerMember>()
  /** The last sequence number of each member that has ended, oldest first. */
  readonly #ended = new Map<string, number>()
  /** Caches the results of `answering` until the next tick, or until a member joins or leaves. */
  readonly #answering = new Map<string, readonly ProducerMember[]>()

  constructor(dependencies: MembersDependencies) {
    this.#dependencies = dependencies
    this.nowMs = dependencies.nowMs
  }

  get size(): number {
    return this.#living.size
  }

  /** Returns the sender of a half message, if it is alive and may still produce to the half message's topic. */
  living({ producerGroup, sender }: HalfOwner, topic: string): ProducerMember | undefined {
    const member = this.#living.get(sender)
    return member?.producerGroup === producerGroup && member.mayProduce(topic) ? member : undefined
  }

  /** Returns the current connection of a live member. */
  callerOf(name: string): Caller | undefined {
    return this.#living.get(name)?.caller
  }

  hasEnded({ sender }: HalfOwner): boolean {
    return this.#ended.has(sender)
  }

  /** Returns the members that can answer checks for this topic, oldest first. */
  answering(producerGroup: string, topic: string): readonly ProducerMember[] {
    const key = `${producerGroup} ${topic}`
    const fits = (member: ProducerMember): boolean =>
      member.producerGroup === producerGroup &&
      (member.topic ?? topic) === topic &&
      member.mayProduce(topic)
    const members = this.#answering.get(key) ?? [...this.#living.values()].filter(fits)
    this.#answering.set(key, members)
    return members
  }

  /** Handles a poll. Throws QUORATE_OVERLOADED if the node has no room for another member. */
  poll(request: ChecksRequest, caller: Caller, mayProduce: MayProduce, done: Polled): void {
    const { member: name, sequence, goodbye } = request
    const known = this.#living.get(name)
    const isLate = sequence <= (known?.sequence ?? this.#ended.get(name) ?? -1)
    if (goodbye && !isLate) this.#end(name, sequence)
    if (goodbye || isLate) done(nothingAsked)
    else (known ?? this.#join(request, caller, mayProduce)).poll(sequence, caller, done)
  }

  tick(nowMs: number): void {
    this.#answering.clear()
    for (const [name, member] of this.#living) {
      const reason = member.tick(nowMs)
      if (reason === undefined) continue
      this.#dependencies.event('producer.member-ended', {
        producerGroup: member.producerGroup,
        reason,
      })
      this.#end(name, member.sequence)
    }
  }

  endPolls(): void {
    for (const member of this.#living.values()) member.endPoll()
  }

  #join(request: ChecksRequest, caller: Caller, mayProduce: MayProduce): ProducerMember {
    if (this.size >= limits.producerMembersMax) {
      throw new QuorateError(
        'QUORATE_OVERLOADED',
        `the node has reached its limit of ${this.size} producer group members`,
      )
    }
    const member = new ProducerMember(
      { ...this.#dependencies, counts: this.counts, mayProduce },
      request,
      caller,
    )
    this.#ended.delete(request.member)
    this.#living.set(request.member, member)
    this.#changed()
    return member
  }

  #end(name: string, sequence: number): void {
    this.#living.get(name)?.end()
    this.#living.delete(name)
    this.#ended.set(name, sequence)
    if (this.#ended.size > limits.producerMembersMax) this.#ended.delete(oldestKey(this.#ended))
    this.#changed()
  }

  #changed(): void {
    this.#answering.clear()
    this.#dependencies.changed()
  }
}

/** A half message, as seen by the member that is asked about it. */
export interface Askable {
  readonly name: HalfName
  readonly topic: string
  /** Writes the check to the log. Then it calls `ready`, or the member's `forget` if the check cannot be sent. */
  prepare(ready: (check: Check) => void): void
  /** Returns whether the check should still go to this member. If not, it also calls the member's `forget`. */
  confirm(): boolean
  /** Fails the check because no answer will come, and removes it from the member with `forget`. */
  fail(why: string): void
}

export type Polled = (asked: Omit<ChecksReply, 'nodes'>) => void

/** Says whether a connection may produce to a topic at the moment, and so learn of its half messages. */
export type MayProduce = (caller: Caller, topic: string) => boolean

interface MemberDependencies {
  readonly mayProduce: MayProduce
  readonly counts: { sent: number }
  nowMs(): number
  soon(run: () => void): void
}

const nothingAsked: Parameters<Polled>[0] = { open: [], checks: [] }

/**
 * One member of a producer group, with its open poll, its pending checks and its liveness. An automatic check
 * is prepared only while the member is polling and has capacity, so that a stalled member does not use up
 * attempts. A check that an operator requests is prepared at once.
 */
export class ProducerMember {
  readonly producerGroup: string
  readonly topic: string | undefined
  readonly joinedMs: number
  /** The sequence number of the member's latest request. */
  sequence = 0
  readonly #dependencies: MemberDependencies
  readonly #shown = new Set<Askable>()
  readonly #waiting = new Set<Askable>()
  /** The checks in flight, from `prepare` until their answer. */
  readonly #begun = new Set<Askable>()
  /** The checks in flight that are ready to be sent with the next reply. */
  readonly #ready = new Map<Askable, Check>()
  #caller: Caller
  #poll: Polled | undefined
  #heardMs = 0
  #closedMs: number | undefined
  #isWoken = false

  constructor(dependencies: MemberDependencies, request: ChecksRequest, caller: Caller) {
    this.#dependencies = dependencies
    this.#caller = caller
    this.producerGroup = request.producerGroup
    this.topic = request.topic
    this.joinedMs = dependencies.nowMs()
  }

  get caller(): Caller {
    return this.#caller
  }

  mayProduce(topic: string): boolean {
    return this.#dependencies.mayProduce(this.#caller, topic)
  }

  poll(sequence: number, caller: Caller, done: Polled): void {
    this.endPoll()
    if (caller !== this.#caller) {
      for (const half of this.#begun) half.fail('the member that was asked lost its connection')
    }
    this.sequence = sequence
    this.#caller = caller
    this.#poll = done
    this.#heardMs = this.#dependencies.nowMs()
    this.#closedMs = undefined
    this.#wake()
  }

  /**
   * Lists an undecided half message in the next reply to its sender, so that the sender can report whether it
   * has abandoned the message.
   */
  show(half: Askable): void {
    this.#shown.add(half)
    this.#wake()
  }

  ask(half: Askable, atOnce: boolean): void {
    if (atOnce) this.#begin(half)
    else this.#waiting.add(half)
    this.#wake()
  }

  forget(half: Askable): void {
    this.#waiting.delete(half)
    this.#begun.delete(half)
    this.#ready.delete(half)
    this.#wake()
  }

  /** Returns the reason why the member is gone, or undefined while it is alive. */
  tick(nowMs: number): 'closed' | 'silent' | undefined {
    if (this.#caller.closed) this.#closedMs ??= nowMs
    if (nowMs - this.#heardMs >= checkLimits.pollMs) this.endPoll()
    if (nowMs - (this.#closedMs ?? nowMs) >= limits.sessionClosedMs) return 'closed'
    return nowMs - this.#heardMs >= limits.sessionSilenceMs ? 'silent' : undefined
  }

  endPoll(asked = nothingAsked): void {
    const done = this.#poll
    this.#poll = undefined
    done?.(asked)
  }

  end(): void {
    this.endPoll()
    for (const half of [...this.#waiting, ...this.#begun])
      half.fail('the member that was asked is gone')
  }

  #wake(): void {
    if (this.#isWoken || this.#shown.size + this.#waiting.size + this.#ready.size === 0) return
    this.#isWoken = true
    this.#dependencies.soon(() => {
      this.#isWoken = false
      if (this.#poll !== undefined && !this.#caller.closed) this.#serve()
    })
  }

  #serve(): void {
    for (const half of this.#waiting) {
      if (this.#begun.size >= limits.checksInFlightMax) break
      this.#waiting.delete(half)
      this.#begin(half)
    }
    const checks = this.#takeChecks()
    const open: HalfName[] = []
    for (const half of this.#shown) {
      this.#shown.delete(half)
      if (this.mayProduce(half.topic) && open.push(half.name) === checkLimits.names) break
    }
    this.#dependencies.counts.sent += checks.length
    if (open.length + checks.length > 0) this.endPoll({ open, checks })
  }

  #begin(half: Askable): void {
    this.#begun.add(half)
    half.prepare((check) => {
      this.#ready.set(half, check)
      this.#wake()
    })
  }

  #takeChecks(): Check[] {
    const checks: Check[] = []
    let bytes = 0
    for (const [half, check] of this.#ready) {
      if (!half.confirm()) continue
      bytes += check.batch.byteLength
      // A large record is sent alone.
      const isTooLarge = checks.length > 0 && bytes > maxBatchBytes
      if (isTooLarge || checks.length === limits.checksInFlightMax) break
      this.#ready.delete(half)
      checks.push(check)
    }
    return checks
  }
}
