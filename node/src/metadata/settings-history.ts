// The settings that the members of a group have asked for, at one topic or for one pattern. The history
// lets the cluster restore earlier settings when the newest member leaves, and protect a filter that
// was replaced. The functions here are pure; execute-join.ts and execute-groups.ts apply them.
import { type HeaderFilter, type MemberSettings, murmur2 } from '@quorate/protocol'
import { s, type ValueOf } from '@quorate/protocol/private'
import { limits } from '../limits/limits.ts'
import { invariant, outOfBounds, required } from '../observe/invariants.ts'
import type { CommandPosition } from './execution.ts'
import { memberSettingsOf, memberSettingsShape } from './group-settings.ts'

/**
 * Whether any member of the group still uses a `SettingsSet`.
 * - `live`: it has members, or may have.
 * - `left`: its last member has left, and its filter is still protected.
 * - `gone`: it is kept only to recognize a member that comes back.
 */
export type SetState = ValueOf<typeof setStateSchema>
export const setStateSchema = s.oneOf('live', 'left', 'gone')

/** The fields are in the order in which `newSet` creates them, so that equal states are encoded as identical bytes. */
const setSchema = s.strict({
  /** A hash of the settings and the pattern, so a set has the same id at every topic. */
  id: s.integer,
  ...memberSettingsShape,
  /** The wildcard pattern that the members with these settings consume. Absent if they consume the topic by name. */
  pattern: s.optional(s.text),
  /** The index of the latest metadata entry in which a member joined with these settings. */
  joinedRevision: s.integer,
  joinedAtMs: s.integer,
  /**
   * True if these settings may have come from a plain NATS client. Such a client consumes through the `next` operation,
   * so all consumers that use `next` then count as members of this set.
   */
  plain: s.flag,
  state: setStateSchema,
  /** The append time of the entry that changed `state` to `left`. It is 0 in the other states. */
  leftAtMs: s.integer,
})
/** One combination of `retry`, `rate` and `filter`, exactly as a member asked for it. */
export interface SettingsSet extends ValueOf<typeof setSchema> {}

export const historySchema = s.strict({
  /**
   * The sets of settings that members have asked for. The last one is current, and the others are superseded.
   * Invariant: the list is not empty, and its ids are unique.
   */
  sets: s.nonEmpty(setSchema),
  /**
   * True if the current set comes from a join that did not set `JoinContext.reversible`. The set then applies in full,
   * with no rate limit carried over from earlier sets, and stays current after its members have left.
   */
  pinned: s.flag,
  /**
   * Records which set became current at which revision of the group record. Older clients send no set id, so their set
   * is looked up here by the revision at which they joined. Each item is `[revision, setId]`.
   */
  timeline: s.list(s.tuple(s.integer, s.integer)),
})
export interface SettingsHistory extends ValueOf<typeof historySchema> {}

export const joinContextSchema = s.strict({
  /** True if the client allows the cluster to restore the group's earlier settings after this member has left. */
  reversible: s.flag,
  /** The ids of the `SettingsSet`s that no member was using. The join leaves the `state` of all other sets as it is. */
  unused: s.list(s.integer),
  /**
   * The metadata index at the time when the node checked which sets were in use. A set that a member joined after this
   * index counts as used, even if `unused` lists it.
   */
  askedRevision: s.integer,
  /** If set, the filter that this join replaces is protected even if it has no members. It needs feature level 8. */
  protectsReplaced: s.optional(s.oneOf(true)),
})
/** What a node learned about the members of a group before it proposed a join. */
export interface JoinContext extends ValueOf<typeof joinContextSchema> {}

const timelineMax = 32
const encoder = new TextEncoder()

export function setIdOf(settings: MemberSettings, pattern: string | undefined): number {
  return murmur2(encoder.encode(JSON.stringify([pattern ?? '', memberSettingsOf(settings)]))) >>> 0
}

export function newSet(
  settings: MemberSettings,
  pattern: string | undefined,
  plain: boolean,
  entry: CommandPosition,
): SettingsSet {
  return {
    id: setIdOf(settings, pattern),
    ...memberSettingsOf(settings),
    ...(pattern !== undefined && { pattern }),
    joinedRevision: entry.index,
    joinedAtMs: entry.appendTimeMs,
    plain,
    state: 'live',
    leftAtMs: 0,
  }
}

export function historyOfOne(set: SettingsSet): SettingsHistory {
  return { sets: [set], pinned: set.plain, timeline: [[0, set.id]] }
}

/**
 * Builds a history for settings that were stored below feature level 6, when no history was kept. It is unknown which
 * kind of client set them, so they are treated as coming from a plain NATS client.
 */
export function assumedHistory(settings: MemberSettings, pattern?: string): SettingsHistory {
  return historyOfOne(newSet(settings, pattern, true, { index: 0, appendTimeMs: 0 }))
}

export function currentSet({ sets }: SettingsHistory): SettingsSet {
  return required(sets.at(-1), 'a history has a current set')
}

/**
 * Returns the sets other than the current one that still have members, or had some recently, oldest first. Their
 * filters are protected: a record that matches one of them but not the current filter is parked instead of skipped.
 */
export function protectedSets({ sets }: SettingsHistory): SettingsSet[] {
  return sets.slice(0, -1).filter(({ state }) => state !== 'gone')
}

/**
 * Returns the id of the set that was current at a revision of the group record, or undefined if `timeline` does not
 * reach back that far.
 */
export function setIdAt({ timeline }: SettingsHistory, revision: number): number | undefined {
  return timeline.findLast(([since]) => since <= revision)?.[1]
}

/**
 * Returns the set whose rate limit applies, which is normally the current set. If the current set has no rate and
 * `history.pinned` is false, the newest set that has both a rate and members applies instead.
 */
export function limitingSet(history: SettingsHistory): SettingsSet {
  const current = currentSet(history)
  if (current.rate !== undefined || history.pinned) return current
  return history.sets.findLast(({ rate, state }) => rate && state === 'live') ?? current
}

export function settingsInForce(history: SettingsHistory): MemberSettings {
  const { rate } = limitingSet(history)
  return memberSettingsOf({ ...currentSet(history), ...(rate !== undefined && { rate }) })
}

export function protectedFiltersOf(history: SettingsHistory): HeaderFilter[] {
  const { filter } = currentSet(history)
  if (filter === undefined) return []
  const filters = protectedSets(history).map((set) => set.filter ?? {})
  const byText = new Map(filters.map((each) => [JSON.stringify(each), each]))
  byText.delete(JSON.stringify(filter))
  return [...byText.values()]
}

/**
 * Returns true if a join with the set `id` need not be written to the log, because that set is already current. These
 * joins are written anyway:
 * - A join that is not `reversible` while `history.pinned` is false, because it must set that flag.
 * - A join while the filters of earlier sets are protected. It changes the record's revision, which invalidates any
 *   pending `review-settings` command that has not seen the new member.
 * - A join for a set without members, so that a concurrent join with another filter sees this set as used and
 *   protects its filter.
 */
export function isAlreadyJoined(
  history: SettingsHistory,
  id: number,
  context: JoinContext,
): boolean {
  const current = currentSet(history)
  if (current.id !== id || current.state !== 'live' || isUnused(current, context)) return false
  return protectedSets(history).length === 0 && (context.reversible || history.pinned)
}

function isUnused(set: SettingsSet, { unused, askedRevision }: JoinContext): boolean {
  return unused.includes(set.id) && set.joinedRevision <= askedRevision
}

/**
 * Returns the new state of a current set that has no members when `next` replaces it. The backlog may still have records
 * that only its filter matches, for example after a deploy was rolled back.
 */
function replacedState(set: SettingsSet, next: SettingsSet, protects: true | undefined): SetState {
  return protects && JSON.stringify(set.filter) !== JSON.stringify(next.filter) ? 'left' : 'gone'
}

/** Returns the history after a member has joined with the settings in `set`, which becomes the current set. */
export function afterJoin(
  history: SettingsHistory,
  set: SettingsSet,
  context: JoinContext,
): SettingsHistory {
  const current = currentSet(history)
  const superseded = (other: SettingsSet): SettingsSet => {
    if (other.state !== 'live' || !isUnused(other, context)) return other
    const state = other === current ? replacedState(other, set, context.protectsReplaced) : 'left'
    return inState(other, state, set.joinedAtMs)
  }
  const others = history.sets.filter(({ id }) => id !== set.id).map(superseded)
  const plain = set.plain || history.sets.some((each) => each.id === set.id && each.plain)
  return {
    sets: withinLimit([...others, { ...set, plain }]),
    pinned: !context.reversible,
    timeline: extended(history.timeline, set.joinedRevision, set.id),
  }
}

/**
 * Returns the history with the `state` of each set updated to what a partition leader has observed. If the current set
 * is no longer `live`, the newest `live` set becomes current. `states` has one item per set, in the same order, and at
 * least one must be `live`. With `protectsReplaced`, the filter of the outgoing set is protected even if it is `gone`.
 */
export function afterReview(
  history: SettingsHistory,
  states: readonly SetState[],
  entry: CommandPosition,
  protectsReplaced?: true,
): SettingsHistory {
  invariant(states.length === history.sets.length, 'a review has a state for each set')
  const sets = history.sets.map((set, at) =>
    inState(set, states[at] ?? outOfBounds(), entry.appendTimeMs),
  )
  const current = currentSet({ ...history, sets })
  if (current.state === 'live') return { ...history, sets }
  const restored = sets.findLast(({ state }) => state === 'live')
  invariant(restored !== undefined, 'a review has found a live set')
  // If the outgoing current set is `gone`, drop it from the timeline. Otherwise a member that repeatedly joins and
  // leaves would fill the timeline.
  const kept = history.timeline.filter(([, id]) => id !== current.id || current.state !== 'gone')
  const state =
    current.state === 'gone' ? replacedState(current, restored, protectsReplaced) : current.state
  const others = sets.slice(0, -1).filter((set) => set !== restored)
  return {
    sets: [...others, inState(current, state, entry.appendTimeMs), restored],
    pinned: false,
    timeline: extended(kept, entry.index, restored.id),
  }
}

/**
 * Builds the settings history of a new topic from the histories of the patterns that match it. The current set
 * comes from the last item of `patterns`.
 */
export function inheritedHistory(
  patterns: readonly SettingsHistory[],
  entry: CommandPosition,
): SettingsHistory {
  const chosen = required(patterns.at(-1), 'a topic inherits from at least one pattern')
  const live = chosen.pinned ? undefined : chosen.sets.findLast(({ state }) => state === 'live')
  const current = live ?? currentSet(chosen)
  const hasExpired = ({ state, leftAtMs }: SettingsSet): boolean =>
    state === 'left' && entry.appendTimeMs - leftAtMs >= limits.filterProtectionMs
  // Sets in the state `gone` are inherited too, because a member that rejoins with one will also consume this topic.
  const others = patterns
    .flatMap(({ sets }) => sets)
    .filter((set) => set !== current)
    .map((set) => (hasExpired(set) ? inState(set, 'gone', 0) : set))
  return {
    sets: withinLimit([...others, inState(current, 'live', 0)]),
    pinned: chosen.pinned,
    timeline: extended(chosen.timeline, entry.index, current.id),
  }
}

/** Returns the part of a topic's settings history that belongs to one pattern, or undefined if there is none. */
export function historyOfPattern(
  history: SettingsHistory,
  pattern: string,
): SettingsHistory | undefined {
  const sets = history.sets.filter((set) => set.pattern === pattern)
  if (sets.length === 0) return undefined
  const pinned = history.pinned && currentSet(history).pattern === pattern
  const timeline = history.timeline.filter(([, id]) => sets.some((set) => set.id === id))
  return { sets, pinned, timeline }
}

export function withoutSuperseded(history: SettingsHistory): SettingsHistory {
  return { ...history, sets: [currentSet(history)], timeline: history.timeline.slice(-1) }
}

function inState(set: SettingsSet, state: SetState, nowMs: number): SettingsSet {
  return set.state === state ? set : { ...set, state, leftAtMs: state === 'left' ? nowMs : 0 }
}

/**
 * Trims the list to `limits.settingsSetsMax` sets, always keeping the current one. Sets in the state `gone` are dropped
 * first, then `left`, then `live`. Within each state, the oldest is dropped first.
 */
function withinLimit(sets: readonly SettingsSet[]): SettingsSet[] {
  const superseded = sets.slice(0, -1)
  const expendable = (['gone', 'left', 'live'] as const).flatMap((state) =>
    superseded.filter((set) => set.state === state),
  )
  const dropped = new Set(expendable.slice(0, Math.max(0, sets.length - limits.settingsSetsMax)))
  return sets.filter((set) => !dropped.has(set))
}

function extended(
  timeline: SettingsHistory['timeline'],
  revision: number,
  setId: number,
): SettingsHistory['timeline'] {
  if (timeline.at(-1)?.[1] === setId) return timeline
  return [...timeline.slice(1 - timelineMax), [revision, setId]]
}
