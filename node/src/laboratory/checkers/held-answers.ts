// Judges whether an answer is true by what is committed in the moment in which it is given: verdicts and checks
// as they leave a node, and what the library tells its caller. Each function gives what is wrong.
// Called by held-ledger.ts.
import type { QuorateError, Receipt, TransactOperation, Verdict } from '@quorate/protocol'
import {
  type Call,
  type HeldAccount,
  isHeld,
  type LogAccount,
  lateMsOf,
  missingOf,
} from './held-account.ts'

/** For so long beyond its deadline a home knows what became of a transaction. */
const rememberedMs = 30_000

export function judgeVerdict(
  account: HeldAccount,
  log: LogAccount,
  operation: TransactOperation,
  verdict: Verdict,
): string | undefined {
  if (operation.kind === 'close') return undefined
  if (operation.kind === 'cancel') {
    const delayed = log.delayed.get(operation.number)
    const isTrue = verdict === 'aborted' ? delayed?.isCancelled : delayed?.sent.readable
    return isTrue ? undefined : 'and the log says otherwise'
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

/** `term`: of who asks. A leader that is deposed cannot know what its successor has decided. */
export function judgeCheck(
  log: LogAccount,
  id: string,
  attempt: number,
  term: number,
): string | undefined {
  if (attempt > (log.shares.get(id)?.checks ?? 0)) return 'before its entry is committed'
  const decision = log.decisions.get(id)
  return decision !== undefined && decision.term <= term ? 'after the decision' : undefined
}

/** `committed`: and all is readable. `decided`: it will be. */
export type Told = 'held' | 'committed' | 'decided' | 'refused' | 'rolled-back' | 'unknown'

/** Of a transaction or half message. */
export function judgeTold(account: HeldAccount, call: Call, told: Told): string | undefined {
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

export function judgeReceipt(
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
    return 'is refused for another payload, and there is none'
  }
  if (error?.outcome === 'not-applied' || receipt?.duplicate) {
    call.isRefused = true
    if (call.delayed ?? call.records[0]!.readable)
      return 'is stored, and its caller is told otherwise'
  }
  if (error !== undefined) return undefined
  if (receipt === undefined) return 'gets no receipt'
  const isTrue = (receipt.duplicate ? alike : [call]).some((each) => tellsOf(receipt, each))
  return isTrue ? undefined : `gets a receipt of nothing in the log: ${JSON.stringify(receipt)}`
}

function tellsOf({ offset, number, dueMs }: Receipt, { delayed, records }: Call): boolean {
  const isThere = records[0]!.readable?.offset === offset
  if (delayed === undefined) return isThere
  return delayed.number === number && delayed.dueMs === dueMs && (isThere || offset < 0)
}
