// Applies the command with which a member joins a consumer group. Below feature level 6, a join affects one topic and
// simply replaces its settings. From level 6 on, it changes the settings history of a pattern and of all its topics in
// one entry. The functions do no IO.
import { type GroupSettings, subjectMatches } from '@quorate/protocol'
import { hasWildcard } from '@quorate/protocol/private'
import { groupSettingsLevel } from '../limits/level.ts'
import { limits } from '../limits/limits.ts'
import type { JoinGroup } from './commands.ts'
import { type CommandPosition, type Execution, refused, unchanged } from './execution.ts'
import { type GroupRecord, revised } from './group-record.ts'
import { sameSettings, settingsOf } from './group-settings.ts'
import { type Group, growthBytes, type PatternSettings } from './group-table.ts'
import { refusedForKafka } from './kafka-groups.ts'
import {
  inheritedSettings,
  recordsMatching,
  settingsOfPattern,
  storedSettings,
  wasJoinedLast,
  withSettings,
} from './pattern-settings.ts'
import {
  afterJoin,
  assumedHistory,
  currentSet,
  historyOfOne,
  isAlreadyJoined,
  type JoinContext,
  newSet,
  type SettingsHistory,
  type SettingsSet,
  setIdOf,
  withoutSuperseded,
} from './settings-history.ts'
import type { MetadataState, TopicMetadata } from './state.ts'

export type JoinWish = Omit<JoinGroup, 'kind' | 'requestId'>

/** A group record before the join, if it existed, and after the join. */
type Update = readonly [old: GroupRecord | undefined, record: GroupRecord]

/**
 * Returns the result of a join that is invalid or changes nothing, and otherwise undefined. The join handler also calls
 * this, to avoid proposing such a join. Only `executeJoin` checks the size limit `groupStateBytesMax`.
 */
export function joinWithoutChange(state: MetadataState, wish: JoinWish): Execution | undefined {
  const { name, pattern, topicId, settings, keepSettings } = wish
  // A join without a context was proposed just before the cluster reached feature level 6. Applying it would
  // override the settings of live members, so it is ignored, and the node proposes it again.
  if (state.level >= groupSettingsLevel && wish.context === undefined) return unchanged
  const group = state.groups.all.get(name)
  if (group?.protocol === 'kafka') return refusedForKafka(name)
  if (group === undefined && state.groups.all.size >= limits.groupsMax) {
    return refused('QUORATE_GROUPS_FULL', `${limits.groupsMax}`)
  }
  if (topicId !== undefined && !state.topics.has(topicId)) {
    return refused('QUORATE_UNKNOWN_TOPIC', pattern)
  }
  const known = keepSettings ? [] : recordsToSet(state, wish)
  const otherOrder = known.find(({ orderBy }) => orderBy !== settings.orderBy)
  if (otherOrder) return mismatch(otherOrder, state.topicOf(otherOrder), settings)
  if (group === undefined || !hasConsumed(group, pattern)) return undefined
  if (topicId !== undefined && state.groups.recordOf(name, topicId) === undefined) return undefined
  const isDone =
    state.level < groupSettingsLevel
      ? known.every((record) => sameSettings(record, settings))
      : isInHistories(state, group, known, wish)
  return isDone ? unchanged : undefined
}

export function executeJoin(
  state: MetadataState,
  wish: JoinWish,
  entry: CommandPosition,
): Execution {
  const answer = joinWithoutChange(state, wish)
  if (answer !== undefined) return answer
  const { groups } = state
  const knownGroup = groups.all.get(wish.name)
  const blank = knownGroup ?? { name: wish.name, paused: false, consumed: [] }
  const join = state.level < groupSettingsLevel ? joinWithoutHistory : joinWithHistory
  const { group, updates } = join(state, consuming(blank, wish.pattern, entry), wish, entry)
  const moreBytes = updates.reduce(
    (sum, [old, record]) => sum + growthBytes(old, record),
    growthBytes(knownGroup, group),
  )
  if (moreBytes > 0 && groups.sizeBytes + moreBytes > limits.groupStateBytesMax) {
    const detail = `their topics and settings fill ${limits.groupStateBytesMax} bytes`
    return refused('QUORATE_GROUPS_FULL', detail)
  }
  groups.setGroup(group)
  for (const [, record] of updates) groups.setRecord(fitted(state, record))
  const settings = updates.flatMap(([old, record]) => (old === undefined ? [] : { old, record }))
  return { reply: {}, change: { kind: 'groups-changed', ...(settings.length > 0 && { settings }) } }
}

interface Joined {
  readonly group: Group
  readonly updates: readonly Update[]
}

function joinWithoutHistory(
  state: MetadataState,
  group: Group,
  wish: JoinWish,
  entry: CommandPosition,
): Joined {
  const topic = topicToRegister(state, wish)
  if (topic) return { group, updates: [[undefined, registered(group, topic, wish, entry)]] }
  const known = wish.keepSettings ? [] : recordsToSet(state, wish)
  const updates = known
    .filter((record) => !sameSettings(record, wish.settings))
    .map((record): Update => [record, revised(record, wish.settings, entry.index)])
  return { group, updates }
}

function joinWithHistory(
  state: MetadataState,
  before: Group,
  wish: JoinWish,
  entry: CommandPosition,
): Joined {
  const { name, pattern, settings, keepSettings } = wish
  const context = contextOf(wish)
  const wildcard = hasWildcard(pattern) ? pattern : undefined
  const set = newSet(settings, wildcard, !context.reversible, entry)
  const joined = (history: SettingsHistory): SettingsHistory =>
    keepSettings ? history : afterJoin(history, set, context)
  const wasConsumed = before === state.groups.all.get(name)
  const known = wildcard && wasConsumed ? settingsOfPattern(state, before, pattern) : undefined
  const ofPattern: PatternSettings = {
    orderBy: (keepSettings && known?.orderBy) || settings.orderBy,
    history: known ? joined(known.history) : firstHistory(set, keepSettings && !wasConsumed),
  }
  const group = wildcard && hasRoom(state) ? withSettings(before, pattern, ofPattern) : before
  const adopted = known && storedSettings(before, pattern) === undefined ? known : undefined
  const updates: Update[] = []
  for (const record of keepSettings && !adopted ? [] : recordsMatching(state, name, pattern)) {
    const history = record.history ?? historyByAdoption(record, adopted)
    if (keepSettings && history === record.history) continue
    const next = joined(history ?? assumedHistory(record))
    updates.push([record, revised(record, record, entry.index, next)])
  }
  const topic = topicToRegister(state, wish)
  if (topic !== undefined) {
    const inherited = inheritedSettings(state, group, topic.name, wish, entry)
    const orderBy = (keepSettings && inherited?.orderBy) || settings.orderBy
    const history = inherited ? joined(inherited.history) : historyOfOne(set)
    const record = registered(group, topic, wish, entry)
    updates.push([undefined, revised(record, { ...settings, orderBy }, entry.index, history)])
  }
  return { group, updates }
}

function contextOf({ context }: JoinWish): JoinContext {
  if (context === undefined) throw new Error('a join at feature level 6 has no context')
  return context
}

/**
 * Creates the settings history of a pattern. `isFollowed` is true if the group's first join with this pattern has set
 * `keepSettings`. The set is then marked as having no members, so that new topics prefer the settings of other
 * patterns.
 */
function firstHistory(set: SettingsSet, isFollowed: boolean): SettingsHistory {
  return historyOfOne(isFollowed ? { ...set, joinedRevision: 0, state: 'gone' } : set)
}

/**
 * Returns the history to use for a group record that has none because it was written below feature level 6. That is the
 * pattern's history if the record has the pattern's current settings, and otherwise undefined.
 */
function historyByAdoption(
  record: GroupRecord,
  adopted: PatternSettings | undefined,
): SettingsHistory | undefined {
  if (adopted === undefined) return undefined
  const { id, pattern } = currentSet(adopted.history)
  return setIdOf(record, pattern) === id ? adopted.history : undefined
}

function isInHistories(
  state: MetadataState,
  group: Group,
  known: readonly GroupRecord[],
  wish: JoinWish,
): boolean {
  const { pattern, settings, keepSettings } = wish
  const context = contextOf(wish)
  const wildcard = hasWildcard(pattern) ? pattern : undefined
  const id = setIdOf(settings, wildcard)
  const isJoined = (history: SettingsHistory | undefined): boolean =>
    history !== undefined && isAlreadyJoined(history, id, context)
  if (!known.every(({ history }) => isJoined(history))) return false
  if (wildcard === undefined || !hasRoom(state)) return true
  const stored = storedSettings(group, pattern)
  if (stored === undefined || keepSettings) return stored !== undefined
  const isSame = stored.orderBy === settings.orderBy && isJoined(stored.history)
  return isSame && wasJoinedLast(group, stored)
}

/** Returns the existing group records whose settings the join would overwrite. */
function recordsToSet(state: MetadataState, { name, pattern, topicId }: JoinWish): GroupRecord[] {
  if (state.level >= groupSettingsLevel) return recordsMatching(state, name, pattern)
  const record = topicId === undefined ? undefined : state.groups.recordOf(name, topicId)
  return record === undefined ? [] : [record]
}

function topicToRegister(
  state: MetadataState,
  { name, topicId }: JoinWish,
): TopicMetadata | undefined {
  const isNew = topicId !== undefined && state.groups.recordOf(name, topicId) === undefined
  return isNew ? state.topics.get(topicId) : undefined
}

/**
 * Returns true while the total size of all groups' settings histories is below the limit. Once the limit is reached, a
 * join still succeeds, but the history that it writes no longer contains the earlier settings.
 */
function hasRoom(state: MetadataState): boolean {
  return state.groups.historyBytes < limits.settingsHistoryBytesMax
}

function fitted(state: MetadataState, record: GroupRecord): GroupRecord {
  if (record.history === undefined || hasRoom(state)) return record
  return revised(record, record, record.revision, withoutSuperseded(record.history))
}

function hasConsumed({ consumed }: Group, pattern: string): boolean {
  return consumed.some((each) => each.pattern === pattern)
}

function consuming(group: Group, pattern: string, { index }: CommandPosition): Group {
  if (hasConsumed(group, pattern)) return group
  return { ...group, consumed: [...group.consumed, { pattern, sinceIndex: index }] }
}

function registered(
  group: Group,
  topic: TopicMetadata,
  wish: JoinWish,
  entry: CommandPosition,
): GroupRecord {
  // If the topic was created after the group subscribed to a matching name or pattern, all its records are
  // new to the group, so the group starts at the earliest one.
  const isMadeLater = group.consumed.some(
    ({ pattern, sinceIndex }) => sinceIndex < topic.id && subjectMatches(pattern, topic.name),
  )
  return {
    id: entry.index,
    name: group.name,
    topicId: topic.id,
    registeredAtMs: entry.appendTimeMs,
    from: isMadeLater ? 'earliest' : wish.from,
    paused: group.paused,
    revision: entry.index,
    ...settingsOf(wish.settings),
  }
}

function mismatch(known: GroupRecord, topic: TopicMetadata, { orderBy }: GroupSettings): Execution {
  return refused(
    'QUORATE_GROUP_CONFIG_MISMATCH',
    `${known.name} has orderBy '${known.orderBy}' at ${topic.name}, this member '${orderBy}'; ` +
      'to change it, stop its members and run: ' +
      `quorate group reset ${known.name} ${topic.name} --order-by ${orderBy}`,
  )
}
