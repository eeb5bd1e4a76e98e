// `receive` leases a batch of messages to a client without the quorate library, at any node. Like `next`, it first asks
// the leaders one after the other for what they have ready. If none has anything, it waits at all nodes at once, because
// any of them may get a record or become a leader. Messages that are leased but not sent are given back.

import { QuorateError } from '@quorate/protocol'
import { byteLengthOf, ReceivedMessages } from '../../api/received-messages.ts'
import type { ApiRequest } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { invariant } from '../../observe/invariants.ts'
import {
  type Deadline,
  deadlineIn,
  race,
  runTask,
  Signal,
  sleep,
  spawn,
  type Task,
} from '../../scheduling/task.ts'
import type { Authorizing } from '../common/authorize.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { endWaitMethod, waitSliceMs } from '../common/long-polls.ts'
import { inBackground } from '../common/peer-calls.ts'
import { checkStillAllowed, recordsBytesMax } from '../common/record-replies.ts'
import { checkExists } from '../common/topic-lookup.ts'
import { leadersOf, plainGroup, silenceMs } from './plain.ts'
import {
  type Leased,
  type LeasedMessage,
  leaseAt,
  leaseMethod,
  olderLeaseMethod,
} from './receive-leader.ts'
import { settleAt } from './settle-batch.ts'

type Context = Authorizing & Needs<'host' | 'metadataLog' | 'peers' | 'longPolls' | 'held'>

/** The pause before a node is asked again after it was unreachable or could not wait. */
const retryMs = 200
/** If no leader has answered, the request fails only after this time, so that a slow leader is not taken for none. */
const leaderGraceMs = 400
/** A door adds at most this many bytes to each message of a reply, such as its ack subject. */
const addedBytes = 192
/** The most messages in a reply while the cluster may have nodes that acknowledge no more with one request. */
const olderBatchMax = 100

function* handleReceive(context: Context, request: ApiRequest<'receive'>): ReplyTask<'receive'> {
  const { waitMs = limits.plainWaitMs } = request.body
  const deadline = yield* deadlineIn(Math.max(0, waitMs - (request.pacing?.waitedMs ?? 0)))
  const { group } = yield* plainGroup(context, request)
  const batch = new Batch(context, request, group)
  try {
    yield* batch.collect(deadline)
    yield* checkStillAllowed(context, request)
    const sent = request.caller.closed ? [] : batch.messages.splice(0)
    return new ReceivedMessages(sent, batch.isIsolated, batch.hasRawValues)
  } finally {
    giveBackAll(context, batch.messages)
  }
}

/** Gives back messages that no client has seen. If a request for that is lost, their leases simply expire. */
function giveBackAll(context: Context, messages: Leased['messages']): void {
  const leases = messages.map(({ lease }) => lease)
  for (const node of new Set(leases.map((lease) => lease.node))) {
    const ids = leases.filter((lease) => lease.node === node).map(({ id }) => id)
    runTask(inBackground(context), settleAt(context, node, 'give-back', ids))
  }
}

/** Collects the messages for one `receive` request. */
class Batch {
  readonly #context: Context
  readonly #request: ApiRequest<'receive'>
  readonly #group: GroupRecord
  readonly #id: string
  readonly #recordsMax: number
  /** The bytes that a reply has left after `messages`. */
  #roomBytes = recordsBytesMax
  readonly messages: LeasedMessage[] = []
  /** True if the only message is suspected of crashing its consumer. */
  isIsolated = false
  readonly hasRawValues: boolean
  /** The nodes whose answer is outstanding. */
  readonly #asked = new Set<string>()
  /** True once a leader has answered, so that running out of time means "no message" instead of "no leader". */
  #heard = false
  /** True once the first round has found nothing. The first messages that arrive then complete the batch. */
  #isWaiting = false
  /** Fires when the batch takes no more messages. */
  readonly #complete = new Signal()

  constructor(context: Context, request: ApiRequest<'receive'>, group: GroupRecord) {
    this.#context = context
    this.#request = request
    this.#group = group
    this.#id = context.metadataLog.requestId()
    const { max = 1 } = request.body
    const hasLevel = context.cluster.level.has(sizeLevel)
    this.#recordsMax = hasLevel ? max : Math.min(max, olderBatchMax)
    this.hasRawValues = hasLevel && request.takesRawValues === true
  }

  *collect(deadline: Deadline): Task {
    const { cluster, host, longPolls, peers } = this.#context
    const complete = this.#complete
    const grace = yield* deadlineIn(leaderGraceMs)
    const releases = [this.#request.caller.whenClosed(() => host.after(0, () => complete.fire()))]
    try {
      for (const node of leadersOf(this.#context, this.#group)) {
        yield* race(complete.wait(), sleep(silenceMs), this.#ask(node, 0))
        if (complete.hasFired) return
      }
      if (this.messages.length > 0) return
      if (deadline.leftMs() > 0) releases.push(longPolls.admit(cluster.nodeIds().length))
      yield* race(complete.wait(), this.#waitAtAll(deadline, grace))
    } finally {
      complete.fire()
      for (const release of releases) release()
      for (const node of [...this.#asked])
        peers.call(node, endWaitMethod, { id: this.#id }, () => {})
    }
  }

  get #roomRecords(): number {
    return this.#recordsMax - this.messages.length
  }

  /** The first message always counts as fitting, so that a door can fail one that is too large for its caller. */
  #fitsCaller(bytes: number): boolean {
    const { caller, pacing } = this.#request
    const unlimited = Number.POSITIVE_INFINITY
    const bytesMax = Math.min(caller.replyBytesMax ?? unlimited, pacing?.replyBytesMax ?? unlimited)
    if (bytesMax === unlimited || this.messages.length === 0) return true
    const usedBytes = recordsBytesMax - this.#roomBytes
    return usedBytes + bytes + (this.messages.length + 1) * addedBytes <= bytesMax
  }

  /** Keeps a wait open at every node that is up, until the batch is complete or the time is up. */
  *#waitAtAll(deadline: Deadline, grace: Deadline): Task {
    this.#isWaiting = true
    while (!this.#complete.hasFired) {
      checkExists(this.#context, this.#group.topicId)
      const leftMs = deadline.leftMs() || (this.#heard ? 0 : Math.min(grace.leftMs(), silenceMs))
      if (leftMs === 0 && this.#heard) return
      if (leftMs === 0) throw new QuorateError('QUORATE_NO_LEADER', this.#request.topic)
      for (const node of this.#context.cluster.nodeIds()) yield* spawn(this.#waitAt(node, deadline))
      yield* sleep(Math.min(retryMs, leftMs))
    }
  }

  *#waitAt(node: string, deadline: Deadline): Task {
    const { cluster, host } = this.#context
    while (!this.#complete.hasFired && !this.#asked.has(node) && cluster.isUp(node)) {
      const askedMs = host.monotonicMs()
      // Each wait ends a little before the request does, so that its answer says in time whether the node leads.
      const leftMs = deadline.leftMs() - (this.#heard ? 0 : silenceMs)
      yield* this.#ask(node, Math.max(0, Math.min(leftMs, waitSliceMs)))
      // A node that has answered at once is asked again only in the next round.
      if (host.monotonicMs() - askedMs < retryMs || deadline.leftMs() === 0) return
    }
  }

  *#ask(node: string, waitMs: number): Task {
    const { topic, body } = this.#request
    const asker = { id: this.#id, node: this.#context.cluster.self, groupId: this.#group.id, topic }
    const room = { max: this.#roomRecords, bytesMax: this.#roomBytes }
    const wanted = { ...asker, ...room, member: body.member, waitMs, rawValues: this.hasRawValues }
    invariant(room.max > 0, 'a full batch asks for no more messages')
    this.#asked.add(node)
    try {
      const leased = yield* leaseAt(this.#context, node, wanted)
      this.#asked.delete(node)
      if (leased !== undefined) this.#add(leased)
    } catch (error) {
      if (this.#complete.hasFired) throw error
      // `collect` may not be waiting for this call any more, but it must end, so that its messages are given back.
      this.#complete.fire({ error })
    }
  }

  #add({ messages, isIsolated, leads }: Leased): void {
    this.#heard ||= leads || messages.length > 0
    if (this.#complete.hasFired) {
      giveBackAll(this.#context, messages)
      return
    }
    this.isIsolated = isIsolated
    if (isIsolated) {
      giveBackAll(this.#context, this.messages.splice(0))
      this.#roomBytes = recordsBytesMax
    }
    const extra = messages.filter((each) => {
      const bytes = byteLengthOf(each)
      const fits = this.#roomRecords > 0 && bytes <= this.#roomBytes && this.#fitsCaller(bytes)
      if (!fits) return true
      this.messages.push(each)
      this.#roomBytes -= bytes
      return false
    })
    giveBackAll(this.#context, extra)
    const isFull = isIsolated || extra.length > 0 || this.#roomRecords === 0
    if (isFull || (this.#isWaiting && messages.length > 0)) this.#complete.fire()
  }
}

export const receiveModule = handlerModule({ receive: handleReceive }, [
  leaseMethod,
  olderLeaseMethod,
])
