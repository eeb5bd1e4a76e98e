// Copies the committed offsets of Kafka groups from the coordinator to the leaders of the consumed partitions. Each
// leader stores its copy as a cursor, the structure that holds a native group's position, so that lag and retention
// work for Kafka groups too (partition/delivery/mirrored-cursor.ts). Kafka clients never read these copies.
//
// A group's offsets are in `$kafka`, but its registration is in the metadata log, so a crash or a race can leave one
// without the other. The offsets are authoritative, so the mirror also adds and removes registrations to match them.
//
// A group that hangs at its first record never commits. The mirror therefore also registers a group for the topics that
// its members are assigned, and tells each partition without a commit which client reads it. The leader then starts a
// provisional cursor where that client began to fetch.

import { QuorateError } from '@quorate/protocol'
import { groupBy, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { sizeLevel } from '../../limits/level.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { isAddedAfter, type TopicMetadata } from '../../metadata/state.ts'
import type { LedGroup } from '../../partition/delivery/local-groups.ts'
import type { MirroredOffset } from '../../partition/delivery/mirrored-cursor.ts'
import type { CoordinatorService } from '../../partition/kafka/coordinator-service.ts'
import type { GroupAssignment } from '../../partition/kafka/group-directory.ts'
import type { CommittedOffset } from '../../partition/parts/kafka-change.ts'
import { all, sleep, type Task, waitFor } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { clientKeyOf } from '../common/fetch-starts.ts'
import { groupAtTopic } from '../common/group-lookup.ts'
import { isDeleted } from '../common/metadata.ts'
import { pagesOfPartitions } from '../common/page.ts'
import { callAll, inBackground, servedBy } from '../common/peer-calls.ts'
import { askCoordinator, localCoordinator, startInTerm } from './coordinator.ts'
import {
  hasRoomForUncommitted,
  protocolOf,
  registerKafkaGroup,
  unregisterKafkaGroup,
} from './registration.ts'
import { findKafkaTopic, kafkaNameOf, topicNamer } from './topic-names.ts'

type Context = Needs<'cluster' | 'host' | 'kafka' | 'metadata' | 'metadataLog' | 'peers'>

/** The pause between two rounds. A round sends the offsets of the groups that have changed. */
const roundMs = 1000
/**
 * The interval at which unchanged offsets are sent again. This corrects stale cursors, and tells the partitions which
 * groups still have members, so that retention keeps waiting for those groups.
 */
const refreshMs = 600_000
/** How long a new registration without offsets is kept. A group is registered before its first commit is stored. */
const firstCommitMs = 60_000
const groupsPerRead = 256
/** The number of assigned topics for which a group is registered in one round, so that it delays no other group. */
const registrationsPerRound = 32
/**
 * How long a new group is given to begin fetching. Groups that share a client id and a host often start together, and
 * `FetchStarts` can choose between them only when all have fetched.
 */
const settleMs = 2000
/** How long after an assignment the mirror keeps asking the partitions for the first fetch. Later only refreshes do. */
const firstFetchMs = 60_000
/** The time by which a partition's leader may underestimate the age of a group, because the RPC takes time. */
const transitMs = 1000

const readersSchema = s.inline({
  /** For each partition, the `clientKeyOf` its member. It is 0 if the partition has an offset or is not assigned. */
  clients: s.list(s.integer),
  /** For how long the group has had assignments. It is absent if that began under an earlier coordinator. */
  formedForMs: s.optionalOrUndefined(s.number),
  /** True if an assigned partition is up to date only once it has a cursor. */
  awaitsFetch: s.flag,
})

/** The offsets of one group in one topic, indexed by partition. A negative offset means that none is committed. */
const rowSchema = s.inline({
  groupId: s.integer,
  hasMembers: s.flag,
  offsets: s.list(s.number),
  /** Who reads the partitions. It is present only if one of them is assigned and has no offset. */
  readers: s.optionalOrUndefined(readersSchema),
})
const requestSchema = s.inline({ index: s.integer, rows: s.list(rowSchema) })
type Row = ValueOf<typeof rowSchema>

/**
 * The RPC that sends offsets to a node, which stores them in the partitions that it leads. For each row of the request,
 * the reply lists the partitions that are now up to date.
 */
export const mirrorMethod: PeerMethod<
  ValueOf<typeof requestSchema>,
  readonly (readonly number[])[],
  Needs<'fetchStarts' | 'groups' | 'host'>
> = {
  name: 'kafka-mirror',
  request: requestSchema,
  reply: s.list(s.list(s.integer)),
  serve: servedBy(function* (context, { index, rows }) {
    const ofRow = (row: Row): Task<number[][]> =>
      all(
        context.groups
          .ledOf(row.groupId)
          // Skip a partition that was just added, if the coordinator does not know it yet.
          .filter(({ partition }) => partition < row.offsets.length)
          .map((led) => follow(context, led, row, index)),
      )
    return (yield* all(rows.map(ofRow))).map((partitions) => partitions.flat())
  }),
}

/** Updates one cursor, and returns its partition if that is now up to date. */
function* follow(
  { fetchStarts, host }: Needs<'fetchStarts' | 'host'>,
  { mirror, group: { topicId }, partition }: LedGroup,
  { hasMembers, offsets, readers }: Row,
  index: number,
): Task<number[]> {
  if (mirror === undefined) return []
  const offset = offsets[partition] ?? -1
  const client = readers?.clients[partition] ?? 0
  const formedForMs = readers?.formedForMs ?? Infinity
  const sinceMs = host.monotonicMs() - formedForMs - transitMs
  const isAssigned = client !== 0
  // A group that has just formed does not inherit the provisional cursor of its earlier members.
  const keepsProvisional = isAssigned && formedForMs >= settleMs
  const firstFetched = keepsProvisional
    ? fetchStarts.find(client, { topicId, partition }, sinceMs)
    : undefined
  const to: MirroredOffset = { index, hasMembers, offset, keepsProvisional, firstFetched }
  const isStored = yield* waitFor<boolean>((resume) => mirror.follow(to, resume))
  const isAwaited = isAssigned && readers?.awaitsFetch === true && !mirror.exists
  return isStored && !isAwaited ? [partition] : []
}

export class OffsetMirror {
  readonly #context: Context
  /** The coordinator service at the previous tick. A different object means that a new term has begun. */
  #coordinator: CoordinatorService | undefined

  constructor(context: Context) {
    this.#context = context
  }

  /** Starts mirroring if this node has become the coordinator. Call it periodically. */
  tick(): void {
    const { coordinator } = this.#context.kafka
    if (coordinator !== undefined && coordinator !== this.#coordinator)
      startInTerm(this.#context, mirrorInRounds(this.#context, coordinator))
    this.#coordinator = coordinator
  }
}

/** Runs until the term ends. The first round sends all groups, because any of them may have unsent offsets. */
function* mirrorInRounds(context: Context, coordinator: CoordinatorService): Task {
  /** The groups whose offsets have not reached all their partitions yet. */
  const pending = new Set<string>()
  let refreshedMs = Number.NEGATIVE_INFINITY
  let metadataIndex = context.metadata().applied.index
  for (;;) {
    const metadata = context.metadata()
    const nowMs = context.host.monotonicMs()
    const isRefresh = nowMs - refreshedMs >= refreshMs
    if (isRefresh) refreshedMs = nowMs
    const due = isRefresh
      ? metadata.state.groups.all.values()
      : ofGrownTopics(metadata, metadataIndex)
    for (const { name, protocol } of due) if (protocol === 'kafka') pending.add(name)
    metadataIndex = metadata.applied.index
    if (pending.size > 0 || coordinator.hasChanges) yield* round(context, pending)
    yield* sleep(roundMs)
  }
}

/**
 * Returns the groups of the topics that have got more partitions after a metadata index. An added partition starts a
 * cursor for every registered group, and that cursor must not hold back producers or retention if the group has never
 * committed.
 */
function* ofGrownTopics(metadata: MetadataMachine, afterIndex: number) {
  if (metadata.applied.index === afterIndex) return
  for (const { id, growths } of metadata.state.topics.values())
    if ((growths?.at(-1)?.index ?? 0) > afterIndex) yield* metadata.groupsOfTopic(id)
}

/** Sends the offsets of all changed and pending groups. It never throws, and a group that fails stays pending. */
function* round(context: Context, pending: Set<string>): Task {
  try {
    yield* askCoordinator(context, (groups) => {
      for (const name of groups.takeChanged()) pending.add(name)
    })
    for (const left = [...pending]; left.length > 0;)
      for (const name of yield* mirrorGroups(context, left.splice(0, groupsPerRead)))
        pending.delete(name)
  } catch (error) {
    // A QuorateError means that the coordinator is overloaded. Anything else is a defect.
    if (!(error instanceof QuorateError)) inBackground(context).failed(error)
  }
}

interface GroupOffsets {
  readonly name: string
  readonly hasMembers: boolean
  readonly byTopic: ReadonlyMap<number, readonly CommittedOffset[]>
  readonly assignment: GroupAssignment | undefined
}

/** Sends the offsets of these groups to the partition leaders, and returns the groups that need no retry. */
export function* mirrorGroups(context: Context, names: readonly string[]): Task<Set<string>> {
  const coordinator = localCoordinator(context)
  const found = yield* askCoordinator(context, (groups) =>
    names.map(
      (name): GroupOffsets => ({
        name,
        hasMembers: groups.hasMembers(name),
        byTopic: groupBy(groups.offsetsOf(name), ({ topicId }) => topicId),
        assignment: context.cluster.level.has(sizeLevel)
          ? groups.assignmentOf(name, topicNamer(context))
          : undefined,
      }),
    ),
  )
  const index = coordinator.appliedIndex
  const registered = yield* all(found.map((group) => correctRegistration(context, group)))
  const mirrored = new Set(names.filter((_, at) => registered[at]))
  const rows = found.flatMap((group) =>
    rowsOf(context, group).map((row) => ({ name: group.name, row })),
  )
  for (const page of pagesOfPartitions(rows, ({ row }) => row.offsets.length)) {
    const { answers } = yield* callAll(context, mirrorMethod, {
      index,
      rows: page.map(({ row }) => row),
    })
    for (const [at, { name, row }] of page.entries()) {
      const stored = new Set(answers.flatMap((answer) => answer[at] ?? []))
      if (stored.size < row.offsets.length) mirrored.delete(name)
    }
  }
  return mirrored
}

function rowsOf(context: Context, { name, hasMembers, byTopic, assignment }: GroupOffsets): Row[] {
  if (protocolOf(context, name) !== 'kafka') return []
  return context
    .metadata()
    .state.groups.ofName(name)
    .map((record) => {
      const { topic } = groupAtTopic(context, record)
      const offsets = topic.partitions.map((_, at): number =>
        byTopic.has(topic.id) && isAddedAfter(topic, at, record) ? 0 : -1,
      )
      // A salvaged backup can have offsets for a partition that its metadata lacks.
      for (const { partition, offset } of byTopic.get(record.topicId) ?? [])
        if (partition < offsets.length) offsets[partition] = offset
      const readers = assignment && readersOf(context, assignment, topic, offsets)
      return { groupId: record.id, hasMembers, offsets, readers }
    })
}

function readersOf(
  { host }: Context,
  { owners, formedMs, assignedMs }: GroupAssignment,
  topic: TopicMetadata,
  offsets: readonly number[],
): Row['readers'] {
  const ofTopic = owners.get(kafkaNameOf(topic))
  const clients = offsets.map((offset, partition) => {
    const member = offset < 0 ? ofTopic?.get(partition) : undefined
    return member === undefined ? 0 : clientKeyOf(member.clientId, member.clientHost)
  })
  if (clients.every((client) => client === 0)) return undefined
  const nowMs = host.monotonicMs()
  return {
    clients,
    formedForMs: formedMs === undefined ? undefined : nowMs - formedMs,
    awaitsFetch: nowMs - assignedMs < firstFetchMs,
  }
}

/**
 * Registers a group for exactly the topics in which it has offsets or assigned partitions. Returns false if that must be
 * tried again.
 */
function* correctRegistration(
  context: Context,
  { name, byTopic, assignment }: GroupOffsets,
): Task<boolean> {
  try {
    for (const topicId of byTopic.keys())
      if (!isDeleted(context, topicId)) yield* registerKafkaGroup(context, name, topicId)
    const assigned = new Set(
      [...(assignment?.owners.keys() ?? [])].flatMap(
        (topic) => findKafkaTopic(context, { name: topic })?.id ?? [],
      ),
    )
    const missing = [...assigned].filter((topicId) => !context.metadata().groupOf(name, topicId))
    for (const [count, topicId] of missing.entries()) {
      if (!hasRoomForUncommitted(context)) break
      if (count === registrationsPerRound) return false
      yield* registerKafkaGroup(context, name, topicId)
    }
    if (protocolOf(context, name) !== 'kafka') return true
    const records = context.metadata().state.groups.ofName(name)
    if (records.length === 0) yield* unregisterKafkaGroup(context, name)
    for (const { topicId, registeredAtMs } of records) {
      const isUsed = byTopic.has(topicId) || assigned.has(topicId)
      if (!isUsed && context.host.wallMs() - registeredAtMs > firstCommitMs)
        yield* unregisterKafkaGroup(context, name, topicId)
    }
    return true
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    return !error.retriable && error.outcome !== 'unknown'
  }
}
