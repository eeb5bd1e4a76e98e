// `join` registers a group for a topic, or for all topics that match a pattern, and waits briefly for the partition
// leaders to choose the group's start offsets. A join that changes no settings is written to the metadata log only if
// the settings history needs it (see `isAlreadyJoined` in settings-history.ts). The member itself becomes known later,
// through its session.

import {
  isLetterTopic,
  type JoinedTopic,
  letterTopicName,
  QuorateError,
  topicPatternRule,
  validTopicName,
  validTopicPattern,
} from '@quorate/protocol'
import { commandWords, hasWildcard, type JoinBody, s, shellLine } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { groupSettingsLevel, sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { type JoinWish, joinWithoutChange } from '../../metadata/execute-join.ts'
import { type GroupRecord, historyOf } from '../../metadata/group-record.ts'
import {
  groupSettings,
  jsonBytes,
  sameSettings,
  settingsOf,
} from '../../metadata/group-settings.ts'
import type { CommandReply, TopicMetadata, TopicPartition } from '../../metadata/machine.ts'
import { covers, recordsMatching, storedSettings } from '../../metadata/pattern-settings.ts'
import { currentSet, type JoinContext, setIdOf } from '../../metadata/settings-history.ts'
import { required } from '../../observe/invariants.ts'
import {
  type Deadline,
  deadlineIn,
  race,
  sleep,
  type Task,
  unwrap,
  withDeadline,
} from '../../scheduling/task.ts'
import { checkByTimestamp } from '../common/by-timestamp.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import type { GroupAtTopic } from '../common/group-lookup.ts'
import {
  adminDeadline,
  auditProposal,
  isMajorityUp,
  propose,
  synchronize,
} from '../common/metadata.ts'
import { some } from '../common/page.ts'
import { callAll, callPeer } from '../common/peer-calls.ts'
import { resolveTopic, unknownTopic } from '../common/topic-lookup.ts'
import { seesGroup } from '../common/visibility.ts'
import { makeRoomForGroup } from '../kafka/group-admin.ts'
import { askAttendance, attendanceHere, attendanceMethod, RollCall } from './attendance.ts'
import { checkStart, compactedMethod } from './compacted-start.ts'
import { loanMethod } from './rate-loans.ts'

type Context = Needs<
  'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'groups' | 'held'
>

/**
 * Identifies the settings that a join has applied: their id, and a metadata index at which they were the current
 * ones.
 */
interface OwnSettings {
  readonly id: number
  readonly index: number
}

/** The result of a join. */
interface Joined {
  readonly groups: readonly GroupAtTopic[]
  readonly own: OwnSettings | undefined
}

/** The size of a JoinedTopic in JSON, without its name and settings. */
const joinedTopicBytes = 100
const markScopeBytes = 100

function* handleJoin(context: Context, request: ApiRequest<'join'>): ReplyTask<'join'> {
  const body = request.body
  yield* checkByTimestamp(context, body.from)
  const { groups, own } = yield* joinGroup(context, request, body)
  const joined = ({ record, topic }: GroupAtTopic): JoinedTopic => ({
    topic: topic.name,
    topicId: context.cluster.topicIds.toClient(record.topicId),
    groupId: record.id,
    // Report the revision of this member's own settings, even if a later join has already changed them.
    revision: Math.max(record.id, Math.min(record.revision, own?.index ?? record.revision)),
    ...(body.marks === true ? { markScope: markScopeOf(context, record) } : {}),
    ...settingsOf(record),
  })
  const isForgotten = own === undefined && hasForgotten(context, request.group, body)
  return {
    topics: groups.map(joined),
    ...(own && { settingsId: own.id }),
    ...(isForgotten && { forgotten: true }),
  }
}

/**
 * Returns true if the requested settings are missing from the settings history of the group's topic pattern,
 * although the history has room for them.
 */
function hasForgotten(context: Context, name: string, body: JoinBody): boolean {
  const { groups } = context.metadata().state
  const group = groups.all.get(name)
  const pattern = body.topic
  const sets = group && storedSettings(group, pattern)?.history.sets
  if (sets === undefined || sets.length >= limits.settingsSetsMax) return false
  const id = setIdOf(groupSettings(body), pattern)
  return groups.historyBytes < limits.settingsHistoryBytesMax && sets.every((set) => set.id !== id)
}

/**
 * Returns the string that identifies this group in marks, the rows that record handled messages in the user's database.
 * The cluster id and group id alone are not unique: two clusters that were formatted from the same cluster plan can
 * share both. The string therefore also includes the time at which the group was registered. A restored group keeps the
 * id of the cluster that registered it, so that its marks stay valid.
 */
export function markScopeOf(context: Context, { id, registeredAtMs }: GroupRecord): string {
  return `${context.cluster.topicIds.issuerOf(id)}/${id}/${registeredAtMs}`
}

/** Joins the group that `request` names. */
export function* joinGroup(context: Context, request: AnyRequest, given: JoinBody): Task<Joined> {
  const { topic: pattern, from = 'earliest' } = given

  if (pattern === letterTopicName(request.group)) {
    const detail = `a group cannot consume its own dead-letter queue; replay its dead letters with: quorate dlq replay ${request.group}`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  if (!validTopicPattern(pattern) && !isLetterTopic(pattern)) {
    const shown = JSON.stringify(pattern.slice(0, 300))
    throw new QuorateError(
      'QUORATE_INVALID_TOPIC',
      `${shown}; the topic must be ${topicPatternRule}`,
    )
  }
  const wish: JoinWish = {
    name: request.group,
    pattern,
    from,
    settings: groupSettings(given),
    keepSettings: given.keepSettings === true,
  }

  const topicBytes = joinedTopicBytes + (given.marks ? markScopeBytes : 0)
  const { atMs } = yield* adminDeadline()
  yield* synchronize(context)
  const { applied } = context.metadata()
  const reversible = given.reversible === true
  const joinContext: JoinContext = { reversible, unused: [], askedRevision: applied.index }
  const joining = new Joining(context, request, { ...wish, context: joinContext }, topicBytes)
  return yield* withDeadline(atMs, joining.run())
}

class Joining {
  readonly #context: Context
  readonly #request: AnyRequest
  readonly #wish: JoinWish
  /** The estimated size of each topic's entry in the reply, excluding its name and settings. */
  readonly #topicBytes: number
  /** The metadata index when this join began. A group record with a higher id was registered during the join. */
  readonly #sinceIndex: number
  #own: OwnSettings | undefined
  /** True if the cluster was below feature level 6 when the join began. Its commands then omit the `JoinContext`. */
  #isBelowLevel = false

  constructor(context: Context, request: AnyRequest, wish: JoinWish, topicBytes: number) {
    this.#context = context
    this.#request = request
    this.#wish = wish
    this.#topicBytes = topicBytes
    this.#sinceIndex = context.metadata().applied.index
  }

  *run(): Task<Joined> {
    const context = this.#context
    const { pattern } = this.#wish
    if (validTopicName(pattern) || isLetterTopic(pattern))
      yield* resolveTopic(context, this.#request, pattern, { forProduce: true })
    const { name, from } = this.#wish
    const unjoined = this.#topics().filter(({ id }) => !context.metadata().groupOf(name, id))
    yield* checkStart(context, name, from, unjoined)
    yield* makeRoomForGroup(context, name)
    let wish = yield* this.#applySettings()
    for (;;) {
      // The cluster has reached feature level 6 since this join began, and now ignores commands without a
      // `JoinContext`. Start over.
      if (this.#isBelowLevel && context.metadata().state.level >= groupSettingsLevel)
        wish = yield* this.#applySettings()
      const topics = this.#topics()
      const open = yield* this.#registrations(wish, topics)
      if (open.length === 0) return { groups: yield* this.#awaitStart(topics), own: this.#own }
      for (const each of open) yield* this.#commit(each)
      wish = yield* this.#readAgain()
    }
  }

  /**
   * Applies the member's settings, and returns what is left to register. From feature level 6 on, a single metadata
   * entry changes the settings for all matching topics, and the group is then registered for those that are new to it.
   */
  *#applySettings(): Task<JoinWish> {
    const { pattern, keepSettings, context: joinContext, settings } = this.#wish
    const { state, applied } = this.#context.metadata()
    this.#isBelowLevel = state.level < groupSettingsLevel
    if (this.#isBelowLevel || joinContext === undefined || keepSettings) return this.#wish
    const [topic] = this.#topics()
    const wish = hasWildcard(pattern) ? this.#wish : { ...this.#wish, topicId: topic!.id }
    const id = setIdOf(settings, hasWildcard(pattern) ? pattern : undefined)
    const own = this.#looksUnused(id) ? [id] : []
    const answer = joinWithoutChange(state, { ...wish, context: { ...joinContext, unused: own } })
    if (answer?.reply.error !== undefined) throw yield* this.#refusal(answer.reply.error)
    if (answer !== undefined) {
      this.#own = { id, index: applied.index }
      return { ...wish, keepSettings: true }
    }
    const displaced = this.#recordsToDisplace(id)
    const roll = yield* askAttendance(this.#context, displaced)
    const unused = [...own, ...roll.unusedSets(displaced)]
    const protects = state.level >= sizeLevel && { protectsReplaced: true as const }
    const context = { ...joinContext, unused, ...protects }
    this.#own = { id, index: yield* this.#commit({ ...wish, context }) }
    return yield* this.#readAgain()
  }

  /**
   * Returns true if, as far as this node knows, no member uses the settings `setId`. Other nodes are not asked,
   * because that would slow down every join.
   */
  #looksUnused(setId: number): boolean {
    const context = this.#context
    const records = recordsMatching(context.metadata().state, this.#wish.name, this.#wish.pattern)
    const groupIds = records.map(({ id }) => id)
    const here = new RollCall(context, [attendanceHere(context, groupIds)])
    return records.length > 0 && !records.some((record) => here.expectsMember(record, setId))
  }

  /**
   * Returns the group's metadata records whose current settings this join would replace. If the group is not registered
   * for the requested topics yet, the function checks the records of the topic patterns from which those topics would
   * inherit their settings.
   */
  #recordsToDisplace(setId: number): GroupRecord[] {
    const { state } = this.#context.metadata()
    const { name, pattern } = this.#wish
    const own = recordsMatching(state, name, pattern)
    const isInherited = (record: GroupRecord): boolean =>
      historyOf(record).sets.some((set) => set.pattern && covers(set.pattern, pattern))
    const records = own.length > 0 ? own : state.groups.ofName(name).filter(isInherited)
    return records.filter((record) => currentSet(historyOf(record)).id !== setId)
  }

  /**
   * Returns the registrations that must be proposed. All topics are checked first, so that no topic is changed if one
   * is already known to refuse.
   */
  *#registrations(wish: JoinWish, topics: readonly TopicMetadata[]): Task<JoinWish[]> {
    const { state } = this.#context.metadata()
    const wishes = topics.length === 0 ? [wish] : topics.map(({ id }) => ({ ...wish, topicId: id }))
    const answers = wishes.map((each) => joinWithoutChange(state, each))
    const refusal = answers.find((answer) => answer?.reply.error !== undefined)?.reply.error
    if (refusal !== undefined) throw yield* this.#refusal(refusal)
    return wishes.filter((_, index) => answers[index] === undefined)
  }

  #topics(): TopicMetadata[] {
    const machine = this.#context.metadata()
    const { name, pattern, settings, keepSettings } = this.#wish
    if (validTopicName(pattern) || isLetterTopic(pattern)) {
      const topic = machine.topicByName(pattern)
      if (topic === undefined) throw unknownTopic(pattern)
      return [topic]
    }
    const topics = machine.topics().filter((topic) => covers(pattern, topic.name))
    let replyBytes = 0
    for (const topic of topics) {
      const kept = keepSettings ? machine.groupOf(name, topic.id) : undefined
      replyBytes += this.#topicBytes + topic.name.length + jsonBytes(settingsOf(kept ?? settings))
    }
    if (replyBytes <= limits.fetchReplyBytesMax) return topics
    const detail = `${pattern} matches ${topics.length} topics, which is too many for one consumer; use narrower patterns`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }

  /**
   * Prepares to check the topics again, because some may have been created or deleted meanwhile. `keepSettings` avoids
   * overwriting the settings of a member that has joined since.
   */
  *#readAgain(): Task<JoinWish> {
    yield* unexpiredDeadline()
    yield* synchronize(this.#context)
    return { ...this.#wish, keepSettings: true }
  }

  /** Commits one metadata entry, and returns its index. */
  *#commit(wish: JoinWish): Task<number> {
    const context = this.#context
    const change = context.guard.auditsRights(this.#request.caller)
      ? changeOf(context, wish)
      : undefined
    const kind = isLetterTopic(wish.pattern) ? 'join-letters' : 'join-group'
    const { context: _, ...withoutContext } = wish
    const fields = this.#isBelowLevel ? withoutContext : wish
    const outcome = yield* propose(context, { kind, ...fields }, (yield* unexpiredDeadline()).atMs)
    if (change !== undefined) auditProposal(context, this.#request, change, outcome)
    const { index, reply } = unwrap(outcome)
    if (reply.error === undefined || reply.error.code === 'QUORATE_UNKNOWN_TOPIC') return index
    throw yield* this.#refusal(reply.error)
  }

  *#refusal({ code, detail }: NonNullable<CommandReply['error']>): Task<QuorateError> {
    if (code !== 'QUORATE_GROUPS_FULL') return new QuorateError(code, detail)
    return yield* groupsFull(this.#context, this.#request, detail)
  }

  *#awaitStart(topics: readonly TopicMetadata[]): Task<GroupAtTopic[]> {
    const context = this.#context
    const groups = topics.map((topic) => {
      const record = context.metadata().groupOf(this.#wish.name, topic.id)
      return { record: required(record, 'a join registers the group for each topic'), topic }
    })
    const isNew = ({ record }: GroupAtTopic): boolean =>
      record.id > this.#sinceIndex ||
      Math.abs(context.host.wallMs() - record.registeredAtMs) < limits.groupStartWaitMs
    yield* awaitStartOffsets(context, groups.filter(isNew))
    return groups
  }
}

/** Returns the request's deadline, or throws QUORATE_TIMEOUT if it has passed. */
function* unexpiredDeadline(): Task<Deadline> {
  const deadline = yield* adminDeadline()
  if (deadline.leftMs() === 0) throw new QuorateError('QUORATE_TIMEOUT', 'metadata')
  return deadline
}

/** Says what a join changes, for the audit log. Returns undefined if it only adds to the history of settings. */
function changeOf(
  context: Context,
  { name, pattern, settings, keepSettings }: JoinWish,
): string | undefined {
  const { state } = context.metadata()
  const group = state.groups.all.get(name)
  const resource = `group ${name}, topic ${pattern}`
  if (!group?.consumed.some((each) => each.pattern === pattern)) return `${resource}, register`
  const differs = (record: GroupRecord): boolean => !sameSettings(record, settings)
  const isChanged = !keepSettings && recordsMatching(state, name, pattern).some(differs)
  return isChanged ? `${resource}, settings` : undefined
}

const hasMembers = Number.MAX_SAFE_INTEGER

/**
 * When a group last had a member. The group is identified by the id of one of its metadata records, which is
 * shorter than its name.
 */
type Seen = readonly [groupId: number, seenMs: number]

const seenMethod: PeerMethod<object, readonly Seen[], Context> = {
  name: 'group-seen',
  request: s.inline({}),
  reply: s.list(s.tuple(s.integer, s.number)),
  serve: ({ groups }, _body, done) => {
    const seen = new Map<string, Seen>()
    for (const { group, seenMs } of groups.allLed()) {
      const knownMs = seen.get(group.name)?.[1] ?? 0
      const isBusy = knownMs === hasMembers || groups.membersOf(group.id).length > 0
      seen.set(group.name, [group.id, isBusy ? hasMembers : Math.max(knownMs, seenMs)])
    }
    done({ value: [...seen.values()] })
  },
}

/** Returns the error for a cluster that has reached its limit of groups. It names idle groups that could be removed. */
function* groupsFull(context: Context, request: AnyRequest, bound: string): Task<QuorateError> {
  const { answers } = yield* callAll(context, seenMethod, {})
  const { groups } = context.metadata().state
  const seen = new Map<string, number>()
  for (const [groupId, seenMs] of answers.flat()) {
    const name = groups.records.get(groupId)?.name
    if (name !== undefined && seesGroup(context, request, name))
      seen.set(name, Math.max(seen.get(name) ?? 0, seenMs))
  }
  const idle = [...seen].filter(([, seenMs]) => seenMs !== hasMembers)
  idle.sort(([, oneMs], [, otherMs]) => oneMs - otherMs)
  const withoutTopic = [...groups.all.keys()].filter(
    (name) => groups.ofName(name).length === 0 && seesGroup(context, request, name),
  )
  const example = withoutTopic[0] ?? idle[0]?.[0] ?? 'GROUP'
  const parts = [
    bound,
    ...(idle.length === 0 ? [] : [`longest idle groups: ${some(idle.map(([name]) => name))}`]),
    ...(withoutTopic.length === 0 ? [] : [`groups without a topic: ${some(withoutTopic)}`]),
    `remove one with: ${shellLine(commandWords('group rm', [example]))}`,
  ]
  return new QuorateError('QUORATE_GROUPS_FULL', parts.join('; '))
}

/**
 * The peer request that asks where each group already has a start offset. The reply lists those partitions, among the
 * ones that the receiver leads.
 */
const startedMethod: PeerMethod<
  { readonly groupIds: readonly number[] },
  readonly (readonly number[])[],
  Context
> = {
  name: 'group-started',
  request: s.inline({ groupIds: s.list(s.integer) }),
  reply: s.list(s.list(s.integer)),
  serve: ({ groups }, { groupIds }, done) =>
    done({ value: groupIds.map((id) => groups.ledOf(id).map(({ partition }) => partition)) }),
}

const firstPauseMs = 2
const lastPauseMs = 500

/**
 * Waits briefly until newly registered groups have a start offset in every partition. Leaders choose that offset
 * by themselves when they see the metadata, so this function only polls. It does not wait for a partition that has lost
 * its quorum. A partition that is not ready in time later derives its start offset from the time of the registration.
 */
function* awaitStartOffsets(context: Context, groups: readonly GroupAtTopic[]): Task {
  const groupIds = groups.map(({ record }) => record.id)
  const open = groups.map(({ topic }) => new Map(topic.partitions.entries()))
  const mayStart = ({ replicas }: TopicPartition): boolean =>
    isMajorityUp(
      context,
      replicas.map(({ nodeId }) => nodeId),
    )
  const waits = (): boolean => open.some((partitions) => [...partitions.values()].some(mayStart))
  const waitMs = (yield* deadlineIn(limits.groupStartWaitMs)).leftMs()
  let isOver = false
  function* poll(node: string): Task {
    for (let pauseMs = firstPauseMs; !isOver; pauseMs = Math.min(2 * pauseMs, lastPauseMs)) {
      const outcome =
        context.cluster.isUp(node) && (yield* callPeer(context, node, startedMethod, { groupIds }))
      const started = outcome && 'value' in outcome ? outcome.value : []
      for (const [index, partitions] of started.entries()) {
        for (const partition of partitions) open[index]?.delete(partition)
      }
      if (!waits()) return
      yield* sleep(pauseMs)
    }
  }
  if (waits() && waitMs > 0)
    yield* race<void>(sleep(waitMs), ...context.cluster.nodeIds().map(poll))
  isOver = true
}

export const joinModule = handlerModule({ join: handleJoin }, [
  seenMethod,
  attendanceMethod,
  startedMethod,
  loanMethod,
  compactedMethod,
])
