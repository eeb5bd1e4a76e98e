// Decides whether the partitions of a backup agree about one transaction, from all the evidence that their logs have
// about it. If a partition has no evidence, either the end of its log is lost, or retention has deleted the evidence.
// The state at its log start tells which: if the deadline had passed by then, the partition cannot have joined later.

import { parseShardKey, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { deadlineOf } from '@quorate/protocol'
import type {
  CommitEvidence,
  LogStartView,
  Released,
  ShareEvidence,
  TransactionEvidence,
} from './evidence.ts'
import type { TransactionProblem } from './report.ts'

export interface TransactionMismatch {
  readonly id: string
  readonly isHalf: boolean
  readonly isKafka: boolean
  readonly problem: TransactionProblem
  /** The partitions that lack their part, or may lack it. */
  readonly lacking: readonly ShardKey[]
  /** The partitions that have their part. */
  readonly having: readonly ShardKey[]
  readonly released: readonly Released[]
  /** The participants that are known. The coordinator is not one of them. */
  readonly participants: readonly ShardKey[]
  /** True if the mismatch can only come from logs that end at different moments. */
  readonly isOfCut: boolean
}

/** What `mismatchOf` needs to know about the backup's partitions. */
export interface Partitions {
  readonly starts: ReadonlyMap<ShardKey, LogStartView>
  /** The last index of the metadata log. A topic with a higher id was created in history that is lost. */
  readonly metadataIndex: number
  /** The partition of `$kafka`, which coordinates all Kafka transactions and no others. */
  readonly kafkaCoordinator: ShardKey | undefined
  /** Returns the partitions to which the producer group may have sent a half message that their log lacks. */
  mayLackHalf(producerGroup: string, deadlineMs: number): ShardKey[]
}

/** Returns true if the participant's share needs no evidence, because retention or a deletion has removed it. */
export function isShareGone(partitions: Partitions, key: ShardKey, id: string): boolean {
  return partitions.starts.get(key)?.hasRetiredShare(id) ?? isDeleted(partitions, key)
}

/**
 * Returns the participants of a prolonged Kafka transaction whose share seems to be gone, but may have arrived after
 * their log start. This compares the clocks of two logs, so it only raises a suspicion.
 */
export function doubtfulShares(partitions: Partitions, commit: CommitEvidence): ShardKey[] {
  const { id, at, others, lateMs } = commit
  if (lateMs === undefined || at !== partitions.kafkaCoordinator) return []
  return others.filter((key) => {
    const start = partitions.starts.get(key)
    return start?.hasRetiredShare(id) === true && !start.hasRetiredShare(id, lateMs)
  })
}

/** Returns true if the coordinator's commit needs no evidence, because retention or a deletion has removed it. */
export function isCommitGone(partitions: Partitions, key: ShardKey, id: string): boolean {
  const start = partitions.starts.get(key)
  return start === undefined ? isDeleted(partitions, key) : start.retiredCommit(id) !== 'no'
}

/**
 * Returns true if a partition without a log belongs to a deleted topic. If the topic still exists, the partition was
 * not deleted, but added in history that is lost.
 */
function isDeleted({ metadataIndex, starts }: Partitions, key: ShardKey): boolean {
  const { topicId } = parseShardKey(key)
  return topicId <= metadataIndex && !starts.has(shardKey({ topicId, partition: 0 }))
}

/** Returns what is wrong with a transaction or a half message, if anything. `evidence` must come from all logs. */
export function mismatchOf(
  id: string,
  evidence: readonly TransactionEvidence[],
  partitions: Partitions,
): TransactionMismatch | undefined {
  if (evidence.some((each) => 'isInherited' in each && each.isInherited)) return undefined
  const commit = evidence.find((each) => each.kind === 'commit')
  const shares = evidence.filter((each) => each.kind === 'share')
  const owner = commit?.at ?? shares[0]?.owner
  if (owner === undefined) return undefined
  const isHalf = typeof owner !== 'string'
  const verdict = isHalf
    ? judgeHalf(id, owner.producerGroup, shares, partitions)
    : judgeTransaction(id, owner, commit, shares, partitions)
  if (verdict === undefined) return undefined
  const participants = [...new Set([...(commit?.others ?? []), ...placesOf(shares)])]
  const known = [...(commit === undefined ? [] : [commit.at]), ...placesOf(shares)]
  // A partition can occur twice. It logs an empty share again if the coordinator repeats a commit that the partition
  // has forgotten.
  const having = [...new Set(known)].filter((key) => !verdict.lacking.includes(key))
  const released = evidence.filter((each) => each.kind === 'released')
  const isKafka = owner === partitions.kafkaCoordinator
  return { id, isHalf, isKafka, isOfCut: false, ...verdict, having, released, participants }
}

type Verdict = Pick<TransactionMismatch, 'problem' | 'lacking'> & { readonly isOfCut?: boolean }

function judgeTransaction(
  id: string,
  coordinator: ShardKey,
  commit: CommitEvidence | undefined,
  shares: readonly ShareEvidence[],
  partitions: Partitions,
): Verdict | undefined {
  const retired = partitions.starts.get(coordinator)?.retiredCommit(id)
  const open = placesOf(shares.filter(({ outcome }) => outcome === 'open'))
  const isReleased = shares.some(({ outcome }) => outcome === 'committed')
  if (commit === undefined && !isReleased && retired !== 'yes') {
    // These shares will be aborted after the restore. That is correct, unless the coordinator has forgotten its commit.
    const isForgotten = retired === 'forgotten' && open.length === shares.length
    return isForgotten ? { problem: 'unconfirmed', lacking: open } : undefined
  }
  const absent = (commit?.others ?? []).filter(
    (key) => !shares.some(({ at }) => at === key) && !isShareGone(partitions, key, id),
  )
  const isKafka = coordinator === partitions.kafkaCoordinator
  const broken = placesOf(shares.filter(isBroken))
  const lacking = [...absent, ...broken, ...(isKafka ? open : [])]
  if (commit === undefined && !isCommitGone(partitions, coordinator, id))
    return { problem: 'repeated', lacking: [coordinator, ...lacking], isOfCut: true }
  // An undecided share of a Kafka transaction may be incomplete, because a share can have any number of batches, even
  // none. This is no fault in a consistent backup, which has all batches, and whose coordinator notifies the
  // participants after the restore.
  const doubtful = (commit === undefined ? [] : doubtfulShares(partitions, commit)).filter(
    (key) => !shares.some(({ at }) => at === key),
  )
  if (isKafka && lacking.length + doubtful.length > 0 && broken.length === 0) {
    const isOfCut = lacking.length > 0 && commit?.isFinished !== false
    return { problem: 'unconfirmed', lacking: [...lacking, ...doubtful], isOfCut }
  }
  // A share that a client has rolled back is torn in the cluster too, and says nothing about the backup.
  const isOfCut = absent.length > 0 || shares.some(({ absentParts }) => absentParts > 0)
  if (lacking.length > 0) return { problem: 'torn', lacking, isOfCut }
  // An undecided share is no problem if the coordinator has not finished, because it notifies the participants again.
  if (open.length === 0 || commit?.isFinished === false) return undefined
  return { problem: 'undecided', lacking: open, isOfCut: true }
}

/** Judges a half message. No log lists its partitions, so a partition without evidence can only be suspected. */
function judgeHalf(
  id: string,
  producerGroup: string,
  shares: readonly ShareEvidence[],
  partitions: Partitions,
): Verdict | undefined {
  const isCommitted = shares.some(({ outcome }) => outcome === 'committed')
  if (!isCommitted && shares.some(({ outcome }) => outcome === 'aborted')) return undefined
  const broken = placesOf(shares.filter(isBroken))
  if (isCommitted && broken.length > 0) return { problem: 'torn', lacking: broken }
  const unseen = partitions
    .mayLackHalf(producerGroup, deadlineOf(id))
    .filter((key) => !shares.some(({ at }) => at === key) && !isShareGone(partitions, key, id))
  const lacking = [...broken, ...unseen]
  const open = placesOf(shares.filter(({ outcome }) => outcome === 'open'))
  if (isCommitted && open.length > 0) return { problem: 'undecided', lacking: open }
  return lacking.length > 0 ? { problem: 'unconfirmed', lacking } : undefined
}

function isBroken({ outcome, absentParts }: ShareEvidence): boolean {
  return outcome === 'aborted' || absentParts > 0
}

function placesOf(shares: readonly ShareEvidence[]): ShardKey[] {
  return shares.map(({ at }) => at)
}
