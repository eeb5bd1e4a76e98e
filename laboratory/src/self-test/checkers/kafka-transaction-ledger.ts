// Checks Kafka transactions, by comparing what their producers have asked and been told with the committed logs.
// Guarantees 84, 85 and 86.
//
// An *attempt* is one transaction as its producer sees it. The producer puts the attempt's number into each value, and
// commits that number as its offset. The logs therefore show which attempt a record or an offset belongs to, even if it
// is stored under the wrong transaction id.

import { changesOf } from '@quorate/node/partition/parts/change-codec'
import type { ChangeBatch, HeldChange } from '@quorate/node/partition/parts/held-change'
import {
  EntryType,
  type LogEntry,
  type ShardId,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { decodeBatch, joinChunks } from '@quorate/protocol'
import type { KafkaProducer } from '@quorate/protocol/private'

export interface KafkaAttempt {
  readonly number: number
  readonly producer: KafkaProducer
  readonly records: AttemptRecord[]
  /** `committing` means that a commit has been sent, and its outcome is unknown. Only then may the attempt take effect. */
  state: 'open' | 'committing' | 'committed' | 'aborted'
  isOffsetAcked: boolean
  /** If set, the reason why a commit of this attempt would be a violation from now on, such as fencing. */
  bar?: string
  /** The transaction under which it was committed. */
  commit?: LoggedCommit
  isOffsetCommitted?: true
}

export interface AttemptRecord {
  readonly attempt: KafkaAttempt
  readonly value: string
  readonly partition: number
  /** The offset in the acknowledgement. */
  provisional?: number
  /** The offset at which it is readable. */
  offset?: number
  /** The id of the transaction that holds it. */
  heldUnder?: string
  /** The lowest end offset that a barrier has reported for a query that had to wait for this record. */
  below?: number
}

interface LoggedCommit {
  readonly id: string
  /** The position among all commits. */
  readonly order: number
  attempt?: KafkaAttempt
}

/** The names of the groups whose offsets are the numbers of attempts end with this text. */
export const attemptGroupSuffix = ' offsets'

const decoder = new TextDecoder()

export class KafkaTransactionLedger {
  readonly attempts: KafkaAttempt[] = []
  /** Every identity that a producer has been given. */
  readonly identities: KafkaProducer[] = []
  readonly #report: (violation: string) => void
  readonly #records = new Map<string, AttemptRecord>()
  readonly #commits = new Map<string, LoggedCommit>()
  readonly #appliedIndexes = new Map<string, number>()
  /** For each partition, the `order` of the commit that has released records last. */
  readonly #releasedOrders = new Map<number, number>()

  constructor(report: (violation: string) => void) {
    this.#report = report
  }

  /** Records that a producer has been given an epoch. This fences the attempts of all earlier epochs. */
  initialized(producer: KafkaProducer): void {
    this.identities.push(producer)
    for (const attempt of this.attempts) this.#barIfFenced(attempt, producer)
  }

  begin(producer: KafkaProducer): KafkaAttempt {
    const attempt: KafkaAttempt = {
      number: this.attempts.length,
      producer,
      records: [],
      state: 'open',
      isOffsetAcked: false,
    }
    this.attempts.push(attempt)
    for (const other of this.identities) this.#barIfFenced(attempt, other)
    return attempt
  }

  newRecord(attempt: KafkaAttempt, partition: number): AttemptRecord {
    const record = { attempt, partition, value: `T${attempt.number}-${attempt.records.length}` }
    attempt.records.push(record)
    this.#records.set(record.value, record)
    return record
  }

  /**
   * Records the start of a `read_uncommitted` query for a partition's end. Returns a function that checks the answer.
   * The end must cover the transactions that are committed, or whose offsets the coordinator has accepted.
   */
  askingEnd(partition: number): (end: number) => void {
    const awaited = [...this.#records.values()].filter(
      (record) =>
        record.partition === partition &&
        record.provisional !== undefined &&
        (record.attempt.isOffsetAcked || record.attempt.commit !== undefined),
    )
    return (end) => {
      for (const record of awaited) {
        record.below = Math.min(end, record.below ?? end)
        this.#checkOffset(record)
      }
    }
  }

  /** Records the start of an OffsetFetch with `require_stable`. Returns a function that checks a successful answer. */
  fetchingStable(transactionalId: string): (offset: number) => void {
    const own = this.attempts.filter(
      ({ producer, isOffsetAcked }) =>
        producer.transactionalId === transactionalId && isOffsetAcked,
    )
    return (offset) => {
      for (const attempt of own.filter(({ number }) => number > offset)) {
        if (attempt.commit)
          this.#report(`the stable offset ${offset} lacks the commit of T${attempt.number}`)
        attempt.bar ??= `the offset ${offset} was reported as stable`
      }
    }
  }

  /** Records an applied entry of `$kafka` or of the producers' topic. Repeats by other nodes are ignored. */
  applied(shard: ShardId, entry: LogEntry): void {
    const key = shardKey(shard)
    if (entry.index <= (this.#appliedIndexes.get(key) ?? 0)) return
    this.#appliedIndexes.set(key, entry.index)
    if (entry.type === EntryType.records) this.#report(`${key} has records that were never held`)
    let commit: LoggedCommit | undefined
    for (const change of entry.type === EntryType.compound ? changesOf(entry) : []) {
      if (change.kind === 'commit') commit = this.#committed(change.id)
      else if (change.kind === 'transactional-id') commit = undefined
      else if (change.kind === 'kafka-hold') this.#held(change.id, change.batch)
      else if (change.kind === 'release') this.#released(shard.partition, change)
      else if (commit && change.kind === 'kafka' && change.change.kind === 'offsets') {
        if (!change.change.group.endsWith(attemptGroupSuffix)) continue
        for (const { offset } of change.change.offsets) {
          this.#join(commit, this.attempts[offset]!)
          this.attempts[offset]!.isOffsetCommitted = true
        }
      }
    }
  }

  /** Describes an attempt that is committed, or was reported as committed, but has not taken full effect. */
  incomplete(): string | undefined {
    for (const attempt of this.attempts) {
      if (attempt.commit === undefined && attempt.state !== 'committed') continue
      const missing = attempt.records.find(({ offset }) => offset === undefined)
      if (missing) return `T${attempt.number} is committed, but ${missing.value} is not readable`
      if (attempt.isOffsetAcked && !attempt.isOffsetCommitted)
        return `T${attempt.number} is committed without its offset`
    }
    return undefined
  }

  /**
   * Checks that each attempt is whole or absent in a restored cluster, unless the backup's report lists it. `values` are
   * the readable records there, and `offsets` are the restored offsets by transactional id.
   *
   * `hasCommit` is given only for a salvaged backup, and returns whether the backup contains the commit of a transaction.
   * A salvage keeps a leader's unreplicated entries, so the backup can contain a commit that the old cluster lacks.
   */
  checkRestored(
    values: readonly string[],
    offsets: ReadonlyMap<string, number>,
    reported: ReadonlySet<string>,
    hasCommit?: (id: string) => boolean,
  ): string[] {
    const readable = new Set(values)
    if (readable.size < values.length) return ['a record of a Kafka transaction is readable twice']
    return this.attempts.flatMap(({ number, producer, records, state, commit, isOffsetAcked }) => {
      const offset = offsets.get(producer.transactionalId) ?? -1
      const present = records.filter(({ value }) => readable.has(value)).length
      if (present === 0 && offset !== number) return []
      const isSalvaged =
        hasCommit !== undefined &&
        state === 'committing' &&
        records.every(({ heldUnder }) => heldUnder !== undefined && hasCommit(heldUnder))
      if (commit === undefined && !isSalvaged)
        return `T${number} takes effect, although it was never committed`
      const id = commit?.id ?? records[0]?.heldUnder
      const isWhole = present === records.length && (!isOffsetAcked || offset >= number)
      return isWhole || (id !== undefined && reported.has(id))
        ? []
        : `the Kafka transaction T${number} is torn, and is not reported`
    })
  }

  #barIfFenced(attempt: KafkaAttempt, { producerId, producerEpoch }: KafkaProducer): void {
    if (
      attempt.producer.producerId === producerId &&
      attempt.producer.producerEpoch < producerEpoch
    )
      attempt.bar ??= `it was fenced by epoch ${producerEpoch}`
  }

  #held(id: string, batch: ChangeBatch): void {
    for (const [record] of this.#recordsIn(batch)) {
      if (record.heldUnder !== undefined) this.#report(`${record.value} is held twice`)
      record.heldUnder = id
    }
  }

  #committed(id: string): LoggedCommit {
    const commit = { id, order: this.#commits.size }
    this.#commits.set(id, commit)
    for (const record of this.#records.values())
      if (record.heldUnder === id) this.#join(commit, record.attempt)
    return commit
  }

  /** Links an attempt to a logged commit, and reports a violation if that commit must not include it. */
  #join(commit: LoggedCommit, attempt: KafkaAttempt): void {
    if (attempt.commit === commit) return
    const name = `T${attempt.number}`
    if (commit.attempt)
      this.#report(`${name} and T${commit.attempt.number} are committed as one transaction`)
    else if (attempt.commit) this.#report(`${name} is committed in two parts`)
    else if (attempt.state !== 'committing')
      this.#report(`${name} is committed while it is ${attempt.state}`)
    else if (attempt.bar) this.#report(`${name} is committed after ${attempt.bar}`)
    commit.attempt = attempt
    attempt.commit = commit
  }

  #released(partition: number, { id, batch }: HeldChange & { kind: 'release' | 'carry' }): void {
    const commit = this.#commits.get(id)
    if (commit === undefined) this.#report(`${id} is released without a commit`)
    else if (commit.order < (this.#releasedOrders.get(partition) ?? 0))
      this.#report(`${id} is released after a transaction that was committed later`)
    this.#releasedOrders.set(partition, commit?.order ?? 0)
    for (const [record, offset] of this.#recordsIn(batch)) {
      if (commit !== undefined) this.#join(commit, record.attempt)
      const due = record.attempt.records.find(
        (each) => each.partition === partition && each.offset === undefined,
      )
      if (due !== record) this.#report(`${record.value} is readable twice or out of order`)
      record.offset = offset
      this.#checkOffset(record)
    }
  }

  #checkOffset({ value, offset, provisional = 0, below = Infinity }: AttemptRecord): void {
    if (offset === undefined) return
    if (offset < provisional)
      this.#report(`${value} is readable at ${offset}, below its provisional offset`)
    if (offset >= below)
      this.#report(
        `${value} is readable at ${offset}, but the barrier has reported the end ${below}`,
      )
  }

  #recordsIn({ bytes }: ChangeBatch): [AttemptRecord, offset: number][] {
    return decodeBatch(joinChunks(bytes)).map(({ value, offset }) => [
      this.#records.get(decoder.decode(value ?? undefined))!,
      offset,
    ])
  }
}
