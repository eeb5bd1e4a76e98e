// Accounts for every committed record in every group of a combined plan, which is a fault plan that uses many
// features of groups at once. A record must be handled, become a dead letter, be parked, or be left unhandled
// for a reason that the plan justifies. The ledger counts those reasons itself, so that combined-ending.ts
// can compare them with what the cluster reports. It validates each reason against what senders, members and
// the operator did, not against the cluster's own view. cluster/combined-witness.ts feeds the ledger.

import { limits } from '@quorate/node/limits/limits'
import { offsetsOf, type Ranges } from '@quorate/node/partition/cursors/offset-set'
import type { CursorChange } from '@quorate/node/partition/parts/cursor-entry'
import { EndAccount, type LoggedRecord, type PlannedGroup } from './end-account.ts'

/** The committed part of one partition. */
export interface CommittedPartition {
  readonly topic: string
  readonly partition: number
  readonly records: LoggedRecord[]
  /** The account of each group, by group id. */
  readonly accounts: Map<number, EndAccount>
  startOffset: number
}

export interface LedgerCommit extends EndingCommit {
  /** Whether the entry commits a transaction. Forwarding records to another topic uses a transaction. */
  readonly isTransaction: boolean
}

type Change<Kind> = CursorChange & { readonly kind: Kind }

export class EndLedger {
  readonly violations: string[] = []
  /** How many times each kind of event occurred, so that a test can check that the plans cover it. */
  readonly tally: Record<string, number> = {}
  /**
   * The number of record copies that are expected but not stored yet, by owner (see `owe`) and value.
   * Forwarding a record or making it a dead letter adds 1, and storing the copy subtracts 1.
   */
  readonly #owedCopies = new Map<string, number>()
  /** The expected record copies (keys of `#owedCopies`) that are allowed to be missing. */
  readonly #optionalCopies = new Set<string>()
  /** Whether retention may delete unsettled records. */
  readonly #mayExpire: boolean

  constructor(mayExpire: boolean) {
    this.#mayExpire = mayExpire
  }

  note(what: string, times = 1): void {
    if (times > 0) this.tally[what] = (this.tally[what] ?? 0) + times
  }

  /**
   * Adjusts how many copies of a record are expected. `owner` is the group's name for a forwarded record, and
   * the group's id for a dead letter.
   */
  owe(owner: string | number, value: string, copies: 1 | -1): void {
    const key = `${owner} ${value}`
    const owed = (this.#owedCopies.get(key) ?? 0) + copies
    if (owed === 0) this.#owedCopies.delete(key)
    else this.#owedCopies.set(key, owed)
  }

  /**
   * Returns a violation for each record with too few or too many copies. Dead letters of groups that no
   * longer exist are ignored.
   */
  wrongCopies(exists: (groupId: number) => boolean): string[] {
    return [...this.#owedCopies].flatMap(([key, owed]) => {
      const groupId = Number.parseInt(key, 10)
      if (!Number.isNaN(groupId) && !exists(groupId)) return []
      if (owed < 0) return [`${key} has more copies than expected`]
      return this.#optionalCopies.has(key) ? [] : [`${key} has lost its copy`]
    })
  }

  logStarted(log: CommittedPartition, offset: number): void {
    log.startOffset = offset
    for (const account of log.accounts.values()) {
      const [needed] = account.neededBelow(offset)
      if (needed !== undefined) this.#object(account, needed, 'is deleted without being counted')
    }
  }

  changed(
    log: CommittedPartition,
    group: PlannedGroup,
    change: CursorChange,
    commit: LedgerCommit,
  ): void {
    const { kind, groupId } = change
    if (kind === 'drop') {
      if (!group.asked.has('group-delete'))
        this.violations.push(`${group.name} is removed although nobody asked for that`)
      log.accounts.delete(groupId)
    }
    if (!log.accounts.has(groupId) && (kind === 'start' || kind === 'replay')) {
      const from = kind === 'start' ? log.startOffset : Infinity
      const place = `${log.topic}/${log.partition}`
      log.accounts.set(groupId, new EndAccount(group, place, log.records, from))
      if (kind === 'start' && change.offset !== from)
        this.violations.push(`${group.name} does not start at the earliest record of ${place}`)
      if (kind === 'start') return
    }
    const account = log.accounts.get(groupId)
    if (account !== undefined) this.#apply(account, change, commit)
  }

  #apply(account: EndAccount, change: CursorChange, commit: LedgerCommit): void {
    switch (change.kind) {
      case 'count':
        account.beginCounting()
        break
      case 'progress':
      case 'remove':
        this.#progress(account, change, commit)
        break
      case 'start':
        this.#reset(account, change.offset, false)
        break
      case 'reset':
        this.#reset(account, change.offset, 'keepsSetAside' in change, change.skippedMax)
        break
      case 'overtake':
        this.#overtake(account, change)
        break
      case 'unpark':
      case 'drop-parked':
        this.#unpark(account, change.ranges, change.kind === 'unpark')
        break
      case 'moved':
        for (const offset of offsetsOf(change.ranges)) {
          if (account.at(offset).state !== 'dead')
            this.#object(
              account,
              offset,
              'is moved to the dead-letter queue although it is not a dead letter',
            )
          account.at(offset).state = 'ended'
          this.owe(change.groupId, account.log[offset]!.value, 1)
        }
        break
      case 'replay':
        for (const offset of offsetsOf(change.ranges)) {
          Object.assign(account.at(offset), { state: 'open', isReplayed: true })
          this.note('dead letters replayed')
        }
    }
  }

  #progress(
    account: EndAccount,
    change: Change<'progress' | 'remove'>,
    commit: LedgerCommit,
  ): void {
    const isRemoval = change.kind === 'remove'
    account.trackDeferred(change.cuts)
    // An operator's command may have selected its records at any earlier time, so the time of the decision
    // has no lower bound.
    const decided = isRemoval ? { ...commit, decidedAfterMs: 0 } : commit
    const end = (ranges: Ranges, ...endings: readonly Ending[]): void => {
      for (const offset of offsetsOf(ranges)) this.#end(account, offset, endings, decided)
    }
    // Below feature level 6, an entry does not say why a record was settled, so the record may also have been
    // filtered or have expired. That includes the first entry that gives reasons, because the leader may have gathered
    // a part of it before the upgrade.
    const unnamed = account.counts === undefined ? (['filtered', 'expired'] as const) : []
    if (!isRemoval) end(change.settled, 'handled', ...unnamed)
    else if (account.counts !== undefined || change.ended) end(change.settled, 'handled')
    else for (const offset of offsetsOf(change.settled)) this.#removed(account, offset, decided)
    if (change.ended !== undefined) account.beginCounting()
    for (const [ending, ranges] of Object.entries(change.ended ?? {})) end(ranges, ending as Ending)
    if (isRemoval) end(change.parked, 'parked')
    for (const { offset, dead } of isRemoval ? [] : change.failures) {
      if (!dead || !this.#isOpen(account, offset)) continue
      account.at(offset).state = 'dead'
      this.note('dead letters')
    }
  }

  /**
   * Accounts for a record that an entry removes from the group without stating a reason. Forwarding may
   * settle a filtered or expired record without copying it, so the copy of such a record is optional.
   */
  #removed(account: EndAccount, offset: number, commit: LedgerCommit): void {
    const unwanted = ['filtered', 'expired'] as const
    if (!commit.isTransaction) {
      this.#end(account, offset, unwanted, commit)
      return
    }
    if (unwanted.some((each) => objectionTo(each, account, offset, commit) === undefined))
      this.#optionalCopies.add(`${account.group.name} ${account.log[offset]!.value}`)
    this.#end(account, offset, ['forwarded'], commit)
  }

  /**
   * Marks the record as having left the group, for the first reason in `endings` that is justified. Reports a
   * violation if none is.
   */
  #end(
    account: EndAccount,
    offset: number,
    endings: readonly Ending[],
    commit: LedgerCommit,
  ): void {
    if (!this.#isOpen(account, offset)) return
    const objections = endings.map((each) => objectionTo(each, account, offset, commit))
    const ending = endings[objections.indexOf(undefined)]
    if (ending === undefined) {
      const all = endings.map((each, at) => `${each} ${objections[at]}`)
      this.#object(account, offset, `is ${all.join(', or ')}`)
      return
    }
    const entry = account.at(offset)
    this.note(ending)
    if (ending === 'displaced' && entry.isProtected) this.note('parked again after a reset')
    else if (
      ending === 'displaced' &&
      account.group.members.isRolledBack(account.log[offset]!.region)
    )
      this.note('displaced after a rollback')
    if (entry.isReplayed && ending === 'handled') this.note('handled after a replay')
    if (ending === 'forwarded') this.owe(account.group.name, account.log[offset]!.value, 1)
    if (ending === 'parked' || ending === 'displaced') entry.state = ending
    else {
      entry.state = 'ended'
      if (ending !== 'handled') account.count(ending, 1)
    }
  }

  /**
   * Accounts for a dead letter that a reset has removed from the dead-letter queue. `offset` is that of its original
   * record in `account`.
   */
  deadLetterReset(account: EndAccount, offset: number): void {
    if (offset >= account.lowestResetOffset) this.note('dead letters repeated by a reset')
    else if (!account.group.resetsMayDiscard) this.#object(account, offset, discardedByReset)
  }

  #reset(account: EndAccount, offset: number, keepsSetAside: boolean, skippedMax = Infinity): void {
    const { name, asked, resetsMayDiscard } = account.group
    if (!asked.has('group-reset'))
      this.violations.push(`${name} is reset although nobody asked for that`)
    const needed = account.neededBelow(offset)
    const setAside = needed.filter((each) => account.at(each).state !== 'open')
    if (keepsSetAside) this.note('parked or dead records kept by a reset', setAside.length)
    else if (setAside.length > 0 && !resetsMayDiscard)
      this.#object(account, setAside[0]!, discardedByReset)
    const length = Math.min(skippedMax, needed.length - (keepsSetAside ? setAside.length : 0))
    account.count('skipped', length)
    account.dropDeferredBelow(offset, 'skipped')
    account.restartAt(offset, keepsSetAside)
    this.note('resets')
    this.note('skipped', length)
  }

  #overtake(account: EndAccount, change: Change<'overtake'>): void {
    const taken = account.neededBelow(change.offset)
    for (const offset of taken) {
      const entry = account.at(offset)
      if (!this.#mayExpire && entry.state !== 'displaced')
        this.#object(account, offset, 'is lost although its topic keeps unsettled records')
      entry.state = 'ended'
    }
    account.count('lost', taken.length)
    account.dropDeferredBelow(change.offset, 'lost')
    this.note('lost', taken.length)
  }

  #unpark(account: EndAccount, ranges: Ranges, opens: boolean): void {
    for (const offset of offsetsOf(ranges)) {
      const entry = account.at(offset)
      // A reset or retention in the same commit may already have removed the record from the group.
      if (entry.state !== 'parked' && entry.state !== 'displaced') continue
      if (!account.group.asked.has(opens ? 'park-replay' : 'park-drop'))
        this.#object(account, offset, 'is unparked although nobody asked for that')
      entry.state = opens ? 'open' : 'ended'
      // Below feature level 6, filters and ttl still apply to a replayed record.
      entry.isReplayed = opens && account.counts !== undefined
      entry.isProtected = false
      if (opens) account.replayed += 1
      else account.count('dropped', 1)
      this.note(opens ? 'parked records replayed' : 'dropped')
      if (opens && account.log[offset]!.expiresMs < Infinity) this.note('replayed with a ttl')
    }
  }

  #isOpen(account: EndAccount, offset: number): boolean {
    const { state } = account.at(offset)
    if (state !== 'open') this.#object(account, offset, `ends a second time: it is ${state}`)
    return state === 'open'
  }

  #object(account: EndAccount, offset: number, what: string): void {
    this.violations.push(`${account.nameOf(offset)} ${what}`)
  }
}

const discardedByReset = 'is discarded by a reset that does not deliver it again'

/** The records of a fault plan cannot fill more pages of a cursor than this. */
const pagesOfPlansMax = 100

type Ending =
  'handled' | 'filtered' | 'expired' | 'forwarded' | 'parked' | 'displaced' | 'lost' | 'unreadable'

/** The committed entry that makes a record leave its group. */
interface EndingCommit {
  readonly term: number
  readonly nowMs: number
  /** The earliest time at which the leader can have decided what happens to the record. */
  readonly decidedAfterMs: number
}

/** Returns why the record must not leave its group for the reason `ending`, or undefined if that is allowed. */
function objectionTo(
  ending: Ending,
  account: EndAccount,
  offset: number,
  { term, nowMs, decidedAfterMs }: EndingCommit,
): string | undefined {
  const { members, asked } = account.group
  const { region, storedMs, expiresMs } = account.log[offset]!
  const { isReplayed, isProtected, ackedIn } = account.at(offset)
  if (isReplayed && ['filtered', 'expired', 'displaced'].includes(ending))
    return 'although a replay has promised to deliver it'
  if (isProtected && (ending === 'filtered' || ending === 'expired'))
    return 'although it was parked or a dead letter until a reset'
  switch (ending) {
    case 'handled':
      return ackedIn.has(term) ? undefined : 'although no member has acknowledged it'
    case 'expired':
      if (expiresMs === Infinity) return 'although it was sent without a ttl'
      return expiresMs <= nowMs ? undefined : 'before its ttl has expired'
    case 'filtered': {
      if (!members.someRejects(region)) return 'although every filter matches it'
      const protector = members.protectorOf(region, Math.max(storedMs, decidedAfterMs))
      return protector && `although a member wants it, which joined at ${protector.joinMs} ms`
    }
    case 'displaced':
      if (isProtected && (expiresMs <= nowMs || members.someRejects(region))) return undefined
      return members.someAccepts(region) && members.someRejects(region)
        ? undefined
        : 'although the filters of the members agree about it'
    case 'forwarded':
      return asked.has('group-forward') ? undefined : 'although nobody asked for that'
    case 'parked':
      return asked.has('group-park') ? undefined : 'although nobody asked for that'
    case 'lost':
      // Whether the cursor was full at that moment is not checked, because the ledger does not model its pages.
      if (limits.scatteredPagesMax > pagesOfPlansMax)
        return 'although parking is far from its limit'
      return objectionTo('displaced', account, offset, { term, nowMs, decidedAfterMs })
    case 'unreadable':
      return 'although every batch can be read'
  }
}
