// Checks what one committed entry does to held records, and records each change in the account. The first
// decision on a transaction is final. When a transaction commits, each of its records must be readable or
// held by a participant, and its ack, if it has one, must be in the same entry. A decided half message is not
// checked again, and a released record is not cancelled. Records become readable once, in order, and not
// before they are committed or due. Only one send per idempotency key may be in effect. held-ledger.ts calls
// these checks.

import { decodeCursorEntry } from '@quorate/node/partition/parts/cursor-entry'
import type { Checks, HeldChange } from '@quorate/node/partition/parts/held-change'
import { shardKey } from '@quorate/node/storage/log/log-entry'
import { type Chunks, chunksOf, deadlineOf, decodeBatch, joinChunks } from '@quorate/protocol'
import { valueMark } from '../history/values.ts'
import {
  awaitedBy,
  type Call,
  type HeldAccount,
  type HeldCommit,
  type HeldSend,
  type LogAccount,
  placeOf,
  type Readable,
  reachMs,
  type TrackedDelay,
  type TrackedShare,
} from './held-account.ts'

type Change<Kind extends HeldChange['kind']> = HeldChange & { readonly kind: Kind }

const decoder = new TextDecoder()
const markBytesMax = 32

export class EntryJudge {
  readonly #account: HeldAccount
  readonly #log: LogAccount
  readonly #report: (wrong: string | undefined) => void
  readonly #commits: HeldCommit[] = []

  constructor(account: HeldAccount, log: LogAccount, report: (wrong: string | undefined) => void) {
    this.#account = account
    this.#log = log
    this.#report = report
  }

  change(change: HeldChange): void {
    const log = this.#log
    if (change.kind === 'records') {
      // A transaction within one partition has no held records, so the commit is matched to the client's call
      // by the records that follow it.
      const commit = this.#commits.at(-1)
      if (commit !== undefined) this.#join(commit, this.#sentIn(change.batch.bytes)[0])
    }
    if (change.kind === 'records' || change.kind === 'release') this.readable(change.batch.bytes)
    else if (change.kind === 'hold') this.#report(this.#hold(change))
    else if (change.kind === 'decide') this.#report(this.#decide(change))
    else if (change.kind === 'commit') this.#report(this.#commit(change))
    else if (change.kind === 'check') this.#report(this.#check(change.id, change.checks))
    else if (change.kind === 'delay') this.#report(this.#delay(change))
    else if (change.kind === 'cancel') this.#report(this.#cancel(change.number))
    else if (change.kind === 'cursor') this.cursor(chunksOf(change.payload))
    else if (change.kind === 'time') this.#time(change.nowMs)
    else if (change.kind === 'refuse') log.refusals.add(change.id)
    else if (change.kind === 'close') log.isClosed = true
    else if (change.kind === 'window') log.windowMs = change.windowMs
  }

  readable(batch: Chunks): void {
    const log = this.#log
    for (const { offset, key, value } of decodeBatch(joinChunks(batch))) {
      const [mark, { timeMs }] = [markOf(value), log]
      const record = { log, offset, mark, key: decoder.decode(key ?? undefined), timeMs }
      if (log.records.push(record) !== offset + 1)
        this.#report(`${placeOf(record)} is not the next offset`)
      const sent = this.#account.sent.get(record.mark)
      if (sent === undefined) continue
      const wrong = judgeReadable(this.#account, sent, record)
      if (wrong !== undefined) this.#report(`${sent.mark} at ${placeOf(record)} ${wrong}`)
      sent.readable = record
    }
  }

  cursor(payload: Chunks): void {
    const log = this.#log
    for (const change of decodeCursorEntry(payload)) {
      if (this.#account.terms.isKafkaGroup(change.groupId)) continue
      if (change.kind === 'start' || change.kind === 'reset') log.consumedFrom = change.offset
      const ranges = change.kind === 'progress' ? change.settled : []
      for (let at = 0; at < ranges.length; at += 2) {
        for (const record of log.records.slice(ranges[at], ranges[at + 1])) {
          record.settledIn ??= log.index
          if (!this.#account.terms.hasOutput(record) || record.output?.index === log.index) continue
          this.#report(`${placeOf(record)} is settled separately from its output`)
        }
      }
    }
  }

  /**
   * Checks that each transaction committed by this entry includes its ack and has lost no record. Call it
   * after the entry's last change.
   */
  end(): void {
    for (const { id, index, others, call } of this.#commits) {
      if (call === undefined) this.#report(`${id} is committed, and lost altogether`)
      if (call?.input !== undefined && call.input.settledIn !== index) {
        this.#report(`${call.name} is committed apart from its ack of ${placeOf(call.input)}`)
      }
      for (const { mark, readable, share } of call?.records ?? []) {
        const isNamed = share?.id === id && others.includes(share.log.key)
        if (readable || (isNamed && share.log.decisions.get(id)?.commits !== false)) continue
        this.#report(`${mark} is committed, and lost`)
      }
    }
  }

  #time(nowMs: number): void {
    const log = this.#log
    log.hasJumped ||= log.latestMs > 0 && Math.abs(nowMs - log.latestMs) > reachMs
    log.clusterTimeMs = nowMs
    log.latestMs = Math.max(log.latestMs, nowMs)
  }

  #hold({ id, number, owner, batch }: Change<'hold'>): string | undefined {
    const log = this.#log
    const records = this.#sentIn(batch.bytes)
    const { call } = records[0]!
    const producerGroup = 'producerGroup' in owner ? owner.producerGroup : undefined
    const fresh = { parts: new Set<number>(), records: [], checks: 0, wasUnanswered: false }
    const share: TrackedShare = log.shares.get(id) ?? { id, log, call, producerGroup, ...fresh }
    if (log.decisions.has(id) || share.parts.has(number))
      return `${call.name} is held again in ${log.key}`
    log.shares.set(id, share)
    share.parts.add(number)
    share.records.push(...records)
    // After a client has restarted a transaction under a new id, a late request may still store records under
    // the old id. Each record must then stay linked to the committed id.
    for (const sent of records) if (call.commit === undefined) sent.share = share
    return undefined
  }

  #decide({ id, commits }: Change<'decide'>): string | undefined {
    const { decisions, shares, key, term } = this.#log
    const [first, call] = [decisions.get(id), shares.get(id)?.call]
    const name = `${call?.name ?? id} in ${key}`
    if (first !== undefined)
      return first.commits === commits ? undefined : `${name} is decided both ways`
    decisions.set(id, { commits, term })
    if (call === undefined || call.isOverruled) return undefined
    const isCommitted = call.kind === 'half' ? call.row === 'commit' : call.commit?.id === id
    if (commits !== isCommitted)
      return `${name} is ${commits ? 'released without a commit' : 'committed, and lost'}`
    return call.kind === 'half' && !call.row ? `${name} is dropped without a decision` : undefined
  }

  #commit({ id, others }: Change<'commit'>): string | undefined {
    const { index, clusterTimeMs, denied, refusals, isClosed } = this.#log
    const commit: HeldCommit = { id, index, others: others.map(shardKey), call: undefined }
    this.#account.commits.set(id, commit)
    this.#commits.push(commit)
    for (const log of this.#account.logs.values()) {
      const share = log.shares.get(id)
      if (share === undefined) continue
      for (const sent of share.records) sent.share = share
      this.#join(commit, share.records[0])
    }
    const isOver = clusterTimeMs >= deadlineOf(id) || denied.has(id) || refusals.has(id) || isClosed
    return isOver ? `${id} is committed when it counts as aborted` : undefined
  }

  #join(commit: HeldCommit, sent: HeldSend | undefined): void {
    if (sent === undefined || commit.call !== undefined) return
    const { call } = sent
    if (call.commit ?? call.input?.output) this.#report(`${call.name} is committed twice`)
    commit.call = call
    call.commit = commit
    if (call.input !== undefined) call.input.output = commit
  }

  #check(id: string, { count, unanswered }: Checks): string | undefined {
    const share = this.#log.shares.get(id)
    if (share === undefined || this.#log.decisions.has(id))
      return `${id} is checked after its decision`
    const more = count - share.checks
    share.checks = count
    share.wasUnanswered ||= unanswered
    return more === 0 || more === 1 ? undefined : `${share.call.name} counts ${more} checks at once`
  }

  #delay({ number, dueMs, batch }: Change<'delay'>): string | undefined {
    const sent = this.#sentIn(batch.bytes)[0]!
    const wrong = judgeStored(this.#account, sent.call)
    sent.call.delayed = { sent, number, dueMs, isCancelled: false }
    this.#log.delayed.set(number, sent.call.delayed)
    return wrong && `${sent.mark} ${wrong}`
  }

  #cancel(number: number): string | undefined {
    const delayed = this.#log.delayed.get(number)!
    delayed.isCancelled = true
    return delayed.sent.readable && `${delayed.sent.mark} is cancelled after its release`
  }

  #sentIn(batch: Chunks): HeldSend[] {
    return [...decodeBatch(joinChunks(batch))].flatMap(
      ({ value }) => this.#account.sent.get(markOf(value)) ?? [],
    )
  }
}

function markOf(value: Uint8Array | null): string {
  return valueMark(decoder.decode(value?.subarray(0, markBytesMax)))
}

const lateMsMax = 50

function judgeReadable(account: HeldAccount, sent: HeldSend, record: Readable): string | undefined {
  const { call, readable, share } = sent
  const { log } = record
  if (readable !== undefined) return 'is readable twice'
  if (log.partition !== sent.partition || record.key !== sent.key)
    return 'has a different partition or key than it was sent with'
  if (call.isRefused && !call.isOverruled)
    return 'is readable although its caller was told otherwise'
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

/** Checks a send at the moment when it enters the log, as a readable or a delayed record. */
function judgeStored({ keyed }: HeldAccount, call: Call): string | undefined {
  if (call.delayed !== undefined) return 'is stored twice'
  if (call.isRefused) return 'is stored although its caller was told otherwise'
  if (call.idempotency === undefined) return undefined
  const stored = keyed.get(call.idempotency.key) ?? []
  keyed.set(call.idempotency.key, [...stored, call])
  const first = stored.find((each) => !each.delayed?.isCancelled && !hasLeftWindow(each))
  return first && `repeats the idempotency key of ${first.name}`
}

/** Returns whether a send's record has been readable for at least the idempotency window. */
function hasLeftWindow({ records }: Call): boolean {
  const { log, timeMs = 0 } = records[0]!.readable ?? {}
  return log?.windowMs !== undefined && log.timeMs - timeMs >= log.windowMs
}

function judgeDue(
  { terms }: HeldAccount,
  delayed: TrackedDelay,
  { log }: Readable,
): string | undefined {
  const { dueMs, sent, isCancelled } = delayed
  if (isCancelled) return 'is readable after it was cancelled'
  if (log.timeMs < dueMs) return `is early by ${dueMs - log.timeMs} ms`
  if (!terms.hasRightClocks) return undefined
  if (dueMs < sent.call.earliestMs!) return 'is due earlier than its sender requested'
  if (log.timeMs > dueMs + lateMsMax && terms.isUndisturbed()) {
    return `is late by ${log.timeMs - dueMs} ms`
  }
  // Check that delayed records are released in order of their due times. Ignore records that were stored
  // after this one: such a record may already be due while its entry is still uncommitted, and can be
  // overtaken meanwhile.
  for (const other of log.delayed.values()) {
    if (other.isCancelled || other.sent.readable || other.number > delayed.number) continue
    if (other.dueMs < dueMs) return `overtakes ${other.sent.mark}, which is due before it`
  }
  return undefined
}

/**
 * Finds a transaction whose records must become readable before this record. Such a transaction was sent by
 * the handler of an earlier message with the same key, and still has records held in this partition.
 */
function outputBefore({ call: { input } }: HeldSend, { log }: Readable): Call | undefined {
  return input?.log.records
    .slice(0, input.offset)
    .flatMap(({ key, output }) => (key !== '' && key === input.key && output?.call) || [])
    .find(({ records }) => records.some(({ readable, share }) => !readable && share?.log === log))
}

function isBeside(one: HeldSend, other: HeldSend): boolean {
  return one.topic === other.topic && one.partition === other.partition
}
