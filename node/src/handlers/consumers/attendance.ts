// Finds out which settings the members of a group are using. A "set" is one combination of `filter`, `rate` and
// `retry`. The metadata log knows nothing about members, so every node reports its current and recently ended
// sessions. A join uses the result to decide whether members still rely on the filter that it replaces, and
// settings-review.ts uses it to restore earlier settings.

import { s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import { type GroupRecord, historyOf, setIdOfMember } from '../../metadata/group-record.ts'
import { recordsMatching } from '../../metadata/pattern-settings.ts'
import type { SettingsSet } from '../../metadata/settings-history.ts'
import type { Attendee } from '../../partition/leases/member.ts'
import { all, type Task } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { callAll } from '../common/peer-calls.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'peers' | 'groups'>

/**
 * What a node has seen of the members that use one set of settings: the set's id, the state of their sessions, and
 * the highest revision of the group's settings that any of them joined with.
 */
const sightingSchema = s.tuple(s.integer, s.oneOf('present', 'closed', 'lost'), s.integer)
const attendanceSchema = s.inline({
  node: s.text,
  /** How long the node has been running. It has no record of members that left before it started. */
  uptimeMs: s.number,
  /** For each group id, the members that this node has seen, with one entry per combination of group settings. */
  groups: s.list(s.tuple(s.integer, s.list(sightingSchema))),
})
type Sighting = ValueOf<typeof sightingSchema>
type Attendance = ValueOf<typeof attendanceSchema>

/**
 * Whether any member of a group uses a given set of settings.
 * - `present`: a member has a session.
 * - `closed`: the last members closed their sessions a moment ago.
 * - `absent`: there has been no member for some time.
 * - `unsure`: there is none now, but one may be about to connect or to come back.
 */
type SetPresence = 'present' | 'closed' | 'absent' | 'unsure'

/**
 * The maximum number of groups in one peer request, so that the reply stays well below the size limit for messages
 * between nodes.
 */
const groupsPerCallMax = 500

export const attendanceMethod: PeerMethod<{ groupIds: readonly number[] }, Attendance, Context> = {
  name: 'group-attendance',
  request: s.inline({ groupIds: s.list(s.integer, groupsPerCallMax) }),
  reply: attendanceSchema,
  serve: (context, { groupIds }, done) => done({ value: attendanceHere(context, groupIds) }),
}

export function attendanceHere(context: Context, groupIds: readonly number[]): Attendance {
  const records = groupIds.flatMap((groupId) => context.metadata().groupById(groupId) ?? [])
  const byPattern = new Map<string, Sighting[]>()
  // Members that consume a topic pattern may not have discovered a new topic yet. So if a member has a session for the
  // oldest matching topic, it counts as present in the other matching topics too.
  const elsewhere = (record: GroupRecord): Sighting[] =>
    historyOf(record).sets.flatMap(({ id, pattern }) => {
      if (pattern === undefined) return []
      const key = `${record.name} ${pattern}`
      if (!byPattern.has(key)) {
        const [oldest] = recordsMatching(context.metadata().state, record.name, pattern)
        byPattern.set(key, oldest === undefined ? [] : sightingsOf(context, oldest))
      }
      return byPattern
        .get(key)!
        .filter(([setId, presence]) => setId === id && presence === 'present')
    })
  return {
    node: context.cluster.self,
    uptimeMs: context.groups.uptimeMs,
    groups: records.map((record) => [
      record.id,
      [...sightingsOf(context, record), ...elsewhere(record)],
    ]),
  }
}

function sightingsOf({ groups }: Context, record: GroupRecord): Sighting[] {
  const { sets } = historyOf(record)
  const plainSet = groups.hasPlainConsumers(record.id) && sets.findLast(({ plain }) => plain)
  const sightings = new Map<string, Sighting>()
  for (const attendee of groups.attendeesOf(record.id)) {
    const setId = setIdOfMember(record, attendee)
    if (setId === undefined || !sets.some(({ id }) => id === setId)) continue
    const key = `${setId} ${attendee.presence}`
    const revision = Math.max(attendee.revision, sightings.get(key)?.[2] ?? 0)
    sightings.set(key, [setId, attendee.presence, revision])
  }
  return [...sightings.values(), ...(plainSet ? [[plainSet.id, 'present', 0] as const] : [])]
}

/**
 * Asks all nodes that are up which settings the members of these groups use. A node that does not answer is left
 * out.
 */
export function* askAttendance(context: Context, records: readonly GroupRecord[]): Task<RollCall> {
  const calls: Task<{ answers: Attendance[] }>[] = []
  for (let at = 0; at < records.length; at += groupsPerCallMax) {
    const groupIds = records.slice(at, at + groupsPerCallMax).map(({ id }) => id)
    calls.push(callAll(context, attendanceMethod, { groupIds }))
  }
  const answers = (yield* all(calls)).flatMap((call) => call.answers)
  return new RollCall(context, answers)
}

/** Combines the nodes' reports about a group's members, and decides which sets of settings are still in use. */
export class RollCall {
  readonly #wallMs: number
  /**
   * The merged reports, by group id. `watchedMs` is the longest uptime among the answering nodes that have a
   * replica of the group's topic, and so says how far back the reports reach.
   */
  readonly #groups = new Map<number, { watchedMs: number; sightings: Sighting[] }>()

  constructor(context: Context, answers: readonly Attendance[]) {
    const metadata = context.metadata()
    this.#wallMs = context.host.wallMs()
    for (const { node, uptimeMs, groups } of answers) {
      for (const [groupId, sightings] of groups) {
        const topic = metadata.topicById(metadata.groupById(groupId)?.topicId ?? -1)
        const hasReplica = topic?.partitions.some(({ replicas }) =>
          replicas.some(({ nodeId }) => nodeId === node),
        )
        const known = this.#groups.get(groupId) ?? { watchedMs: -1, sightings: [] }
        if (hasReplica) known.watchedMs = Math.max(known.watchedMs, uptimeMs)
        known.sightings.push(...sightings)
        this.#groups.set(groupId, known)
      }
    }
  }

  presenceOf(record: GroupRecord, set: SettingsSet): SetPresence {
    const has = (wanted: Attendee['presence']): boolean =>
      this.#sightingsOf(record, set).some(([, presence]) => presence === wanted)
    if (has('present')) return 'present'
    const watchedMs = this.#groups.get(record.id)?.watchedMs ?? -1
    const hasWatched = watchedMs >= Math.min(limits.settingsGraceMs, this.#agoMs(set.joinedAtMs))
    const isAwaited = this.#isAwaited(record, set, limits.settingsGraceMs)
    if (has('lost') || isAwaited || !hasWatched) return 'unsure'
    return has('closed') ? 'closed' : 'absent'
  }

  /**
   * Returns true if a member uses this set of settings, or if one has joined with it so recently that it is still
   * expected to connect.
   */
  expectsMember(record: GroupRecord, setId: number): boolean {
    const set = historyOf(record).sets.find(({ id }) => id === setId)
    if (set === undefined) return false
    const isPresent = this.presenceOf(record, set) === 'present'
    return isPresent || this.#isAwaited(record, set, limits.settingsGraceMs / 2)
  }

  /**
   * Returns true if a member joined with this set of settings in the last `withinMs`, and no node has seen its session
   * yet. For a topic pattern, `withinMs` starts again when the group is registered for a new topic, because members
   * need time to discover that topic.
   */
  #isAwaited(record: GroupRecord, set: SettingsSet, withinMs: number): boolean {
    const sightings = this.#sightingsOf(record, set)
    const hasArrived = sightings.some(([, , revision]) => revision >= set.joinedRevision)
    const sinceMs = Math.max(set.joinedAtMs, set.pattern === undefined ? 0 : record.registeredAtMs)
    return this.#agoMs(sinceMs) < withinMs && !hasArrived
  }

  #sightingsOf(record: GroupRecord, set: SettingsSet): Sighting[] {
    return this.#groups.get(record.id)?.sightings.filter(([setId]) => setId === set.id) ?? []
  }

  /**
   * Returns the age of a metadata entry. The absolute value is used because the timestamp comes from another node's
   * clock, which may be ahead of this node's.
   */
  #agoMs(appendTimeMs: number): number {
    return Math.abs(this.#wallMs - appendTimeMs)
  }

  /**
   * Returns the ids of the settings that the history in `records` marks as `live`, although no member uses them in any
   * of these topics. Settings whose use is uncertain are not included.
   */
  unusedSets(records: readonly GroupRecord[]): number[] {
    const isUnused = new Map<number, boolean>()
    for (const record of records) {
      for (const set of historyOf(record).sets) {
        if (set.state !== 'live' || isUnused.get(set.id) === false) continue
        const presence = this.presenceOf(record, set)
        isUnused.set(set.id, presence === 'closed' || presence === 'absent')
      }
    }
    return [...isUnused.keys()].filter((id) => isUnused.get(id))
  }
}
