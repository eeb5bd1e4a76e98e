// Manages the settings that a group keeps for each wildcard pattern it consumes, from feature level 6 on. A
// topic that is created later inherits them, no matter which member finds it first.
import { type GroupSettings, subjectMatches } from '@quorate/protocol'
import { hasWildcard } from '@quorate/protocol/private'
import type { CommandPosition } from './execution.ts'
import type { GroupRecord } from './group-record.ts'
import type { Group, PatternSettings } from './group-table.ts'
import { assumedHistory, currentSet, inheritedHistory, setIdOf } from './settings-history.ts'
import type { MetadataState } from './state.ts'

/** Returns a group's `GroupRecord` for each topic that a name or pattern matches, oldest first. */
export function recordsMatching(
  state: MetadataState,
  name: string,
  pattern: string,
): GroupRecord[] {
  if (!hasWildcard(pattern)) {
    const topicId = state.topicIds.get(pattern)
    const record = topicId === undefined ? undefined : state.groups.recordOf(name, topicId)
    return record === undefined ? [] : [record]
  }
  return state.groups.ofName(name).filter((record) => covers(pattern, state.topicOf(record).name))
}

export function storedSettings(group: Group, pattern: string): PatternSettings | undefined {
  return group.consumed.find((each) => each.pattern === pattern)?.settings
}

export function withSettings(group: Group, pattern: string, settings: PatternSettings): Group {
  const consumed = group.consumed.map((each) =>
    each.pattern === pattern ? { ...each, settings } : each,
  )
  return { ...group, consumed }
}

/**
 * Returns a group's settings for a pattern that it consumes. A pattern that was joined below feature level 6 has no
 * stored settings, so it takes those of the matching group record that changed most recently.
 */
export function settingsOfPattern(
  state: MetadataState,
  group: Group,
  pattern: string,
): PatternSettings | undefined {
  const stored = storedSettings(group, pattern)
  if (stored !== undefined) return stored
  const latest = recordsMatching(state, group.name, pattern)
    .filter(({ history }) => history === undefined || currentSet(history).pattern === pattern)
    .sort((one, other) => one.revision - other.revision)
    .at(-1)
  return latest && { orderBy: latest.orderBy, history: assumedHistory(latest, pattern) }
}

/**
 * Returns the settings that a topic inherits from the group's patterns when the group is first registered there, or
 * undefined if no pattern matches it. `finder` is the member that discovered the topic. If several patterns match, the
 * finder's own pattern wins if it has a `live` set of settings. Otherwise the pattern that was joined most recently
 * wins.
 */
export function inheritedSettings(
  state: MetadataState,
  group: Group,
  topicName: string,
  finder: { readonly pattern: string; readonly settings: GroupSettings },
  entry: CommandPosition,
): PatternSettings | undefined {
  const candidates = group.consumed
    .filter(({ pattern }) => hasWildcard(pattern) && covers(pattern, topicName))
    .flatMap(({ pattern }) => settingsOfPattern(state, group, pattern) ?? [])
  const isOwn = ({ history }: PatternSettings): boolean =>
    history.sets.some(({ pattern, state }) => pattern === finder.pattern && state === 'live')
  const rankOf = (each: PatternSettings): number =>
    isOwn(each) ? Number.MAX_SAFE_INTEGER : lastJoinOf(each)
  const chosen = candidates.sort((one, other) => rankOf(one) - rankOf(other)).at(-1)
  if (chosen === undefined) return undefined
  // While a pattern matches no topic, members can join it with different `orderBy` values. The member that
  // discovers the first topic then decides the value, so that its join does not fail.
  const finderId = setIdOf(finder.settings, finder.pattern)
  const isMember = chosen.history.sets.some(({ id }) => id === finderId)
  const histories = candidates.map(({ history }) => history)
  return {
    orderBy: isMember ? finder.settings.orderBy : chosen.orderBy,
    history: inheritedHistory(histories, entry),
  }
}

/** Returns true if `settings` belong to the pattern that a member of the group joined most recently. */
export function wasJoinedLast(group: Group, settings: PatternSettings): boolean {
  const { joinedRevision } = currentSet(settings.history)
  return group.consumed.every(
    (each) => !each.settings || lastJoinOf(each.settings) <= joinedRevision,
  )
}

function lastJoinOf({ history }: PatternSettings): number {
  return Math.max(...history.sets.map(({ joinedRevision }) => joinedRevision))
}

/** Returns true if a pattern matches a topic. Patterns never match internal topics, such as dead-letter queues. */
export function covers(pattern: string, topicName: string): boolean {
  return !topicName.startsWith('$') && subjectMatches(pattern, topicName)
}
