// `delete` replies when the topic is gone. A topic that has coordinated transactions must be closed first.
// `TopicClosing` asks each partition to close, until the partition confirms that all participants of its committed
// transactions have made their records readable. It then deletes the topic. Neither step is ever undone, so any
// node may drive them, and several may do so at once.
//
// If closing takes too long, the error says what the topic is waiting for. With `force`, the topic is deleted
// anyway at that point.

import { QuorateError, type TransactResult } from '@quorate/protocol'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import type { DeleteTopicRequest } from '../../metadata/metadata-request.ts'
import type { TopicMetadata } from '../../metadata/state.ts'
import { required } from '../../observe/invariants.ts'
import { type Deadline, deadlineIn, sleep, type Task } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import {
  adminDeadline,
  applyChange,
  isDeleted,
  propose,
  trySynchronize,
  withRequestId,
} from '../common/metadata.ts'
import { reportRisk } from '../common/risk.ts'
import { missingTopic } from '../common/topic-lookup.ts'

type Context = Needs<'host' | 'cluster' | 'metadata' | 'metadataLog' | 'held'>

const pollMs = 100

function* handleDelete(
  context: Context & Needs<'log'>,
  request: ApiRequest<'delete'>,
): ReplyTask<'delete'> {
  const { topic: name, body } = request
  const { topicId, warning } = yield* deleteAndWait(context, { name }, body.force === true)
  const risk = reportRisk(context, request, warning)
  return { topic: name, topicId: context.cluster.topicIds.toClient(topicId), ...risk }
}

/** Deletes a topic, and waits until it is gone. Returns its id, and a warning if `force` has cut its closing short. */
export function* deleteAndWait(
  context: Context,
  topic: Pick<DeleteTopicRequest, 'name' | 'topicId'>,
  force = false,
): Task<{ topicId: number; warning: string | undefined }> {
  const deadline = yield* adminDeadline()
  const reply = yield* applyChange(context, { kind: 'delete-topic', ...topic }, (error) =>
    error.code === 'QUORATE_UNKNOWN_TOPIC' ? missingTopic(topic.name) : error,
  )
  const topicId = required(reply.topicId, 'a deletion reports the id of its topic')
  const warning = reply.closing
    ? yield* awaitDeletion(context, topicId, deadline, force)
    : undefined
  return { topicId, warning }
}

/**
 * Waits until a closing topic is deleted. If that takes too long, it throws an error with the reason. With `force`, it
 * deletes the topic instead, and returns a warning if a partition had not closed.
 */
function* awaitDeletion(
  context: Context,
  topicId: number,
  deadline: Deadline,
  force: boolean,
): Task<string | undefined> {
  // At most half of the remaining time is spent waiting, so that a forced deletion still has time.
  const wait = yield* deadlineIn(Math.min(deadline.leftMs() / 2, limits.closingWaitMs))
  let closing: TopicClosing | undefined
  for (;;) {
    if (isDeleted(context, topicId)) return undefined
    const topic = context.metadata().topicById(topicId)
    closing ??= topic && new TopicClosing(context, topic)
    if (wait.leftMs() === 0) break
    closing?.tick()
    yield* sleep(pollMs)
  }
  if (closing === undefined) throw new QuorateError('QUORATE_TIMEOUT', 'metadata')
  const deletion = closing.deletion()
  if (!force) {
    const detail = `${deletion.name} is closing and will be deleted automatically; it is waiting for ${closing.waitsFor()}`
    throw new QuorateError('QUORATE_TIMEOUT', detail)
  }
  const warning = closing.isOpen
    ? `${deletion.name} was deleted while it was waiting for ${closing.waitsFor()}. Its committed transactions may be incomplete, because other topics drop the records that they still hold for them`
    : undefined
  const outcome = yield* propose(context, deletion, deadline.atMs)
  const error = 'error' in outcome ? outcome.error : outcome.value.reply.error
  if (error !== undefined && error.code !== 'QUORATE_UNKNOWN_TOPIC') {
    throw new QuorateError(error.code, error.detail, { outcome: 'unknown' })
  }
  yield* trySynchronize(context, deadline.atMs)
  return warning
}

/** The maximum number of partitions with a close request in flight. */
const askedMax = 32
/** The maximum number of partitions that an error message lists. */
const namedMax = 5

class TopicClosing {
  readonly #context: Context
  readonly #topic: TopicMetadata
  /** The partitions that have not closed yet, each with its last answer. */
  readonly #open: Map<number, TransactResult | undefined>
  /** The partitions that are still to be asked in this round, in reverse order. */
  #unasked: number[] = []
  readonly #asked = new Set<number>()
  #deleting = false

  constructor(context: Context, topic: TopicMetadata) {
    this.#context = context
    this.#topic = topic
    this.#open = new Map(topic.partitions.map(({ partition }) => [partition, undefined]))
  }

  /**
   * Asks the remaining partitions to close, and deletes the topic once all have. Call it periodically until the
   * topic is gone.
   */
  tick(): void {
    if (this.#unasked.length === 0) {
      this.#unasked = [...this.#open.keys()].filter((each) => !this.#asked.has(each)).reverse()
    }
    this.#advance()
  }

  /** True until every partition has closed. */
  get isOpen(): boolean {
    return this.#open.size > 0
  }

  /** Describes what the topic's deletion is waiting for. The text is used in an error message. */
  waitsFor(): string {
    const open = [...this.#open]
    if (open.length === 0) {
      return this.#hasRoom()
        ? 'the metadata log'
        : 'nodes to remove the files of other deleted topics'
    }
    const named = open.slice(0, namedMax).map(([partition, answer]) => {
      return `partition ${partition} (${reasonOf(answer)})`
    })
    const more = open.length > namedMax ? ` and ${open.length - namedMax} more` : ''
    return `${named.join(', ')}${more}`
  }

  /**
   * Returns the deletion command. It names the topic's id, so a late duplicate cannot delete a new topic of that name.
   */
  deletion(): Omit<DeleteTopicRequest, 'requestId'> {
    const { name, id: topicId } = this.#topic
    return { kind: 'delete-topic', name, topicId, atOnce: true }
  }

  #advance(): void {
    const context = this.#context
    if (!context.metadata().state.closingTopics.has(this.#topic.id)) return
    while (this.#asked.size < askedMax && this.#unasked.length > 0) this.#ask(this.#unasked.pop()!)
    if (this.#open.size > 0 || this.#deleting || !this.#hasRoom()) return
    this.#deleting = true
    context.metadataLog.propose(
      withRequestId(context, this.deletion()),
      context.host.monotonicMs() + limits.adminTimeoutMs,
      () => {
        this.#deleting = false
      },
    )
  }

  #ask(partition: number): void {
    const context = this.#context
    const shard = { topicId: this.#topic.id, partition }
    this.#asked.add(partition)
    context.held.others.transact(shard, [{ kind: 'close' }], ([answer]) => {
      // Handle the answer in a later event-loop turn. It may arrive synchronously, and the calls for a thousand
      // partitions would then nest on the stack.
      context.host.after(0, () => {
        this.#asked.delete(partition)
        if (answer === 'committed') this.#open.delete(partition)
        else this.#open.set(partition, answer)
        this.#advance()
      })
    })
  }

  /**
   * Returns true if the metadata has room for another tombstone, which marks a deleted topic until its files are
   * gone. Without room, proposing the deletion would only add a refused entry to the metadata log.
   */
  #hasRoom(): boolean {
    return this.#context.metadata().state.tombstones.size < limits.tombstonesMax
  }
}

function reasonOf(answer: TransactResult | undefined): string {
  if (answer === undefined) return 'no answer'
  if (typeof answer === 'object') return answer.error
  return 'another partition has not released what it committed'
}

/**
 * Finishes the deletion of closing topics, even if the client that asked for it has gone. This runs on the node of the
 * metadata leader. Topics close concurrently, because one topic may be waiting for a partition of another topic.
 */
export class ClosingTopics {
  readonly #context: Context
  /** The topics that this node is closing, by id. The map is empty while another node leads the metadata log. */
  readonly #closings = new Map<number, TopicClosing>()

  constructor(context: Context) {
    this.#context = context
  }

  tick(): void {
    const context = this.#context
    const { closingTopics, topics } = context.metadata().state
    const leads = context.cluster.metadataLeader().node === context.cluster.self
    for (const topicId of this.#closings.keys()) {
      if (!leads || !closingTopics.has(topicId)) this.#closings.delete(topicId)
    }
    if (!leads) return
    for (const topicId of closingTopics) {
      const closing = this.#closings.get(topicId) ?? new TopicClosing(context, topics.get(topicId)!)
      this.#closings.set(topicId, closing)
      closing.tick()
    }
  }
}

export const deleteModule = handlerModule({ delete: handleDelete })
