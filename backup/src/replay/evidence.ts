// Reads what one partition's log says about transactions that involve other partitions. It needs only the state at the
// log start and the entries, and remembers only the transactions that are in progress. matching.ts compares the results.
//
// Each finding is a piece of *evidence*: a coordinator's commit, a participant's share, or the release of a share's
// records. A *share* is the part of a transaction's records that goes to one participant.

import { limits } from '@quorate/node/limits/limits'
import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { type Commits, commits } from '@quorate/node/partition/parts/commits'
import type {
  ChangeBatch,
  HeldChange,
  Hold,
  Owner,
} from '@quorate/node/partition/parts/held-change'
import { holds } from '@quorate/node/partition/parts/holds'
import type { PassedDeadlines } from '@quorate/node/partition/parts/passed-deadlines'
import { termsSkipped } from '@quorate/node/partition/restore/restore-entries'
import {
  EntryType,
  type ShardId,
  type ShardKey,
  shardKey,
} from '@quorate/node/storage/log/log-entry'
import { deadlineOf, type HalfOwner, readBatchHeader } from '@quorate/protocol'
import { readEntries } from '../files/data-file.ts'
import { type BackupPartition, type ReplaySource, replayPartition } from './replay.ts'

interface Trace {
  readonly id: string
  /** The partition whose log has this evidence. */
  readonly at: ShardKey
}

interface Origin {
  /** True if the transaction was begun in an earlier cluster. The restore has reported it, if it was torn. */
  readonly isInherited: boolean
}

/** A coordinator has committed a transaction. */
export interface CommitEvidence extends Trace, Origin {
  readonly kind: 'commit'
  readonly others: readonly ShardKey[]
  /** True if every participant has confirmed that it has released its records. */
  readonly isFinished: boolean
  /**
   * The cluster time of the commit, or a later one, if the deadline had passed by then. A prolonged Kafka transaction
   * may have got further shares until that time.
   */
  readonly lateMs: number | undefined
}

/** A participant's share of a transaction or of a half message. */
export interface ShareEvidence extends Trace, Origin {
  readonly kind: 'share'
  /** The coordinator of a transaction, or the producer group of a half message. */
  readonly owner: ShardKey | Pick<HalfOwner, 'producerGroup'>
  /** `open` means that the share is undecided at the end of the log. */
  readonly outcome: 'committed' | 'aborted' | 'open'
  /** The number of its batches that have not arrived. */
  readonly absentParts: number
}

/** Records of a share have become readable. */
export interface Released extends Trace {
  readonly kind: 'released'
  readonly offset: number
  readonly count: number
}

export type TransactionEvidence = CommitEvidence | ShareEvidence | Released

/** The transactions of one partition, as they stood at the start of its log. */
export class LogStartView {
  readonly key: ShardKey
  readonly partition: BackupPartition
  readonly #holds: ReturnType<typeof holds.create>
  readonly #commits: Commits
  readonly #unreleased: ReadonlySet<string>

  constructor(source: ReplaySource, partition: BackupPartition) {
    const { topic, shard } = partition
    const machine = replayPartition(source, {
      topic,
      shard: { ...shard, files: [] },
    })
    this.key = shardKey(shard.shard)
    this.partition = partition
    this.#holds = machine.part(holds)
    this.#commits = machine.part(commits)
    this.#unreleased = new Set([...this.#commits.unreleased()].map(({ id }) => id))
  }

  /**
   * Returns true if this participant's share ended before the log start, so that retention has deleted the evidence. A
   * participant forgets a decision only after the deadline, and accepts no share from then on. If the transaction was
   * committed after its deadline, pass the commit's `lateMs`.
   */
  hasRetiredShare(id: string, lateMs = 0): boolean {
    if (this.#holds.get(id) !== undefined) return false
    const state = this.#holds.stateOf(id)
    const { passed } = this.#holds
    return (
      state === 'committed' || (state === 'unknown' && passed.has(id) && passed.nowMs >= lateMs)
    )
  }

  /**
   * Says whether this coordinator committed and finished the transaction before the log start. `forgotten` means that
   * the transaction is so old that the state no longer records its outcome.
   */
  retiredCommit(id: string): 'yes' | 'no' | 'forgotten' {
    if (this.#unreleased.has(id)) return 'no'
    const state = this.#commits.stateOf(id)
    if (state === 'unknown') return 'forgotten'
    return state === 'committed' ? 'yes' : 'no'
  }

  /** Reads the log, and passes each piece of evidence to `take`. Returns the last cluster time in the log. */
  read(source: ReplaySource, take: (evidence: TransactionEvidence) => void): number {
    const { shard } = this.partition
    const { restore } = source.manifest.plan
    const isOldTerm = (term: number): boolean =>
      restore !== undefined && term <= shard.end.term - termsSkipped
    // The state does not record the term in which a transaction began, so its deadline decides whether it is inherited.
    const lastOldMs = restore === undefined ? -1 : restore.timeMs + limits.deadlineAheadMsMax
    const isOldRow = (id: string): boolean =>
      isOldTerm(shard.start.term) || deadlineOf(id) <= lastOldMs
    const reader = new EvidenceReader(this.key, this.#holds.passed, take)
    for (const hold of this.#holds.all()) reader.held(hold, isOldRow(hold.id))
    for (const { id, others } of this.#commits.unreleased())
      reader.committed(id, others, isOldRow(id))
    for (const entry of readEntries(source, shard)) {
      if (entry.type !== EntryType.compound) continue
      for (const change of changesOf(entry)) reader.follow(change, isOldTerm(entry.term))
    }
    reader.end()
    return reader.passed.nowMs
  }
}

/** Follows the changes of one log, and reports each commit and each share once, when its last state is known. */
class EvidenceReader {
  /** The deadlines that have passed at this point of the log. */
  passed: PassedDeadlines
  readonly #at: ShardKey
  readonly #take: (evidence: TransactionEvidence) => void
  readonly #shares = new Map<string, ShareEvidence>()
  readonly #commits = new Map<string, CommitEvidence>()

  constructor(
    at: ShardKey,
    passed: PassedDeadlines,
    take: (evidence: TransactionEvidence) => void,
  ) {
    this.passed = passed
    this.#at = at
    this.#take = take
  }

  /** Adds a share that the state at the log start holds. */
  held({ id, owner, places, committed }: Hold, isInherited: boolean): void {
    const absentParts = committed ? 0 : places.filter((place) => place === undefined).length
    this.#open(id, owner, absentParts, isInherited)
    if (committed) this.#decide(id, true)
  }

  committed(id: string, participants: readonly ShardId[], isInherited: boolean): void {
    const at = this.#at
    const others = participants.map(shardKey).filter((key) => key !== at)
    if (others.length === 0) return
    const lateMs = this.passed.has(id) ? this.passed.nowMs : undefined
    this.#commits.set(id, {
      kind: 'commit',
      id,
      at,
      others,
      isFinished: false,
      isInherited,
      lateMs,
    })
  }

  follow(change: HeldChange, isInherited: boolean): void {
    this.passed = this.passed.after(change)
    if (change.kind === 'hold') {
      const { id, owner, parts } = change
      const before = this.#shares.get(id)
      this.#open(id, owner, (before?.absentParts ?? parts) - 1, isInherited)
    } else if (change.kind === 'kafka-hold' || change.kind === 'kafka-empty') {
      // Count no batch as missing, because no log says how many batches a Kafka transaction has in a partition.
      this.#open(change.id, change.home, 0, isInherited)
      if (change.kind === 'kafka-empty') this.#decide(change.id, true)
    } else if (change.kind === 'decide') this.#decide(change.id, change.commits)
    else if (change.kind === 'commit') this.committed(change.id, change.others, isInherited)
    else if (change.kind === 'finish') this.#finish(change.id)
    else if (change.kind === 'release' && change.id !== '') this.#release(change.id, change.batch)
  }

  end(): void {
    for (const each of [...this.#commits.values(), ...this.#shares.values()]) this.#take(each)
  }

  #open(id: string, by: Owner, absentParts: number, isInherited: boolean): void {
    const at = this.#at
    const owner = 'topicId' in by ? shardKey(by) : { producerGroup: by.producerGroup }
    // A coordinator holds its own delayed records like a participant, but one log cannot disagree with itself.
    if (owner === at) return
    const share = { id, at, owner, absentParts, isInherited }
    this.#shares.set(id, { kind: 'share', ...share, outcome: 'open' })
  }

  #decide(id: string, isCommit: boolean): void {
    const share = this.#shares.get(id)
    this.#shares.delete(id)
    if (share !== undefined) this.#take({ ...share, outcome: isCommit ? 'committed' : 'aborted' })
  }

  #finish(id: string): void {
    const commit = this.#commits.get(id)
    this.#commits.delete(id)
    if (commit !== undefined) this.#take({ ...commit, isFinished: true })
  }

  #release(id: string, { bytes, count }: ChangeBatch): void {
    const offset = readBatchHeader(bytes).baseOffset
    this.#take({ kind: 'released', id, at: this.#at, offset, count })
  }
}
