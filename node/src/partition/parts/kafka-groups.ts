// The part of the partition machine that stores the members and the committed offsets of each Kafka group. It has rows
// only in `$kafka`. The rules are in partition/kafka/, and kafka-change.ts defines the fields of the rows:
//
//   group-row    = group:string time:uint64 generation
//   offset-row   = group:string offset
//   head-row     = group:string head         ; from `sizeLevel` on
//   consumer-row = group:string consumer     ; from `sizeLevel` on

import type { PartitionName } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { invariant, required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import {
  type ConsumerHead,
  type ConsumerMember,
  consumerBytes,
  consumerKey,
  headBytes,
  readConsumer,
  readHead,
  writeConsumer,
  writeHead,
} from './consumer-change.ts'
import type { HeldChange } from './held-change.ts'
import {
  type CommittedOffset,
  type ConsumerChange,
  type Generation,
  generationBytes,
  noGeneration,
  offsetBytes,
  readGeneration,
  readOffset,
  stringBytes,
  writeGeneration,
  writeOffset,
} from './kafka-change.ts'
import type { ChangeStep, PartKind, PartStep } from './part.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

interface GroupRow {
  readonly group: string
  /** When the members last changed or, if the generation has no members, when offsets were last committed. */
  readonly timeMs: number
  readonly generation: Generation
}

interface OffsetRow {
  readonly group: string
  readonly committed: CommittedOffset
}

interface HeadRow {
  readonly group: string
  readonly head: ConsumerHead
}

interface ConsumerRow {
  readonly group: string
  readonly member: ConsumerMember
}

/** An upper bound on the size of a group's row without its members. */
const headBytesMax = 4096

export const kafkaGroups: PartKind<StoredKafkaGroups> = {
  tag: 21,
  entryTypes: [EntryType.compound],
  rowBytesMax: headBytesMax + limits.kafkaChangeBytesMax,
  create: () => new StoredKafkaGroups({}, undefined),
}

const groupFormat: RowFormat<string, GroupRow> = {
  bytesOf: ({ group, generation }) => stringBytes(group) + 8 + generationBytes(generation),
  write: (fields, group, { timeMs, generation }) => {
    fields.string(group)
    fields.uint64(timeMs)
    writeGeneration(fields, generation)
  },
  read: (fields) => {
    const group = fields.string()
    return [group, { group, timeMs: fields.uint64(), generation: readGeneration(fields) }]
  },
}

const offsetFormat: RowFormat<string, OffsetRow> = {
  bytesOf: ({ group, committed }) => stringBytes(group) + offsetBytes(committed),
  write: (fields, _key, { group, committed }) => {
    fields.string(group)
    writeOffset(fields, committed)
  },
  read: (fields) => {
    const [group, committed] = [fields.string(), readOffset(fields)]
    return [keyOf(group, committed), { group, committed }]
  },
}

const headFormat: RowFormat<string, HeadRow> = {
  bytesOf: ({ group }) => stringBytes(group) + headBytes,
  write: (fields, group, { head }) => {
    fields.string(group)
    writeHead(fields, head)
  },
  read: (fields) => {
    const group = fields.string()
    return [group, { group, head: readHead(fields) }]
  },
}

const consumerFormat: RowFormat<string, ConsumerRow> = {
  bytesOf: ({ group, member }) => stringBytes(group) + consumerBytes(member),
  write: (fields, _key, { group, member }) => {
    fields.string(group)
    writeConsumer(fields, member)
  },
  read: (fields) => {
    const [group, member] = [fields.string(), readConsumer(fields)]
    return [keyInGroup(group, consumerKey(member)), { group, member }]
  },
}

function keyInGroup(group: string, key: string): string {
  return `${group.length}/${group}${key}`
}

function keyOf(group: string, { topicId, partition }: PartitionName): string {
  return `${topicId}/${partition}/${group}`
}

export class StoredKafkaGroups extends TabledPart {
  readonly #groups = this.table(groupFormat)
  readonly #offsets = this.table(offsetFormat)
  readonly #heads = this.table(headFormat)
  readonly #consumers = this.table(consumerFormat)

  layer(): StoredKafkaGroups {
    return new StoredKafkaGroups({}, this)
  }

  groups(): Iterable<GroupRow> {
    return this.#groups.values()
  }

  offsets(): Iterable<OffsetRow> {
    return this.#offsets.values()
  }

  /** Returns the head of a group, if it has ever had a member of the consumer protocol. */
  headOf(group: string): ConsumerHead | undefined {
    return this.#heads.get(group)?.head
  }

  /** The members of the consumer protocol in all groups. */
  consumers(): Iterable<ConsumerRow> {
    return this.#consumers.values()
  }

  /** Returns the number of stored members of both protocols, for each group that has any. */
  memberCounts(): Map<string, number> {
    const counts = new Map<string, number>()
    for (const { group, generation } of this.groups())
      if (generation.members.length > 0) counts.set(group, generation.members.length)
    for (const { group } of this.consumers()) counts.set(group, (counts.get(group) ?? 0) + 1)
    return counts
  }

  /** The total size of the offsets of all groups, which `kafkaOffsetBytesMax` limits. */
  get offsetBytes(): number {
    return this.#offsets.byteLength
  }

  has(group: string): boolean {
    return this.#groups.get(group) !== undefined
  }

  /** Returns the time since the members of a group last changed or, if it is empty, since its last commit. */
  unchangedForMs(group: string, logTimeMs: number): number {
    const row = this.#groups.get(group)
    return row === undefined ? 0 : this.steadyMs(logTimeMs) - row.timeMs
  }

  /**
   * Returns true if this commit adds no bytes, or the offsets of all groups stay within their limit. They may already
   * exceed it, because the offsets of a transaction are checked when they are sent, and stored only at its commit.
   */
  hasRoomFor(group: string, offsets: readonly CommittedOffset[]): boolean {
    let byteLength = this.#offsets.byteLength
    for (const committed of offsets) {
      const before = this.#offsets.get(keyOf(group, committed))
      if (before === undefined) byteLength += 1 + offsetFormat.bytesOf({ group, committed })
      else byteLength += Math.max(0, offsetBytes(committed) - offsetBytes(before.committed))
    }
    return byteLength <= Math.max(limits.kafkaOffsetBytesMax, this.#offsets.byteLength)
  }

  change(outer: HeldChange, step: ChangeStep): undefined {
    if (outer.kind !== 'kafka') return
    const { change } = outer
    const { group } = change
    const timeMs = this.steadyMs(step.appendTimeMs)
    if (change.kind === 'generation')
      this.#groups.set(group, { group, timeMs, generation: change.generation })
    else if (change.kind === 'forget') {
      this.#groups.delete(group)
      this.#heads.delete(group)
    } else if (change.kind === 'delete-offsets')
      for (const partition of change.partitions) this.#offsets.delete(keyOf(group, partition))
    else if (change.kind !== 'offsets') this.#changeConsumers(group, change, timeMs)
    else {
      const generation = this.#groups.get(group)?.generation ?? noGeneration
      if (generation.members.length === 0) this.#groups.set(group, { group, timeMs, generation })
      for (const committed of change.offsets)
        this.#offsets.set(keyOf(group, committed), { group, committed })
    }
  }

  #changeConsumers(group: string, change: ConsumerChange, timeMs: number): void {
    const generation = this.#groups.get(group)?.generation ?? noGeneration
    this.#groups.set(group, { group, timeMs, generation })
    if (change.kind === 'consumer-head') this.#heads.set(group, { group, head: change.head })
    else if (change.kind === 'consumer-left') this.#consumers.delete(keyInGroup(group, change.key))
    else {
      const { member } = change
      this.#consumers.set(keyInGroup(group, consumerKey(member)), { group, member })
    }
  }

  /**
   * Applies an entry. A restore entry removes the members of all groups, so that they must rejoin. Their partitions may
   * have been assigned to others since the backup.
   */
  override apply(step: PartStep): void {
    super.apply(step)
    if (step.restore === undefined) return
    const timeMs = this.steadyMs(step.entry.appendTimeMs)
    for (const { group, member } of [...this.consumers()])
      this.#consumers.delete(keyInGroup(group, consumerKey(member)))
    // Setting a row makes it the newest, so the loop visits each row once, in the same order on all replicas.
    for (let left = this.#groups.size; left > 0; left -= 1) {
      const { group, generation: last } = required(
        this.#groups.oldest(),
        'the table has rows',
      ).value
      const generation = {
        ...noGeneration,
        protocolType: last.protocolType,
        generationId: last.generationId + 1,
      }
      this.#groups.set(group, { group, timeMs, generation })
    }
  }

  checkInvariants(): void {
    for (const { group } of this.offsets())
      invariant(this.has(group), 'an offset belongs to a stored group')
    for (const { group } of this.#heads.values())
      invariant(this.has(group), 'a head belongs to a stored group')
    const held = new Set<string>()
    for (const { group, member } of this.consumers()) {
      invariant(this.headOf(group) !== undefined, 'a consumer belongs to a group with a head')
      for (const key of [...member.assigned.keys(), ...member.revoking.keys()]) {
        invariant(!held.has(`${key}/${group}`), 'a partition is held by one member of a group')
        held.add(`${key}/${group}`)
      }
    }
  }

  /** No row expires by itself. The coordinator logs every removal. */
  hasExpired(): boolean {
    return false
  }

  protected sweep(): void {}
}
