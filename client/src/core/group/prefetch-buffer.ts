// The prefetch buffer holds the records that one consumer has received from all nodes, and decides which one
// starts next. The leased records of one key form a run, and are started and settled in order. A record
// leaves the buffer only when it is settled or given back, or when its node has ended the lease.
import { QuorateError, type TakenRecord } from '@quorate/protocol'
import { Queue } from '../base/queue.ts'
import type { ConsumerSettings } from './consumer-settings.ts'
import { groupLimits } from './group-limits.ts'
import { Lease, LeaseRun, type TopicMember, type Verdict, type Work } from './lease.ts'

type Abort = (lease: Lease, reason: Error) => void

export class PrefetchBuffer {
  /** The number of records that have not been passed to a handler yet. */
  waiting = 0
  /**
   * A record whose earlier attempt may have crashed a process, so it must be handled alone. While this field
   * is set, all other arriving records are given back.
   */
  isolated: Lease | undefined
  /**
   * Whether the last handler call got a record that had to be handled outside a batch, such as a retry. More
   * such records usually follow, so the consumer prefetches fewer records.
   */
  goesSingly = false
  readonly #settings: ConsumerSettings
  readonly #stragglers: Stragglers
  readonly #abort: Abort
  /**
   * The keys whose next record can start. `#fresh` has the keys that are new to this consumer, and
   * `#continued` those that it is already handling. Entries that have no records left are skipped.
   */
  readonly #fresh = new Queue<LeaseRun>()
  readonly #continued = new Queue<LeaseRun>()
  /**
   * The keys whose records cannot start because an aborted handler (a straggler) is still
   * working on the same key.
   */
  readonly #parked = new Set<LeaseRun>()
  #starts = 0
  /** When a record from `#fresh` was last started. */
  #freshMs = 0

  constructor(settings: ConsumerSettings, stragglers: Stragglers, abort: Abort) {
    this.#settings = settings
    this.#stragglers = stragglers
    this.#abort = abort
  }

  /** The number of records that cannot start until an aborted handler for the same key has ended. */
  get parked(): number {
    let count = 0
    for (const run of this.#parked) {
      for (let lease = run.first; lease !== undefined; lease = lease.next) count += 1
    }
    return count
  }

  add(member: TopicMember, taken: TakenRecord, isWanted: boolean, nowMs: number): void {
    const runs = member.runsOf(taken.partition)
    const isOrdered = taken.keyHash !== undefined
    const known = isOrdered ? runs.byToken.get(taken.token) : undefined
    if (known?.isEnded) return
    const run = known ?? new LeaseRun(member, runs)
    const lease = new Lease(run, taken, nowMs)
    if (isOrdered && known === undefined) runs.byToken.set(taken.token, run)
    if (run.last === undefined) runs.all.add(run)
    else run.last.next = lease
    run.last = lease
    run.first ??= lease
    run.unstarted ??= lease
    member.inFlight += 1
    member.bytesInFlight += taken.byteLength
    member.waiting += 1
    this.waiting += 1
    if (!isWanted || this.isolated !== undefined) this.giveBack(lease)
    else if (taken.isolated) this.isolated = lease
    else if (known === undefined) this.#enqueue(lease)
  }

  /** Starts and returns the records for the next handler call. */
  next(nowMs: number): Lease[] | undefined {
    const { batch, orderBy } = this.#settings
    let leases: Lease[] | undefined
    for (let queue = this.#nextQueue(nowMs); queue !== undefined; queue = this.#nextQueue(nowMs)) {
      const run = queue.peek()!
      const isAlone = batch === 1 || goesAlone(run.first!)
      if (isAlone && leases !== undefined) break
      queue.take()
      if (queue === this.#fresh) this.#freshMs = nowMs
      this.goesSingly = isAlone
      if (isAlone) return [this.#start(run)]
      leases ??= []
      do leases.push(this.#start(run))
      while (orderBy === 'partition' && run.unstarted !== undefined && leases.length < batch)
      if (leases.length === batch) break
    }
    return leases
  }

  nextIsolated(): Lease[] | undefined {
    const lease = this.isolated
    if (lease?.state !== 'waiting' || this.#stragglers.holds(lease)) return undefined
    return [this.#start(lease.run)]
  }

  /**
   * Records the verdict (ack or failure) for a record whose handler has started. The verdict is sent to the
   * node once all earlier records with the same key have a verdict too.
   */
  decide(lease: Lease, { kind, afterMs, error }: Verdict): void {
    const { run } = lease
    lease.state = 'decided'
    lease.kind = kind
    if (kind !== 'ack') {
      lease.afterMs = afterMs
      lease.error = error
      this.#endBehind(lease)
    }
    if (run.first === lease) this.#moveOn(lease)
  }

  /** Removes a record that a transaction has acknowledged. It must be the oldest unsettled record of its key. */
  committed(lease: Lease): void {
    lease.state = 'decided'
    lease.kind = 'ack'
    lease.run.first = lease.next
    this.#release(lease)
    this.#moveOn(lease)
    lease.done?.(true)
  }

  #moveOn(lease: Lease): void {
    const { run } = lease
    for (let { first } = run; first?.state === 'decided'; first = run.first) {
      run.first = first.next
      this.#release(first)
      run.member.session.settle(first)
    }
    if (run.first === undefined) this.#forget(lease)
    else if (run.first === run.unstarted) this.#continued.push(run)
  }

  /** Gives a record back to its node, together with all later records with the same key. */
  giveBack(lease: Lease, why = 'it was given back'): void {
    this.#cut(lease, why)
    lease.kind = 'give-back'
    lease.run.member.session.settle(lease)
  }

  /**
   * Gives back the member's records that have been waiting since `sinceMs` or earlier, except the `isolated`
   * record and those whose key is in `#parked`. Returns true if it gave any back.
   */
  giveBackLate(member: TopicMember, sinceMs: number): boolean {
    const before = member.waiting
    for (const run of before === 0 ? [] : member.runs()) {
      const lease = run.unstarted
      if (lease === undefined || lease.sinceMs > sinceMs || lease === this.isolated) continue
      if (!this.#parked.has(run)) this.giveBack(lease)
    }
    if (member.waiting < before) member.returns += 1
    return member.waiting < before
  }

  giveBackWaiting(member: TopicMember, but?: Lease): void {
    for (const { unstarted } of member.waiting === 0 ? [] : member.runs()) {
      if (unstarted !== undefined && unstarted !== but) this.giveBack(unstarted)
    }
  }

  lose(run: LeaseRun, why: string): void {
    if (run.first !== undefined) this.#cut(run.first, why)
  }

  /**
   * Requeues the keys that were waiting for an aborted handler which has now ended. Returns
   * true if there were any.
   */
  unpark(nowMs: number): boolean {
    const before = this.#parked.size
    for (const run of this.#parked) {
      if (this.#stragglers.holds(run.first!)) continue
      this.#parked.delete(run)
      for (let lease = run.first; lease !== undefined; lease = lease.next) lease.sinceMs = nowMs
      this.#continued.push(run)
    }
    return this.#parked.size < before
  }

  #enqueue(lease: Lease): void {
    const { run, token } = lease
    if (this.#stragglers.holds(lease)) this.#parked.add(run)
    else if (token <= run.member.highestToken) this.#continued.push(run)
    else this.#fresh.push(run)
    run.member.highestToken = Math.max(run.member.highestToken, token)
  }

  /**
   * Chooses the queue to serve. Keys that this consumer is already handling go first, because no other consumer
   * can work on them. A new key goes first if it has waited for `overtakenMs` and no other new key was started
   * in that time.
   */
  #nextQueue(nowMs: number): Queue<LeaseRun> | undefined {
    const fresh = headOf(this.#fresh)
    const waitedMs = nowMs - Math.max(fresh?.sinceMs ?? nowMs, this.#freshMs)
    if (waitedMs >= groupLimits.overtakenMs) return this.#fresh
    if (headOf(this.#continued) !== undefined) return this.#continued
    return fresh === undefined ? undefined : this.#fresh
  }

  #start(run: LeaseRun): Lease {
    const { member } = run
    const lease = run.unstarted!
    run.unstarted = lease.next
    lease.state = 'started'
    this.waiting -= 1
    this.#starts += 1
    member.waiting -= 1
    member.served = this.#starts
    member.returns = 0
    return lease
  }

  #endBehind({ run, next, work, partition }: Lease): void {
    run.isEnded = true
    for (let later = next; later !== undefined && later.work === work; later = later.next) {
      run.member.singlyThrough.set(partition, later.offset)
    }
    if (next !== undefined) this.#cut(next, 'a message before it has failed')
  }

  /**
   * Drops the record `from` and all later records with the same key, and aborts the handlers of
   * those that have started.
   */
  #cut(from: Lease, why: string): void {
    const { run } = from
    let before: Lease | undefined
    for (let lease = run.first!; lease !== from; lease = lease.next!) before = lease
    run.isEnded = true
    run.last = before
    if (before === undefined) this.#forget(from)
    else before.next = undefined
    for (let lease: Lease | undefined = from; lease !== undefined;) {
      const { state, next }: Lease = lease
      if (lease === run.unstarted) run.unstarted = undefined
      this.#release(lease)
      lease.state = 'void'
      lease.done?.(false)
      // Clear the callback. Otherwise it would be called again when the node confirms the give-back, and
      // would report success.
      lease.done = undefined
      if (state === 'started' || state === 'committing')
        this.#abort(lease, new QuorateError('QUORATE_LEASE_LOST', `${lease.id}: ${why}`))
      lease = next
    }
  }

  #release(lease: Lease): void {
    const { member } = lease.run
    lease.next = undefined
    member.inFlight -= 1
    member.bytesInFlight -= lease.taken.byteLength
    if (lease === this.isolated) this.isolated = undefined
    if (lease.state !== 'waiting') return
    member.waiting -= 1
    this.waiting -= 1
  }

  #forget({ run, taken, token }: Lease): void {
    run.first = undefined
    run.last = undefined
    run.siblings.all.delete(run)
    if (taken.keyHash !== undefined) run.siblings.byToken.delete(token)
    if (this.#parked.size > 0) this.#parked.delete(run)
  }
}

function headOf(queue: Queue<LeaseRun>): Lease | undefined {
  while (queue.length > 0 && queue.peek()!.first === undefined) queue.take()
  return queue.peek()?.first
}

/**
 * Whether a record must be handled on its own instead of in a batch. This applies to retries, so that one bad
 * record does not make the rest of its batch fail a second time.
 */
function goesAlone({ taken, run, partition, offset }: Lease): boolean {
  if (taken.attempt > 1 || taken.last) return true
  const { singlyThrough } = run.member
  const through = singlyThrough.get(partition)
  if (through !== undefined && offset > through) singlyThrough.delete(partition)
  return through !== undefined && offset <= through
}

/**
 * Tracks stragglers: handlers in this client that are still running although their record was aborted. The node
 * may deliver their keys again, so the client itself delays new handlers for those keys, for up to
 * `groupLimits.abortedMs`.
 */
export class Stragglers {
  readonly #byKey = new Map<string, Work>()

  add(lease: Lease): void {
    this.#byKey.set(keyOf(lease), lease.work!)
  }

  holds(lease: Lease): boolean {
    return this.#byKey.size > 0 && this.#byKey.get(keyOf(lease))?.isOver === false
  }

  expire(nowMs: number): void {
    for (const [key, { isOver, abortedMs }] of this.#byKey) {
      if (isOver || nowMs - abortedMs! >= groupLimits.abortedMs) this.#byKey.delete(key)
    }
  }
}

function keyOf({ run, partition, offset, taken }: Lease): string {
  const { topicId, groupId } = run.member.joined
  return `${topicId}/${groupId}/${partition}/${taken.keyHash ?? `@${offset}`}`
}
