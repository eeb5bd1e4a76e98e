// The part of the partition machine that keeps the state of a transaction coordinator. It remembers a commit
// until all participants have released it and its deadline is well past. It also remembers commits that it
// refused because a lease was lost. The abort of a Kafka transaction is stored as such a refusal. Other aborts are not
// stored, because a transaction that is not committed by its deadline never will be, unless it is *prolonged*. Requests
// are judged in ../held/transaction-rules.ts. The rows are those of decisions.ts, and these:
//
//   unreleased = id count:uint16 *partition
//   prolonged  = id until:uint64
import {
  heldLimits,
  type PartitionName,
  readPartitionName,
  type Verdict,
  writePartitionName,
} from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { invariant } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import { partitionNameBytes } from './change-codec.ts'
import { Decisions, decisionFormat } from './decisions.ts'
import type { HeldChange } from './held-change.ts'
import type { ChangeStep, PartKind, PartStep } from './part.ts'
import { type PassedDeadlines, passedFormat } from './passed-deadlines.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

export interface Commit {
  readonly id: string
  readonly others: readonly PartitionName[]
}

const headBytes = 18

export const commits: PartKind<Commits> = {
  tag: 8,
  entryTypes: [EntryType.compound],
  rowBytesMax: 1 + headBytes + partitionNameBytes * heldLimits.partitions,
  create: () => new Commits(),
}

const commitFormat: RowFormat<string, Commit> = {
  bytesOf: ({ others }) => headBytes + partitionNameBytes * others.length,
  write: (fields, id, { others }) => {
    fields.hex128(id)
    fields.list(others, writePartitionName)
  },
  read: (fields) => {
    const id = fields.hex128()
    return [id, { id, others: fields.list(readPartitionName) }]
  },
}

const prolongedFormat: RowFormat<string, number> = {
  bytesOf: () => 24,
  write: (fields, id, untilMs) => {
    fields.hex128(id)
    fields.uint64(untilMs)
  },
  read: (fields) => [fields.hex128(), fields.uint64()],
}

export class Commits extends TabledPart<'closed'> {
  readonly #unreleased = this.table(commitFormat)
  /** The transactions that all participants have made readable, and those whose commit was refused. */
  readonly #finished = this.table(decisionFormat)
  readonly #decisions = new Decisions(
    this.#finished,
    this.table(passedFormat),
    limits.commitMemoryMs,
  )
  /** The open Kafka transactions that may outlast the deadline in their id, with the time at which each times out. */
  readonly #prolonged = this.table(prolongedFormat)

  constructor(below?: Commits) {
    super({ closed: 0 }, below)
  }

  layer(): Commits {
    return new Commits(this)
  }

  get passed(): PassedDeadlines {
    return this.#decisions.passed
  }
  get remembered(): number {
    return this.#unreleased.size + this.#finished.size
  }
  get unreleasedCount(): number {
    return this.#unreleased.size
  }
  get isClosed(): boolean {
    return this.counters.closed > 0
  }

  /**
   * Returns the committed transactions whose records some participant has not made readable yet. They are in
   * commit order, except in an overlay created by `layer()`, where the order is not guaranteed.
   */
  unreleased(): Iterable<Commit> {
    return this.#unreleased.values()
  }

  /** Returns the cluster time at which a prolonged transaction times out, or undefined for any other transaction. */
  prolongedUntilMs(id: string): number | undefined {
    return this.#prolonged.get(id)
  }

  /** Returns a transaction's state. Any state other than `open` is final once the log is committed up to this point. */
  stateOf(id: string): Exclude<Verdict, 'releasing'> {
    if (this.#unreleased.get(id) !== undefined) return 'committed'
    const finished = this.#finished.get(id)
    if (finished !== undefined) return finished.commits ? 'committed' : 'lease-lost'
    if (this.#prolonged.get(id) !== undefined) return 'open'
    const lateMs = this.passed.lateMs(id)
    if (lateMs >= limits.commitMemoryMs) return 'unknown'
    return lateMs >= 0 || this.isClosed ? 'aborted' : 'open'
  }

  checkInvariants(): void {
    for (const { id, others } of this.unreleased()) {
      invariant(others.length > 0, 'an unreleased commit has a participant')
      invariant(this.#finished.get(id) === undefined, 'a finished commit is not unreleased')
    }
  }

  override apply(step: PartStep): void {
    super.apply(step)
    if (step.restore === undefined) return
    // The restored metadata may not know of the deletion that closed this partition. If it does, it closes it again.
    this.counters.closed = 0
    // A restore forgets all transactional ids, so nothing else would end their transactions.
    for (let row = this.#prolonged.oldest(); row; row = this.#prolonged.oldest())
      this.#prolonged.delete(row.key)
  }

  change(change: HeldChange, { appendTimeMs }: ChangeStep): string | undefined {
    this.#decisions.follow(change)
    if (change.kind === 'close') this.counters.closed = 1
    else if (change.kind === 'prolong') {
      const state = this.stateOf(change.id)
      if (state !== 'open') return `transaction ${change.id} is prolonged, but is ${state}`
      this.#prolonged.set(change.id, change.untilMs)
    } else if (change.kind === 'finish') {
      if (this.#unreleased.get(change.id) === undefined)
        return `transaction ${change.id} is finished without a commit`
      this.#unreleased.delete(change.id)
      this.#finish(change.id, true, appendTimeMs)
    } else if (change.kind === 'commit' || change.kind === 'refuse') {
      const state = this.stateOf(change.id)
      if (state !== 'open') return `${change.kind} of transaction ${change.id}, which is ${state}`
      this.#prolonged.delete(change.id)
      if (change.kind === 'commit' && change.others.length > 0)
        this.#unreleased.set(change.id, change)
      else this.#finish(change.id, change.kind === 'commit', appendTimeMs)
    }
    return undefined
  }

  #finish(id: string, isCommitted: boolean, logTimeMs: number): void {
    this.#finished.set(id, {
      commits: isCommitted,
      isHalf: false,
      timeMs: this.steadyMs(logTimeMs),
    })
  }

  awaitsTime(nowMs: number): boolean {
    return this.#decisions.awaitsTime(nowMs)
  }

  hasExpired(logTimeMs: number): boolean {
    return this.#decisions.isOldestDue(this.steadyMs(logTimeMs))
  }

  protected sweep(logTimeMs: number): void {
    this.#decisions.sweepOldest(this.steadyMs(logTimeMs))
  }
}
