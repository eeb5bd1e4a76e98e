// Checks consumer groups while a cluster runs. cluster/group-witness.ts and the members report committed
// entries, the traffic between leaders and members, and what handlers do. The ledger keeps an account of each
// record (group-account.ts) and checks each step immediately (group-rules.ts). It does not depend on the
// simulation.

import type { CursorChange } from '@quorate/node/partition/parts/cursor-entry'
import { type GroupPartition, replayPartition, type SettlementKind } from '@quorate/protocol'
import {
  GroupAccount,
  type GroupRules,
  type HandlerEnd,
  type LeaseName,
  type StoredRecord,
  type TrackedLease,
} from './group-account.ts'
import {
  type ConsumerHandlers,
  DeadLetterJudge,
  isNeeded,
  judgeLogStart,
  judgeOvertake,
  judgeProgress,
  judgeSending,
  judgeStart,
  judgeStates,
} from './group-rules.ts'

/** The parts of a committed entry that concern groups. */
export interface GroupEntry {
  readonly term: number
  readonly records?: readonly StoredRecord[]
  readonly changes?: readonly CursorChange[]
  readonly logStart?: number
}

interface Partition {
  term: number
  /** The highest term whose leader has delivered a record without first waiting for its predecessor to stop. */
  hastyTerm?: number
  readonly stored: StoredRecord[]
  /**
   * The checker's state for each group, by group id. Each start or reset appends an account, so the last is
   * current.
   */
  readonly accounts: Map<number, GroupAccount[]>
}

export class GroupLedger {
  readonly violations: string[] = []
  /** The settings of each group, by group id. */
  readonly rules = new Map<number, GroupRules>()
  /** How many events of each kind, such as deliveries and resets, have been checked. */
  readonly counts = {
    sent: 0,
    started: 0,
    attempts: 0,
    failed: 0,
    resets: 0,
    overtaken: 0,
    copies: 0,
    replays: 0,
  }
  /** Whether the topic has, or may have had, `unsettled: 'expire'`. */
  mayExpire = false
  /**
   * Returns whether the leader of a lease has led for as long as a successor must wait before it delivers. A deposed
   * leader may still overlap with such a successor, for example if the last replies of its followers were delayed.
   */
  hasWaited: (lease: LeaseName) => boolean = () => false
  readonly #partitions = new Map<number, Partition>()
  /** The `$dlq.<group>` partition of each group, by group id. */
  readonly #deadLetterIndexes = new Map<number, Partition>()
  readonly #deadLetters = new DeadLetterJudge()
  /** The leases that were granted together under one token, by group, partition, term and token. */
  readonly #runs = new Map<string, TrackedLease[]>()

  /** Records a committed entry. The caller must pass each entry of a partition once, in order. */
  committed(partition: number, { term, records = [], changes = [], logStart }: GroupEntry): void {
    const own: Partition = this.#partitions.get(partition) ?? {
      term,
      stored: [],
      accounts: new Map(),
    }
    this.#partitions.set(partition, Object.assign(own, { term }))
    own.stored.push(...records)
    for (const change of changes) this.#changed(partition, own, change)
    if (logStart === undefined) return
    for (const all of own.accounts.values()) {
      this.violations.push(...judgeLogStart(all.at(-1)!, logStart))
    }
  }

  /** Records a committed entry of `$dlq.<group>`. The caller must pass each entry once, in order. */
  shelved(groupId: number, { term, records = [], changes = [], logStart }: GroupEntry): void {
    const own: Partition = this.#deadLetterIndexes.get(groupId) ?? {
      term,
      stored: [],
      accounts: new Map(),
    }
    if (own.accounts.size === 0)
      this.#changed(replayPartition, own, { kind: 'start', groupId, offset: 0 })
    this.#deadLetterIndexes.set(groupId, Object.assign(own, { term }))
    const account = own.accounts.get(groupId)![0]!
    for (const change of changes) this.#changed(replayPartition, own, change)
    for (const record of records) {
      this.violations.push(...this.#deadLetters.copied(account, own.stored.push(record) - 1))
    }
    this.counts.copies += records.length
    if (logStart !== undefined) this.violations.push(...judgeLogStart(account, logStart))
  }

  #changed(partition: number, { term, stored, accounts }: Partition, change: CursorChange): void {
    const all = accounts.get(change.groupId) ?? []
    const account = all.at(-1)!
    if (change.kind === 'start' || change.kind === 'reset') {
      const rules = () => this.rules.get(change.groupId)!
      const below = 'keepsSetAside' in change ? account.records(change.offset) : []
      const firstKept = below.findIndex(({ closed }) => closed?.as === 'failed')
      const offset = firstKept < 0 ? change.offset : account.from + firstKept
      const begun = new GroupAccount({ partition, term, offset }, stored, rules)
      begun.keepDeadLetters(account, change.offset)
      accounts.set(change.groupId, [...all, begun])
      if (all.length > 0) this.counts.resets += 1
    } else if (change.kind === 'progress') {
      this.counts.attempts += change.failures.length
      this.counts.failed += change.failures.filter(({ dead }) => dead).length
      this.violations.push(...judgeProgress(account, term, change))
    } else if (change.kind === 'overtake') {
      this.counts.overtaken += 1
      this.violations.push(...judgeOvertake(account, term, change))
      const wrong = 'is where retention goes, over records that the topic keeps'
      if (!this.mayExpire) this.#tell({ account, offset: change.offset }, wrong)
    } else if (change.kind === 'moved') {
      this.violations.push(...this.#deadLetters.moved(account, change.ranges))
    } else if (change.kind === 'replay' || change.kind === 'discard') {
      if (change.kind === 'replay') this.counts.replays += 1
      this.violations.push(...this.#deadLetters.taken(account, change.kind, change.ranges))
    } else if (change.kind === 'drop' || change.kind === 'forget')
      this.violations.push('a group is dropped although nobody removed it')
  }

  /**
   * Records and checks a leader's delivery of a record. `nowMs` is the leader's wall-clock time, or undefined
   * if clocks may be wrong.
   */
  sent(
    sending: LeaseName & Pick<TrackedLease, 'attempt' | 'isolated'>,
    nowMs?: number,
  ): TrackedLease | undefined {
    const { groupId, partition, term, offset } = sending
    const own =
      partition === replayPartition
        ? this.#deadLetterIndexes.get(groupId)
        : this.#partitions.get(partition)
    const account = own?.accounts.get(groupId)?.findLast((each) => each.term <= term)
    if (account?.has(offset) !== true) {
      this.violations.push(
        `${partition}@${offset} is sent although it is outside the range that the group reads`,
      )
      return undefined
    }
    const run = this.#runs.get(runOf(sending)) ?? []
    const lease: TrackedLease = { ...sending, account, follows: run.at(-1), said: new Set() }
    this.#tell(lease, judgeSending(lease, term < own!.term, nowMs))
    if (term < (own!.hastyTerm ?? 0))
      this.#tell(lease, "is sent although the leader's successor already delivers")
    else if (!this.hasWaited(sending)) own!.hastyTerm = term
    run.push(lease)
    this.#runs.set(runOf(sending), run)
    account.at(offset).leases.push(lease)
    this.counts.sent += 1
    return lease
  }

  leaseOf(name: LeaseName): TrackedLease | undefined {
    return this.#runs.get(runOf(name))?.findLast(({ offset }) => offset === name.offset)
  }

  /** Records that a settlement has reached a node. */
  said(lease: TrackedLease, kind: SettlementKind): void {
    lease.said.add(kind)
    if (kind === 'give-back') lease.ended ??= 'given-back'
    else if (kind === 'fail' || kind === 'terminal') excuseRestOfBatch(lease)
  }

  /** Checks that a settlement was committed before the node confirmed it. */
  confirmed(lease: TrackedLease, kind: SettlementKind): void {
    const { closed, attempts } = lease.account.at(lease.offset)
    const isInLog = kind === 'ack' ? closed?.as === 'settled' : attempts >= lease.attempt
    if (kind !== 'give-back' && !isInLog)
      this.#tell(lease, `is confirmed before its commit: ${kind}`)
  }

  /** Records one call of a handler, with the leases that it receives. */
  started(call: readonly TrackedLease[], of: ConsumerHandlers): void {
    for (const lease of call) {
      if (lease.handler !== undefined) this.#tell(lease, 'starts twice under one lease')
      lease.handler = 'running'
      lease.batch = call
      of.running.add(lease)
    }
    for (const lease of call) {
      this.#tell(lease, judgeStart(lease, call, of))
      of.terms.set(lease.partition, lease.term)
    }
    this.counts.started += call.length
  }

  /**
   * Records that the lease holder's process has started a newer session. Reports a violation if the lease's
   * handler is still running.
   */
  disowned(lease: TrackedLease): void {
    lease.disowned = true
    if (lease.handler !== 'running') return
    this.#tell(lease, 'is not aborted, and its process has begun a new session')
  }

  /** Records how a handler ended. Only the first report for a lease counts. */
  finished(lease: TrackedLease, of: ConsumerHandlers, how: HandlerEnd): void {
    if (of.running.delete(lease)) lease.handler = how
  }

  /**
   * Checks the counts, such as the lag, that a leader reports for a group. The leader must have applied every
   * entry that this ledger has seen.
   */
  described(groupId: number, state: GroupPartition): void {
    const { term, accounts } = this.#partitions.get(state.partition)!
    this.violations.push(...judgeStates(accounts.get(groupId)!.at(-1)!, term, state))
  }

  /** Returns a violation for each group and partition in which a record is neither settled nor a dead letter. */
  unsettled(): string[] {
    return [...this.#partitions].flatMap(([partition, { accounts }]) =>
      [...this.rules].flatMap(([groupId, { name }]) => {
        const account = accounts.get(groupId)?.at(-1)
        if (account === undefined) return [`${name} has no start offset in partition ${partition}`]
        const at = account.records().findIndex(({ closed }) => closed === undefined)
        return at < 0 ? [] : [`${account.nameOf(account.from + at)} is never settled`]
      }),
    )
  }

  /**
   * Returns violations for dead letters that are not in the dead-letter queue yet, and for replayed dead
   * letters that are not settled.
   */
  unfinishedLetters(): string[] {
    const all = [...this.#partitions.values(), ...this.#deadLetterIndexes.values()]
    const accounts = all.flatMap(({ accounts }) =>
      [...accounts.values()].map((each) => each.at(-1)!),
    )
    const left = accounts.flatMap((account) => {
      const at = account.records().findIndex(isNeeded)
      return at < 0 ? [] : `${account.nameOf(account.from + at)} is never settled or moved`
    })
    return [...left, ...this.#deadLetters.missing()]
  }

  #tell(
    { account, offset }: Pick<TrackedLease, 'account' | 'offset'>,
    wrong: string | undefined,
  ): void {
    if (wrong !== undefined) this.violations.push(`${account.nameOf(offset)} ${wrong}`)
  }
}

/**
 * Allows one more start for the records that follow a failed one in its batch and partition, whether the handler threw
 * or timed out. They must be handled again after the failed record, to keep the partition's order.
 */
function excuseRestOfBatch(failed: TrackedLease): void {
  if (failed.account.rules.orderBy !== 'partition') return
  for (const lease of failed.batch ?? []) {
    const isLater = lease.account === failed.account && lease.offset > failed.offset
    if (isLater && lease.handler === 'aborted') lease.handler = 'behind-a-failure'
  }
}

function runOf({ groupId, partition, term, token }: LeaseName): string {
  return `${groupId}-${partition}-${term}-${token}`
}
