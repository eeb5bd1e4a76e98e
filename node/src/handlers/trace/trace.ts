// `trace` reports what happened to one record, and `find-key` finds the record that has an idempotency key. Both merge
// the answers of all reachable nodes. The leader of the record's partition knows how the record was stored and its
// state in each group. The leader of `$dlq.<group>` knows the record's dead-letter copy. Any node that has led the
// partition may still have in memory who sent the record and which members attempted it.

import {
  type FindKeyReply,
  type GroupTrace,
  letterTopicName,
  messageIdOf,
  originHeader,
  QuorateError,
  readBatchHeader,
  shortKey,
} from '@quorate/protocol'
import { failedAttempt, groupBy, type Shape, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { unhandledReasons } from '../../partition/cursors/endings.ts'
import { recordToShow } from '../../partition/decoding/batch-decoder.ts'
import {
  endOfDeadLetter,
  type FoundDeadLetter,
  findDeadLetter,
} from '../../partition/delivery/find-dead-letter.ts'
import type { StateHere } from '../../partition/inspection/inspection.ts'
import { idempotencyKeys } from '../../partition/parts/idempotency-keys.ts'
import { LogBrowser } from '../../partition/reading/log-browser.ts'
import { type ReadyBatch, walkBatch } from '../../partition/reading/log-reads.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { shardKey } from '../../storage/log/log-entry.ts'
import { batchAt } from '../common/batch-at.ts'
import { fewAtOnce } from '../common/concurrency.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { synchronize } from '../common/metadata.ts'
import { cutText, firstWithin, some } from '../common/page.ts'
import { callAll, servedBy } from '../common/peer-calls.ts'
import { checkPartition } from '../common/topic-lookup.ts'
import { seesAll, seesGroup, seesMessage } from '../common/visibility.ts'

type Context = Needs<
  | 'guard'
  | 'host'
  | 'cluster'
  | 'metadata'
  | 'groups'
  | 'held'
  | 'deadLetterIndexes'
  | 'attempts'
  | 'senders'
  | 'metadataLog'
  | 'peers'
>

const [number, text] = [s.optional(s.number), s.optional(s.text)]
const placeFields = { topicId: s.integer, partition: s.integer, offset: s.integer }
const states = [
  'ready',
  'leased',
  'waiting',
  'blocked',
  'settled',
  'parked',
  'dead-letter',
  ...unhandledReasons,
  'before-start',
  'unknown',
] as const
const ownStateFields = {
  state: s.optional(s.oneOf(...states)),
  attempts: number,
  member: text,
  error: text,
  nextAttemptTimestampMs: number,
}
const stateFields = {
  ...ownStateFields,
  blockedBy: s.optional(s.inline({ ...ownStateFields, offset: s.integer })),
  moved: number,
}
const storedSchema = s.inline({
  /** `term` is the answering leader's current Raft term. `storedTerm` is the term in which the record was stored. */
  term: s.integer,
  storedTerm: s.integer,
  record: s.inline({
    key: text,
    keyBase64: text,
    timestampMs: number,
    storedTimestampMs: number,
    producerId: number,
    origin: text,
  }),
  states: s.list(s.inline({ ...stateFields, groupId: s.integer })),
})
/** If `groupIds` is given, the answer covers only these groups. */
const askedFields = { ...placeFields, groupIds: s.optionalOrUndefined(s.list(s.integer)) }
const wantedSchema = s.inline({ ...askedFields, storedTerm: s.integer, producerId: s.integer })
const memorySchema = s.inline({
  groupId: s.integer,
  failures: s.list(failedAttempt),
  /**
   * The state of the record's copy in `$dlq.<group>`, or null if there is no copy. The field is absent unless the
   * answering node leads that topic.
   */
  letter: s.optionalOrUndefined(
    s.orNull(s.inline({ ...stateFields, copyOffset: s.optionalOrUndefined(s.number) })),
  ),
  /**
   * Describes a dead letter that is not in `$dlq.<group>`, and is present only if `letter` is null. `state` says what
   * became of it, and `arrived` counts the dead letters that have reached that queue from the record's partition.
   */
  gone: s.optionalOrUndefined(s.inline({ state: s.oneOf(...states), arrived: s.integer })),
})
const memoriesSchema = s.inline({
  sender: s.optionalOrUndefined(s.inline({ node: s.text, peer: s.text, connection: number })),
  groups: s.list(memorySchema),
})
type RecordPlace = Shape<typeof askedFields>
type StoredHere = ValueOf<typeof storedSchema>
type MemoryHere = ValueOf<typeof memorySchema>

const decoder = new TextDecoder()

/** Returns the stored record and its state in each group, or null if this node does not lead the partition. */
const storedMethod: PeerMethod<RecordPlace, StoredHere | null, Context> = {
  name: 'trace-stored',
  request: s.inline(askedFields),
  reply: s.orNull(storedSchema),
  serve: servedBy(storedHere),
}

function* storedHere(context: Context, place: RecordPlace): Task<StoredHere | null> {
  const { partition, offset } = place
  const leadership = context.held.led.get(shardKey(place))?.leadership
  if (leadership === undefined) return null
  const { readableFrom, nextOffset } = leadership.machine
  if (offset < readableFrom || offset >= nextOffset) {
    const range =
      nextOffset > readableFrom ? `offsets ${readableFrom} to ${nextOffset - 1}` : 'no records'
    const ends = offset < readableFrom ? yield* endsText(context, place) : ''
    const detail = `${offset}; partition ${partition} holds ${range}${ends}`
    throw new QuorateError('QUORATE_OFFSET_OUT_OF_RANGE', detail)
  }
  const batch = yield* batchAt(new LogBrowser(leadership), offset)
  const { producerId, leaderEpoch } = readBatchHeader(batch.payload)
  const { records } = yield* waitFor<ReadyBatch>((resume) => walkBatch(leadership, batch, resume))
  const stored = records && recordToShow(records, offset)
  const origin = stored?.headers.find(({ key }) => key === originHeader)?.value
  const record = {
    ...(stored && { ...shortKey(stored.key), timestampMs: stored.timestampMs }),
    storedTimestampMs: batch.appendTimeMs,
    ...(producerId >= 0 && { producerId }),
    ...(origin && { origin: cutText(decoder.decode(origin), 256) }),
  }
  const states = groupsOf(context, place).flatMap(({ id: groupId }) => {
    const led = context.groups.ledOf(groupId).find((each) => each.partition === partition)
    return led === undefined ? [] : { groupId, ...led.inspect().stateOf(offset, records) }
  })
  return {
    term: leadership.host.term,
    storedTerm: leaderEpoch,
    record,
    states: firstWithin(states),
  }
}

function groupsOf(context: Context, { topicId, groupIds }: RecordPlace): GroupRecord[] {
  const wanted = groupIds && new Set(groupIds)
  return [...context.metadata().groupsOfTopic(topicId)].filter(({ id }) => wanted?.has(id) ?? true)
}

const namedGroupsMax = 10

/**
 * Returns text for an error message about a record that retention has deleted: its final state in each group.
 * Consumers with a store parse this text to decide whether they must send a handler's records, so keep its form.
 */
function* endsText(context: Context, place: RecordPlace): Task<string> {
  const { partition, offset } = place
  const groups = groupsOf(context, place)
  const named = groups.slice(0, namedGroupsMax).map((group) => {
    const inspection = context.groups
      .ledOf(group.id)
      .find((each) => each.partition === partition)
      ?.inspect()
    const end = inspection?.cursor.endings && inspection.endOf(offset)
    return { group, end, isServed: inspection !== undefined }
  })
  // A dead letter outlives its original, and only its queue knows whether it has since been replayed or discarded.
  const groupIds = named.flatMap(({ group, end }) => (end?.moved === undefined ? [] : group.id))
  const wanted = { ...place, groupIds, storedTerm: 0, producerId: -1 }
  const answers =
    groupIds.length === 0 ? [] : (yield* callAll(context, memoryMethod, wanted)).answers
  const memories = memoriesByGroup(answers)
  const ends = named.map(({ group, end, isServed }) => {
    // Just after an election, the leader may not have started this group's delivery, and so cannot report its state.
    if (!isServed) return `; group ${group.name}: not known yet`
    const state =
      groupTrace(context, group, '', end, memories.get(group.id) ?? []).state ?? end?.state
    return `; group ${group.name}: ${state === undefined || state === 'unknown' ? 'no longer known' : state}`
  })
  const more = groups.length > namedGroupsMax ? '; further groups are not shown' : ''
  return `, and retention has deleted this record${ends.join('')}${more}`
}

const memoryMethod: PeerMethod<
  ValueOf<typeof wantedSchema>,
  ValueOf<typeof memoriesSchema>,
  Context
> = {
  name: 'trace-memory',
  request: wantedSchema,
  reply: memoriesSchema,
  serve: servedBy(function* (context, wanted) {
    const { topicId, partition, offset, storedTerm: term, producerId } = wanted
    const {
      groups,
      cluster: { self: node },
    } = context
    const row = context.senders.of({ shard: { topicId, partition }, term, producerId }, offset)
    const sender = row && {
      node,
      peer: row.peer,
      ...(row.door !== 'mesh' && { connection: row.connection }),
    }
    const found: MemoryHere[] = []
    function* recall({ id: groupId, name }: GroupRecord): Task {
      const record = { groupId, partition, offset }
      const failures = context.attempts.of(record)?.failures ?? []
      const index = context.deadLetterIndexes.ofGroup(name)
      if (index === undefined) {
        if (failures.length > 0) found.push({ groupId, failures })
        return
      }
      const letter = yield* waitFor<FoundDeadLetter | undefined>((resume) =>
        findDeadLetter(index, groups.replaysOf(groupId), record, resume),
      )
      const { arrived } = index.deadLetters.tallyOf(groupId, partition)
      const gone = letter ? undefined : { state: endOfDeadLetter(index, record), arrived }
      found.push({ groupId, failures, letter: letter ?? null, gone })
    }
    yield* fewAtOnce(groupsOf(context, wanted).map(recall), limits.peerQuestionTimeoutMs / 2)
    return { sender, groups: firstWithin(found) }
  }),
}

type KeysHere = { readonly led: readonly number[] } & Pick<FindKeyReply, 'sends'>

const keyMethod: PeerMethod<{ topicId: number; keyHash: string }, KeysHere, Context> = {
  name: 'trace-key',
  request: s.inline({ topicId: s.integer, keyHash: s.text }),
  reply: s.inline({
    led: s.list(s.integer),
    sends: s.list(
      s.inline({ partition: s.integer, offset: s.integer, number: s.integer, dueMs: s.number }),
    ),
  }),
  serve: ({ held }, { topicId, keyHash }, done) => {
    const leaders = [...held.led.values()]
      .map(({ leadership }) => leadership)
      .filter(({ host }) => host.shard.topicId === topicId)
    const sends = leaders.flatMap(({ host, machine }) => {
      const send = machine.part(idempotencyKeys).find(keyHash, host.logTimeMs())
      if (send === undefined) return []
      return {
        partition: host.shard.partition,
        offset: send.offset,
        number: send.number,
        dueMs: send.dueMs,
      }
    })
    done({ value: { led: leaders.map(({ host }) => host.shard.partition), sends } })
  },
}

function* handleTrace(context: Context, request: ApiRequest<'trace'>): ReplyTask<'trace'> {
  const { partition, offset, group } = request.body
  const topic = yield* latestTopic(context, request)
  checkPartition(topic, partition)
  const shownIds = (): number[] =>
    [...context.metadata().groupsOfTopic(topic.id)]
      .filter(({ name }) => name === (group ?? name) && seesGroup(context, request, name))
      .map(({ id }) => id)
  const place = {
    topicId: topic.id,
    partition,
    offset,
    ...((group !== undefined || !seesAll(context, request)) && { groupIds: shownIds() }),
  }
  const { answers, failures } = yield* callAll(context, storedMethod, place)
  const [stored] = answers
    .filter((each) => each !== null)
    .sort((one, other) => other.term - one.term)
  if (stored !== undefined) return yield* complete(context, request, topic, place, stored)
  throw failures[0] ?? new QuorateError('QUORATE_NO_LEADER', `${topic.name}/${partition}`)
}

function* complete(
  context: Context,
  request: ApiRequest<'trace'>,
  { name: topic }: TopicMetadata,
  place: RecordPlace,
  { record: stored, storedTerm, states }: StoredHere,
): ReplyTask<'trace'> {
  const { partition, offset } = place
  const { origin, ...withoutOrigin } = stored
  const record =
    origin === undefined || showsOrigin(context, request, origin) ? stored : withoutOrigin
  const wanted = { ...place, storedTerm, producerId: record.producerId ?? -1 }
  const { answers } = yield* callAll(context, memoryMethod, wanted)
  const sender = answers.find((answer) => answer.sender !== undefined)?.sender
  const memories = memoriesByGroup(answers)
  const byGroup = new Map(states.map(({ groupId, ...state }) => [groupId, state]))
  const groups = groupsOf(context, place).map((group) =>
    groupTrace(
      context,
      group,
      `${topic}/${partition}`,
      byGroup.get(group.id),
      memories.get(group.id) ?? [],
    ),
  )
  const id = messageIdOf({ topic, partition, record: place })
  const ofSender = sender && seesAll(context, request) && { sender }
  return { id, topic, partition, offset, ...record, ...ofSender, groups: firstWithin(groups) }
}

/**
 * The origin is the value of a header, which any producer can set. A caller that may not read the record therefore
 * sees it only if it is the id of a message in a topic that the caller may describe.
 */
function showsOrigin(context: Context, request: AnyRequest, origin: string): boolean {
  if (context.guard.allows(request.caller, { right: 'consume', on: request.topic })) return true
  return /^\$?[\w.-]+\/\d+\/\d+$/.test(origin) && seesMessage(context, request, origin)
}

function memoriesByGroup(
  answers: readonly ValueOf<typeof memoriesSchema>[],
): ReadonlyMap<number, readonly MemoryHere[]> {
  return groupBy(
    answers.flatMap(({ groups }) => groups),
    ({ groupId }) => groupId,
  )
}

function groupTrace(
  context: Context,
  { name: group }: GroupRecord,
  log: string,
  here: StateHere | undefined,
  memories: readonly MemoryHere[],
): GroupTrace {
  const failures = memories.flatMap((memory) => memory.failures)
  failures.sort((one, other) => one.timestampMs - other.timestampMs)
  const { state, moved } = here ?? {}
  // A partition does not always record that it has moved a dead letter to `$dlq.<group>`. The record then looks
  // settled, filtered or unknown, so a record in one of these states may also have a dead-letter copy. So may an expired
  // record, because a reset keeps its dead letter.
  const mayHaveCopy =
    moved !== undefined ||
    ((state === 'settled' || state === 'filtered' || state === 'expired' || state === 'unknown') &&
      letterTopicOf(context.metadata().state, group) !== undefined)
  const { letter, gone } = memories.find((memory) => memory.letter !== undefined) ?? {}
  if (letter === null && moved !== undefined) {
    // The dead letter has left its partition, but has no copy in the queue. It may still be in transit, so report
    // its final state only if all dead letters moved from that partition have arrived.
    return { group, ...(gone && gone.arrived >= moved && { state: gone.state }), failures }
  }
  if (!mayHaveCopy || letter === null) return { group, ...shown(log, here), failures }
  const { copyOffset, ...ofCopy } = letter ?? {}
  const letterLog = `${letterTopicName(group)}/0`
  const deadLetter = copyOffset !== undefined && { deadLetter: `${letterLog}/${copyOffset}` }
  return { group, ...shown(letterLog, ofCopy), ...deadLetter, failures }
}

/**
 * Converts a record's state to its form in the reply. `log` is `<topic>/<partition>`, and is used to build the id of
 * the blocking record (`blockedBy`).
 */
function shown(log: string, here: StateHere = {}): Omit<GroupTrace, 'group' | 'failures'> {
  const { blockedBy, moved: _moved, ...state } = here
  if (blockedBy === undefined) return state
  const { offset, ...ofBlocker } = blockedBy
  return { ...state, blockedBy: { id: `${log}/${offset}`, ...ofBlocker } }
}

/**
 * Finds the records that were sent with the given idempotency key. It fails if any partition has no leader, because the
 * answer could then miss a record.
 */
function* handleFindKey(context: Context, request: ApiRequest<'find-key'>): ReplyTask<'find-key'> {
  const { keyHash } = request.body
  const { id: topicId, name, partitions } = yield* latestTopic(context, request)
  const { answers } = yield* callAll(context, keyMethod, { topicId, keyHash })
  const led = new Set(answers.flatMap((answer) => answer.led))
  const missing = [...partitions.keys()].filter((partition) => !led.has(partition))
  if (missing.length > 0) throw new QuorateError('QUORATE_NO_LEADER', `${name}, ${some(missing)}`)
  const found = new Map(answers.flatMap(({ sends }) => sends).map((each) => [each.partition, each]))
  return { topicId: context.cluster.topicIds.toClient(topicId), sends: [...found.values()] }
}

/** Finds the topic after a linearizable read, so that groups that were registered through other nodes are known. */
function* latestTopic(context: Context, request: AnyRequest): Task<TopicMetadata> {
  yield* synchronize(context)
  const topic = context.metadata().topicByName(request.topic)
  if (topic === undefined) throw new QuorateError('QUORATE_UNKNOWN_TOPIC', request.topic)
  return topic
}

export const traceModule = handlerModule({ trace: handleTrace, 'find-key': handleFindKey }, [
  storedMethod,
  memoryMethod,
  keyMethod,
])
