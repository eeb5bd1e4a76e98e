// Writes the ticks of a partition's due schedules at its leader. One change appends a tick's record and stores the next
// due time, so a new leader continues exactly where the log ends. due-records.ts passes a schedule here when it
// is due, and gets it back once its ticks are committed.
//
// Ticks are new records, so they wait while producers are refused: on a full disk, at the backlog limit, or while the
// cluster is degraded. They are then overdue, as after an outage. The ticks of a user that is over its disk quota wait
// too, but those of other users go on.

import type { Chunks, RecordInput } from '@quorate/protocol'
import { pausedDueMs } from '@quorate/protocol/private'
import { required } from '../../observe/invariants.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { changeBatch } from '../parts/change-codec.ts'
import { delays } from '../parts/delays.ts'
import type { BatchPlace, Schedule } from '../parts/held-change.ts'
import { schedules } from '../parts/schedules.ts'
import { acceptedTemplateOf, tickBatch } from '../schedules/template.ts'
import { type DueTicks, dueTicks, type Searches } from '../schedules/tick-times.ts'
import type { LeaderContext } from '../service/leader-service.ts'
import type { CompoundDraft } from './compound-draft.ts'
import { readHeld } from './copy-queue.ts'

/**
 * The limits on the templates that are read together, and on the work for one commit. They keep thousands of
 * simultaneous ticks from starving live sends.
 */
const [roundSteps, roundBytes] = [512, 512 * 1024]
const retryMs = 200

/** A due schedule whose template has been read. */
interface Loaded {
  readonly number: number
  /** The template, or undefined if the read has failed. */
  readonly batch: Chunks | undefined
  turn?: Turn
}

/** The work for one schedule: first computing its ticks from `dueMs` up to `nowMs`, and then writing them. */
interface Turn {
  readonly template: RecordInput
  readonly dueMs: number
  readonly nowMs: number
  readonly isPaused: boolean
  /** The due time that this turn has last logged. It is undefined before its first change. */
  nextMs?: number
  readonly searches: Searches<DueTicks>
  /** The result of the searches. Each tick is removed from it when it is written. */
  due?: DueTicks
}

/** What one call of `propose` has added to the log. */
interface Proposal {
  /** The log index of its last entry, or 0 if it has none. */
  index: number
  /** The number of changes and of searches for a tick's time. */
  steps: number
  byteLength: number
  /** The schedules that have no overdue tick left. */
  readonly finished: number[]
  /** The fields of the events that report skipped ticks. They are logged once the skips are committed. */
  readonly skips: Record<string, unknown>[]
}

export class Ticks {
  readonly #leadership: LeaderContext
  readonly #event: TellEvent
  /** The schedules that were added and not yet returned by `takeFinished`. */
  readonly #taken = new Set<number>()
  /** The schedules whose templates have not been read yet, oldest first. */
  readonly #queued: number[] = []
  #loaded: Loaded[] = []
  /** The schedules that wait for the disk quota of the user who set them, and the time at which they are queued again. */
  readonly #capped: number[] = []
  #cappedUntilMs = 0
  #isReading = false
  #uncommitted: Proposal | undefined
  #finished: number[] = []
  #pausedUntilMs = 0

  constructor(leadership: LeaderContext, event: TellEvent) {
    this.#leadership = leadership
    this.#event = event
  }

  get taken(): ReadonlySet<number> {
    return this.#taken
  }
  /** Whether `propose` has something to do. */
  get isDue(): boolean {
    return this.#queued.length + this.#loaded.length + this.#capped.length > 0
  }

  add(number: number): void {
    this.#taken.add(number)
    this.#queued.push(number)
  }

  /** Returns the schedules whose overdue ticks are all committed, or that have ended. Call it after each commit. */
  takeFinished(): readonly number[] {
    const proposal = this.#uncommitted
    if (proposal !== undefined && proposal.index <= this.#leadership.machine.applied.index) {
      this.#uncommitted = undefined
      this.#finished.push(...proposal.finished)
      for (const fields of proposal.skips) this.#event('schedule.ticks-skipped', fields)
    }
    if (this.#finished.length === 0) return this.#finished
    for (const number of this.#finished) this.#taken.delete(number)
    return this.#finished.splice(0)
  }

  /** Appends the next overdue ticks. While `isDue`, call it after each commit and wake-up. */
  propose(draft: CompoundDraft): void {
    if (!this.isDue || this.#isReading || this.#uncommitted !== undefined || this.#mustWait())
      return
    if (this.#capped.length > 0) this.#retryCapped(draft)
    if (this.#queued.length + this.#loaded.length === 0) return
    if (this.#loaded.length === 0) this.#read(draft)
    if (this.#isReading) return
    const proposal: Proposal = { index: 0, steps: 0, byteLength: 0, finished: [], skips: [] }
    while (proposal.steps < roundSteps && proposal.byteLength < roundBytes) {
      const loaded = this.#loaded.at(-1)
      if (loaded === undefined) break
      if (this.#step(loaded, draft, proposal)) this.#loaded.pop()
    }
    this.#uncommitted = proposal
    // Without a log entry, no commit would cause the next call.
    if (proposal.index === 0) this.#leadership.wakeAt(this.#leadership.clock.monotonicMs())
  }

  #mustWait(): boolean {
    const leadership = this.#leadership
    const nowMs = leadership.clock.monotonicMs()
    const refusal = leadership.storage.writable() ?? leadership.wouldRefuse()
    if (refusal === undefined && nowMs >= this.#pausedUntilMs) return false
    // Ticks may expire during the wait, so they are computed again afterwards.
    delete this.#loaded.at(-1)?.turn
    leadership.wakeAt(nowMs + retryMs)
    return true
  }

  /** Queues the waiting schedules whose users are below their quotas again. It reads no template for the others. */
  #retryCapped(draft: CompoundDraft): void {
    const { clock, diskCaps } = this.#leadership
    if (clock.monotonicMs() >= this.#cappedUntilMs) {
      this.#cappedUntilMs = clock.monotonicMs() + retryMs
      for (const number of this.#capped.splice(0)) {
        const isExceeded = diskCaps.isExceeded(draft.part(schedules).setterOf(number)?.user)
        if (isExceeded) this.#capped.push(number)
        else this.#queued.push(number)
      }
    }
    if (this.#capped.length > 0) this.#leadership.wakeAt(this.#cappedUntilMs)
  }

  #read(draft: CompoundDraft): void {
    const records: (BatchPlace & { readonly number: number })[] = []
    let [count, byteLength] = [0, 0]
    for (const number of this.#queued) {
      if (count >= roundSteps || byteLength >= roundBytes) break
      count += 1
      const record = draft.part(delays).get(number)
      if (record === undefined) this.#finished.push(number)
      else records.push(record)
      byteLength += record?.byteLength ?? 0
    }
    this.#queued.splice(0, count)
    this.#isReading = true
    this.#leadership.scope.start(readHeld(this.#leadership, records), (batches) => {
      this.#isReading = false
      // The list is reversed, so that the earliest schedule is removed from its end.
      this.#loaded = records.map(({ number }, at) => ({ number, batch: batches[at] })).reverse()
      this.#leadership.proposeSoon()
    })
  }

  /** Does one search or writes one tick for a schedule. Returns true if there is no more to do for it now. */
  #step(loaded: Loaded, draft: CompoundDraft, proposal: Proposal): boolean {
    const { number, batch } = loaded
    const schedule = draft.part(schedules).get(number)
    if (schedule === undefined || loaded.turn?.due?.ticks.length === 0) {
      proposal.finished.push(number)
      return true
    }
    if (batch === undefined) {
      // By the next attempt, peers may have repaired the damage, or the template may have a newer copy in the log.
      this.#queued.push(number)
      this.#pausedUntilMs = this.#leadership.clock.monotonicMs() + retryMs
      return true
    }
    const nowMs = this.#leadership.earliestTimeMs()
    if (loaded.turn !== undefined && isOutdated(loaded.turn, number, draft, nowMs))
      delete loaded.turn
    loaded.turn ??= beginTurn(schedule, batch, draft, nowMs)
    const { template, due } = loaded.turn
    if (due === undefined) return !this.#search(number, loaded.turn, draft, proposal)
    const user = draft.part(schedules).setterOf(number)?.user
    if (!this.#leadership.diskCaps.tryAdmit(user, batch.byteLength)) {
      this.#capped.push(number)
      return true
    }
    const throughMs = required(due.ticks.shift(), 'a tick remains')
    const bytes = tickBatch(template, schedule.recurrence, throughMs)
    const nextMs = due.ticks[0] ?? due.nextMs
    draft.reserve(bytes.byteLength)
    draft.add({ kind: 'tick', number, throughMs, nextMs, batch: changeBatch(bytes) })
    loaded.turn.nextMs = nextMs
    proposal.index = draft.index
    proposal.steps += 1
    proposal.byteLength += bytes.byteLength
    return false
  }

  /**
   * Continues to compute the schedule's overdue ticks. When they are known, it logs which of them are skipped. Returns
   * false if this node cannot compute them. The schedule then stays in `#taken`, so this leader never tries it again.
   */
  #search(number: number, turn: Turn, draft: CompoundDraft, proposal: Proposal): boolean {
    let result: IteratorResult<void, DueTicks>
    try {
      result = turn.searches.next()
    } catch (error) {
      this.#event('schedule.stalled', { timer: nameOf(turn), error })
      return false
    }
    if (!result.done) {
      proposal.steps += 1
      return true
    }
    turn.due = result.value
    const { skipped, ticks, nextMs: laterMs } = turn.due
    if (skipped === 0) return true
    const nextMs = ticks[0] ?? laterMs
    draft.reserve(0)
    draft.add({ kind: 'skip', number, throughMs: Math.min(turn.nowMs, nextMs - 1), nextMs })
    turn.nextMs = nextMs
    proposal.index = draft.index
    proposal.steps += 1
    proposal.skips.push({
      timer: nameOf(turn),
      ticks: skipped,
      fromMs: turn.dueMs,
      untilMs: nextMs,
    })
    return true
  }
}

function beginTurn(
  { number, recurrence }: Schedule,
  batch: Chunks,
  draft: CompoundDraft,
  nowMs: number,
): Turn {
  const template = acceptedTemplateOf(batch)
  const { dueMs } = required(draft.part(delays).get(number), 'a schedule has a delayed record')
  const isPaused = draft.part(schedules).isPaused(number)
  // If the clock has gone back since the schedule was added, no tick is due.
  const turn = { template, dueMs, nowMs, isPaused, searches: dueTicks(recurrence, dueMs, nowMs) }
  if (!isPaused || dueMs > nowMs) return turn
  // A paused schedule is due only if it was fired, and then it writes just that tick.
  return { ...turn, due: { skipped: 0, ticks: [dueMs], nextMs: pausedDueMs } }
}

/**
 * Returns whether the schedule has been paused, resumed or fired since the turn began, or the clock has gone back to
 * before that time. The turn would then write or skip ticks that are not due.
 */
function isOutdated(turn: Turn, number: number, draft: CompoundDraft, nowMs: number): boolean {
  return (
    nowMs < turn.nowMs ||
    draft.part(delays).get(number)?.dueMs !== (turn.nextMs ?? turn.dueMs) ||
    draft.part(schedules).isPaused(number) !== turn.isPaused
  )
}

function nameOf({ template }: Turn): string {
  return new TextDecoder().decode(template.key ?? undefined)
}
