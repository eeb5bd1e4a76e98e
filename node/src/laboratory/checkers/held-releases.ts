// Judges a record in the moment in which it gets its offset: once, only when committed or due, in order, and
// one for each idempotency key. Each function gives what is wrong. Called by held-entries.ts.
import {
  awaitedBy,
  type Call,
  type Delayed,
  type HeldAccount,
  type Readable,
  type Sent,
} from './held-account.ts'

const lateMsMax = 50

export function judgeReadable(
  account: HeldAccount,
  sent: Sent,
  record: Readable,
): string | undefined {
  const { call, readable, share } = sent
  const { log } = record
  if (readable !== undefined) return 'is readable twice'
  if (log.partition !== sent.partition || record.key !== sent.key) return 'is not where it was sent'
  if (call.isRefused && !call.isOverruled) return 'is readable, and its caller was told otherwise'
  if (call.kind === 'send') {
    if (call.delayed !== undefined) return judgeDue(account, call.delayed, record)
    return call.earliestMs === undefined
      ? judgeStored(account, call)
      : 'is early: it was never held'
  }
  const isCommitted =
    call.kind === 'half' ? share && log.decisions.get(share.id)?.commits : call.commit
  if (!isCommitted) return 'is readable without a commit'
  const own = call.records.find((each) => !each.readable && isBeside(each, sent))
  if (own !== sent) return `overtakes ${own!.mark} of the same call`
  const earlier = call.kind === 'half' ? awaitedBy(share!)?.call : outputBefore(sent, record)
  return earlier && `overtakes ${earlier.name} of its key`
}

/** A send enters the log, readable or delayed. */
export function judgeStored({ keyed }: HeldAccount, call: Call): string | undefined {
  if (call.delayed !== undefined) return 'is stored twice'
  if (call.isRefused) return 'is stored, and its caller was told otherwise'
  if (call.idempotency === undefined) return undefined
  const stored = keyed.get(call.idempotency.key) ?? []
  keyed.set(call.idempotency.key, [...stored, call])
  const first = stored.find(({ delayed }) => !delayed?.isCancelled)
  return first && `repeats the idempotency key of ${first.name}`
}

function judgeDue({ terms }: HeldAccount, delayed: Delayed, { log }: Readable): string | undefined {
  const { dueMs, sent, isCancelled } = delayed
  if (isCancelled) return 'is readable after its cancel'
  if (log.timeMs < dueMs) return `is early by ${dueMs - log.timeMs} ms`
  if (!terms.hasRightClocks) return undefined
  if (dueMs < sent.call.earliestMs!) return 'is early for its sender'
  if (terms.isUndisturbed && log.timeMs > dueMs + lateMsMax) {
    return `is late by ${log.timeMs - dueMs} ms`
  }
  // One that is due before its own entry is committed has to wait for that, and others need not.
  for (const other of log.delayed.values()) {
    if (other.isCancelled || other.sent.readable || other.number > delayed.number) continue
    if (other.dueMs < dueMs) return `overtakes ${other.sent.mark}, which is due before it`
  }
  return undefined
}

/** What was sent for an earlier message of the same key, and is still held in this partition. */
function outputBefore({ call: { input } }: Sent, { log }: Readable): Call | undefined {
  return input?.log.records
    .slice(0, input.offset)
    .flatMap(({ key, output }) => (key !== '' && key === input.key && output?.call) || [])
    .find(({ records }) => records.some(({ readable, share }) => !readable && share?.log === log))
}

function isBeside(one: Sent, other: Sent): boolean {
  return one.topic === other.topic && one.partition === other.partition
}
