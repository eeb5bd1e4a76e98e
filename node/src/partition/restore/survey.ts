// Compares the partitions of a salvaged backup, whose logs end at different moments. It finds the transactions that a
// participant still holds although they were committed, and the dead-letter counts that disagree between a partition
// and its dead-letter queue. restore-entries.ts corrects both. Memory depends only on the size of the states.

import { decodeLetterCopy, holdsLetters, readBatchHeader, WalkedBatch } from '@quorate/protocol'
import { compactRecord } from '@quorate/protocol/private'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { isAddedAfter } from '../../metadata/state.ts'
import { required } from '../../observe/invariants.ts'
import { EntryType, type LogEntry, type ShardId } from '../../storage/log/log-entry.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { changesOf } from '../parts/change-codec.ts'
import { commits } from '../parts/commits.ts'
import { cursors } from '../parts/cursors.ts'
import { deadLetters } from '../parts/dead-letters.ts'
import type { HeldChange } from '../parts/held-change.ts'
import { holds } from '../parts/holds.ts'

export interface SalvageFacts {
  /** The ids of the transactions that a participant holds undecided, and whose commit has survived in any log. */
  readonly committed: readonly string[]
  readonly deadLetters: readonly DeadLetterMismatch[]
}

/**
 * A partition and a dead-letter queue disagree about one group. If `moved` is higher, the difference is lost. If
 * `arrived` is higher, the difference may become dead letters a second time.
 */
export interface DeadLetterMismatch extends ShardId {
  readonly groupId: number
  /** The number of dead letters that have left the partition. */
  readonly moved: number
  /** The number of them that the dead-letter queue has received, or holds for a committed move. */
  readonly arrived: number
  /** True if the group began at the end of the log. It matters only if the group's cursor did not survive. */
  readonly startsAtEnd: boolean
}

export interface SurveyVisitor {
  /** Receives the state at the log start, before any entry is applied to it. */
  begun(machine: PartitionMachine): void
  entry(entry: LogEntry): void
}

/** Replays the log of one partition, and returns the state at its end. */
export type ReplayPartition = (shard: ShardId, visitor: SurveyVisitor) => PartitionMachine

/** Replays every partition once, and a second time if any transaction is undecided. */
export function surveyPartitions(metadata: MetadataMachine, replay: ReplayPartition): SalvageFacts {
  const shards = metadata
    .topics()
    .flatMap(({ id, partitions }) =>
      partitions.map(({ partition }) => ({ topicId: id, partition })),
    )
  const survey = new Survey()
  for (const shard of shards) survey.read(shard, replay)
  for (const shard of shards) if (survey.undecided.size > 0) survey.findCommits(shard, replay)
  return {
    committed: [...survey.committed].sort(),
    deadLetters: shards.flatMap((shard) => survey.mismatches(shard, metadata)),
  }
}

/** The batch of dead letters that a dead-letter queue holds for one move. */
interface Move {
  readonly groupId: number
  /** The partition that the dead letters come from. */
  readonly partition: number
  readonly count: number
}

class Survey {
  /** The transactions that a participant holds, and for which no commit has been found yet. */
  readonly undecided = new Set<string>()
  /** The transactions that were in `undecided` until their commit was found. */
  readonly committed = new Set<string>()
  /** `moved` and `arrived` of each group and partition, by `keyOf` the topic that stores the count. */
  readonly #moved = new Map<string, number>()
  readonly #arrived = new Map<string, number>()
  /** The moves that dead-letter queues hold undecided, by the same key. */
  readonly #undecidedMoves: { id: string; key: string; count: number }[] = []

  read(shard: ShardId, replay: ReplayPartition): void {
    const { topicId, partition } = shard
    const moves = new Map<string, Move>()
    const machine = replay(shard, {
      begun: () => {},
      entry: (entry) => {
        for (const change of changesIn(entry)) followMove(moves, change)
      },
    })
    for (const { groupId, moved } of machine.part(cursors).all())
      this.#moved.set(keyOf(topicId, { groupId, partition }), moved)
    for (const tally of machine.part(deadLetters).tallies())
      this.#arrived.set(keyOf(topicId, tally), tally.arrived)
    for (const { id, owner, committed } of machine.part(holds).all()) {
      if (!committed && 'topicId' in owner) this.undecided.add(id)
      const move = moves.get(id)
      if (move === undefined) continue
      const key = keyOf(topicId, move)
      if (committed) this.#arrived.set(key, (this.#arrived.get(key) ?? 0) + move.count)
      else this.#undecidedMoves.push({ id, key, count: move.count })
    }
  }

  /** Looks for proof of a commit: the coordinator's decision, or that of any participant. */
  findCommits(shard: ShardId, replay: ReplayPartition): void {
    const found = (id: string): void => {
      if (this.undecided.delete(id)) this.committed.add(id)
    }
    replay(shard, {
      begun: (machine) => {
        const parts = [machine.part(commits), machine.part(holds)]
        for (const id of this.undecided)
          if (parts.some((part) => part.stateOf(id) === 'committed')) found(id)
      },
      entry: (entry) => {
        for (const change of changesIn(entry))
          if (
            change.kind === 'commit' ||
            change.kind === 'kafka-empty' ||
            (change.kind === 'decide' && change.commits)
          )
            found(change.id)
      },
    })
  }

  mismatches(shard: ShardId, metadata: MetadataMachine): DeadLetterMismatch[] {
    return [...metadata.groupsOfTopic(shard.topicId)].flatMap(({ id: groupId, name, from }) => {
      const origin = { groupId, partition: shard.partition }
      const queue = letterTopicOf(metadata.state, name)
      const moved = this.#moved.get(keyOf(shard.topicId, origin)) ?? 0
      const arrived = queue === undefined ? 0 : this.#arrivedAt(keyOf(queue.id, origin))
      if (moved === arrived) return []
      const topic = required(metadata.topicById(shard.topicId), 'the topic of a group exists')
      const startsAtEnd =
        from === 'latest' && !isAddedAfter(topic, shard.partition, { id: groupId })
      return { ...shard, groupId, moved, arrived, startsAtEnd }
    })
  }

  #arrivedAt(key: string): number {
    return this.#undecidedMoves
      .filter((move) => move.key === key && this.committed.has(move.id))
      .reduce((sum, { count }) => sum + count, this.#arrived.get(key) ?? 0)
  }
}

function keyOf(topicId: number, { groupId, partition }: Omit<Move, 'count'>): string {
  return `${topicId}/${groupId}/${partition}`
}

function changesIn(entry: LogEntry): HeldChange[] {
  return entry.type === EntryType.compound ? changesOf(entry) : []
}

/** Tracks the moves that a log holds, by transaction id. Only their batches say which group they belong to. */
function followMove(moves: Map<string, Move>, change: HeldChange): void {
  if (change.kind === 'release' || (change.kind === 'decide' && !change.commits))
    moves.delete(change.id)
  if (change.kind !== 'hold' && change.kind !== 'carry') return
  const { bytes, count } = change.batch
  if (!holdsLetters(readBatchHeader(bytes))) return
  const records = new WalkedBatch(bytes)
  const { groupId, partition } = decodeLetterCopy(compactRecord(records, records.baseOffset))
  moves.set(change.id, { groupId, partition, count })
}
