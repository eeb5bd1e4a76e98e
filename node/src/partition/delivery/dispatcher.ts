// Schedules the delivery of records on a node. Each turn, one synchronous round of delivery, serves all groups
// that were woken since the previous one, so one response can carry records of many partitions. The dispatcher
// also owns the single timer that expires sessions and `take` requests. That timer does not run while the node
// has no consumers.
import type { Host, TimerHandle } from '@quorate/actors'
import { required } from '../../observe/invariants.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import { Departures } from '../leases/member.ts'
import { Roster } from './roster.ts'

export interface DispatcherDependencies {
  readonly host: Host
  readonly probe: NodeProbe
  /** Expires sessions, requests and leases. Returns false if none remain, so that the timer can stop. */
  tick(nowMs: number, awakeMs: number): boolean
  defect(error: unknown): void
}

const tickMs = 200
/**
 * The time limit for one round of delivery. The remaining groups wait for the next round, so that Raft
 * heartbeats are not delayed.
 */
const turnMs = 10
/** A tick this late means that the process was paused, and could not hear from its clients. */
const stoodStillMs = 1000

export class Dispatcher {
  readonly probe: NodeProbe
  /** The roster of each group, by group id. */
  readonly rosters = new Map<number, Roster>()
  readonly departures = new Departures()
  readonly #dependencies: DispatcherDependencies
  readonly #due = new Set<Roster>()
  readonly #soon: (() => void)[] = []
  #turn: 'none' | 'asked' | 'running' = 'none'
  #timer: TimerHandle | undefined
  #tickedMs = 0
  #asleepMs = 0
  #closed = false

  constructor(dependencies: DispatcherDependencies) {
    this.#dependencies = dependencies
    this.probe = dependencies.probe
  }

  nowMs(): number {
    return this.#dependencies.host.monotonicMs()
  }

  /** Returns monotonic time minus the time for which this process was paused. */
  awakeMs(): number {
    const nowMs = this.nowMs()
    const sinceMs = this.#timer === undefined ? 0 : nowMs - this.#tickedMs
    if (sinceMs > stoodStillMs) this.#asleepMs += sinceMs - tickMs
    this.#tickedMs = nowMs
    return nowMs - this.#asleepMs
  }

  rosterOf(groupId: number): Roster {
    let roster = this.rosters.get(groupId)
    if (roster === undefined) {
      roster = new Roster(this.#makeDue)
      this.rosters.set(groupId, roster)
    }
    return roster
  }

  /** All rosters share this function, because a new one for each group would deoptimize its callers. */
  readonly #makeDue = (roster: Roster): void => {
    this.#due.add(roster)
    this.#askTurn()
  }

  /**
   * Queues a callback for the end of the current or next round of delivery. Responses are sent this way,
   * because the receiver may synchronously make a new request.
   */
  soon(run: () => void): void {
    this.#soon.push(run)
    this.#askTurn()
  }

  after(delayMs: number, run: () => void): void {
    this.#dependencies.host.setTimer(run, delayMs)
  }

  keepTicking(): void {
    if (this.#timer !== undefined || this.#closed) return
    this.#tickedMs = this.nowMs()
    this.#timer = this.#dependencies.host.setTimer(() => this.#tick(), tickMs)
  }

  close(): void {
    this.#closed = true
    if (this.#timer !== undefined) this.#dependencies.host.clearTimer(this.#timer)
  }

  #tick(): void {
    const awakeMs = this.awakeMs()
    this.#timer = undefined
    let goesOn = true
    this.#guarded(() => {
      goesOn = this.#dependencies.tick(this.nowMs(), awakeMs)
    })
    if (goesOn) this.keepTicking()
    // Wake every group, because some conditions that block delivery expire without raising an event.
    for (const [groupId, roster] of this.rosters) {
      if (roster.members.size + roster.led.size === 0) this.rosters.delete(groupId)
      else roster.wake()
    }
  }

  #askTurn(): void {
    if (this.#turn !== 'none' || this.#closed) return
    this.#turn = 'asked'
    this.#dependencies.host.nextTurn(() => this.#run())
  }

  #run(): void {
    if (this.#closed) return
    this.#turn = 'running'
    const nowMs = this.nowMs()
    const due = [...this.#due]
    // Serve the least recently served group first. Groups on one session share each `take` response,
    // so a fixed order would starve the last.
    due.sort((one, other) => one.servedAt - other.servedAt)
    for (const roster of due) {
      this.#due.delete(roster)
      this.#guarded(() => roster.dispatch(nowMs))
      if (this.nowMs() - nowMs < turnMs) continue
      const latest = required(due.at(-1), 'the roster that was just served is among those due')
      roster.servedAt = Math.max(roster.servedAt, latest.servedAt + 1)
      break
    }
    for (const run of this.#soon) this.#guarded(run)
    this.#soon.length = 0
    this.#turn = 'none'
    if (this.#due.size > 0) this.#askTurn()
  }

  #guarded(run: () => void): void {
    try {
      run()
    } catch (error) {
      this.#dependencies.defect(error)
    }
  }
}
