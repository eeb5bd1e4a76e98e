// Defines the metadata record of one consumer group at one topic. The group's positions are not part of it.
// They are stored in the partitions (partition/parts/cursors.ts), whose leaders read these records.
import type { GroupSettings, GroupStart, HeaderFilter, MemberSettings } from '@quorate/protocol'
import { memberSettingsOf, sameSettings, settingsOf } from './group-settings.ts'
import {
  assumedHistory,
  limitingSet,
  protectedFiltersOf,
  type SettingsHistory,
  setIdAt,
  settingsInForce,
} from './settings-history.ts'

/** The registration and settings of one group at one topic. It is immutable: `revised` returns a changed copy. */
export interface GroupRecord extends GroupSettings {
  /** The index of the metadata entry that registered the group at the topic. It is never reused. */
  readonly id: number
  readonly name: string
  readonly topicId: number
  /** The append time of the metadata entry that registered the group at the topic. */
  readonly registeredAtMs: number
  /** Where the group starts in a partition that has no cursor for it yet. */
  readonly from: GroupStart
  readonly paused: boolean
  /** The index of the metadata entry that last changed this record. */
  readonly revision: number
  /**
   * If set, replayed dead letters get a share of the group's rate limit, as if they were one more partition. It is
   * used only below feature level 6.
   */
  readonly sharesRate?: true
  /**
   * The wildcard pattern consumed by the members that set the current `rate`. All of the group's topics with the same
   * `pattern` share one rate limit. Absent below feature level 6, or if those members consume the topic by name.
   */
  readonly pattern?: string
  /**
   * Earlier filters that members still use, or that were replaced recently. A record that matches one of these but not
   * `filter` is parked instead of skipped. The empty filter matches every record. Absent if there are none.
   */
  readonly protectedFilters?: readonly HeaderFilter[]
  /**
   * The settings that members have asked for. If the history is present, `retry`, `rate`, `filter`, `pattern` and
   * `protectedFilters` are derived from it. Absent until a join at feature level 6 writes it.
   */
  readonly history?: SettingsHistory
  /** Present for a Kafka group, whose cursors only mirror its committed offsets. Such a record is never revised. */
  readonly protocol?: 'kafka'
}

/**
 * Returns a copy of the record with new settings and a new revision. If there is a `history`, only `orderBy` is taken
 * from `settings`, and the other settings are derived from the history. The fields are in the order of the schema in
 * machine-codec.ts, so that equal states are encoded as identical bytes.
 */
export function revised(
  known: GroupRecord,
  settings: GroupSettings,
  revision: number,
  history: SettingsHistory | undefined = known.history,
  sharesRate: boolean = history !== undefined && known.sharesRate === true,
): GroupRecord {
  const { id, name, topicId, registeredAtMs, from, paused } = known
  const base = { id, name, topicId, registeredAtMs, from, paused, revision }
  const share = sharesRate && { sharesRate }
  if (history === undefined) return { ...base, ...settingsOf(settings), ...share }
  const { pattern } = limitingSet(history)
  const protectedFilters = protectedFiltersOf(history)
  return {
    ...base,
    orderBy: settings.orderBy,
    ...settingsInForce(history),
    ...share,
    ...(pattern !== undefined && { pattern }),
    ...(protectedFilters.length > 0 && { protectedFilters }),
    history,
  }
}

export function historyOf(record: GroupRecord): SettingsHistory {
  return record.history ?? assumedHistory(record)
}

interface JoinedMember {
  readonly settingsId: number | undefined
  readonly revision: number
}

/**
 * Returns the id of the set of settings that a member asked for. Older clients do not send this id, so it is then
 * looked up by the revision at which the member joined.
 */
export function setIdOfMember(record: GroupRecord, member: JoinedMember): number | undefined {
  return member.settingsId ?? setIdAt(historyOf(record), member.revision)
}

/** Returns the settings that a member asked for, if they are known and differ from those that apply. */
export function differingSettings(
  record: GroupRecord,
  member: JoinedMember,
): MemberSettings | undefined {
  const sets = record.history?.sets ?? []
  const setId = sets.length > 1 ? setIdOfMember(record, member) : undefined
  const set = sets.find(({ id }) => id === setId)
  if (set === undefined || sameSettings({ ...set, orderBy: record.orderBy }, record))
    return undefined
  return memberSettingsOf(set)
}
