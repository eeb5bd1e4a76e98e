// Serves Fetch, which returns stored record batches from several partitions that this node leads. If none of them has
// anything to return, it waits until one has, or until this node stops leading one of them. If they have less than
// the request's `min_bytes`, it waits for the rest (fetch-minimum.ts).

import { batchHeaderBytes, type Chunks, emptyChunks } from '@quorate/protocol'
import { onTopic } from '@quorate/protocol/private'
import { type Caller, ConnectedCaller } from '../../api/caller.ts'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest } from '../../doors/kafka/wire/messages.ts'
import { limits } from '../../limits/limits.ts'
import type { LogBrowser } from '../../partition/reading/log-browser.ts'
import { all, type Task, waitFor } from '../../scheduling/task.ts'
import type { StoredBatch } from '../../storage/log/compound-entry.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import { isAllowed } from '../common/authorize.ts'
import type { Needs } from '../common/context.ts'
import { AvailableBytes } from './fetch-minimum.ts'
import { attempt, type KafkaCall } from './operations.ts'
import {
  confirmedEnd,
  inOrder,
  type KafkaPartition,
  type LocalPartition,
  locate,
  openLog,
  type PartitionsContext,
  readBatches,
} from './partitions.ts'
import type { KafkaAdapters } from './session.ts'

type Context = PartitionsContext & Needs<'fetchStarts' | 'host'>
type Request = KafkaCall<KafkaRequest<'Fetch'> & { readonly partitions: readonly KafkaFetch[] }>

interface KafkaFetch extends KafkaPartition {
  readonly offset: number
  readonly maxBytes: number
}

interface KafkaFetched {
  readonly errorCode: number
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly records: Chunks
}

/** A partition that can be read from `offset`, which lies in no gap. */
interface Source extends LocalPartition {
  readonly log: LogBrowser
  readonly offset: number
  readonly maxBytes: number
}

interface SourceRead {
  readonly source: Source
  readonly batches: readonly StoredBatch[]
  /** The size of the buffers into which the batches were read from the disk. */
  readonly readBytes: number
}

/** The space that is left in a response. `isEmpty` is true until the response has a batch. */
interface Room {
  bytes: number
  isEmpty: boolean
}

/**
 * The maximum number of partitions that one request reads at a time. The byte limits alone do not bound its memory,
 * because each read loads at least one whole batch.
 */
const concurrentReadsMax = 4

/** The code of an overloaded partition. Consumers do not expect it, so such a partition is reported as empty. */
const overloaded = kafkaErrors.NOT_ENOUGH_REPLICAS

function* handleFetch(context: Context, request: Request): Task<KafkaFetched[]> {
  const { maxWaitMs, minBytes } = request.body
  const waitMs = minBytes > 0 ? Math.min(maxWaitMs, limits.fetchWaitMsMax) : 0
  const untilMs = context.host.monotonicMs() + waitMs
  let sources = yield* openAll(context, request)
  if (waitMs > 0 && sources.length > 0 && !sources.some(hasAnswer)) {
    yield* untilChange(request.caller, sources, waitMs)
    sources = yield* openAll(context, request)
  }
  // Any batch is larger than its header, so the usual minimum of 1 byte needs no counting.
  if (minBytes <= batchHeaderBytes || sources.length === 0 || context.host.monotonicMs() >= untilMs)
    return yield* readAll(context, request, sources)
  const readable = sources.filter((source) => typeof source !== 'number')
  const available = new AvailableBytes(
    request.caller,
    readable,
    Math.min(minBytes, responseBytesMax(request)),
  )
  try {
    const results = yield* readIfEnough(context, request, sources, available)
    if (results !== undefined) return results
    yield* available.wait(Math.max(0, untilMs - context.host.monotonicMs()))
  } finally {
    available.stop()
  }
  return yield* readAll(context, request, yield* openAll(context, request))
}

/** Returns the response if it is large enough or has an error. Otherwise it discards what it has read. */
function* readIfEnough(
  context: Context,
  request: Request,
  sources: readonly (Source | number)[],
  available: AvailableBytes,
): Task<KafkaFetched[] | undefined> {
  const results = yield* readAll(context, request, sources)
  for (const [index, { errorCode, records }] of results.entries()) {
    if (errorCode !== kafkaErrors.NONE) return results
    const source = sources[index]
    if (typeof source === 'object') available.noteRead(source, records)
  }
  return available.isEnough ? results : undefined
}

function responseBytesMax({ body: { maxBytes }, exchange }: Request): number {
  return Math.min(maxBytes, exchange.fetchBytesMax ?? maxBytes, limits.kafkaFetchBytesMax)
}

function* readAll(
  context: Context,
  request: Request,
  sources: readonly (Source | number)[],
): Task<KafkaFetched[]> {
  const { session } = request.exchange
  const room = { bytes: responseBytesMax(request), isEmpty: true }
  const first = firstTurn(session.nextFetched, sources)
  const inTurn = rotated(sources, first)
  const results: KafkaFetched[] = []
  while (results.length < inTurn.length) {
    const next = nextSources(inTurn, results.length, room)
    for (const outcome of yield* all(next.map((source) => read(request, source, room)))) {
      if (typeof outcome === 'number') results.push(failed(outcome))
      else {
        const fetched = takeFitting(outcome, room)
        // The rights that a dead-letter queue needs depend on its records, which may have arrived during this request.
        const need = onTopic('consume', outcome.source.topic.name)
        const mayRead = isAllowed(context, request.caller, need)
        results.push(mayRead ? fetched : { ...fetched, records: emptyChunks })
      }
    }
  }
  const leftOut = inTurn.find(
    (source, index): source is Source =>
      typeof source !== 'number' && hasAnswer(source) && isEmpty(results[index]!),
  )
  session.nextFetched = leftOut && { topicId: leftOut.topic.id, partition: leftOut.partition }
  return rotated(results, results.length - first)
}

function isEmpty({ errorCode, records }: KafkaFetched): boolean {
  return errorCode === kafkaErrors.NONE && records.byteLength === 0
}

/** Returns the index of the source that is read first. */
function firstTurn(next: ShardId | undefined, sources: readonly (Source | number)[]): number {
  if (next === undefined) return 0
  const isNext = (source: Source | number): boolean =>
    typeof source !== 'number' &&
    source.topic.id === next.topicId &&
    source.partition === next.partition
  return Math.max(0, sources.findIndex(isNext))
}

function rotated<Item>(items: readonly Item[], first: number): Item[] {
  return [...items.slice(first), ...items.slice(0, first)]
}

function* openAll(context: Context, request: Request): Task<(Source | number)[]> {
  const { clientId } = request.exchange
  const { partitions } = request.body
  const located = yield* context.shares.paced(
    request.caller,
    locate(context, request, 'consume', partitions),
  )
  const sources = yield* all(located.map((local, index) => open(local, partitions[index]!)))
  const nowMs = context.host.monotonicMs()
  for (const source of sources) {
    if (typeof source === 'number') continue
    const shard = { topicId: source.topic.id, partition: source.partition }
    context.fetchStarts.note(request.caller, clientId, shard, source.offset, nowMs)
  }
  return sources
}

function* open(local: LocalPartition | number, asked: KafkaFetch): Task<Source | number> {
  if (typeof local === 'number') return local
  const log = yield* openLog(local)
  if (typeof log === 'number') return log
  // A consumer inside a restore's gap has read all records that survived. An error would make it reset its position,
  // and so skip or repeat others.
  const offset = log.gaps.after(asked.offset)
  if (offset < log.startOffset) return kafkaErrors.OFFSET_OUT_OF_RANGE
  if (offset > log.endOffset) {
    // This node may have been deposed without knowing it, and the consumer may have read further at its successor.
    const end = yield* confirmedEnd(local)
    if (end === undefined) return kafkaErrors.NOT_LEADER_OR_FOLLOWER
    if (offset > end) return kafkaErrors.OFFSET_OUT_OF_RANGE
  }
  return {
    topic: local.topic,
    partition: local.partition,
    replica: local.replica,
    log,
    offset,
    maxBytes: asked.maxBytes,
  }
}

function hasAnswer(source: Source | number): boolean {
  return typeof source === 'number' ? source !== overloaded : source.offset < source.log.endOffset
}

/** Starts a long poll at every partition, and returns when the first one ends. */
function* untilChange(client: Caller, sources: readonly (Source | number)[], waitMs: number): Task {
  // A partition cancels a long poll when its caller closes, so these polls have a caller of their own.
  const caller = new ConnectedCaller(client.door, client.connection, client.peer)
  const stopWatching = client.whenClosed(() => caller.close())
  yield* waitFor<unknown>((respond, { host }) => {
    let isWaiting = false
    for (const source of sources) {
      if (typeof source === 'number') continue
      const { topic, partition, offset, replica } = source
      const request = { topicId: topic.id, partition, offset, maxBytes: 1, waitMs }
      if (replica.send({ type: 'fetch', request, caller, respond })) isWaiting = true
    }
    if (!isWaiting) host.after(waitMs, () => respond(undefined))
  })
  stopWatching()
  caller.close()
}

/**
 * Returns the sources to read concurrently, starting at the index `from`: at least one, and as many as can fill their
 * limits within `room`. The node can then verify one partition's batches while the disk reads those of the next.
 */
function nextSources(
  sources: readonly (Source | number)[],
  from: number,
  room: Room,
): (Source | number)[] {
  let wantedBytes = 0
  return sources.slice(from, from + concurrentReadsMax).filter((source, index) => {
    if (typeof source !== 'number') wantedBytes += Math.max(0, source.maxBytes)
    return index === 0 || wantedBytes <= room.bytes
  })
}

/** Reads about as much of a partition as fits into the response, or returns an error code. */
function* read(request: Request, source: Source | number, room: Room): Task<SourceRead | number> {
  if (typeof source === 'number') return source
  const { log, offset, maxBytes } = source
  const bytesMax = Math.min(maxBytes, room.bytes)
  const isWanted = offset < log.endOffset && (bytesMax > 0 || room.isEmpty)
  let readBytes = 0
  const allocate = (byteLength: number): Uint8Array => {
    readBytes += byteLength
    return request.exchange.fetchBuffers.allocate(byteLength)
  }
  const batches = isWanted ? yield* readBatches(log, offset, bytesMax, allocate) : []
  return typeof batches === 'number' ? batches : { source, batches, readBytes }
}

/**
 * Returns the batches that fit into the response, and subtracts their size from `room`. The first batch of a response is
 * returned whatever its size, so that a consumer always makes progress.
 */
function takeFitting({ source, batches, readBytes }: SourceRead, room: Room): KafkaFetched {
  const { log, maxBytes } = source
  const bytesMax = Math.min(maxBytes, room.bytes)
  const pieces: Uint8Array[] = []
  let byteLength = 0
  for (const { payload } of batches) {
    if (!room.isEmpty && byteLength + payload.byteLength > bytesMax) break
    for (const piece of payload.pieces) pieces.push(piece)
    byteLength += payload.byteLength
    room.isEmpty = false
  }
  // A batch that did not fit counts too, which bounds what one request reads from the disk.
  room.bytes -= byteLength || (batches[0]?.payload.byteLength ?? 0)
  // If a gap ends the log, its start is reported. Consumers that read to the end could never reach the gap's end.
  const highWatermark = log.gaps.before(log.endOffset)
  const logStartOffset = Math.min(log.startOffset, highWatermark)
  // Copy the batches if they fill less than half of the read buffers. An unsent response would otherwise keep those
  // buffers in memory, while only its own size counts towards the node's limit.
  const isCopied = byteLength > 0 && readBytes > 2 * byteLength
  return {
    errorCode: kafkaErrors.NONE,
    highWatermark,
    logStartOffset,
    records: {
      pieces: isCopied ? pieces.map((piece) => new Uint8Array(piece)) : pieces,
      byteLength,
    },
  }
}

function failed(code: number): KafkaFetched {
  const errorCode = code === overloaded ? kafkaErrors.NONE : code
  return { errorCode, highWatermark: -1, logStartOffset: -1, records: emptyChunks }
}

export const fetchAdapters = {
  /**
   * Reads batches. The node creates no fetch sessions, so every request lists all its partitions. Both isolation levels
   * return the same records, because the records of a transaction get their offsets only when it commits.
   */
  *Fetch(exchange, request) {
    if (request.sessionId !== 0 && request.sessionEpoch > 0)
      return { errorCode: kafkaErrors.FETCH_SESSION_ID_NOT_FOUND, responses: [] }
    const partitions = request.topics.flatMap((asked) => {
      const topic = exchange.version >= 13 ? { uuid: asked.topicId } : { name: asked.topic }
      return asked.partitions.map(({ partition, fetchOffset, partitionMaxBytes }) => ({
        topic,
        partition,
        offset: fetchOffset,
        maxBytes: partitionMaxBytes,
      }))
    })
    const body = { ...request, partitions }
    const outcome = yield* attempt(exchange, 'kafka-fetch', { body }, handleFetch)
    const next = inOrder(outcome, { highWatermark: -1, logStartOffset: -1, records: emptyChunks })
    const abortedTransactions = request.isolationLevel === 0 ? null : []
    const responses = request.topics.map(({ topic, topicId, partitions: asked }) => ({
      topic,
      topicId,
      partitions: asked.map(({ partition }) => {
        const result = next()
        return {
          partitionIndex: partition,
          lastStableOffset: result.highWatermark,
          abortedTransactions,
          ...result,
        }
      }),
    }))
    return { responses }
  },
} satisfies Partial<KafkaAdapters>
