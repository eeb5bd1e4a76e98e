// The callback-based core of one consumer. It decides when a handler may start and how many records
// to request, and implements pausing and closing. consumer.ts and message-stream.ts decode the
// values and run the handlers, by calling `start`, `settle` and `finish`.
import type { JoinedTopic, QuorateError } from '@quorate/protocol'
import { Alarm } from '../base/alarm.ts'
import { AckCommits } from './commits.ts'
import type { ConsumerListener, ConsumerSettings } from './consumer-settings.ts'
import { type CreditDemand, Tempo } from './credit-plan.ts'
import { EndWatch } from './end-watch.ts'
import { groupLimits } from './group-limits.ts'
import type { Lease, MemberOwner, Settled, Verdict, Work } from './lease.ts'
import { type ConsumerParts, GroupMembership } from './membership.ts'
import { PrefetchBuffer } from './prefetch-buffer.ts'
import { RefusedSends } from './refused-sends.ts'
import { SelfReport } from './self-report.ts'
import { randomName } from './shared-parts.ts'
import { WorkWatch } from './work-watch.ts'

const nothing: CreditDemand = { room: 0, ahead: 0, run: 1, standing: 0 }

export class ConsumerCore {
  readonly commits: AckCommits
  readonly refused: RefusedSends
  readonly #parts: ConsumerParts
  readonly #settings: ConsumerSettings
  readonly #listener: ConsumerListener
  readonly #gone: () => void
  readonly #buffer: PrefetchBuffer
  readonly #tempo: Tempo
  readonly #watch: WorkWatch
  readonly #report: SelfReport
  readonly #membership: GroupMembership
  readonly #end: EndWatch | undefined
  readonly #alarm: Alarm
  #state: 'joining' | 'open' | 'draining' | 'leaving' | 'ended' = 'joining'
  /** When the consumer entered the state `draining` or `leaving`. */
  #sinceMs = 0
  #isPaused = false
  /** Whether the last call of `start` returned no work, so that the caller is waiting for a record. */
  #isAsking = false
  #isWoken = false
  /** When the first handler since the last `turn` was started. After `sliceMs`, `start` yields to the event loop. */
  #sliceMs: number | undefined
  /**
   * Whether `start` returned no work in order to yield to the event loop. The next call of `turn` then tells
   * the listener to call `start` again.
   */
  #hasYielded = false
  #reviewMs = 0

  constructor(
    parts: ConsumerParts,
    settings: ConsumerSettings,
    listener: ConsumerListener,
    gone: () => void,
  ) {
    const { environment, stragglers } = parts
    const wake = (): void => this.#wake()
    this.#parts = parts
    this.#settings = settings
    this.#listener = listener
    this.#gone = gone
    this.#alarm = new Alarm(environment.host, wake)
    this.#buffer = new PrefetchBuffer(settings, stragglers, (lease, reason) =>
      this.#abort(lease, reason),
    )
    this.refused = new RefusedSends(environment, settings.group, {
      isPaused: () => this.#isPaused,
      giveBack: (lease, why) => this.#buffer.giveBack(lease, why),
      resumed: (work) => this.proceed(work),
    })
    this.commits = new AckCommits(parts, settings, this.#buffer, this.refused, listener)
    this.#tempo = new Tempo(settings.concurrency * settings.batch)
    this.#watch = new WorkWatch(environment, settings, {
      timedOut: (work, error) => this.#timedOut(work, error),
      abandoned: (work) => {
        this.finish(work)
        this.#readySoon()
      },
    })
    const name = randomName(environment.random).slice(0, 10)
    this.#report = new SelfReport(environment, settings, name)
    this.#membership = new GroupMembership(parts, settings, this.#asOwner(name), (error) =>
      this.destroy(error),
    )
    this.#end = settings.untilEnd
      ? new EndWatch(parts, settings.group, this.#membership, wake)
      : undefined
  }

  get joinedTopics(): JoinedTopic[] {
    return this.#membership.joinedTopics
  }

  get running(): Iterable<Work> & { readonly size: number } {
    return this.#watch.running
  }

  /**
   * Returns the work for the next handler call. If there is none, call it again after the listener's `ready`
   * event or after `finish`. To save a clock read, pass the result of `finish` if no user code has run since.
   */
  start(finishedMs?: number): Work | undefined {
    this.#isAsking = true
    this.#wake()
    if (this.#buffer.waiting === 0 || this.running.size >= this.#settings.concurrency)
      return undefined
    const nowMs = finishedMs ?? this.#parts.nowMs()
    this.#sliceMs ??= nowMs
    this.#hasYielded ||= nowMs - this.#sliceMs >= groupLimits.sliceMs
    if (this.#hasYielded) return undefined
    const leases = this.#isAlone() ? this.#buffer.nextIsolated() : this.#buffer.next(nowMs)
    if (leases === undefined) return undefined
    const work: Work = {
      leases,
      startedMs: nowMs,
      abortedMs: undefined,
      isOver: false,
      older: undefined,
      newer: undefined,
    }
    for (const lease of leases) lease.work = work
    this.#watch.add(work)
    this.#isAsking = false
    return work
  }

  /**
   * Settles a record whose handler has started. Returns false, without calling `done`, if the record is already
   * settled or its lease is lost. A verdict is sent only after those of earlier records with the same key. If a
   * failure must wait for them, `done` is called immediately. Otherwise a batch handler that awaits the failure
   * before it acks the earlier records would deadlock.
   */
  settle(lease: Lease, verdict: Verdict, done?: Settled): boolean {
    if (lease.state !== 'started') return false
    if (lease.run.first === lease || verdict.kind === 'ack') lease.done = done
    else done?.(true)
    const { kind, records } = verdict
    if (kind === 'ack' && records !== undefined && records.length > 0)
      this.commits.add(lease, records)
    else this.#buffer.decide(lease, verdict)
    this.commits.advance(lease.run.first)
    this.#wake()
    return true
  }

  /**
   * Called when a handler has ended. Gives back the records that it has not settled. Returns the current time for
   * `start`, unless the call was aborted, is still committing or had already finished.
   */
  finish(work: Work): number | undefined {
    if (work.isOver) return undefined
    const nowMs = this.#parts.nowMs()
    this.#giveBackStarted(work)
    if (this.commits.keeps(work)) return undefined
    work.isOver = true
    this.#watch.delete(work, nowMs)
    this.#report.finished(work, nowMs)
    this.#tempo.busy(this.#isBusy(), nowMs)
    this.#tempo.finished(work.leases.length, work.startedMs, nowMs)
    if (work.abortedMs !== undefined) this.#parts.keyFreed()
    this.#wake()
    return work.abortedMs === undefined ? nowMs : undefined
  }

  /**
   * Marks a handler call as waiting for its store. Until `proceed` is called, the call cannot time out, and
   * pausing the consumer gives its records back to the nodes.
   */
  waitForStore(work: Work, error?: string): void {
    work.isWaiting = true
    work.storeError = error
    if (this.#isPaused) this.#giveBackStarted(work)
  }

  /** Ends the wait for the store or for the cluster, and restarts the work's timeout. */
  proceed(work: Work): void {
    const nowMs = this.#parts.nowMs()
    this.#report.proceeds(work, nowMs)
    this.#watch.restart(work, nowMs)
  }

  pause(): void {
    this.#setPaused(true)
  }

  resume(): void {
    this.#setPaused(false)
  }

  /** Waits for running handlers and for the replies to their settlements, and then leaves the group. */
  close(): void {
    if (this.#state !== 'joining' && this.#state !== 'open') return
    this.pause()
    this.#end?.reset()
    this.#state = 'draining'
    this.#sinceMs = this.#parts.environment.host.monotonicMs()
    this.#wake()
    this.#listener.draining?.()
  }

  /**
   * Leaves the group immediately. Pending settlements are sent first, and the nodes then take back
   * the unsettled records.
   */
  destroy(error?: QuorateError): void {
    if (this.#state === 'ended') return
    this.#state = 'ended'
    this.#membership.leave(error?.message ?? 'its consumer was closed')
    for (const work of this.commits.takeEnded()) this.finish(work)
    this.#end?.reset()
    this.#watch.close()
    this.#alarm.clear()
    this.#gone()
    this.#listener.ended(error)
  }

  /**
   * Handles the events since the last call, and updates how many records each node may deliver (the credit).
   * It runs at most once per event loop iteration.
   */
  turn(nowMs: number): void {
    this.commits.beginDue()
    const ended = this.commits.takeEnded()
    for (const work of ended) this.finish(work)
    if (ended.length > 0) this.#readySoon()
    this.#isWoken = false
    this.#sliceMs = undefined
    this.#advance(nowMs)
    if (this.#state !== 'open' && this.#state !== 'draining') return
    const mayStart = this.#isAlone() && !this.#parts.stragglers.holds(this.#buffer.isolated!)
    if (this.#buffer.unpark(nowMs) || this.#hasYielded || (mayStart && this.#isAsking))
      this.#readySoon()
    this.#review(nowMs)
    this.#hasYielded = false
    this.#tempo.busy(this.#isBusy(), nowMs)
    this.#alarm.at(this.#membership.credits.plan(this.#demand(), nowMs))
  }

  beat(nowMs: number): void {
    const isDraining = this.#state === 'draining'
    this.#watch.beat(nowMs, this.#isAsking && !isDraining, isDraining ? this.#sinceMs : undefined)
    this.#watch.warnOfIsolation(this.#buffer.isolated, nowMs)
    if (this.#buffer.waiting > 0 || !this.#membership.credits.isAtRest) this.#wake()
  }

  keyFreed(): void {
    if (this.#buffer.waiting > 0) this.#wake()
  }

  giveBackWaiting(but?: Lease): void {
    for (const member of this.#membership.members) this.#buffer.giveBackWaiting(member, but)
    this.#wake()
  }

  #giveBackStarted(work: Work): void {
    for (const lease of work.leases) if (lease.state === 'started') this.#buffer.giveBack(lease)
  }

  #asOwner(name: string): MemberOwner {
    const { orderBy, concurrency, batch, marks, diagnostics } = this.#settings
    return {
      tracing: this.#parts.environment.tracing,
      describe: () => ({
        name,
        orderBy,
        concurrency,
        working: this.running.size,
        replays: true,
        ...this.#membership.settingsReference,
        ...(marks ? { marks, identities: true } : {}),
        ...(batch > 1 ? { batch } : {}),
        ...(this.#isPaused ? { paused: true } : {}),
      }),
      report: (nowMs) => this.#report.report(this.running, this.#isAsking, nowMs),
      failed: (lease) => this.#report.failed(lease),
      callStack: () => (diagnostics ? this.#parts.environment.insight?.callStack() : undefined),
      receive: (member, taken, nowMs) => {
        this.#buffer.add(member, taken, !this.#isPaused && member.session.isConfirmed, nowMs)
        this.#membership.credits.delivered(member, taken.dedicated)
        if (this.#buffer.isolated?.taken === taken) this.giveBackWaiting(this.#buffer.isolated)
      },
      received: () => {
        this.#tempo.busy(this.#isBusy(), this.#parts.nowMs())
        this.#end?.reset()
        this.#wake()
        if (this.#state === 'open') this.#listener.ready()
      },
      lose: (run, why) => {
        this.#buffer.lose(run, why)
        this.#wake()
      },
      wake: () => this.#wake(),
      mismatch: (member, text) => this.#membership.mismatches.set(member, text),
      further: (member, addresses) => this.#membership.further(member, addresses),
      refused: (joined, error) => this.#membership.refused(joined, error),
    }
  }

  #advance(nowMs: number): void {
    const { joinedMs } = this.#membership
    if (this.#state === 'joining' && joinedMs !== undefined && this.#isHeard(joinedMs, nowMs)) {
      this.#state = 'open'
      this.#listener.started()
    }
    if (this.#state === 'open' && this.#end !== undefined && this.#isAsking) {
      const hasRoom = this.#buffer.waiting === 0 && this.#freePlaces() > 0 && this.#isAnswered()
      if (hasRoom && this.#end.isReached(this.running.size > 0, nowMs)) this.close()
    }
    if (this.#state === 'draining' && !this.#isBusy() && this.#isAnswered()) {
      this.#state = 'leaving'
      this.#sinceMs = nowMs
      this.#membership.leave('its consumer was closed')
    }
    if (this.#state === 'leaving' && this.#isHeard(this.#sinceMs, nowMs)) this.destroy()
  }

  /**
   * Whether the nodes have confirmed that the consumer joined or left, or the wait for that has timed out.
   */
  #isHeard(sinceMs: number, nowMs: number): boolean {
    if (this.#membership.isConfirmed || nowMs >= sinceMs + groupLimits.greetingMs) return true
    this.#alarm.at(sinceMs + groupLimits.greetingMs)
    return false
  }

  #isBusy(): boolean {
    return this.running.size + this.#buffer.waiting > 0
  }

  #isAnswered(): boolean {
    return !this.#membership.some((member) => member.unanswered > 0)
  }

  /**
   * Whether the isolated record, which may have crashed a process before, can start. No other record may be
   * leased to this consumer, because a crash would count as a failed attempt for all of them.
   */
  #isAlone(): boolean {
    if (this.#buffer.isolated === undefined || this.running.size > 0) return false
    return !this.#membership.some((member) => member.session.mayCharge(member))
  }

  /** Gives back prefetched records that other consumers could start sooner. */
  #review(nowMs: number): void {
    if (this.#buffer.waiting === 0) return
    const isHopeless = this.#tempo.isSlow && this.#freePlaces() === 0
    if (isHopeless || nowMs >= this.#reviewMs) {
      const sinceMs = isHopeless ? nowMs : nowMs - groupLimits.unstartedMs
      this.#reviewMs = nowMs + groupLimits.aheadMs
      for (const member of this.#membership.members) {
        if (this.#buffer.giveBackLate(member, sinceMs)) this.#tempo.gaveBack(nowMs)
      }
    }
    const canWait =
      this.#buffer.isolated !== undefined || this.#buffer.waiting === this.#buffer.parked
    if (!canWait) this.#alarm.at(this.#reviewMs)
  }

  #freePlaces(): number {
    const { concurrency, batch, isLoop } = this.#settings
    const { size } = this.running
    if (!this.#isAsking) return 0
    // A `for await` loop may process one message at a time or many. Request only one message more than the
    // loop is already processing, so that prefetching grows with the loop's actual concurrency.
    if (isLoop) return Math.min(concurrency - size, size + 1)
    return (concurrency - size) * (this.#buffer.goesSingly ? 1 : batch)
  }

  #demand(): CreditDemand {
    if (this.#isPaused || this.#buffer.isolated !== undefined) return nothing
    const { concurrency, batch, orderBy } = this.#settings
    const { ahead, callsAhead } = this.#tempo
    // Keep the number of records per key below the consumer's total capacity. Otherwise a hot key would use
    // up the capacity, and the node would deliver no other keys.
    const ofKey = Math.max(Math.min(1 + callsAhead, concurrency * batch + ahead - 1), 1)
    return {
      room: Math.max(this.#freePlaces() + ahead - this.#buffer.waiting + this.#buffer.parked, 0),
      ahead,
      run: orderBy === 'partition' ? (1 + callsAhead) * batch : ofKey,
      standing: batch * Math.ceil(concurrency / Math.max(this.#membership.members.size, 1)),
    }
  }

  #setPaused(isPaused: boolean): void {
    if (isPaused === this.#isPaused || (this.#state !== 'open' && this.#state !== 'joining')) return
    this.#isPaused = isPaused
    for (const work of this.running) if (work.isWaiting) this.#giveBackStarted(work)
    this.refused.giveBackAll()
    this.giveBackWaiting()
    this.#membership.announce()
  }

  #timedOut(work: Work, error: QuorateError): void {
    const verdict: Verdict = { kind: 'fail', error: `${error.code}: ${error.message}` }
    for (const lease of work.leases) if (lease.state === 'started') this.#abort(lease, error)
    this.#listener.timedOut(
      work.leases.filter((lease) => this.settle(lease, verdict)),
      error,
    )
  }

  #abort(lease: Lease, reason: Error): void {
    this.commits.cancel(lease)
    this.refused.end(lease)
    if (lease.abortReason !== undefined) return
    lease.abortReason = reason
    lease.work!.abortedMs = this.#parts.environment.host.monotonicMs()
    this.#parts.stragglers.add(lease)
    this.#listener.aborted(lease)
  }

  /**
   * Calls `ready` in a later event loop iteration, so that no handler delays the requests that
   * are about to be sent.
   */
  #readySoon(): void {
    this.#parts.environment.host.nextTurn(() => {
      if (this.#state === 'open') this.#listener.ready()
    })
  }

  #wake(): void {
    if (this.#isWoken || this.#state === 'ended') return
    this.#isWoken = true
    this.#parts.planSoon(this)
  }
}
