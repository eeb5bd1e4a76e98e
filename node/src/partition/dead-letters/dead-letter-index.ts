// Manages a group's dead letters at the leader of `$dlq.<group>`. It replays or discards each dead letter
// once, however many requests name it, and forgets those whose source topic is gone. The handlers in
// handlers/dead-letters/ call it, and ../parts/dead-letters.ts applies its changes on every replica.

import { QuorateError } from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import type { Respond } from '../../api/request.ts'
import { type ClusterLevel, groupSettingsLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { outOfBounds } from '../../observe/invariants.ts'
import { isOfReplays } from '../cursors/cursor.ts'
import { rangesOf } from '../cursors/offset-set.ts'
import type { DiscardReason } from '../parts/cursor-entry.ts'
import { cursors } from '../parts/cursors.ts'
import { type IndexedDeadLetter, pageNumberOf } from '../parts/dead-letter-rows.ts'
import { type DeadLetters, deadLetters } from '../parts/dead-letters.ts'
import type { CursorWriter } from '../service/cursor-writer.ts'
import { admissionOf, type LeaderContext } from '../service/leader-service.ts'

/** Called as soon as a replay commits, with the group's lowest replayed offset. */
type Replayed = (groupId: number, offset: number) => void

export class DeadLetterIndex {
  readonly leadership: LeaderContext
  readonly #writer: CursorWriter
  readonly #level: Pick<ClusterLevel, 'has'>
  readonly #replayed: Replayed
  /**
   * The offsets of the dead letters whose replay or discard is not committed yet. The state at the end of the
   * log may not show these changes yet.
   */
  readonly #leaving = new Set<number>()
  /** The ids of the groups whose `forget` change is not committed yet. */
  readonly #forgetting = new Set<number>()

  constructor(
    leadership: LeaderContext,
    writer: CursorWriter,
    level: Pick<ClusterLevel, 'has'>,
    replayed: Replayed,
  ) {
    this.leadership = leadership
    this.#writer = writer
    this.#level = level
    this.#replayed = replayed
  }

  /** The dead letters in the applied state. */
  get deadLetters(): DeadLetters {
    return this.leadership.machine.part(deadLetters)
  }

  /** True if the index is at its size limit. New dead letters then stay in their own partitions. */
  get isFull(): boolean {
    return this.deadLetters.byteLength >= limits.deadLetterBytesMax
  }

  /**
   * Returns true if a replayed record became a dead letter again at or before `logTimeMs`, and its new copy has
   * not been written yet.
   */
  lacksCopy(logTimeMs: number): boolean {
    const replays = this.leadership.machine.part(cursors).all().filter(isOfReplays)
    return replays.some(({ failures }) => failures.dead.some(({ timeMs }) => timeMs <= logTimeMs))
  }

  /**
   * Replays or discards the chosen dead letters, which must be sorted by offset. After the commit, `done`
   * gets the number that were still dead. `reasonOf` says how a discarded one is counted, or returns
   * undefined if its record will be delivered again.
   */
  take(
    kind: 'replay' | 'discard',
    chosen: readonly IndexedDeadLetter[],
    done: Respond<number>,
    reasonOf: (deadLetter: IndexedDeadLetter) => DiscardReason | undefined = () => 'dropped',
  ): void {
    if (this.leadership.scope.isCancelled) {
      done({ error: new QuorateError('QUORATE_NOT_LEADER') })
      return
    }
    const dead = this.#stillDead(chosen)
    const byGroup = groupBy(dead, ({ groupId }) => groupId)
    for (const { offset } of dead) this.#leaving.add(offset)
    const counts = kind === 'discard' && this.#level.has(groupSettingsLevel)
    for (const [groupId, all] of byGroup) {
      for (const [reason, some] of groupBy(all, counts ? reasonOf : () => undefined)) {
        const ranges = rangesOf(some.map(({ offset }) => offset))
        this.#writer.add({ kind, groupId, ranges, ...(reason && { reason }) })
      }
    }
    this.#writer.afterCommit((isCommitted) => {
      for (const { offset } of dead) this.#leaving.delete(offset)
      if (isCommitted && kind === 'replay') {
        for (const [groupId, [first]] of byGroup)
          this.#replayed(groupId, (first ?? outOfBounds()).offset)
      }
      if (isCommitted) done({ value: dead.length })
      else done({ error: new QuorateError('QUORATE_UNKNOWN_OUTCOME') })
    })
  }

  /**
   * Called before retention deletes the log below `offset`, to count the dead letters there as lost. It does
   * nothing below feature level 6.
   */
  loseBelow(offset: number): void {
    const [first] = admissionOf(this.leadership).part(deadLetters).pages()
    if (first === undefined || first.number > pageNumberOf(offset)) return
    if (this.#level.has(groupSettingsLevel))
      this.#writer.add({ kind: 'lose-letters', groupId: 0, offset })
  }

  #stillDead(chosen: readonly IndexedDeadLetter[]): IndexedDeadLetter[] {
    const atEnd = admissionOf(this.leadership).part(deadLetters)
    const offsets = new Set(chosen.map(({ offset }) => offset))
    return [...new Set([...offsets].map(pageNumberOf))]
      .flatMap((number) => atEnd.onPage(number))
      .filter(({ offset }) => offsets.has(offset) && !this.#leaving.has(offset))
      .filter(({ groupId }) => !this.#forgetting.has(groupId))
  }

  /** Called periodically. Forgets the dead letters of groups that no longer exist. */
  tick(metadata: MetadataMachine): void {
    for (const { groupId } of this.deadLetters.tallies()) {
      const isGone = groupId <= metadata.applied.index && metadata.groupById(groupId) === undefined
      if (!isGone || this.#forgetting.has(groupId)) continue
      this.#forgetting.add(groupId)
      this.#writer.add({ kind: 'forget', groupId })
      this.#writer.afterCommit(() => this.#forgetting.delete(groupId))
    }
  }
}

/** The indexes of all dead-letter queues that a node leads. */
export class DeadLetterIndexes {
  readonly byTopicId = new Map<number, DeadLetterIndex>()
  readonly #metadata: () => MetadataMachine

  constructor(metadata: () => MetadataMachine) {
    this.#metadata = metadata
  }

  ofGroup(name: string): DeadLetterIndex | undefined {
    const topic = letterTopicOf(this.#metadata().state, name)
    return topic && this.byTopicId.get(topic.id)
  }
}
