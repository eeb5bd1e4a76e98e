// `next` and `ack` let a client without the quorate library consume for a group, at any node. `next` asks the nodes
// that lead partitions of the topic one after the other, and skips a node that does not answer in time. If that
// node leases a record after the client has been answered, the record is given back. `ack` is forwarded to the node
// that granted the lease, because only that node can settle the record.

import { chunksOf, emptyChunks, originalOf, QuorateError } from '@quorate/protocol'
import type { PlainAck, PlainAckReply, PlainLease, PlainMessage } from '@quorate/protocol/private'
import type { PeerOutcome } from '../../api/peers.ts'
import type { AnyRequest, ApiRequest, CallResult, Respond } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { letterTopicOf } from '../../metadata/letter-topics.ts'
import type { PlainDelivery } from '../../partition/delivery/local-groups.ts'
import { groupOfLease } from '../../partition/delivery/plain-consumers.ts'
import { handlerModule, type Needs } from '../common/context.ts'
import { joinGroup } from './join.ts'

type Context = Needs<'guard' | 'host' | 'cluster' | 'metadata' | 'metadataLog' | 'peers' | 'groups'>

/** How long `next` waits for a record at each node, after a first round without waiting has found no record. */
const turnMs = 40
/** The minimum time that `next` spends looking for a record, even if registering the group has used up its timeout. */
const startMs = 150
/**
 * The extra time that `next` allows for a node's reply, on top of the long-poll time, before it asks another node. It
 * is short because standard NATS clients may give up after 500 ms in total.
 */
export const silenceMs = 80

function handleNext(context: Context, request: ApiRequest<'next'>): void {
  const { host } = context
  if (request.body !== undefined) {
    const { groupId, waitMs } = request.body
    nextHere(context, request, groupId, Math.min(waitMs, limits.plainWaitMs), request.respond)
    return
  }
  const untilMs = host.monotonicMs() + limits.plainWaitMs
  withPlainGroup(context, request, (group, isNew) => {
    const earliestMs = isNew ? host.monotonicMs() + startMs : 0
    new Search(context, request, group, Math.max(untilMs, earliestMs)).goOn()
  })
}

/** Finds the request's group at its topic, and registers it there first if it is new. */
export function withPlainGroup(
  context: Context,
  request: AnyRequest,
  then: (group: GroupRecord, isNew: boolean) => void,
): void {
  const topic = context.metadata().topicByName(request.topic)
  const known = topic && context.metadata().groupOf(request.group, topic.id)
  if (known !== undefined) then(known, false)
  else {
    // Register the group with default settings. `keepSettings` leaves any existing settings unchanged. No client chose
    // the defaults, so `reversible` keeps plain consumers from counting as members that rely on them.
    const given = { topic: request.topic, keepSettings: true, reversible: true }
    joinGroup(context, request, given, ([group]) => then(group!, true))
  }
}

function nextHere(
  context: Context,
  request: AnyRequest,
  groupId: number,
  waitMs: number,
  done: (message: PlainMessage | undefined) => void,
): void {
  context.groups.plain.next(
    groupId,
    waitMs,
    request.guard((taken) => done(taken && messageOf(context, request.topic, taken))),
  )
}

function messageOf({ cluster }: Context, topic: string, taken: PlainDelivery): PlainMessage {
  const { partition, record } = originalOf(topic, taken.partition, taken.record)
  const { offset, timestampMs, key, headers } = record
  const value = record.value === null ? emptyChunks : chunksOf(record.value)
  const lease = { node: cluster.self, id: taken.lease }
  const { attempt } = taken
  return { topic, partition, offset, timestampMs, attempt, lease, key, headers, value }
}

/**
 * Returns the reachable nodes that lead the group's partitions or its dead-letter queue. The order starts at a random
 * partition, so a node that leads more partitions is more likely to come first.
 */
export function leadersOf(context: Context, { topicId, name }: GroupRecord): string[] {
  const count = context.metadata().topicById(topicId)?.partitions.length
  if (count === undefined) throw new QuorateError('QUORATE_UNKNOWN_TOPIC', 'it was deleted')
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

/** Serves one `next` request: asks the leaders in turn until one returns a record or the time is up. */
class Search {
  readonly #context: Context
  readonly #request: ApiRequest<'next'>
  readonly #group: GroupRecord
  readonly #untilMs: number
  /** The nodes that are still to be asked in this round. */
  #round: string[] = []
  /** How long each node waits for a record. It is 0 in the first round, because another node may have one ready. */
  #waitMs: number | undefined
  /** True once any node has answered, so that running out of time means "no message" instead of "no leader". */
  #heard = false
  /** The nodes whose answer is outstanding. */
  readonly #asked = new Set<string>()
  #isAnswered = false

  constructor(context: Context, request: ApiRequest<'next'>, group: GroupRecord, untilMs: number) {
    this.#context = context
    this.#request = request
    this.#group = group
    this.#untilMs = Math.min(untilMs, request.deadlineMs ?? untilMs)
  }

  goOn(): void {
    if (this.#isAnswered) return
    const leftMs = Math.ceil(this.#untilMs - this.#context.host.monotonicMs())
    if (leftMs <= 0) {
      const silent = new QuorateError('QUORATE_NO_LEADER', this.#request.topic)
      this.#isAnswered = true
      if (this.#heard) this.#request.respond(undefined)
      else this.#request.fail(silent)
      return
    }
    if (this.#round.length === 0) {
      this.#round = leadersOf(this.#context, this.#group).filter((node) => !this.#asked.has(node))
      const isFirst = this.#waitMs === undefined
      this.#waitMs = isFirst ? 0 : turnMs
    }
    const node = this.#round.shift()
    const waitMs = Math.min(this.#waitMs!, leftMs)
    if (node === undefined) this.#goOnAfter(Math.min(turnMs, leftMs))
    else if (node !== this.#context.cluster.self) this.#ask(node, waitMs)
    else
      nextHere(this.#context, this.#request, this.#group.id, waitMs, (value) => {
        this.#answered({ value })
        this.goOn()
      })
  }

  #ask(node: string, waitMs: number): void {
    const request = this.#request

    let isPassed = false
    const pass = (): void => {
      if (isPassed) return
      isPassed = true
      this.goOn()
    }
    const passAfter = (delayMs: number): void =>
      this.#context.host.after(delayMs, request.guard(pass))
    const done = (outcome: PeerOutcome<PlainMessage | undefined>): void => {
      this.#asked.delete(node)
      if (
        'value' in outcome ||
        (outcome.isReply && outcome.error.code !== 'QUORATE_SHUTTING_DOWN')
      ) {
        this.#answered(outcome)
        pass()
      } else passAfter(waitMs)
    }
    this.#asked.add(node)
    passAfter(waitMs + silenceMs)
    const forwarded = { ...request, body: { groupId: this.#group.id, waitMs } }
    this.#context.peers.invoke<'next'>(
      node,
      forwarded,
      limits.plainRequestTimeoutMs,
      request.guard(done),
    )
  }

  #answered(outcome: CallResult<PlainMessage | undefined>): void {
    this.#heard = true
    if ('error' in outcome) this.#request.fail(outcome.error)
    else if (outcome.value === undefined) return
    else if (this.#isAnswered) giveBack(this.#context, outcome.value.lease)
    else this.#request.respond(outcome.value)
    this.#isAnswered = true
  }

  #goOnAfter(pauseMs: number): void {
    const goOn = this.#request.guard(() => this.goOn())
    this.#context.host.after(pauseMs, goOn)
  }
}

function handleAck(context: Context, request: ApiRequest<'ack'>): void {
  const { cluster, groups } = context
  const { lease, ...settlement } = request.body
  const answer = (outcome: CallResult<PlainAckReply>): void =>
    'value' in outcome ? request.respond(outcome.value) : request.fail(outcome.error)
  if (lease.node !== cluster.self) {
    if (request.isForwarded || !cluster.nodeIds().includes(lease.node)) answer(outcomeOf('lost'))
    else forwardAck(context, request, request.body)
  } else if (settlement.kind === 'renew')
    answer(outcomeOf(groups.plain.renew(lease.id) ? 'done' : 'lost'))
  else if (settlement.kind === 'value') readLeased(context, lease.id, request.guard(answer))
  else groups.plain.settle(lease.id, settlement, (result) => answer(outcomeOf(result)))
}

function forwardAck(context: Context, request: ApiRequest<'ack'>, body: PlainAck): void {
  const answered = (outcome: PeerOutcome<PlainAckReply>): void => {
    if ('value' in outcome) {
      request.respond(outcome.value)
      return
    }
    const { error, isReply } = outcome
    // A node of an earlier version refuses a `-NAK` that has only a reason. The failure must count there too.
    if (error.code === 'QUORATE_INVALID_REQUEST' && body.kind === 'fail' && body.error !== '-NAK')
      forwardAck(context, request, { ...body, error: '-NAK' })
    else request.fail(isReply ? error : unreachable(body.lease, error))
  }
  const forwarded = { ...request, body }
  context.peers.invoke<'ack'>(body.lease.node, forwarded, limits.plainRequestTimeoutMs, answered)
}

/** Explains an error that came from the link to the lease's node. */
function unreachable({ node }: PlainLease, { code, outcome, detail }: QuorateError): QuorateError {
  if (code === 'QUORATE_OVERLOADED') return new QuorateError(code, detail, { outcome })
  const explained = `node ${node}, which holds the lease, does not answer; unless the message was settled, it will be delivered again`
  return new QuorateError(code, explained, { outcome })
}

function readLeased(context: Context, lease: string, done: Respond<PlainAckReply>): void {
  context.groups.plain.read(lease, (outcome) => {
    const group = context.metadata().groupById(groupOfLease(lease))
    const topic = group && context.metadata().topicById(group.topicId)
    if (outcome === 'lost' || topic === undefined) done(outcomeOf('lost'))
    else
      done('error' in outcome ? outcome : { value: messageOf(context, topic.name, outcome.value) })
  })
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

function outcomeOf(
  result: 'done' | 'lost' | 'retry' | 'unknown',
): CallResult<{ readonly ok: true }> {
  if (result === 'done') return { value: { ok: true } }
  if (result === 'unknown') return { error: new QuorateError('QUORATE_UNKNOWN_OUTCOME') }
  if (result === 'retry')
    return { error: new QuorateError('QUORATE_OVERLOADED', 'send the ack again') }
  const detail = `the message was already settled, its lease was not renewed within ${limits.plainLeaseMs / 1000} s, the group was reset, or the leader has changed`
  return { error: new QuorateError('QUORATE_LEASE_LOST', detail) }
}

export const plainModule = handlerModule({ next: handleNext, ack: handleAck })
