// Shares the time of the event loop between the users of a node. The work that clients cause at all doors together gets
// a few milliseconds in each turn of the event loop. What does not fit waits for a later turn, in which the users that
// are waiting are served in rotation. Without this, one user could delay heartbeats until other nodes start an election.
//
// Work is measured, not estimated, so no operation needs a price. Simulated time stands still while code runs, so
// a turn is never spent in a simulation.

import type { Host } from '@quorate/actors'
import { invariant } from '../observe/invariants.ts'
import type { Steps } from './steps.ts'
import { resultOf, type Task, waitFor } from './task.ts'

/** The time that all clients together get when their input arrives, and again when the waiting work is served. */
export const turnMs = 10
/** The time that one user gets before the next waiting user is served. */
const sliceMs = 2
/** The most jobs that `beginUnhurried` slows down at once. Further jobs run at normal speed, because each holds memory. */
const unhurriedMax = 8
/**
 * After an unhurried job has run for this long, it gets longer slices on a busy node. The delay is the time in which V8
 * aims to finish a full garbage collection. A collection makes every turn slow, and longer slices would add to that.
 */
export const overdueMs = 500

/** Whose work it is. A caller without a login has a share of its own. */
export interface Payer {
  readonly login: { readonly user: string } | undefined
  readonly door: string
  readonly peer: string
}
type Work = () => void

export class TimeShares {
  readonly #host: Pick<Host, 'monotonicMs' | 'nextTurn'>
  /**
   * The waiting work of each account, oldest first. The first account is served next. Whoever adds work must bound it.
   * Invariant: outside `#serve`, work waits only while the turn is spent, so new work never overtakes it.
   */
  readonly #waiting = new Map<string, Work[]>()
  #spentMs = 0
  /** The time at which the running work should stop. It is undefined while none runs. */
  #untilMs: number | undefined
  /** The account that `#serve` is serving, and the steps that its running work has left unfinished. */
  #served: { readonly account: string; readonly unfinished: Work[] } | undefined
  #isScheduled = false
  /** The number of calls of `beginUnhurried` whose steps have not ended. */
  #unhurried = 0
  /**
   * The unhurried jobs that wait for their next slice, oldest first.
   * Invariant: `#giveSlice` has scheduled a turn exactly while the list is not empty.
   */
  readonly #nextSlices: ((waitedMs: number) => void)[] = []

  constructor(host: Pick<Host, 'monotonicMs' | 'nextTurn'>) {
    this.#host = host
  }

  /** True if further work must wait for a later turn. */
  get isSpent(): boolean {
    if (this.#untilMs === undefined) return this.#spentMs >= turnMs
    return this.#host.monotonicMs() >= this.#untilMs
  }

  /** Runs `work` now, and counts its time. Work that has several parts should check `isSpent` between them. */
  measure(work: Work): void {
    if (this.#untilMs === undefined) this.#within(turnMs - this.#spentMs, work)
    else work()
  }

  /** Runs `work` now if the turn has time left, and otherwise after the payer's earlier work. */
  run(payer: Payer, work: Work): void {
    if (this.isSpent) this.#queue(accountOf(payer), work)
    else this.measure(work)
  }

  /**
   * Takes the first step now, and the others as time allows. Work that the payer adds afterwards with `run` waits until
   * the steps have ended. `failed` is called with whatever they throw, and otherwise `done` with their result.
   */
  begin<Result>(
    payer: Payer,
    steps: Steps<Result>,
    failed: (error: unknown) => void,
    done?: (result: Result) => void,
  ): void {
    const advance = (): void => {
      try {
        do {
          const step = steps.next()
          if (step.done) {
            done?.(step.value)
            return
          }
        } while (!this.isSpent)
      } catch (error) {
        failed(error)
        return
      }
      const account = accountOf(payer)
      if (this.#served?.account === account) this.#served.unfinished.push(advance)
      else this.#queue(account, advance)
    }
    this.measure(advance)
  }

  /** Works like `begin` inside a task, and returns the result of the steps. */
  paced<Result>(payer: Payer, steps: Steps<Result>): Task<Result> {
    return resultOf((resume) =>
      this.begin(
        payer,
        steps,
        (error) => resume({ error }),
        (value) => resume({ value }),
      ),
    )
  }

  /**
   * Works like `begin` for long work that is not urgent, such as a report. After their first slices, such jobs share one
   * slice of `sliceMs` in each turn, because a send needs several turns on each of its nodes. After `overdueMs` the slices
   * grow with the turns, so that the jobs get about a third of a busy node's time. Work that the payer adds afterwards may
   * overtake them.
   */
  beginUnhurried<Result>(
    payer: Payer,
    steps: Steps<Result>,
    failed: (error: unknown) => void,
    done: (result: Result) => void,
  ): void {
    if (this.#unhurried >= unhurriedMax) {
      this.begin(payer, steps, failed, done)
      return
    }
    const dueMs = this.#host.monotonicMs() + overdueMs
    let hasEnded = false
    const end = (): void => {
      if (!hasEnded) this.#unhurried -= 1
      hasEnded = true
    }
    const fail = (error: unknown): void => {
      end()
      failed(error)
    }
    const takeSlice = (forMs: number): void =>
      this.begin(payer, this.#slice(steps, forMs), fail, (step) => {
        if (step.done) {
          end()
          done(step.value)
          return
        }
        const next = (waitedMs: number): void => {
          const isOverdue = this.#host.monotonicMs() >= dueMs
          this.run(payer, () => takeSlice(isOverdue ? Math.max(sliceMs, waitedMs / 2) : sliceMs))
        }
        if (this.#nextSlices.push(next) === 1) this.#giveSlice()
      })
    this.#unhurried += 1
    takeSlice(sliceMs)
  }

  /** Works like `beginUnhurried` inside a task, and returns the result of the steps. */
  unhurried<Result>(payer: Payer, steps: Steps<Result>): Task<Result> {
    return resultOf((resume) =>
      this.beginUnhurried(
        payer,
        steps,
        (error) => resume({ error }),
        (value) => resume({ value }),
      ),
    )
  }

  /** Gives the unhurried job that has waited longest a slice in the next turn. */
  #giveSlice(): void {
    const sinceMs = this.#host.monotonicMs()
    this.#host.nextTurn(() => {
      const first = this.#nextSlices.shift()
      const hasMore = this.#nextSlices.length > 0
      try {
        first?.(this.#host.monotonicMs() - sinceMs)
      } finally {
        if (hasMore) this.#giveSlice()
      }
    })
  }

  /** Takes steps for `forMs`, and returns the last one. */
  *#slice<Result>(steps: Steps<Result>, forMs: number): Steps<IteratorResult<void, Result>> {
    const untilMs = this.#host.monotonicMs() + forMs
    for (;;) {
      const step = steps.next()
      if (step.done || this.#host.monotonicMs() >= untilMs) return step
      yield
    }
  }

  /** Suspends a task until a later turn of the event loop, and then resumes it within the payer's share of time. */
  turnOf(payer: Payer): Task {
    // After a synchronous `resume`, the task would continue only when `run` has stopped counting the time.
    return waitFor((resume) => this.#host.nextTurn(() => this.run(payer, resume)))
  }

  #queue(account: string, work: Work): void {
    if (this.#waiting.get(account)?.push(work) === undefined) this.#waiting.set(account, [work])
    this.#schedule()
  }

  #within(allowedMs: number, work: Work): void {
    const fromMs = this.#host.monotonicMs()
    this.#untilMs = fromMs + allowedMs
    try {
      work()
    } finally {
      this.#untilMs = undefined
      this.#spentMs += this.#host.monotonicMs() - fromMs
      if (this.#spentMs > 0) this.#schedule()
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#host.nextTurn(() => this.#serve())
  }

  #serve(): void {
    invariant(this.#untilMs === undefined, 'a turn does not begin inside other work')
    this.#isScheduled = false
    this.#spentMs = 0
    try {
      // An account with work left moves to the end of the map, so this loop serves the accounts in rotation.
      for (const [account, queue] of this.#waiting) {
        if (this.isSpent) return
        this.#within(sliceMs, () => this.#serveAccount(account, queue))
      }
    } finally {
      // Work has thrown if any is left in a turn that is not spent. It keeps its place ahead of new work.
      if (this.#waiting.size > 0) {
        this.#spentMs = turnMs
        this.#schedule()
      }
    }
  }

  #serveAccount(account: string, queue: Work[]): void {
    const unfinished: Work[] = []
    this.#served = { account, unfinished }
    try {
      do queue.shift()?.()
      while (queue.length > 0 && !this.isSpent)
    } finally {
      this.#served = undefined
      queue.unshift(...unfinished)
      this.#waiting.delete(account)
      if (queue.length > 0) this.#waiting.set(account, queue)
    }
  }
}

export function accountOf({ login, door, peer }: Payer): string {
  return login?.user ?? `${door} ${peer}`
}
