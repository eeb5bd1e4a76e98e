// `next` and `ack` let a client without the quorate library consume for a group, at any node. `next` asks the nodes
// that lead partitions of the topic one after the other, and skips a node that does not answer in time. If that
// node leases a record after the client has been answered, the record is given back. `ack` is forwarded to the node
// that granted the lease, because only that node can settle the record.

import { chunksOf, originalOf, QuorateError } from '@quorate/protocol'
import type { PlainAck, PlainAckReply, PlainLease, PlainMessage } from '@quorate/protocol/private'
import type { AnyRequest, ApiRequest, CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import { required } from '../../observe/invariants.ts'
import type { PlainDelivery, PlainSettled } from '../../partition/delivery/local-groups.ts'
import { groupOfLease } from '../../partition/delivery/plain-consumers.ts'
import {
  type Deadline,
  deadlineIn,
  race,
  Signal,
  sleep,
  type Task,
  unwrap,
  waitFor,
  within,
} from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { invokePeer } from '../common/peer-calls.ts'
import { checkExists } from '../common/topic-lookup.ts'
import { joinGroup } from './join.ts'

type Context = Needs<
  'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'groups' | 'held'
>

/** How long `next` waits for a record at each node, after a first round without waiting has found no record. */
const turnMs = 40
/** The minimum time that `next` spends looking for a record, even if registering the group has used up its timeout. */
const startMs = 150
/**
 * The extra time that `next` allows for a node's reply, on top of the long-poll time, before it asks another node. It
 * is short because standard NATS clients may give up after 500 ms in total.
 */
export const silenceMs = 80

function* handleNext(context: Context, request: ApiRequest<'next'>): ReplyTask<'next'> {
  if (request.body !== undefined) {
    const { groupId, waitMs } = request.body
    return unwrap(yield* nextHere(context, request, groupId, Math.min(waitMs, limits.plainWaitMs)))
  }
  const usual = yield* deadlineIn(
    Math.max(limits.plainWaitMs - (request.pacing?.waitedMs ?? 0), turnMs),
  )
  const { group, isNew } = yield* plainGroup(context, request)
  const deadline = isNew && usual.leftMs() < startMs ? yield* deadlineIn(startMs) : usual
  return yield* askInTurn(context, request, group, deadline)
}

/** Finds the request's group at its topic, and registers it there first if it is new. */
export function* plainGroup(
  context: Context,
  request: AnyRequest,
): Task<{ group: GroupRecord; isNew: boolean }> {
  const topic = context.metadata().topicByName(request.topic)
  const known = topic && context.metadata().groupOf(request.group, topic.id)
  if (known !== undefined && known.protocol !== 'kafka') return { group: known, isNew: false }
  // Register the group with default settings. `keepSettings` leaves any existing settings unchanged. No client chose
  // the defaults, so `reversible` keeps plain consumers from counting as members that rely on them.
  const given = { topic: request.topic, keepSettings: true, reversible: true }
  const { groups } = yield* joinGroup(context, request, given)
  return { group: required(groups[0], 'a join of one topic has one result').record, isNew: true }
}

function* nextHere(
  context: Context,
  request: AnyRequest,
  groupId: number,
  waitMs: number,
): Task<{ value: PlainMessage | undefined } | { error: QuorateError; isReply: true }> {
  const taken = yield* waitFor<PlainDelivery | QuorateError | undefined>((resume) =>
    context.groups.plain.next(groupId, waitMs, resume),
  )
  if (taken instanceof QuorateError) return { error: taken, isReply: true }
  return { value: taken && messageOf(context, request.topic, taken) }
}

function messageOf({ cluster }: Context, topic: string, taken: PlainDelivery): PlainMessage {
  const { partition, record } = originalOf(topic, taken.partition, taken.record)
  const { offset, timestampMs, key, headers } = record
  const value = record.value && chunksOf(record.value)
  const lease = { node: cluster.self, id: taken.lease }
  const { attempt } = taken
  return { topic, partition, offset, timestampMs, attempt, lease, key, headers, value }
}

/**
 * Returns the reachable nodes that lead the group's partitions or its dead-letter queue. The order starts at a random
 * partition, so a node that leads more partitions is more likely to come first.
 */
export function leadersOf(context: Context, { topicId, name }: GroupRecord): string[] {
  const count = checkExists(context, topicId).partitions.length
  const letters = letterTopicOf(context.metadata().state, name)
  const shards = letters === undefined ? count : count + 1
  const first = context.host.draw('next', shards)
  const nodes = new Set<string>()
  for (let at = 0; at < shards; at++) {
    const partition = (first + at) % shards
    const shard =
      partition < count ? { topicId, partition } : { topicId: letters!.id, partition: 0 }
    const node = context.cluster.leaders.get(shard)?.node
    if (node !== undefined) nodes.add(node)
  }
  return [...nodes].filter((node) => context.cluster.isUp(node))
}

/** One `next` request in progress. */
interface Search {
  readonly context: Context
  readonly request: ApiRequest<'next'>
  readonly groupId: number
  /** The nodes whose answer is outstanding. */
  readonly asked: Set<string>
  readonly over: Signal
  /** The latest answer. Once there is one, running out of time means "no message" instead of "no leader". */
  answer?: CallResult<PlainMessage | undefined>
}

/** Asks the leaders in turn until one returns a record or the time is up. */
function* askInTurn(
  context: Context,
  request: ApiRequest<'next'>,
  group: GroupRecord,
  deadline: Deadline,
): ReplyTask<'next'> {
  const [asked, over] = [new Set<string>(), new Signal()]
  const search: Search = { context, request, groupId: group.id, asked, over }
  const goesOn = (): boolean => !over.hasFired && deadline.leftMs() > 0
  try {
    // No node waits in the first round, because another one may have a record ready.
    for (let roundMs = 0; goesOn(); roundMs = turnMs) {
      const round = leadersOf(context, group).filter((node) => !asked.has(node))
      if (round.length === 0) yield* within(Math.min(turnMs, deadline.leftMs()), over.wait())
      for (const node of round) {
        if (!goesOn()) break
        const waitMs = Math.min(roundMs, deadline.leftMs())
        const turn = race(over.wait(), ask(search, node, waitMs))
        yield* node === context.cluster.self ? turn : within(waitMs + silenceMs, turn)
      }
    }
  } finally {
    over.fire()
  }
  return unwrap(search.answer ?? { error: new QuorateError('QUORATE_NO_LEADER', request.topic) })
}

/** Asks one node for a record. Its answer counts even if the search has gone on to other nodes. */
function* ask(search: Search, node: string, waitMs: number): Task {
  const { context, request, groupId, asked, over } = search
  asked.add(node)
  const outcome =
    node === context.cluster.self
      ? yield* nextHere(context, request, groupId, waitMs)
      : yield* invokePeer<'next'>(context, node, { ...request, body: { groupId, waitMs } })
  asked.delete(node)
  if ('error' in outcome && (!outcome.isReply || outcome.error.code === 'QUORATE_SHUTTING_DOWN')) {
    yield* sleep(waitMs)
  } else if (!over.hasFired) {
    // Other nodes may still have records for this client, so a large record fails the request only in the end.
    const isRefusal = 'error' in outcome && outcome.error.code === 'QUORATE_UNSUPPORTED'
    const isFinal = 'error' in outcome ? !isRefusal : outcome.value !== undefined
    if (isFinal || isRefusal || search.answer === undefined) search.answer = outcome
    if (isFinal) over.fire()
  } else if ('value' in outcome && outcome.value) giveBack(context, outcome.value.lease)
}

function* handleAck(context: Context, request: ApiRequest<'ack'>): ReplyTask<'ack'> {
  const { cluster, groups } = context
  const { lease, ...settlement } = request.body
  if (lease.node !== cluster.self) {
    if (request.isForwarded || !cluster.nodeIds().includes(lease.node)) throw leaseLost()
    return yield* forwardAck(context, request, request.body)
  }
  if (settlement.kind === 'renew') return replyOf(groups.plain.renew(lease.id) ? 'done' : 'lost')
  if (settlement.kind === 'value') return yield* readLeased(context, lease.id)
  return replyOf(
    yield* waitFor<PlainSettled>((resume) => groups.plain.settle(lease.id, settlement, resume)),
  )
}

function* forwardAck(
  context: Context,
  request: ApiRequest<'ack'>,
  body: PlainAck,
): ReplyTask<'ack'> {
  const outcome = yield* invokePeer<'ack'>(context, body.lease.node, { ...request, body })
  if ('value' in outcome) return outcome.value
  const { error, isReply } = outcome
  // A node of an earlier version refuses a `-NAK` that has only a reason. The failure must count there too.
  if (error.code === 'QUORATE_INVALID_REQUEST' && body.kind === 'fail' && body.error !== '-NAK')
    return yield* forwardAck(context, request, { ...body, error: '-NAK' })
  throw isReply ? error : unreachable(body.lease.node, error)
}

/** Explains an error that came from the link to the lease's node. */
export function unreachable(node: string, { code, outcome, detail }: QuorateError): QuorateError {
  if (code === 'QUORATE_OVERLOADED') return new QuorateError(code, detail, { outcome })
  const explained = `node ${node}, which holds the lease, does not answer; unless the message was settled, it will be delivered again`
  return new QuorateError(code, explained, { outcome })
}

function* readLeased(context: Context, lease: string): ReplyTask<'ack'> {
  const outcome = yield* waitFor<CallResult<PlainDelivery> | 'lost'>((resume) =>
    context.groups.plain.read(lease, resume),
  )
  const group = context.metadata().groupById(groupOfLease(lease))
  const topic = group && context.metadata().topicById(group.topicId)
  if (outcome === 'lost' || topic === undefined) throw leaseLost()
  return messageOf(context, topic.name, unwrap(outcome))
}

/**
 * Ends the lease of a message that no client has seen, without counting an attempt. If this request is lost, the
 * lease simply expires.
 */
export function giveBack({ cluster, groups, peers }: Context, lease: PlainLease): void {
  const body = { lease, kind: 'give-back' } as const
  if (lease.node === cluster.self) groups.plain.settle(lease.id, body, () => {})
  else
    peers.invoke(
      lease.node,
      { verb: 'ack', topic: '', group: '', body },
      limits.plainRequestTimeoutMs,
      () => {},
    )
}

function replyOf(result: PlainSettled): PlainAckReply {
  const error = errorOfAck(result)
  if (error !== undefined) throw error
  return { ok: true }
}

/** Returns the error that a client gets for this result of a settlement, or undefined if it has succeeded. */
export function errorOfAck(result: PlainSettled): QuorateError | undefined {
  if (result === 'done') return undefined
  if (result === 'unknown') return new QuorateError('QUORATE_UNKNOWN_OUTCOME')
  if (result === 'retry') return new QuorateError('QUORATE_OVERLOADED', 'send the ack again')
  return leaseLost()
}

function leaseLost(): QuorateError {
  const detail = `the message was already settled or given back, its lease was not renewed within ${limits.plainLeaseMs / 1000} s, the group was reset, or the leader has changed`
  return new QuorateError('QUORATE_LEASE_LOST', detail)
}

export const plainModule = handlerModule({ next: handleNext, ack: handleAck })
