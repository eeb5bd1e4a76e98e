// The rules that group-ledger.ts applies to each event of a group. The functions update the group's account
// and return any violations. Committed entries must settle each record or make it a dead letter once, and in
// key order. A record that matches the filter is settled only after an ack of its last lease. Attempts rise
// by one and stay within the retry policy. Records that retention deletes before the group has finished with
// them must be counted as lost. A leader must not deliver a record that is settled or leased. It may deliver
// a key's next record only if the previous one is committed as done, or is leased to the same member under
// the same token. Handlers start in order, and no more often than `startsTooOften` allows. Guarantees 38, 39,
// 40 and 44.

import type { CursorProgress } from '@quorate/node/partition/cursors/cursor'
import type { Failure } from '@quorate/node/partition/cursors/failures'
import { offsetsOf, type Ranges } from '@quorate/node/partition/cursors/offset-set'
import type { GroupPartition } from '@quorate/protocol'
import type {
  GroupAccount,
  LeaseEnd,
  RecordAccount,
  StoredRecord,
  TrackedLease,
} from './group-account.ts'

export function judgeProgress(
  account: GroupAccount,
  term: number,
  progress: CursorProgress,
): string[] {
  const { failures, deferred } = progress
  const settled = [progress.settled, ...Object.values(progress.ended ?? {})].flat()
  const all: (Failure | { readonly offset: number })[] = [...failures]
  for (let at = 0; at < settled.length; at += 2) {
    for (let offset = settled[at]!; offset < settled[at + 1]!; offset += 1) all.push({ offset })
  }
  account.hasCuts ||= deferred.length > 0
  return all
    .sort((one, other) => one.offset - other.offset)
    .flatMap((change) => {
      const { offset } = change
      const wrong =
        outOfTurn(account, offset) ??
        ('attempts' in change ? fail(account, term, change) : settle(account, term, offset))
      return wrong === undefined ? [] : [`${account.nameOf(offset)} ${wrong}`]
    })
}

function outOfTurn(account: GroupAccount, offset: number): string | undefined {
  if (!account.has(offset)) return 'is settled or fails outside the range that the group reads'
  const { closed } = account.at(offset)
  if (closed !== undefined) return `is settled or fails a second time: it is ${closed.as}`
  const before = account.isWanted(offset) ? account.openBefore(offset) : undefined
  return before === undefined ? undefined : `is settled or fails before ${before} of its key`
}

function settle(account: GroupAccount, term: number, offset: number): string | undefined {
  account.at(offset).closed = { as: 'settled', term }
  if (!account.isWanted(offset)) return undefined
  const lease = account.leaseOf(offset, term)
  if (lease?.said.has('ack') !== true) return 'is settled without an ack of its last lease'
  return lease.handler === 'returned' ? undefined : 'is settled before its handler has returned'
}

function fail(account: GroupAccount, term: number, failure: Failure): string | undefined {
  const { offset, attempts, crashes, dead, timeMs } = failure
  const record = account.at(offset)
  const before = { ...record }
  Object.assign(record, { attempts, crashes, notBeforeMs: timeMs })
  if (dead) record.closed = { as: 'failed', term }
  const allowed = account.rules.attempts
  if (attempts > allowed) return `has more attempts than the retry policy allows: ${attempts}`
  if (attempts !== before.attempts + 1) return `counts attempt ${attempts} after ${before.attempts}`
  const lease = account.leaseOf(offset, term)
  const isCrash = crashes > before.crashes
  const isTerminal = !isCrash && lease?.said.has('terminal') === true
  const hasCause = isCrash ? lease?.ended === 'session-ended' : lease?.said.has('fail')
  if (lease?.attempt !== attempts || !(hasCause || isTerminal)) {
    return 'is charged an attempt that its last lease has not failed'
  }
  lease.ended ??= 'failed'
  if (dead === (isTerminal || attempts === allowed)) return undefined
  return dead
    ? 'becomes a dead letter with attempts left'
    : 'is still retried after its last attempt'
}

export function judgeOvertake(
  account: GroupAccount,
  term: number,
  { offset, lost }: { readonly offset: number; readonly lost: number },
): string[] {
  const taken = account.records(offset).filter(isNeeded)
  for (const record of taken) record.closed = { as: 'lost', term }
  account.isOvertaken = true
  for (const { leases } of account.records()) for (const each of leases) each.ended ??= 'overtaken'
  if (account.hasCuts || lost === taken.length) return []
  return [
    `${account.nameOf(offset)}: retention counts ${lost} as lost, but deletes ${taken.length}`,
  ]
}

export function judgeLogStart(account: GroupAccount, offset: number): string[] {
  const at = account.records(offset).findIndex(isNeeded)
  return at < 0 ? [] : [`${account.nameOf(account.from + at)} is taken by retention in silence`]
}

export function isNeeded({ closed }: RecordAccount): boolean {
  return closed === undefined || closed.as === 'failed'
}

/**
 * Checks the lag and the other counts that a leader reports for a group. The leader must have applied every
 * entry that `account` has seen.
 */
export function judgeStates(account: GroupAccount, term: number, state: GroupPartition): string[] {
  const { lag = 0, deadLetters, leased = 0, waiting = 0, blocked = 0 } = state
  const records = account.records()
  const open = records.filter(({ closed }) => closed === undefined)
  const failed = records.filter(({ closed }) => closed?.as === 'failed').length
  const sent = open.filter(({ leases }) => leases.some((lease) => lease.term === term)).length
  const failing = open.filter(({ attempts }) => attempts > 0).length
  const isEstimate = account.hasCuts && account.isOvertaken
  const holds =
    (isEstimate || (lag === open.length && leased + waiting + blocked <= lag)) &&
    deadLetters === failed &&
    leased <= sent &&
    waiting <= failing &&
    Math.min(leased, waiting, blocked) >= 0
  if (holds) return []
  const truth = JSON.stringify({ open: open.length, failed, sent, failing })
  const { name } = account.rules
  return [`${name} has records in no state or in two, since ${JSON.stringify(state)} is ${truth}`]
}

/** The handlers of one consumer, in one incarnation of its process. */
export interface ConsumerHandlers {
  /** The leases whose handler is running and has not been aborted. */
  readonly running: Set<TrackedLease>
  /** For each partition, the highest term in which the consumer has started a handler. */
  readonly terms: Map<number, number>
}

/**
 * Checks a delivery, before its lease is added to the account. `isDeposed` means that a newer
 * leader has committed entries, so the account holds facts that the sender cannot know. `nowMs` is
 * undefined if wall clocks may be wrong.
 */
export function judgeSending(
  lease: TrackedLease,
  isDeposed: boolean,
  nowMs: number | undefined,
): string | undefined {
  const { account, offset, term, attempt, follows } = lease
  const { closed, attempts, crashes, notBeforeMs } = account.at(offset)
  if (closed !== undefined && closed.term <= term) {
    return `is sent by a leader in whose log it is ${closed.as}`
  }
  if (!account.isWanted(offset)) return 'is sent although it does not match the filter'
  if (isDeposed) return undefined
  const earlier = account.leaseOf(offset, term)
  if (earlier !== undefined && !isOver(earlier)) {
    return earlier.said.has('ack') ? 'is sent again after its ack' : 'is sent while somebody has it'
  }
  const before = account.openBefore(offset)
  if (before !== undefined && follows?.offset !== before) {
    return `is sent while ${before} of its key is open and not in the same run`
  }
  if (attempt !== attempts + 1) return `is sent as attempt ${attempt} after ${attempts} in the log`
  if (follows !== undefined && Math.max(attempt, follows.attempt) > 1) {
    return 'shares a run in which a record has had an attempt'
  }
  const mayKill = crashes > 1 || (crashes === 1 && attempt === account.rules.attempts)
  if (mayKill && !lease.isolated) return 'is suspected of crashing processes, but is not isolated'
  return nowMs !== undefined && nowMs < notBeforeMs
    ? 'is sent before its retry delay has passed'
    : undefined
}

/** Whether the lease has ended. It also ends when an earlier lease with the same token does. */
function isOver(lease: TrackedLease): boolean {
  for (let each: TrackedLease | undefined = lease; each !== undefined; each = each.follows) {
    if (each.ended !== undefined) return true
  }
  return false
}

/**
 * Checks that a handler may start for `lease`. `call` holds the leases of all records that this call of the
 * handler receives, and they are already marked as running.
 */
export function judgeStart(
  lease: TrackedLease,
  call: readonly TrackedLease[],
  of: ConsumerHandlers,
): string | undefined {
  const { account, offset, partition, term, follows } = lease
  if (lease.disowned) return 'starts after its process has begun a new session'
  if (term < (of.terms.get(partition) ?? 0)) return 'starts after a record of a later term'
  const isBehind = follows !== undefined && call[call.indexOf(lease) - 1] === follows
  if (follows !== undefined && follows.handler !== 'returned' && !isBehind) {
    return `starts before the handler of ${follows.offset} of its key has returned`
  }
  const key = account.keyOf(offset)
  for (const other of of.running) {
    if (other === lease) continue
    if (lease.isolated || other.isolated)
      return 'runs concurrently with another record, although one of them is isolated'
    const isOfKey = other.partition === partition && other.account.keyOf(other.offset) === key
    if (key !== undefined && isOfKey && !call.includes(other)) {
      return `starts beside ${other.offset} of its key`
    }
  }
  return startsTooOften(lease)
}

const excuses: readonly (LeaseEnd | undefined)[] = ['goodbye', 'session-ended', 'overtaken']

/**
 * Returns a violation if a record's handler has started too often. One start is allowed for each attempt, and
 * one more for each failover and ended session that affected the record. Two other events also allow a start:
 * retention deleting unsettled records, which ends all leases of the group in the partition, and a failed
 * batch, which counts as an attempt for only one record of each partition if the group is ordered by partition.
 */
function startsTooOften({ account, offset }: TrackedLease): string | undefined {
  const { leases, attempts } = account.at(offset)
  const started = leases.filter(({ handler }) => handler !== undefined)
  const failOvers = new Set(started.map(({ term }) => term)).size - 1
  const ended = started.filter(
    (each) => excuses.includes(each.ended) || each.handler === 'behind-a-failure',
  )
  const allowed = Math.min(attempts + 1, account.rules.attempts) + failOvers + ended.length
  if (started.length <= allowed) return undefined
  return `starts more often than attempts, fail-overs and ended sessions allow: ${started.length}`
}

/**
 * Checks dead letters. A record may be moved to `$dlq.<group>` only after it has finally failed, and only
 * once. Each move must store one copy there, and the copies from one partition must keep their order. A copy
 * may be replayed or discarded only if neither has happened to it yet.
 */
export class DeadLetterJudge {
  /**
   * The records that were moved to the dead-letter queue but whose copy is not stored there yet, by group and
   * partition, oldest first.
   */
  readonly #underWay = new Map<string, string[]>()

  moved(account: GroupAccount, ranges: Ranges): string[] {
    const queue = this.#queueOf(account, account.partition)
    return [...offsetsOf(ranges)].flatMap((offset) => {
      const record = account.has(offset) ? account.at(offset) : undefined
      if (record?.closed?.as !== 'failed') {
        return `${account.nameOf(offset)} is moved, and is no dead letter there`
      }
      record.closed = { ...record.closed, as: 'moved' }
      const { key, copy } = account.storedAt(offset)
      const origin = copy ?? { partition: account.partition, offset }
      queue.push(deadLetterText(key, { ...origin, attempts: record.attempts }))
      return []
    })
  }

  /**
   * Checks a record that was just stored in the dead-letter queue. `account` is the checker's state for that
   * queue. When a replayed record fails again, a single entry both moves the record and stores its new copy.
   */
  copied(account: GroupAccount, offset: number): string[] {
    const { key, copy } = account.storedAt(offset)
    account.at(offset).closed = { as: 'dead', term: 0 }
    const from = copy!.hasDiedAgain ? account.partition : copy!.partition
    const due = this.#queueOf(account, from).shift()
    const found = deadLetterText(key, copy!)
    if (found === due) return []
    return [`${account.nameOf(offset)} is a copy of ${found}, but ${due ?? 'none'} was expected`]
  }

  taken(account: GroupAccount, kind: 'replay' | 'discard', ranges: Ranges): string[] {
    return [...offsetsOf(ranges)].flatMap((offset) => {
      const record = account.at(offset)
      if (record.closed?.as !== 'dead')
        return `${account.nameOf(offset)} is not dead at its ${kind}`
      if (kind === 'replay') delete record.closed
      else record.closed = { as: 'settled', term: 0 }
      return []
    })
  }

  missing(): string[] {
    return [...this.#underWay].flatMap(([from, [first]]) => {
      return first === undefined
        ? []
        : `${from}: ${first} was moved, but never copied to the dead-letter queue`
    })
  }

  #queueOf({ rules }: GroupAccount, partition: number): string[] {
    const name = `${rules.name} ${partition}`
    if (!this.#underWay.has(name)) this.#underWay.set(name, [])
    return this.#underWay.get(name)!
  }
}

function deadLetterText(key: string | undefined, copy: NonNullable<StoredRecord['copy']>): string {
  return `${copy.partition}@${copy.offset} (key ${key}, ${copy.attempts} attempts)`
}
