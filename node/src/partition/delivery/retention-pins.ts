// Tracks which groups keep records beyond their retention, and how many bytes that takes on this node. Every
// replica computes this from its cursors, so that a node with a full disk can name the group even if it is
// not the leader. Only the leader acts on it (replication/retention.ts).

import { commandWords, shellLine } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { compacts } from '../../metadata/topic-config.ts'
import type { RollPoint } from '../../replication/log-progress.ts'
import type { KeptRecords } from '../../replication/retention.ts'
import { type ShardId, type ShardKey, shardKey } from '../../storage/log/log-entry.ts'
import { type Cursor, firstAtRisk, firstNeeded } from '../cursors/cursor.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { cursors } from '../parts/cursors.ts'
import { isProvisional } from './mirrored-cursor.ts'

export class RetentionPins {
  readonly #metadata: () => MetadataMachine
  readonly #mayHaveMembers: (groupId: number) => boolean
  /** The pinned bytes by shard and group id. Invariant: no inner map is empty. */
  readonly #held = new Map<ShardKey, ReadonlyMap<number, number>>()

  constructor(metadata: () => MetadataMachine, mayHaveMembers: (groupId: number) => boolean) {
    this.#metadata = metadata
    this.#mayHaveMembers = mayHaveMembers
  }

  /** Returns whether the group blocks retention. Without a trusted clock (`nowMs`), no group counts as idle. */
  keeps({ topicId }: ShardId, cursor: Cursor, nowMs: number | undefined): boolean {
    if (this.#expires(topicId) || isProvisional(cursor, this.#metadata().groupById(cursor.groupId)))
      return false
    const isCompacted = compacts(this.#metadata().topicById(topicId)?.config)
    return isCompacted ? this.blocksCompaction(cursor, nowMs) : this.#isActive(cursor, nowMs)
  }

  /**
   * Returns whether the group blocks compaction. A native group does so even with `unsettled: 'expire'`, because it
   * is promised every record from its start on, and its window cannot cope with a record that disappears.
   */
  blocksCompaction(cursor: Cursor, nowMs: number | undefined): boolean {
    return !this.isKafka(cursor) && this.#isActive(cursor, nowMs)
  }

  /** Returns the lowest offset that compaction must leave alone and the group that needs it, if there is one. */
  compactionPin(machine: PartitionMachine, nowMs: number | undefined): KeptRecords | undefined {
    let first: KeptRecords | undefined
    for (const cursor of machine.part(cursors).all()) {
      const offset = firstAtRisk(cursor)
      if (offset < (first?.offset ?? Infinity) && this.blocksCompaction(cursor, nowMs))
        first = { offset, by: this.#nameOf(cursor.groupId) }
    }
    return first
  }

  isKafka({ groupId }: Cursor): boolean {
    return this.#metadata().groupById(groupId)?.protocol === 'kafka'
  }

  #isActive({ groupId, seenMs }: Cursor, nowMs: number | undefined): boolean {
    const isIdle = nowMs !== undefined && nowMs - seenMs > limits.groupIdleMs + limits.groupSeenMs
    return !isIdle || this.#mayHaveMembers(groupId)
  }

  /**
   * Returns the offset below which segments may be removed because of Kafka's DeleteRecords. That request must not take
   * unsettled records from a native group. Retention pins normally ensure this, but `unsettled: 'expire'` turns them off,
   * so the result is then limited to the oldest record that a native group needs.
   */
  deletedBelow({ topicId }: ShardId, machine: PartitionMachine): number {
    const { readableFrom, logStart } = machine
    if (!this.#expires(topicId) || readableFrom <= logStart.offset) return readableFrom
    const native = machine
      .part(cursors)
      .all()
      .filter((cursor) => !this.isKafka(cursor))
    return Math.min(readableFrom, ...native.map(firstNeeded))
  }

  /**
   * Recomputes the pins of a shard. `due` lists the ends of the segments that retention would delete. Returns
   * the oldest pinned offset in them and its group, if there is one.
   */
  tick(
    shard: ShardId,
    machine: PartitionMachine,
    due: readonly RollPoint[],
    nowMs: number | undefined,
  ): KeptRecords | undefined {
    this.forget(shard)
    const last = due.at(-1)
    if (last === undefined) return undefined
    const held = new Map<number, number>()
    let first: KeptRecords | undefined
    for (const cursor of machine.part(cursors).all()) {
      const offset = firstNeeded(cursor)
      if (offset >= last.offset || !this.keeps(shard, cursor, nowMs)) continue
      const from = due.findLast((roll) => roll.offset <= offset) ?? machine.logStart
      held.set(cursor.groupId, last.logBytes - from.logBytes)
      if (first === undefined || offset < first.offset)
        first = { offset, by: this.#nameOf(cursor.groupId) }
    }
    if (held.size > 0) this.#held.set(shardKey(shard), held)
    return first
  }

  forget(shard: ShardId): void {
    if (this.#held.size > 0) this.#held.delete(shardKey(shard))
  }

  bytesOf(shard: ShardId, groupId: number): number {
    return this.#held.get(shardKey(shard))?.get(groupId) ?? 0
  }

  /** Names the group that pins the most bytes, for the disk-full error. Returns undefined if there is none. */
  advice(): string | undefined {
    const sums = new Map<number, number>()
    for (const held of this.#held.values()) {
      for (const [groupId, bytes] of held) sums.set(groupId, (sums.get(groupId) ?? 0) + bytes)
    }
    const [most] = [...sums].sort((one, other) => other[1] - one[1])
    if (most === undefined) return undefined
    const name = this.#nameOf(most[0])
    const describe = shellLine(commandWords('group describe', [name]))
    return `group ${name} holds ${most[1]} bytes that are past their retention; see: ${describe}`
  }

  #expires(topicId: number): boolean {
    return this.#metadata().topicById(topicId)?.config.unsettled === 'expire'
  }

  #nameOf(groupId: number): string {
    return this.#metadata().groupById(groupId)?.name ?? `${groupId}`
  }
}
