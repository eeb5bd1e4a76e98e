// `transact` and `clock`: operations on the held batches of a partition that this node leads, from the
// client library or from the leader of another partition. Checks batches and names, and who may say what.
// Never forwarded. Previous stop: a door's connection or the mesh; next: partition/held/held-service.ts.

import {
  type ClockReply,
  decodeTransactRequest,
  encodeTransactReply,
  type PartitionName,
  QuorateError,
  type TransactOperation,
  type TransactResult,
  validateBatch,
} from '@quorate/protocol'
import { type ApiRequest, jsonReply } from '../api.ts'
import { heldLevel } from '../level.ts'
import type { HeldOperation, Transacted } from '../partition/held/led-holds.ts'
import { allRefused } from '../partition/held/transact-queue.ts'
import { type ShardId, shardKey } from '../storage/log/log-entry.ts'
import { atLevel } from './at-level.ts'
import { isDeleted } from './is-deleted.ts'
import { invalidRequest } from './json-body.ts'
import { leaderHint } from './leader-hint.ts'
import { hasNoRoom, writeRefusal } from './letters/guard.ts'
import type { OwnNode } from './own-node.ts'
import { nodeAddresses } from './route.ts'

export function handleClock(ownNode: OwnNode, request: ApiRequest): void {
  atLevel(ownNode, request, heldLevel, () => {
    const reply: ClockReply = { nowMs: ownNode.held.calendarMs(), nodes: nodeAddresses(ownNode) }
    request.respond(jsonReply(reply))
  })
}

export function handleTransact(ownNode: OwnNode, request: ApiRequest): void {
  const { operations, partition, ...asked } = decodeTransactRequest(request.payload)
  const topicId = ownNode.topicIds.fromClient(asked.topicId)
  if (topicId === undefined) {
    request.respond({
      payload: encodeTransactReply({ results: allRefused(operations, 'QUORATE_UNKNOWN_TOPIC') }),
    })
    return
  }
  const shard = { topicId, partition }
  const admitted: HeldOperation[] = []
  const refusals = operations.map((operation): TransactResult | undefined => {
    try {
      admitted.push(
        request.caller.door === 'mesh' ? ofPeer(operation) : ofClient(ownNode, shard, operation),
      )
      return undefined
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      return { error: error.code, detail: error.detail ?? '' }
    }
  })
  transactHere(ownNode, shard, admitted, (answers) => {
    const rest = answers.values()
    const results = refusals.map((refusal) => refusal ?? rest.next().value!)
    const leader = ownNode.held.led.has(shardKey(shard)) ? undefined : leaderHint(ownNode, shard)
    request.respond({ payload: encodeTransactReply({ results, leader }) })
  })
}

export function transactHere(
  ownNode: OwnNode,
  shard: ShardId,
  operations: readonly HeldOperation[],
  done: Transacted,
): void {
  const led = ownNode.held.led.get(shardKey(shard))
  if (isDeleted(ownNode, shard.topicId)) done(allRefused(operations, 'QUORATE_UNKNOWN_TOPIC'))
  else if (led === undefined) done(allRefused(operations, 'QUORATE_NOT_LEADER'))
  // Another node may have heard of the level a moment earlier.
  else if (!ownNode.level.has(heldLevel)) done(allRefused(operations, 'QUORATE_OVERLOADED'))
  else if (hasNoRoom(ownNode, shard, operations)) done(allRefused(operations, 'QUORATE_HELD_FULL'))
  else led.transact(operations, done)
}

/** Nodes name the home of a hold as the cluster's inside does. */
export function ofPeer(operation: TransactOperation): HeldOperation {
  if (operation.kind === 'hold') validateBatch(operation.batch, true)
  return operation.kind === 'release'
    ? { kind: 'release', id: operation.id, byHome: true }
    : operation
}

function ofClient(
  ownNode: OwnNode,
  { topicId, partition }: ShardId,
  operation: TransactOperation,
): HeldOperation {
  if (operation.kind === 'close')
    throw new QuorateError('QUORATE_PERMISSION', 'a topic closes when it is deleted')
  if (!('batch' in operation)) return operation
  const refusal = operation.batch.byteLength > 0 ? writeRefusal(ownNode, topicId) : undefined
  if (refusal !== undefined) throw refusal
  if (operation.kind !== 'commit' || operation.batch.byteLength > 0) validateBatch(operation.batch)
  if (operation.kind === 'half') return operation
  if (operation.kind === 'hold') return { ...operation, home: shardOf(ownNode, operation.home) }
  const { kind, id, ack, batch } = operation
  const others = operation.others.map((other) => shardOf(ownNode, other))
  const settle = ack && (() => ownNode.groups.sessions.acknowledge({ topicId, partition }, ack))
  return { kind, id, others, batch, settle }
}

/** One that never existed would be waited for without end; one that is gone is not. */
function shardOf(ownNode: OwnNode, name: PartitionName): ShardId {
  const { partition } = name
  const topicId = ownNode.topicIds.fromClient(name.topicId)
  const topic = topicId === undefined ? undefined : ownNode.metadata().topicById(topicId)
  if (topicId === undefined || (topic !== undefined && partition >= topic.partitions.length)) {
    throw invalidRequest(
      `there is no partition ${partition} of a topic with the id ${name.topicId}`,
    )
  }
  if (topic !== undefined || isDeleted(ownNode, topicId)) return { topicId, partition }
  throw new QuorateError(
    'QUORATE_OVERLOADED',
    `a topic with the id ${name.topicId} is not known here yet`,
  )
}
