// Checks transactions, half messages, delays and idempotency keys while a cluster runs.
// cluster/held-witness.ts and the senders report every call, committed entry, answer and record read, and the
// ledger immediately reports any violation of a guarantee. Each answer must agree with what was committed
// when the answer was given. The ledger decodes the log entries itself and never reads a node's state.

import { changesOf } from '@quorate/node/partition/parts/change-codec'
import {
  EntryType,
  type LogEntry,
  type ShardId,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import type { QuorateError, Receipt, TransactOperation, Verdict } from '@quorate/protocol'
import type { PolledRecord } from '../history/event.ts'
import { valueMark } from '../history/values.ts'
import {
  type Call,
  type HeldAccount,
  type HeldSend,
  type HeldTerms,
  heldMark,
  isHeld,
  type LogAccount,
  lateMsOf,
  missingOf,
} from './held-account.ts'
import { EntryJudge } from './held-entries.ts'

export type CallTerms = Pick<Call, 'kind' | 'input' | 'idempotency' | 'earliestMs'>
export type HeldDestination = Pick<HeldSend, 'topic' | 'partition' | 'key'>

export class HeldLedger {
  readonly violations: string[] = []
  /** How many changes and answers of each kind were checked. */
  readonly counts: Record<string, number> = {}
  readonly account: HeldAccount
  readonly #trace: (event: string, fields: object) => void
  #calls = 0

  constructor(terms: HeldTerms, trace: (event: string, fields: object) => void) {
    this.account = { logs: new Map(), sent: new Map(), commits: new Map(), keyed: new Map(), terms }
    this.#trace = trace
  }

  logOf({ topicId, partition }: ShardId): LogAccount {
    const key = shardKey({ topicId, partition })
    const log: LogAccount = this.account.logs.get(key) ?? {
      ...{ key, topicId, partition, index: 0, term: 0, timeMs: 0, isClosed: false, records: [] },
      ...{ clusterTimeMs: 0, latestMs: 0, hasJumped: false, denied: new Set() },
      ...{ shares: new Map(), decisions: new Map(), refusals: new Set(), delayed: new Map() },
    }
    this.account.logs.set(key, log)
    return log
  }

  called(terms: CallTerms, destinations: readonly HeldDestination[]): Call {
    this.#calls += 1
    const call: Call = { ...terms, name: `${heldMark}${this.#calls}>`, records: [] }
    for (const [number, destination] of destinations.entries()) {
      const sent = { call, mark: `${heldMark}${this.#calls}-${number}>`, ...destination }
      call.records.push(sent)
      this.account.sent.set(sent.mark, sent)
    }
    return call
  }

  /** Records an applied entry. Every node reports its entries, and repeats are ignored. */
  applied(shard: ShardId, entry: LogEntry): void {
    const log = this.logOf(shard)
    const { index, term, type, payload, appendTimeMs: timeMs } = entry
    if (index <= log.index) return
    Object.assign(log, { index, term, timeMs })
    const judge = new EntryJudge(this.account, log, (wrong) => wrong && this.violations.push(wrong))
    if (type === EntryType.records) judge.readable(payload)
    if (type === EntryType.cursor) judge.cursor(payload)
    for (const change of type === EntryType.compound ? changesOf(entry) : []) {
      judge.change(change)
      this.#count(change.kind === 'check' && change.checks.unanswered ? 'unanswered' : change.kind)
      const call = 'id' in change ? log.shares.get(change.id)?.call.name : undefined
      this.#trace('held', {
        shard: log.key,
        index,
        call,
        ...change,
        batch: undefined,
        payload: undefined,
      })
    }
    judge.end()
  }

  answered(shard: ShardId, operation: TransactOperation, verdict: Verdict): void {
    const log = this.logOf(shard)
    const about = 'id' in operation ? `${operation.kind} ${operation.id}` : operation.kind
    this.#count(`${operation.kind} ${verdict}`)
    this.#judged(
      `${about} in ${log.key} is answered ${verdict}`,
      judgeVerdict(this.account, log, operation, verdict),
    )
  }

  checked(shard: ShardId, id: string, attempt: number, term: number): void {
    this.#count('checks sent')
    this.#judged(
      `check ${attempt} of ${id} is sent`,
      judgeCheck(this.logOf(shard), id, attempt, term),
    )
  }

  told(call: Call, told: CallOutcome): void {
    this.#count(`${call.input ? 'output' : call.kind} told ${told}`)
    this.#judged(`${call.name} is told ${told}`, judgeTold(this.account, call, told))
  }

  receipted(call: Call, error: QuorateError | undefined, receipt: Receipt | undefined): void {
    if (receipt?.duplicate) this.#count('duplicates')
    if (error?.code === 'QUORATE_IDEMPOTENCY_MISMATCH') this.#count('mismatches')
    this.#judged(`the send ${call.name}`, judgeReceipt(this.account, call, error, receipt))
  }

  cancelled({ name, delayed, records }: Call, isCancelled: boolean): void {
    const isTrue = isCancelled ? delayed?.isCancelled : records[0]!.readable
    this.#judged(
      `the cancel of ${name} gives ${isCancelled}`,
      isTrue ? undefined : 'but the log says otherwise',
    )
  }

  /**
   * Returns a function that checks that one reader receives records in log order. The function returns the
   * records that this ledger does not track, so that the history checkers can check those.
   */
  reading(topicId: number): (records: readonly PolledRecord[]) => PolledRecord[] {
    const next = new Map<number, number>()
    return (records) => {
      for (const { partition, offset, value } of records) {
        const log = this.logOf({ topicId, partition })
        const isNext = offset === (next.get(partition) ?? offset)
        next.set(partition, offset + 1)
        log.readTo = Math.max(log.readTo ?? 0, offset + 1)
        if (isNext && log.records[offset]?.mark === valueMark(value)) continue
        this.violations.push(
          `a reader gets ${valueMark(value)} at ${log.key}@${offset}, which is not next in the log`,
        )
      }
      return records.filter(({ value }) => !value.startsWith(heldMark))
    }
  }

  #judged(what: string, wrong: string | undefined): void {
    this.#trace('answer', { what })
    if (wrong !== undefined) this.violations.push(`${what} ${wrong}`)
  }

  #count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1
  }
}

/** How long after its deadline the coordinator remembers the outcome of a transaction. */
const rememberedMs = 30_000

function judgeVerdict(
  account: HeldAccount,
  log: LogAccount,
  operation: TransactOperation,
  verdict: Verdict,
): string | undefined {
  if (operation.kind === 'close' || operation.kind === 'check-delay') return undefined
  if (operation.kind === 'cancel') {
    const delayed = log.delayed.get(operation.number)
    const isTrue = verdict === 'aborted' ? delayed?.isCancelled : delayed?.sent.readable
    return isTrue ? undefined : 'but the log says otherwise'
  }
  const { id, kind } = operation
  if (kind === 'commit' || kind === 'ask') return ofHome(account, log, id, verdict)
  const [share, decision] = [log.shares.get(id), log.decisions.get(id)]
  if (verdict === 'open') {
    return 'part' in operation && !share?.parts.has(operation.part)
      ? 'before it is durable'
      : undefined
  }
  if (verdict === 'unknown') return undefined
  if (verdict === 'aborted' && 'part' in operation && lateMsOf(log, id) >= 0) return undefined
  if (decision?.commits !== (verdict !== 'aborted')) return 'and that is not its first decision'
  return verdict === 'committed' && !('part' in operation) && isHeld(share!)
    ? 'before it is readable'
    : undefined
}

function ofHome(
  account: HeldAccount,
  log: LogAccount,
  id: string,
  verdict: Verdict,
): string | undefined {
  const call = account.commits.get(id)?.call
  const lateMs = lateMsOf(log, id)
  if (verdict === 'open') return undefined
  if (verdict === 'committed' || verdict === 'releasing') {
    if (call === undefined) return 'without a commit'
    return verdict === 'committed' && missingOf(account, call) ? 'before it is readable' : undefined
  }
  log.denied.add(id)
  if (verdict === 'unknown') {
    return lateMs < rememberedMs || (call && missingOf(account, call))
      ? 'and is forgotten too soon'
      : undefined
  }
  if (call !== undefined) return 'and is committed'
  if (verdict === 'lease-lost')
    return log.refusals.has(id) ? undefined : 'and no entry refuses a late copy'
  return lateMs >= 0 || log.isClosed ? undefined : 'while it can still commit'
}

/**
 * Checks a leader's request for a decision on a half message. Decisions from terms after the leader's `term`
 * are ignored, because a deposed leader cannot know about them.
 */
function judgeCheck(
  log: LogAccount,
  id: string,
  attempt: number,
  term: number,
): string | undefined {
  if (attempt > (log.shares.get(id)?.checks ?? 0)) return 'before its entry is committed'
  const decision = log.decisions.get(id)
  return decision !== undefined && decision.term <= term ? 'after the decision' : undefined
}

/**
 * The outcome that a client learns of its transaction or half message. With `committed`, all records are
 * readable. With `decided`, the commit is final, but they may not be readable yet.
 */
export type CallOutcome = 'held' | 'committed' | 'decided' | 'refused' | 'rolled-back' | 'unknown'

/** Checks the outcome that the caller of a transaction or half message has received. */
function judgeTold(account: HeldAccount, call: Call, told: CallOutcome): string | undefined {
  if (told === 'unknown') return undefined
  if (told === 'held')
    return call.records.every(({ share }) => share) ? undefined : 'before it is durable'
  const decisions = call.records.map(({ share }) => share?.log.decisions.get(share.id)?.commits)
  if (told === 'rolled-back') return decisions.includes(false) ? undefined : 'and is not'
  if (told === 'refused') {
    call.isRefused = true
    return call.commit && 'and is committed'
  }
  if (!(call.kind === 'half' ? decisions.every(Boolean) : call.commit)) return 'without a commit'
  return told === 'committed' && missingOf(account, call) ? 'before it is readable' : undefined
}

function judgeReceipt(
  { keyed }: HeldAccount,
  call: Call,
  error: QuorateError | undefined,
  receipt: Receipt | undefined,
): string | undefined {
  const stored = keyed.get(call.idempotency?.key ?? '') ?? []
  const alike = stored.filter(
    ({ idempotency }) => idempotency!.payload === call.idempotency!.payload,
  )
  if (error?.code === 'QUORATE_IDEMPOTENCY_MISMATCH' && alike.length === stored.length) {
    return 'is refused for a conflicting payload, although there is none'
  }
  if (error?.outcome === 'not-applied' || receipt?.duplicate) {
    call.isRefused = true
    if (call.delayed ?? call.records[0]!.readable)
      return 'is stored although its caller is told otherwise'
  }
  if (error !== undefined) return undefined
  if (receipt === undefined) return 'gets no receipt'
  const isTrue = (receipt.duplicate ? alike : [call]).some((each) => tellsOf(receipt, each))
  return isTrue
    ? undefined
    : `gets a receipt that matches nothing in the log: ${JSON.stringify(receipt)}`
}

function tellsOf({ offset, number, dueMs }: Receipt, { delayed, records }: Call): boolean {
  const isThere = records[0]!.readable?.offset === offset
  if (delayed === undefined) return isThere
  return delayed.number === number && delayed.dueMs === dueMs && (isThere || offset < 0)
}
