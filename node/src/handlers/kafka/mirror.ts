// Copies the committed offsets of Kafka groups from the coordinator to the leaders of the consumed partitions. Each
// leader stores its copy as a cursor, the structure that holds a native group's position, so that lag and retention
// work for Kafka groups too (partition/delivery/mirrored-cursor.ts). Kafka clients never read these copies.
//
// A group's offsets are in `$kafka`, but its registration is in the metadata log, so a crash or a race can leave one
// without the other. The offsets are authoritative, so the mirror also adds and removes registrations to match them.

import { QuorateError } from '@quorate/protocol'
import { groupBy, s, type ValueOf } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import { all, runTask, type Task, waitFor } from '../../api/task.ts'
import { isAddedAfter } from '../../metadata/state.ts'
import type { LedGroup } from '../../partition/delivery/local-groups.ts'
import type { MirroredOffset } from '../../partition/delivery/mirrored-cursor.ts'
import type { CoordinatorService } from '../../partition/kafka/coordinator-service.ts'
import type { CommittedOffset } from '../../partition/parts/kafka-change.ts'
import type { Needs } from '../common/context.ts'
import { groupAtTopic } from '../common/group-lookup.ts'
import { isDeleted } from '../common/metadata.ts'
import { pagesOfPartitions } from '../common/page.ts'
import { callAll, inBackground, servedBy } from '../common/peer-calls.ts'
import { askCoordinator, localCoordinator } from './coordinator.ts'
import { protocolOf, registerKafkaGroup, unregisterKafkaGroup } from './registration.ts'

type Context = Needs<'host' | 'kafka' | 'metadata' | 'metadataLog' | 'peers'>

const roundMs = 1000
/**
 * The interval at which unchanged offsets are sent again. This corrects stale cursors, and tells the partitions which
 * groups still have members, so that retention keeps waiting for those groups.
 */
const refreshMs = 600_000
/** How long a new registration without offsets is kept. A group is registered before its first commit is stored. */
const firstCommitMs = 60_000
const groupsPerRead = 256

/** The offsets of one group in one topic, indexed by partition. A negative offset means that none is committed. */
const rowSchema = s.inline({ groupId: s.integer, hasMembers: s.flag, offsets: s.list(s.number) })
const requestSchema = s.inline({ index: s.integer, rows: s.list(rowSchema) })
type Row = ValueOf<typeof rowSchema>

/**
 * The RPC that sends offsets to a node, which stores them in the partitions that it leads. For each row of the request,
 * the reply lists the partitions that are now up to date.
 */
export const mirrorMethod: PeerMethod<
  ValueOf<typeof requestSchema>,
  readonly (readonly number[])[],
  Needs<'host' | 'groups'>
> = {
  name: 'kafka-mirror',
  request: requestSchema,
  reply: s.list(s.list(s.integer)),
  serve: servedBy(function* ({ groups }, { index, rows }) {
    const ofRow = ({ groupId, hasMembers, offsets }: Row): Task<number[][]> =>
      all(
        groups
          .ledOf(groupId)
          // Skip a partition that was just added, if the coordinator does not know it yet.
          .filter(({ partition }) => partition < offsets.length)
          .map((led) => follow(led, { index, hasMembers, offset: offsets[led.partition] ?? -1 })),
      )
    return (yield* all(rows.map(ofRow))).map((partitions) => partitions.flat())
  }),
}

function* follow({ mirror, partition }: LedGroup, to: MirroredOffset): Task<number[]> {
  const isStored = mirror && (yield* waitFor<boolean>((resume) => mirror.follow(to, resume)))
  return isStored ? [partition] : []
}

export class OffsetMirror {
  readonly #context: Context
  /** The groups whose offsets have not reached all their partitions yet. */
  readonly #pending = new Set<string>()
  /**
   * The time of the last full refresh, which resends the offsets of all groups, and the coordinator that started it.
   * The next one is due after `refreshMs`, or as soon as this node becomes the coordinator in a new term.
   */
  #refreshed: { readonly coordinator: CoordinatorService; readonly atMs: number } | undefined
  /** The time of the next round. It is infinite while one is running. */
  #dueMs = 0

  constructor(context: Context) {
    this.#context = context
  }

  /** Starts a round, which sends the offsets of all changed and pending groups, if one is due. Call it periodically. */
  tick(): void {
    const { host, kafka, metadata } = this.#context
    const { coordinator } = kafka
    const nowMs = host.monotonicMs()
    if (coordinator === undefined) this.#refreshed = undefined
    if (coordinator === undefined || nowMs < this.#dueMs) return
    if (this.#refreshed?.coordinator !== coordinator || nowMs - this.#refreshed.atMs >= refreshMs) {
      this.#refreshed = { coordinator, atMs: nowMs }
      for (const { name, protocol } of metadata().state.groups.all.values())
        if (protocol === 'kafka') this.#pending.add(name)
    }
    if (this.#pending.size > 0 || coordinator.hasChanges)
      runTask(inBackground(this.#context), this.#round(nowMs))
  }

  *#round(nowMs: number): Task {
    this.#dueMs = Infinity
    try {
      yield* askCoordinator(this.#context, (groups) => {
        for (const name of groups.takeChanged()) this.#pending.add(name)
      })
      for (const left = [...this.#pending]; left.length > 0; ) {
        const mirrored = yield* mirrorGroups(this.#context, left.splice(0, groupsPerRead))
        for (const name of mirrored) this.#pending.delete(name)
      }
    } catch (error) {
      // The leadership has ended, or the coordinator is overloaded. The groups stay pending.
      if (!(error instanceof QuorateError)) throw error
    } finally {
      this.#dueMs = nowMs + roundMs
    }
  }
}

interface GroupOffsets {
  readonly name: string
  readonly hasMembers: boolean
  readonly byTopic: ReadonlyMap<number, readonly CommittedOffset[]>
}

/** Sends the offsets of these groups to the partition leaders, and returns the groups that need no retry. */
export function* mirrorGroups(context: Context, names: readonly string[]): Task<Set<string>> {
  const coordinator = localCoordinator(context)
  const found = yield* askCoordinator(context, (groups) =>
    names.map(
      (name): GroupOffsets => ({
        name,
        hasMembers: groups.membersOf(name).length > 0,
        byTopic: groupBy(groups.offsetsOf(name), ({ topicId }) => topicId),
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

function rowsOf(context: Context, { name, hasMembers, byTopic }: GroupOffsets): Row[] {
  if (protocolOf(context, name) !== 'kafka') return []
  return context
    .metadata()
    .state.groups.ofName(name)
    .map((record) => {
      const { topic } = groupAtTopic(context, record)
      const offsets = topic.partitions.map((_, at): number =>
        isAddedAfter(topic, at, record) ? 0 : -1,
      )
      // A salvaged backup can have offsets for a partition that its metadata lacks.
      for (const { partition, offset } of byTopic.get(record.topicId) ?? [])
        if (partition < offsets.length) offsets[partition] = offset
      return { groupId: record.id, hasMembers, offsets }
    })
}

/** Registers a group for exactly the topics in which it has offsets. Returns false if that must be tried again. */
function* correctRegistration(context: Context, { name, byTopic }: GroupOffsets): Task<boolean> {
  try {
    for (const topicId of byTopic.keys())
      if (!isDeleted(context, topicId)) yield* registerKafkaGroup(context, name, topicId)
    if (protocolOf(context, name) !== 'kafka') return true
    const records = context.metadata().state.groups.ofName(name)
    if (records.length === 0) yield* unregisterKafkaGroup(context, name)
    for (const { topicId, registeredAtMs } of records) {
      if (!byTopic.has(topicId) && context.host.wallMs() - registeredAtMs > firstCommitMs)
        yield* unregisterKafkaGroup(context, name, topicId)
    }
    return true
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    return !error.retriable && error.outcome !== 'unknown'
  }
}
