// `transact` runs operations on the held batches of a partition that this node leads. `checks` is the long poll in
// which a producer is asked about half messages, and `clock` returns the cluster time. None of them is ever
// forwarded.
//
// Besides the client library, the leader of one partition uses `transact` to reach the leader of another, on this
// node or at a peer. Each such call makes one attempt, and the caller in partition/held/ retries.

import {
  type HalfName,
  type HeldPart,
  type PartitionName,
  QuorateError,
  readBatchHeader,
  type TransactOperation,
  type TransactResult,
  validateBatch,
} from '@quorate/protocol'
import {
  cancellingDueMs,
  onTopic,
  timerControlLevel,
  timerName,
  timersLevel,
  transactNeeds,
  validateNativeBatch,
} from '@quorate/protocol/private'
import type { AuditActor, Caller } from '../../api/caller.ts'
import { type ApiRequest, invalidRequest } from '../../api/request.ts'
import { heldLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { invariant } from '../../observe/invariants.ts'
import type { MayProduce } from '../../partition/checks/producer-members.ts'
import { clockErrorMs, unlessDueInTime } from '../../partition/held/held-delay-rules.ts'
import type { HeldOperation, OtherPartitions, Transacted } from '../../partition/held/node-holds.ts'
import { allRefused, batchBytesOf } from '../../partition/held/transact-queue.ts'
import { heldCopies } from '../../partition/intake/disk-caps.ts'
import { schedules } from '../../partition/parts/schedules.ts'
import { type ShardId, shardKey } from '../../storage/log/log-entry.ts'
import { isAllowed, refusalOf } from '../common/authorize.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { leaderHint, nodeAddresses } from '../common/leaders.ts'
import { isDeleted, withRequestId } from '../common/metadata.ts'
import { ScheduleAudit } from '../common/schedule-audit.ts'
import { batchLimitOf, writeRefusal } from '../common/topic-lookup.ts'
import { shownRefusal } from '../common/visibility.ts'

export type TransactContext = Needs<
  | 'guard'
  | 'cluster'
  | 'metadata'
  | 'groups'
  | 'held'
  | 'checks'
  | 'deadLetterIndexes'
  | 'diskCaps'
  | 'host'
  | 'metadataLog'
  | 'peers'
  | 'olderClients'
>

function handleClock(context: TransactContext, request: ApiRequest<'clock'>): undefined {
  const { level } = request.body
  const nowMs = context.held.clusterTimeMs()
  request.respond({ nowMs, nodes: nodeAddresses(context), ...(level !== undefined && { level }) })
}

function handleTransact(context: TransactContext, request: ApiRequest<'transact'>): undefined {
  const { operations } = request.body
  const isUnknown = ({ topicId, partition }: PartitionName): boolean =>
    lacksPartition(context, {
      topicId: context.cluster.topicIds.fromClient(topicId) ?? 0,
      partition,
    })
  if (
    request.caller.isTrustedPeer ||
    !operations.some((each) => partitionsNamedBy(each).some(isUnknown))
  )
    serveTransact(context, request)
  else
    afterCatchingUp(context, (isCurrent) => {
      if (isCurrent) serveTransact(context, request)
      else request.respond({ results: allRefused(operations, 'QUORATE_OVERLOADED') })
    })
}

function partitionsNamedBy(operation: TransactOperation): readonly PartitionName[] {
  if (operation.kind === 'hold') return [operation.home]
  return operation.kind === 'commit' ? operation.others : []
}

/** Returns true if this node knows the topic but not the partition, which may just have been added. */
function lacksPartition(context: TransactContext, { topicId, partition }: ShardId): boolean {
  return (
    partition >=
    (context.metadata().topicById(topicId)?.partitions.length ?? Number.POSITIVE_INFINITY)
  )
}

/** Makes a linearizable read of the metadata. `done` gets false if that has failed. */
function afterCatchingUp(
  { host, metadataLog }: TransactContext,
  done: (isCurrent: boolean) => void,
): void {
  metadataLog.synchronize(host.monotonicMs() + attemptMs, (outcome) => done('value' in outcome))
}

function serveTransact(context: TransactContext, request: ApiRequest<'transact'>): void {
  const { operations, partition, ...asked } = request.body
  // Trust only requests that a node makes on its own behalf. A request that it forwards for a client is checked like
  // any client request.
  const isNodesOwn = request.caller.isTrustedPeer && !request.isForwarded
  const { topicIds } = context.cluster
  const topicId = isNodesOwn ? topicIds.fromNode(asked.topicId) : topicIds.fromClient(asked.topicId)
  if (topicId === undefined) {
    request.respond({ results: allRefused(operations, 'QUORATE_UNKNOWN_TOPIC') })
    return
  }
  const shard = { topicId, partition }
  const isChecked = context.guard.auditsRights(request.caller)
  const admitted: HeldOperation[] = []
  /** The results that this handler gives itself, without asking the partition. */
  const own = operations.map((operation): TransactResult | undefined => {
    try {
      const refusal = isChecked
        ? refusalOf(context, request, transactNeeds(operation, asked.topicId))
        : undefined
      if (refusal !== undefined) throw refusal
      // Refuse only the batches of an older client, so that it can still finish a transaction that it has begun.
      const tooOld =
        'batch' in operation && operation.batch.byteLength > 0
          ? context.olderClients.admit(request.caller, context.metadata().topicById(topicId))
          : undefined
      if (tooOld !== undefined) throw tooOld
      if (operation.kind === 'check-delay') return checkDelay(context, topicId, operation.dueMs)
      admitted.push(isNodesOwn ? ofPeer(operation) : ofClient(context, shard, operation))
      return undefined
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      return { error: error.code, detail: error.detail ?? '' }
    }
  })
  const shown = (result: TransactResult): TransactResult =>
    typeof result === 'string' || result.detail === undefined
      ? result
      : { ...result, detail: shownRefusal(context, request, result.detail) }
  const respond: Transacted = (answers) => {
    invariant(answers.length === admitted.length, 'each operation has a result')
    const rest = answers.values()
    const results = own.map((result) => result ?? shown(rest.next().value!))
    const leader = context.held.led.has(shardKey(shard)) ? undefined : leaderHint(context, shard)
    request.respond({ results, leader })
  }
  withinDiskCap(context, request.caller, admitted, (judged) =>
    transactFor(context, request.onBehalfOf ?? request.caller, shard, judged, respond),
  )
}

/**
 * Passes the operations to `next`, and marks those that have a batch if the caller is over its disk quota. The others
 * are never refused, so that an open transaction can always end.
 */
function withinDiskCap(
  { diskCaps }: TransactContext,
  { login }: Caller,
  operations: readonly HeldOperation[],
  next: (operations: readonly HeldOperation[]) => void,
): void {
  const bytes = operations.reduce((sum, operation) => sum + batchBytesOf(operation), 0)
  const marked = (refusal: string): HeldOperation[] =>
    operations.map((each) => (batchBytesOf(each) > 0 ? { ...each, refusal } : each))
  if (bytes === 0) next(operations)
  else
    diskCaps.admit(login?.user, heldCopies * bytes, (refusal) =>
      next(refusal === undefined ? operations : marked(refusal)),
    )
}

/** Works like `transactHere`, and audits the schedules that the operations end. */
function transactFor(
  context: TransactContext,
  actor: AuditActor,
  shard: ShardId,
  operations: readonly HeldOperation[],
  done: Transacted,
): void {
  const recurring = context.held.led.get(shardKey(shard))?.leadership.admission?.part(schedules)
  const audits = new Map<number, ScheduleAudit>()
  const auditAt = (at: number): ScheduleAudit => {
    const audit = new ScheduleAudit(context, actor, shard)
    audits.set(at, audit)
    return audit
  }
  const audited = operations.map((operation, at) => {
    if ('delay' in operation && operation.delay?.timer !== undefined)
      return { ...operation, author: auditAt(at) }
    // A number is never reused, so it is already known whether this one belongs to a schedule.
    if (operation.kind === 'cancel' && recurring?.get(operation.number) !== undefined) {
      const { number } = operation
      auditAt(at).proposed({ action: 'cancel', number, timer: recurring.setterOf(number)?.timer })
    }
    return operation
  })
  transactHere(context, shard, audited, (results) => {
    for (const [at, audit] of audits) {
      const result = results[at]!
      // With the verdict `unknown`, another request has replaced the schedule first.
      if (result !== 'unknown') audit.ended(typeof result === 'string' ? 'done' : result.error)
    }
    done(results)
  })
}

export function transactHere(
  context: TransactContext,
  shard: ShardId,
  operations: readonly HeldOperation[],
  done: Transacted,
): void {
  const led = context.held.led.get(shardKey(shard))
  if (isDeleted(context, shard.topicId)) done(allRefused(operations, 'QUORATE_UNKNOWN_TOPIC'))
  else if (led === undefined) done(allRefused(operations, 'QUORATE_NOT_LEADER'))
  // Fail with a retriable error, because the sender may have reached the feature level a moment before this node.
  else if (!context.cluster.level.has(heldLevel)) done(allRefused(operations, 'QUORATE_OVERLOADED'))
  else if (hasNoRoom(context, shard, operations)) done(allRefused(operations, 'QUORATE_HELD_FULL'))
  else led.transact(operations, done)
}

/** Converts an operation from a peer. Peers already name the coordinator partition by its internal topic id. */
function ofPeer(operation: TransactOperation): HeldOperation {
  if (operation.kind === 'check-delay') throw invalidRequest('only clients send check-delay')
  if (operation.kind === 'hold') validateBatch(operation.batch, true)
  return operation.kind === 'release'
    ? { kind: 'release', id: operation.id, byCoordinator: true }
    : operation
}

function ofClient(
  context: TransactContext,
  { topicId, partition }: ShardId,
  operation: Exclude<TransactOperation, { kind: 'check-delay' }>,
): HeldOperation {
  if (operation.kind === 'close')
    throw new QuorateError(
      'QUORATE_PERMISSION',
      'only nodes can close a topic; delete the topic instead',
    )
  if (operation.kind === 'kafka-release')
    throw new QuorateError('QUORATE_PERMISSION', 'only nodes can commit a Kafka transaction')
  if (operation.kind === 'ask' || operation.kind === 'drop')
    return { kind: operation.kind, id: operation.id, byClient: true }
  if (!('batch' in operation)) return operation
  const refusal = operation.batch.byteLength > 0 ? writeRefusal(context, topicId) : undefined
  if (refusal !== undefined) throw refusal
  if (operation.kind !== 'commit' || operation.batch.byteLength > 0)
    validateNativeBatch(operation.batch, batchLimitOf(context, topicId, operation.batch))
  if (operation.kind !== 'commit') checkDelayed(context, operation)
  if (operation.kind === 'half') return operation
  if (operation.kind === 'hold') return { ...operation, home: shardOf(context, operation.home) }
  const { kind, id, ack, batch } = operation
  const others = operation.others.map((other) => shardOf(context, other))
  const settle = ack && (() => context.groups.sessions.acknowledge({ topicId, partition }, ack))
  return { kind, id, others, batch, settle }
}

/** Cancellations can exceed the limit on held bytes, so their batches must be small. They have only a key. */
const cancellationBytesMax = 512

/** Throws if the batch has a delay and must not be held. The batch must be valid. */
function checkDelayed({ cluster }: TransactContext, { batch, delay }: HeldPart): void {
  if (delay === undefined) return
  const cancels = delay.dueMs === cancellingDueMs
  const level = cancels ? timerControlLevel : timersLevel
  // The error is retriable, because the client may have seen the feature level a moment before this node.
  if (!cluster.level.has(level))
    throw new QuorateError(
      'QUORATE_OVERLOADED',
      `${cancels ? 'cancellations' : 'delays'} in transactions need feature level ${level}`,
    )
  if (readBatchHeader(batch).recordCount !== 1)
    throw invalidRequest('a batch with a delay must have exactly one record')
  if (delay.timer !== undefined || cancels) timerName(delay.timer)
  if (cancels && batch.byteLength > cancellationBytesMax)
    throw invalidRequest(`a cancellation can have at most ${cancellationBytesMax} bytes`)
}

/** Answers `check-delay` from this node's metadata, so that the question costs no log entry. */
function checkDelay(context: TransactContext, topicId: number, dueMs: number): TransactResult {
  const topic = context.metadata().topicById(topicId)
  if (topic === undefined) return { error: 'QUORATE_UNKNOWN_TOPIC' }
  const [nowMs, { retentionMs }] = [context.held.clusterTimeMs(), topic.config]
  // An older leader would refuse the record after the consumer's database has committed.
  const mayBeOlder = !context.cluster.level.has(timerControlLevel)
  if (mayBeOlder && retentionMs >= 0 && dueMs - nowMs > retentionMs + clockErrorMs) {
    const detail = `a delay beyond the topic's retention needs feature level ${timerControlLevel}; upgrade all nodes`
    return { error: 'QUORATE_DELAY_TOO_LONG', detail }
  }
  return unlessDueInTime(dueMs, nowMs) ?? 'open'
}

/**
 * Converts a partition that a client named to its internal id. A partition that never existed is refused, because
 * the transaction would wait for it forever. A partition of a deleted topic is accepted, because transactions do
 * not wait for those.
 */
function shardOf(context: TransactContext, name: PartitionName): ShardId {
  const { partition } = name
  const topicId = context.cluster.topicIds.fromClient(name.topicId)
  const topic = topicId === undefined ? undefined : context.metadata().topicById(topicId)
  if (topicId === undefined || (topic !== undefined && partition >= topic.partitions.length)) {
    throw invalidRequest(
      `there is no partition ${partition} in a topic with the id ${name.topicId}`,
    )
  }
  if (topic !== undefined || isDeleted(context, topicId)) return { topicId, partition }
  throw new QuorateError(
    'QUORATE_OVERLOADED',
    `this node does not know a topic with the id ${name.topicId} yet`,
  )
}

function handleChecks(context: TransactContext, request: ApiRequest<'checks'>): undefined {
  const { body, caller } = request
  // The reply has no place for a refusal, so what the member says about a forbidden half message is ignored.
  const mayAnswer = ({ shard }: HalfName): boolean =>
    refusalOf(context, request, [{ on: 'shard', use: 'produce', shard }]) === undefined
  const allowed = {
    ...body,
    answers: body.answers.filter(mayAnswer),
    left: body.left.filter(mayAnswer),
  }
  context.checks.poll(allowed, caller, mayProduce(context), (asked) =>
    request.respond({ ...asked, nodes: nodeAddresses(context) }),
  )
}

function mayProduce(context: TransactContext): MayProduce {
  return (caller, topic) => isAllowed(context, caller, onTopic('produce', topic))
}

/** Returns true if the operations would add dead letters to a dead-letter queue that is full. */
function hasNoRoom(
  { deadLetterIndexes }: TransactContext,
  { topicId }: ShardId,
  operations: readonly HeldOperation[],
): boolean {
  const index = deadLetterIndexes.byTopicId.get(topicId)
  if (index?.isFull !== true || !operations.some(({ kind }) => kind === 'hold')) return false
  index.leadership.probe.reached('limit.dead-letters')
  return true
}

/**
 * The timeout of one `transact` request to another node. It is long enough for an unresponsive leader to be
 * replaced.
 */
const attemptMs = 1500

/**
 * Lets a partition leader send transaction operations to the leaders of other partitions. `context` is a function,
 * because the node context exists only once the node accepts connections.
 */
export function otherPartitions(context: () => TransactContext): OtherPartitions {
  let deciding: DecidingTopics | undefined
  return {
    transact: (shard, operations, done, extraMs = 0) =>
      transactAt(context(), shard, operations, done, { extraMs }),
    mayDecide: (topicId) => {
      deciding ??= new DecidingTopics(context())
      return deciding.mayDecide(topicId)
    },
  }
}

interface TransactOptions {
  /** The client that has asked for the operations, if any. */
  readonly onBehalfOf?: AuditActor
  /** The time that is added to the timeout of the request. */
  readonly extraMs?: number
}

/** Sends the operations once to the partition's leader. */
export function transactAt(
  context: TransactContext,
  shard: ShardId,
  operations: readonly TransactOperation[],
  done: Transacted,
  { onBehalfOf, extraMs = 0 }: TransactOptions,
): void {
  if (lacksPartition(context, shard)) {
    // Either this node's metadata lags, or the partition was lost with the end of the metadata log in a salvage. A lost
    // partition must count as gone, or its transactions would wait forever.
    afterCatchingUp(context, (isCurrent) => {
      const isLost = isCurrent && lacksPartition(context, shard)
      done(allRefused(operations, isLost ? 'QUORATE_UNKNOWN_TOPIC' : 'QUORATE_NOT_LEADER'))
    })
    return
  }
  const leader = context.cluster.leaders.get(shard)?.node ?? context.cluster.self
  if (leader === context.cluster.self || isDeleted(context, shard.topicId)) {
    if (onBehalfOf === undefined) transactHere(context, shard, operations.map(ofPeer), done)
    else transactFor(context, onBehalfOf, shard, operations.map(ofPeer), done)
    return
  }
  const topicId = context.cluster.topicIds.toClient(shard.topicId)
  const body = { topicId, partition: shard.partition, operations }
  context.peers.invoke(
    leader,
    { verb: 'transact', topic: '', group: '', body, onBehalfOf },
    attemptMs + extraMs,
    (outcome) =>
      done('value' in outcome ? outcome.value.results : allRefused(operations, 'QUORATE_TIMEOUT')),
  )
}

/**
 * Flags a topic in the metadata before one of its partitions first coordinates a transaction. A flagged topic is
 * deleted only after its transactions have finished. The flag is never removed, so it is safe to read it from stale
 * metadata: a node that does not see it yet only delays the commit.
 */
class DecidingTopics {
  readonly #context: TransactContext
  /** The topics that this node has proposed to flag as transaction coordinators, until its metadata shows the flag. */
  readonly #proposed = new Set<number>()

  constructor(context: TransactContext) {
    this.#context = context
  }

  /**
   * Returns true if the metadata flags the topic as one whose partitions can coordinate transactions. Otherwise it
   * returns false, and the caller must call again later. It also proposes the flag, unless a proposal is in progress,
   * the topic is deleted, or the cluster is below `heldLevel`.
   */
  mayDecide(topicId: number): boolean {
    const context = this.#context
    if (context.metadata().state.decidingTopics.has(topicId)) return true
    const isOfUse = context.cluster.level.has(heldLevel) && !isDeleted(context, topicId)
    if (isOfUse && !this.#proposed.has(topicId)) this.#propose(topicId)
    return false
  }

  #propose(topicId: number): void {
    const context = this.#context
    const deadlineMs = context.host.monotonicMs() + limits.adminTimeoutMs
    const request = withRequestId(context, { kind: 'mark-deciding', topicId })
    const ended = (): void => void this.#proposed.delete(topicId)
    this.#proposed.add(topicId)
    context.metadataLog.propose(request, deadlineMs, (outcome) => {
      if ('error' in outcome) ended()
      else context.metadataLog.synchronize(deadlineMs, ended)
    })
  }
}

export const transactModule = handlerModule({
  transact: handleTransact,
  clock: handleClock,
  checks: handleChecks,
})
