// Lists the work on held records that a cluster without faults must still do, with a time limit for each
// item. An item is called a debt and is identified by its text, so progress that changes the text restarts
// the limit. These functions are pure, and held-traffic.ts calls them periodically.
import { deadlineOf } from '@quorate/protocol'
import {
  awaitedBy,
  type Call,
  type HeldAccount,
  isHeld,
  type LogAccount,
  placeOf,
  reachMs,
  type TrackedShare,
} from '../../simulator/checkers/held-account.ts'

export type Debt = readonly [text: string, withinMs: number]

export interface DebtConditions {
  /** The earliest wall-clock time among the running nodes. */
  readonly wallMs: number
  /** The time limit for work that the nodes can do without a client. */
  readonly releaseMs: number
  readonly workMs: number
  /** The time by which a produce rate may prolong a deadlock between the transactions of handlers. */
  readonly deadlockMs: number
  hasMember(producerGroup: string): boolean
}

/** Stands for "no time limit", for work that the cluster cannot be expected to do yet. */
export const later = Number.POSITIVE_INFINITY
/**
 * The time after which the sender of a half message counts as gone if it stays silent. This exceeds the
 * timeout for answering a check, so that timeout needs no separate allowance.
 */
const sessionMs = 30_000
const [pauseMsMin, pauseMsMax] = [1_000, 60_000]
const absenceMs = 300_000
/**
 * The time limit for the group to settle a record. It allows for one member's session to expire, and for a
 * transaction of the next member to time out.
 */
const consumeMs = 60_000
const closeMs = 30_000
const farMs = 1_200_000

export function* debtsOf(account: HeldAccount, conditions: DebtConditions): Generator<Debt> {
  const logs = [...account.logs.values()].filter(({ topicId }) => !account.terms.isGone(topicId))
  // If the cluster time has run ahead, transactions miss their deadlines until the true time catches up.
  // Until then, the group has no time limit for settling records. After a large clock jump, its limit is
  // extended.
  const isAhead = logs.some(
    ({ latestMs }) =>
      latestMs > conditions.wallMs + 5_000 && latestMs < conditions.wallMs + reachMs,
  )
  const jumpMs = logs.some(({ hasJumped }) => hasJumped) ? reachMs : 0
  const consumedMs = consumeMs + jumpMs + conditions.deadlockMs
  for (const log of logs) {
    for (const share of log.shares.values())
      if (isHeld(share)) yield* ofShare(account, share, conditions)
    yield* ofDelays(log, conditions)
    if (log.isClosed) yield [`${log.key} is closed, but not removed`, closeMs]
    const open = log.records.slice(log.consumedFrom ?? later).find(({ settledIn }) => !settledIn)
    if (open !== undefined) yield [`${placeOf(open)} is not settled`, isAhead ? later : consumedMs]
  }
}

/**
 * Counts the transactions that a partition must keep until their deadlines: their calls have ended, but the partition
 * knows no outcome. A client that loses its lease after sending the commit may not roll back, and the coordinator may
 * commit until the deadline. If the clocks were ahead, that can be minutes away.
 */
export function inDoubtCountOf(
  { commits }: HeldAccount,
  log: LogAccount,
  wallMs: number,
  isOpen: (call: Call) => boolean,
): number {
  return [...log.shares.values()].filter(({ id, call, producerGroup }) => {
    const isDecided = commits.has(id) || log.decisions.has(id)
    return producerGroup === undefined && !isDecided && !isOpen(call) && awaitsDeadline(id, wallMs)
  }).length
}

/** Whether a participant still waits for the transaction's deadline before it asks the coordinator for the outcome. */
function awaitsDeadline(id: string, wallMs: number): boolean {
  const leftMs = deadlineOf(id) - wallMs
  return leftMs > 0 && leftMs <= reachMs
}

function* ofShare(
  { commits }: HeldAccount,
  share: TrackedShare,
  conditions: DebtConditions,
): Generator<Debt> {
  const { id, log, call, checks, producerGroup } = share
  const { wallMs, releaseMs, workMs } = conditions
  const name = `${call.name} in ${log.key}`
  if (commits.has(id) || log.decisions.has(id)) {
    const waits = producerGroup !== undefined && awaitedBy(share) !== undefined
    yield [`${name} is committed, and not readable`, waits ? later : releaseMs]
  } else if (producerGroup === undefined) {
    yield [`${name} is aborted, but not dropped`, awaitsDeadline(id, wallMs) ? later : releaseMs]
  } else if (conditions.hasMember(producerGroup)) {
    const pauseMs = Math.min(pauseMsMin * 2 ** (checks - 1), pauseMsMax)
    const withinMs = workMs + Math.max(sessionMs, pauseMs) + releaseMs
    yield [`${name} is neither checked again nor decided after ${checks} checks`, withinMs]
  } else if (!share.wasUnanswered) {
    yield [`${name} has nobody to ask, and is not unanswered`, absenceMs + releaseMs]
  }
}

function* ofDelays(log: LogAccount, { wallMs, releaseMs }: DebtConditions): Generator<Debt> {
  for (const { sent, dueMs, isCancelled } of log.delayed.values()) {
    if (isCancelled || sent.readable) continue
    // A clock that was far ahead has made the record due after the end of any run.
    if (log.hasJumped && dueMs > wallMs + farMs) continue
    yield [`${sent.mark} is due, but not readable`, wallMs < dueMs ? later : releaseMs]
  }
}
