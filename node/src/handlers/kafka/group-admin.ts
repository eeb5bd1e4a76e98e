// Resets, deletes and evicts Kafka groups for quorate's own operations, such as `group reset` and `group rm`. Any node
// can receive these. It forwards the change to the coordinator, which alone knows whether the group has members.

import { QuorateError } from '@quorate/protocol'
import { s, type ValueOf } from '@quorate/protocol/private'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { PeerMethod } from '../../api/peers.ts'
import { limits } from '../../limits/limits.ts'
import { noMember } from '../../partition/kafka/group-directory.ts'
import { deadlineIn, type Task, within } from '../../scheduling/task.ts'
import type { Needs } from '../common/context.ts'
import { callPeer, servedBy } from '../common/peer-calls.ts'
import {
  askCoordinator,
  coordinatorNode,
  hasKafkaTopic,
  noCoordinator,
  whileCoordinating,
} from './coordinator.ts'
import { mirrorGroups } from './mirror.ts'
import { protocolOf, unregisterKafkaGroup } from './registration.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers'>
type AtCoordinator = Context & Needs<'kafka'>

const retryMs = 50
/**
 * The longest time that a reset waits for the partitions to receive the group's offsets (mirror.ts). The wait lets a
 * `group describe` right after the reset show the new lag.
 */
const mirrorWaitMs = 300

const resetSchema = s.inline({
  name: s.text,
  topicId: s.integer,
  offsets: s.list(s.inline({ partition: s.integer, offset: s.integer })),
})

const resetMethod: PeerMethod<ValueOf<typeof resetSchema>, object, AtCoordinator> = {
  name: 'kafka-group-reset',
  request: resetSchema,
  reply: s.inline({}),
  serve: servedBy(function* (context, { name, topicId, offsets }) {
    const committed = offsets.map((each) => ({ ...each, topicId, leaderEpoch: -1, metadata: '' }))
    const code = yield* askCoordinator(context, (groups, transactions) => {
      const errorCode = groups.commit(name, noMember, committed)
      if (errorCode === kafkaErrors.NONE) transactions.supersede(name, committed)
      return errorCode
    })
    if (code === kafkaErrors.POLICY_VIOLATION)
      throw new QuorateError(
        'QUORATE_GROUPS_FULL',
        'the coordinator has no room for more offsets of Kafka groups',
      )
    if (code !== kafkaErrors.NONE) throw inUse(name)
    yield* tryMirror(context, name)
    return {}
  }),
}

const refreshSchema = s.inline({ name: s.text, topicId: s.integer })

const refreshMethod: PeerMethod<ValueOf<typeof refreshSchema>, readonly number[], AtCoordinator> = {
  name: 'kafka-group-refresh',
  request: refreshSchema,
  reply: s.list(s.integer),
  serve: servedBy(function* (context, { name, topicId }) {
    const offsets = yield* askCoordinator(context, (groups) => groups.offsetsOf(name))
    yield* tryMirror(context, name)
    return offsets
      .filter((each) => each.topicId === topicId && each.offset >= 0)
      .map(({ partition }) => partition)
  }),
}

function* tryMirror(context: AtCoordinator, name: string): Task {
  try {
    yield* within(mirrorWaitMs, whileCoordinating(context, mirrorGroups(context, [name])))
  } catch (error) {
    // The error can be ignored, because `OffsetMirror` also sends the offsets in the background.
    if (!(error instanceof QuorateError)) throw error
  }
}

/** Deletes an empty group with its offsets, including those in open transactions. Returns a Kafka error code. */
export function deleteAtCoordinator(context: Needs<'kafka'>, name: string): Task<number> {
  return askCoordinator(context, (groups, transactions) => {
    const errorCode = groups.delete(name)
    if (errorCode !== kafkaErrors.NON_EMPTY_GROUP) transactions.withdraw(name)
    return errorCode
  })
}

const deleteMethod: PeerMethod<{ readonly name: string }, object, AtCoordinator> = {
  name: 'kafka-group-delete',
  request: s.inline({ name: s.text }),
  reply: s.inline({}),
  serve: servedBy(function* (context, { name }) {
    const code = yield* deleteAtCoordinator(context, name)
    if (code === kafkaErrors.NON_EMPTY_GROUP) throw inUse(name)
    return {}
  }),
}

/**
 * Chooses a Kafka group whose registration the caller may remove. That is one which has members but no offsets, because
 * it loses nothing. Otherwise it is the group that has been idle longest, if that is more than `groupIdleMs`, and this
 * method deletes it. The reply lists the name of the group, or is empty.
 */
const evictMethod: PeerMethod<object, readonly string[], AtCoordinator> = {
  name: 'kafka-group-evict',
  request: s.inline({}),
  reply: s.list(s.text),
  serve: servedBy((context) =>
    askCoordinator(context, (groups) => {
      const isRegistered = (name: string): boolean => protocolOf(context, name) === 'kafka'
      const uncommitted = groups.assignedWithoutOffsets().find(isRegistered)
      return uncommitted === undefined ? groups.evict(1, isRegistered) : [uncommitted]
    }),
  ),
}

function inUse(name: string): QuorateError {
  return new QuorateError(
    'QUORATE_GROUP_IN_USE',
    `the Kafka group ${name} can be reset or removed only while it is empty`,
  )
}

/** Calls the coordinator, after waiting for one to be elected. A call that may have had an effect is not repeated. */
function* callCoordinator<Body, Reply>(
  context: Context,
  method: PeerMethod<Body, Reply, never>,
  body: Body,
): Task<Reply> {
  const deadline = yield* deadlineIn(limits.groupStartWaitMs)
  do {
    const node = yield* coordinatorNode(context, deadline)
    const outcome = yield* callPeer(context, node, method, body)
    if ('value' in outcome) return outcome.value
    if (!outcome.error.retriable) throw outcome.error
    if (outcome.error.outcome === 'unknown')
      throw new QuorateError(
        'QUORATE_UNKNOWN_OUTCOME',
        'the coordinator of Kafka groups did not answer',
      )
  } while (yield* deadline.backOff(retryMs))
  throw noCoordinator()
}

/**
 * Tries to send a group's committed offsets to the partitions now (mirror.ts). Returns the partitions of the topic in
 * which the group has a committed offset.
 */
export function* refreshKafkaGroup(
  context: Context,
  name: string,
  topicId: number,
): Task<ReadonlySet<number>> {
  return new Set(yield* callCoordinator(context, refreshMethod, { name, topicId }))
}

/** Commits offsets for a group, all or none. Throws QUORATE_GROUP_IN_USE if it has members. */
export function* resetKafkaGroup(context: Context, reset: ValueOf<typeof resetSchema>): Task {
  yield* callCoordinator(context, resetMethod, reset)
}

/** Deletes a group's offsets and then its registration. Throws QUORATE_GROUP_IN_USE if it has members. */
export function* deleteKafkaGroup(context: Context, name: string): Task {
  yield* callCoordinator(context, deleteMethod, { name })
  yield* unregisterKafkaGroup(context, name)
}

/**
 * Evicts an idle Kafka group if the new group `name` would exceed `groupsMax`. Kafka's tools create groups with random
 * names, and rely on the broker to forget them.
 */
export function* makeRoomForGroup(context: Context, name: string): Task {
  const { all } = context.metadata().state.groups
  if (all.size < limits.groupsMax || all.has(name) || !hasKafkaTopic(context)) return
  for (const evicted of yield* callCoordinator(context, evictMethod, {}))
    yield* unregisterKafkaGroup(context, evicted)
}

export const groupAdminMethods = [resetMethod, refreshMethod, deleteMethod, evictMethod]
