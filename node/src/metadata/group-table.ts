// Stores the consumer groups of the metadata state, and indexes their records by id, name and topic. The table only
// maintains its indexes and its size. The rules are in execute-groups.ts and execute-join.ts.
import type { OrderBy } from '@quorate/protocol'
import type { GroupRecord } from './group-record.ts'
import { jsonBytes } from './group-settings.ts'
import type { SettingsHistory } from './settings-history.ts'

/** The group's settings for one wildcard pattern. A new topic that matches the pattern inherits them. */
export interface PatternSettings {
  readonly orderBy: OrderBy
  readonly history: SettingsHistory
}

/** The part of a group that is common to all its topics, and that remains when they are deleted. It is immutable. */
export interface Group {
  readonly name: string
  /** Whether delivery to the group is paused. Invariant: every `GroupRecord` of the group has the same value. */
  readonly paused: boolean
  /**
   * The topic names and patterns that the group consumes. `sinceIndex` is the index of the metadata entry in which a
   * member first joined with that name or pattern.
   */
  readonly consumed: readonly {
    readonly pattern: string
    readonly sinceIndex: number
    /** The settings that new topics inherit. Only wildcard patterns have them, from feature level 6 on. */
    readonly settings?: PatternSettings
  }[]
  /** Present for a Kafka group. Invariant: every `GroupRecord` of the group has the same value. */
  readonly protocol?: 'kafka'
}

/** The table's stored form. Groups and records are in insertion order, which is the same on every replica. */
export interface GroupFields {
  readonly groups: readonly Group[]
  readonly records: readonly GroupRecord[]
  readonly revisions: readonly (readonly [topicId: number, revision: number])[]
}

export class GroupTable {
  readonly #groups = new Map<string, Group>()
  /** The group records by id. Invariant: the group and the topic of every record exist. */
  readonly #byId = new Map<number, GroupRecord>()
  readonly #byName = new Map<string, Map<number, GroupRecord>>()
  readonly #byTopic = new Map<number, Map<string, GroupRecord>>()
  /** Maps a topic id to the index of the last entry that changed the topic's group records. */
  readonly #revisions: Map<number, number>
  #sizeBytes = 0
  #wholeBytes = 0

  constructor(fields: GroupFields = { groups: [], records: [], revisions: [] }) {
    for (const group of fields.groups) this.setGroup(group)
    for (const record of fields.records) this.#insert(record)
    this.#revisions = new Map(fields.revisions)
  }

  fields(): GroupFields {
    return {
      groups: [...this.#groups.values()],
      records: [...this.#byId.values()],
      revisions: [...this.#revisions],
    }
  }

  /** All groups by name, with the oldest first. */
  get all(): ReadonlyMap<string, Group> {
    return this.#groups
  }
  /** All group records by id, with the oldest first. */
  get records(): ReadonlyMap<number, GroupRecord> {
    return this.#byId
  }
  /** The size of groups and records as JSON, without their settings histories. */
  get sizeBytes(): number {
    return this.#sizeBytes
  }
  /** The total size of the settings histories as JSON. It is not included in `sizeBytes`. */
  get historyBytes(): number {
    return this.#wholeBytes - this.#sizeBytes
  }
  recordOf(name: string, topicId: number): GroupRecord | undefined {
    return this.#byTopic.get(topicId)?.get(name)
  }
  /** Returns the records of one group, with the oldest first. */
  ofName(name: string): GroupRecord[] {
    return [...(this.#byName.get(name)?.values() ?? [])]
  }
  ofTopic(topicId: number): Iterable<GroupRecord> {
    return this.#byTopic.get(topicId)?.values() ?? []
  }
  revisionOf(topicId: number): number {
    return this.#revisions.get(topicId) ?? 0
  }

  setGroup(group: Group): void {
    this.#count(this.#groups.get(group.name), group)
    this.#groups.set(group.name, group)
    if (!this.#byName.has(group.name)) this.#byName.set(group.name, new Map())
  }

  setRecord(record: GroupRecord): void {
    this.#insert(record)
    this.#revisions.set(record.topicId, record.revision)
  }

  removeRecord(record: GroupRecord, index: number): void {
    this.#remove(record)
    this.#revisions.set(record.topicId, index)
  }

  removeGroup(group: Group, index: number): void {
    for (const record of this.ofName(group.name)) this.removeRecord(record, index)
    this.#count(group, undefined)
    this.#groups.delete(group.name)
    this.#byName.delete(group.name)
  }

  removeTopic(topicId: number): void {
    for (const record of this.ofTopic(topicId)) this.#remove(record)
    this.#byTopic.delete(topicId)
    this.#revisions.delete(topicId)
  }

  #insert(record: GroupRecord): void {
    const { id, name, topicId } = record
    this.#count(this.#byId.get(id), record)
    this.#byId.set(id, record)
    this.#byName.get(name)?.set(topicId, record)
    const ofTopic = this.#byTopic.get(topicId) ?? new Map<string, GroupRecord>()
    this.#byTopic.set(topicId, ofTopic.set(name, record))
  }

  #remove(record: GroupRecord): void {
    this.#count(record, undefined)
    this.#byId.delete(record.id)
    this.#byName.get(record.name)?.delete(record.topicId)
    this.#byTopic.get(record.topicId)?.delete(record.name)
  }

  #count(old: Stored, next: Stored): void {
    if (old === next) return
    this.#sizeBytes += growthBytes(old, next)
    this.#wholeBytes += (next ? jsonBytes(next) : 0) - (old ? jsonBytes(old) : 0)
  }
}

type Stored = Group | GroupRecord | undefined

/** Returns the number of bytes by which `sizeBytes` grows when `next` replaces `old`. */
export function growthBytes(old: Stored, next: Stored): number {
  return old === next ? 0 : bytesWithoutHistory(next) - bytesWithoutHistory(old)
}

function bytesWithoutHistory(stored: Stored): number {
  if (stored === undefined) return 0
  if (!('consumed' in stored)) {
    return jsonBytes({
      ...stored,
      pattern: undefined,
      protectedFilters: undefined,
      history: undefined,
    })
  }
  const consumed = stored.consumed.map(({ pattern, sinceIndex }) => ({ pattern, sinceIndex }))
  return jsonBytes({ ...stored, consumed })
}
