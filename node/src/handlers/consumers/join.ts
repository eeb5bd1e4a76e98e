// `join` registers a group for a topic, or for all topics that match a pattern, and waits briefly for the partition
// leaders to choose the group's start offsets. A join that changes no settings is written to the metadata log only if
// the settings history needs it (see `isAlreadyJoined` in settings-history.ts). The member itself becomes known later,
// through its session.

import {
  isLetterTopic,
  type JoinedTopic,
  type JoinReply,
  letterTopicName,
  QuorateError,
  topicPatternRule,
  validTopicName,
  validTopicPattern,
} from '@quorate/protocol'
import { hasWildcard, type JoinBody, s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest, CallResult } from '../../api/request.ts'
import { groupSettingsLevel } from '../../limits/level.ts'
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
import type { ProposalResult } from '../../metadata/metadata-message.ts'
import { covers, recordsMatching, storedSettings } from '../../metadata/pattern-settings.ts'
import { currentSet, type JoinContext, setIdOf } from '../../metadata/settings-history.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import type { GroupAtTopic } from '../common/group-lookup.ts'
import { adminDeadlineMs, auditProposal, isMajorityUp, synchronized } from '../common/metadata.ts'
import { some } from '../common/page.ts'
import { resolveTopic, unknownTopic } from '../common/topic-lookup.ts'
import { seesGroup } from '../common/visibility.ts'
import { askAttendance, attendanceHere, attendanceMethod, RollCall } from './attendance.ts'
import { loanMethod } from './rate-loans.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'groups'>

/**
 * Identifies the settings that a join has applied: their id, and a metadata index at which they were the current
 * ones.
 */
interface OwnSettings {
  readonly id: number
  readonly index: number
}

/** Called when a join has finished, with the group's metadata records. `topics[i]` is the topic of `records[i]`. */
type Joined = (
  records: readonly GroupRecord[],
  topics: readonly TopicMetadata[],
  own?: OwnSettings,
) => void

/** The size of a JoinedTopic in JSON, without its name and settings. */
const joinedTopicBytes = 100
const markScopeBytes = 100

function handleJoin(context: Context, request: ApiRequest<'join'>): void {
  const body = request.body
  joinGroup(context, request, body, (records, topics, own) => {
    const joined = (record: GroupRecord, index: number): JoinedTopic => ({
      topic: topics[index]!.name,
      topicId: context.cluster.topicIds.toClient(record.topicId),
      groupId: record.id,
      // Report the revision of this member's own settings, even if a later join has already changed them.
      revision: Math.max(record.id, Math.min(record.revision, own?.index ?? record.revision)),
      ...(body.marks === true ? { markScope: markScopeOf(context, record) } : {}),
      ...settingsOf(record),
    })
    const isForgotten = own === undefined && hasForgotten(context, request.group, body)
    const reply: JoinReply = {
      topics: records.map(joined),
      ...(own && { settingsId: own.id }),
      ...(isForgotten && { forgotten: true }),
    }
    request.respond(reply)
  })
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

/** Joins the group that `request` names. Throws for invalid arguments; later errors fail the request. */
export function joinGroup(
  context: Context,
  request: AnyRequest,
  given: JoinBody,
  joined: Joined,
): void {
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
  const timed = { ...request, deadlineMs: adminDeadlineMs(context, request) }
  synchronized(context, timed, () => {
    const { applied } = context.metadata()
    const reversible = given.reversible === true
    const joinContext: JoinContext = { reversible, unused: [], askedRevision: applied.index }
    new Joining(context, timed, { ...wish, context: joinContext }, topicBytes, joined).begin()
  })
}

class Joining {
  readonly #context: Context
  readonly #request: AnyRequest
  readonly #wish: JoinWish
  /** The estimated size of each topic's entry in the reply, excluding its name and settings. */
  readonly #topicBytes: number
  readonly #joined: Joined
  /** The metadata index when this join began. A group record with a higher id was registered during the join. */
  readonly #sinceIndex: number
  #own: OwnSettings | undefined
  /** True if the cluster was below feature level 6 when the join began. Its commands then omit the `JoinContext`. */
  #isBelowLevel = false

  constructor(
    context: Context,
    request: AnyRequest,
    wish: JoinWish,
    topicBytes: number,
    joined: Joined,
  ) {
    this.#context = context
    this.#request = request
    this.#wish = wish
    this.#topicBytes = topicBytes
    this.#joined = joined
    this.#sinceIndex = context.metadata().applied.index
  }

  begin(): void {
    const { pattern } = this.#wish
    if (validTopicName(pattern) || isLetterTopic(pattern)) {
      resolveTopic(this.#context, this.#request, pattern, { forProduce: true }, () => this.#start())
    } else this.#start()
  }

  /**
   * Applies the member's settings and registers the group. From feature level 6 on, a single metadata entry changes
   * the settings for all matching topics, and the group is then registered for any topics that are new to it.
   */
  #start(): void {
    const { pattern, keepSettings, context: joinContext, settings } = this.#wish
    const { state, applied } = this.#context.metadata()
    this.#isBelowLevel = state.level < groupSettingsLevel
    if (this.#isBelowLevel || joinContext === undefined || keepSettings) {
      this.#register(this.#wish)
      return
    }
    const [topic] = this.#topics()
    const wish = hasWildcard(pattern) ? this.#wish : { ...this.#wish, topicId: topic!.id }
    const id = setIdOf(settings, hasWildcard(pattern) ? pattern : undefined)
    const settled = (index: number): void => {
      this.#own = { id, index }
      this.#propose([])
    }
    const own = this.#looksUnused(id) ? [id] : []
    const answer = joinWithoutChange(state, { ...wish, context: { ...joinContext, unused: own } })
    if (answer?.reply.error !== undefined) this.#refuse(answer.reply.error)
    else if (answer !== undefined) {
      this.#own = { id, index: applied.index }
      this.#register({ ...wish, keepSettings: true })
    } else {
      const displaced = this.#recordsToDisplace(id)
      const asked = this.#request.guard((roll: RollCall) => {
        const unused = [...own, ...roll.unusedSets(displaced)]
        this.#commit({ ...wish, context: { ...joinContext, unused } }, settled)
      })
      askAttendance(this.#context, displaced, asked)
    }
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
   * Registers the group for each topic. All topics are checked first, so that no topic is changed if one is already
   * known to refuse.
   */
  #register(wish: JoinWish): void {
    const { state } = this.#context.metadata()
    // The cluster has reached feature level 6 since this join began, and now ignores commands without a
    // `JoinContext`. Start over.
    if (this.#isBelowLevel && state.level >= groupSettingsLevel) {
      this.#start()
      return
    }
    const topics = this.#topics()
    const wishes = topics.length === 0 ? [wish] : topics.map(({ id }) => ({ ...wish, topicId: id }))
    const answers = wishes.map((each) => joinWithoutChange(state, each))
    const refusal = answers.find((answer) => answer?.reply.error !== undefined)?.reply.error
    const open = wishes.filter((_, index) => answers[index] === undefined)
    if (refusal !== undefined) this.#refuse(refusal)
    else if (open.length > 0) this.#propose(open)
    else this.#awaitStart(topics)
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

  /** Proposes the registrations one at a time. */
  #propose(open: JoinWish[]): void {
    const wish = open.shift()
    if (wish !== undefined) this.#commit(wish, () => this.#propose(open))
    else {
      // Check the topics again, because some may have been created or deleted meanwhile. `keepSettings` avoids
      // overwriting the settings of a member that has joined since.
      this.#deadlineMs()
      synchronized(this.#context, this.#request, () =>
        this.#register({ ...this.#wish, keepSettings: true }),
      )
    }
  }

  #commit(wish: JoinWish, then: (index: number) => void): void {
    const context = this.#context
    const change = context.guard.auditsRights(this.#request.caller)
      ? changeOf(context, wish)
      : undefined
    const done = (outcome: CallResult<ProposalResult>): void => {
      if (change !== undefined) auditProposal(context, this.#request, change, outcome)
      if ('error' in outcome) throw outcome.error
      const { error } = outcome.value.reply
      if (error === undefined || error.code === 'QUORATE_UNKNOWN_TOPIC') then(outcome.value.index)
      else this.#refuse(error)
    }
    const kind = isLetterTopic(wish.pattern) ? 'join-letters' : 'join-group'
    const deadlineMs = this.#deadlineMs()
    const { context: _, ...withoutContext } = wish
    const fields = this.#isBelowLevel ? withoutContext : wish
    const command = { kind, requestId: context.metadataLog.requestId(), ...fields } as const
    context.metadataLog.propose(command, deadlineMs, this.#request.guard(done))
  }

  /** Returns the request's deadline, or throws QUORATE_TIMEOUT if it has passed. */
  #deadlineMs(): number {
    const deadlineMs = adminDeadlineMs(this.#context, this.#request)
    if (this.#context.host.monotonicMs() < deadlineMs) return deadlineMs
    throw new QuorateError('QUORATE_TIMEOUT', 'metadata')
  }

  #refuse({ code, detail }: NonNullable<CommandReply['error']>): void {
    if (code !== 'QUORATE_GROUPS_FULL') throw new QuorateError(code, detail)
    groupsFull(this.#context, this.#request, detail)
  }

  #awaitStart(topics: readonly TopicMetadata[]): void {
    const context = this.#context
    const records = topics.map(({ id }) => context.metadata().groupOf(this.#wish.name, id)!)
    const isNew = ({ record }: GroupAtTopic): boolean =>
      record.id > this.#sinceIndex ||
      Math.abs(context.host.wallMs() - record.registeredAtMs) < limits.groupStartWaitMs
    const fresh = records.map((record, index) => ({ record, topic: topics[index]! })).filter(isNew)
    const leftMs = adminDeadlineMs(context, this.#request) - context.host.monotonicMs()
    const done = this.#request.guard(() => this.#joined(records, topics, this.#own))
    whenStarted(context, fresh, Math.min(limits.groupStartWaitMs, Math.floor(leftMs)), done)
  }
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

/** Fails a join because the cluster has reached its limit of groups, and names idle groups that could be removed. */
function groupsFull(context: Context, request: AnyRequest, bound: string): void {
  context.peers.callAll(seenMethod, {}, (answers) => {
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
    const parts = [
      bound,
      ...(idle.length === 0 ? [] : [`longest idle groups: ${some(idle.map(([name]) => name))}`]),
      ...(withoutTopic.length === 0 ? [] : [`groups without a topic: ${some(withoutTopic)}`]),
      `remove one with: quorate group rm ${withoutTopic[0] ?? idle[0]?.[0] ?? 'GROUP'}`,
    ]
    request.fail(new QuorateError('QUORATE_GROUPS_FULL', parts.join('; ')))
  })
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
 * Waits up to `waitMs` until newly registered groups have a start offset in every partition. Leaders choose that offset
 * by themselves when they see the metadata, so this function only polls. It does not wait for a partition that has lost
 * its quorum. A partition that is not ready in time later derives its start offset from the time of the registration.
 */
function whenStarted(
  context: Context,
  groups: readonly GroupAtTopic[],
  waitMs: number,
  done: () => void,
): void {
  const groupIds = groups.map(({ record }) => record.id)
  const open = groups.map(({ topic }) => new Map(topic.partitions.entries()))
  const mayStart = ({ replicas }: TopicPartition): boolean =>
    isMajorityUp(
      context,
      replicas.map(({ nodeId }) => nodeId),
    )
  const waits = (): boolean => open.some((partitions) => [...partitions.values()].some(mayStart))
  let isOver = false
  const end = (): void => {
    if (isOver) return
    isOver = true
    done()
  }
  const poll = (node: string, pauseMs: number): void => {
    if (isOver) return
    const heard = (started: readonly (readonly number[])[]): void => {
      for (const [index, partitions] of started.entries()) {
        for (const partition of partitions) open[index]?.delete(partition)
      }
      if (waits()) context.host.after(pauseMs, () => poll(node, Math.min(2 * pauseMs, lastPauseMs)))
      else end()
    }
    if (!context.cluster.isUp(node)) heard([])
    else {
      context.peers.call(node, startedMethod, { groupIds }, (outcome) =>
        heard('value' in outcome ? outcome.value : []),
      )
    }
  }
  if (waits() && waitMs > 0) context.host.after(waitMs, end)
  else end()
  for (const node of context.cluster.nodeIds()) poll(node, firstPauseMs)
}

export const joinModule = handlerModule({ join: handleJoin }, [
  seenMethod,
  attendanceMethod,
  startedMethod,
  loanMethod,
])
