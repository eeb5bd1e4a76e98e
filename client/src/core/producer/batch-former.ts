// Forms and encodes the next batch of a lane (the send queue for one partition). A batch needs a producer id
// and sequence numbers. Records with a delay, an idempotency key or a time to live also need cluster time,
// which older nodes do not report. While a batch waits for the producer id or cluster time, the lane's later
// records wait too, so order is kept.
import { type Compression, QuorateError, type RecordInput } from '@quorate/protocol'
import { timersLevel } from '@quorate/protocol/private'
import type { CoreEnvironment } from '../base/environment.ts'
import { encodeToFit } from '../base/outgoing-record.ts'
import type { ClockGate } from '../cluster/cluster-clock.ts'
import {
  type Batch,
  type Entry,
  type Gathering,
  type Moment,
  newGathering,
  timed,
} from './batch.ts'
import { bundleBytes, needsBundle } from './bundle.ts'
import type { ProducerIdentity } from './identity.ts'
import type { Lane, Numbering } from './lane.ts'

export interface FormerListener {
  /** Called when the lane (the send queue for one partition) may be able to send again. */
  wake(lane: Lane): void
  /** A batch was formed from the lane's records. */
  formed(lane: Lane): void
  settled(
    entries: readonly Entry[],
    error: QuorateError | undefined,
    partition: number,
    offset: number,
  ): void
}

export interface FormerParts {
  readonly environment: CoreEnvironment
  readonly identity: ProducerIdentity
  readonly clock: ClockGate
  readonly compression: Compression
  readonly listener: FormerListener
}

const hasTerms = ({ record }: Entry): boolean => record.terms !== undefined
const isNamed = ({ record }: Entry): boolean => record.terms?.timer !== undefined
const expires = ({ record }: Entry): boolean => record.terms?.ttlMs !== undefined

/**
 * Forms the lane's next batch. Returns undefined if the lane must first wait for a producer id, cluster time
 * or a new epoch; the lane is woken when the wait ends. Returns `'nothing'` if records were rejected with an
 * error, so that no batch was formed.
 */
export function formNext(
  parts: FormerParts,
  lane: Lane,
  nowMs: number,
): Batch | 'nothing' | undefined {
  const { environment, identity, clock, listener } = parts
  if (lane.numbering === undefined) {
    const producerId = identity.get()
    lane.lastError = identity.lastError
    if (producerId === undefined) return undefined
    lane.numbering = { producerId, epoch: 0, nextSequence: 0 }
  }
  const { entries } = lane.queue[0] ?? lane.open!
  if (entries[0]!.batchBytesMax === undefined) {
    lane.lastError = new Error('no node has reported whether the topic allows large records')
    return undefined
  }
  let moment: Moment | undefined
  if (entries.some(hasTerms)) {
    const clusterMs = entries.some(expires) ? clock.nowMs() : clock.roughMs()
    if (clusterMs instanceof QuorateError) return refuse(listener, lane, hasTerms, clusterMs)
    if (clusterMs === undefined) {
      lane.lastError = new Error('no node has reported the cluster time')
      return undefined
    }
    const hasLevel = !entries.some(isNamed) || clock.hasLevel(timersLevel)
    if (hasLevel instanceof QuorateError) return refuse(listener, lane, isNamed, hasLevel)
    if (hasLevel === undefined) {
      lane.lastError = new Error('no node has confirmed that the cluster supports timers')
      return undefined
    }
    moment = { monotonicMs: nowMs, clusterMs }
    if (lane.inFlight.length === 0) lane.lastError = undefined
  }
  const gathering = lane.takeNext()!
  const hasRested = lane.endsRest(environment.host.wallMs())
  if (hasRested || lane.needsEpochFor(entries.length, environment.limits.lastSequence)) {
    lane.queue.unshift(gathering)
    // The lane needs a new epoch, which restarts the sequence at 0. It can begin only once nothing is in
    // flight.
    lane.renumbering = lane.inFlight.length === 0
    if (lane.renumbering) listener.wake(lane)
    return undefined
  }
  listener.formed(lane)
  return encode(parts, lane, gathering, moment)
}

/** Fails those records of the lane's next batch that the cluster does not support, and requeues the others. */
function refuse(
  listener: FormerListener,
  lane: Lane,
  isRefused: (entry: Entry) => boolean,
  error: QuorateError,
): 'nothing' {
  const { entries, sinceMs } = lane.takeNext()!
  const others = entries.filter((entry) => !isRefused(entry))
  if (others.length > 0) lane.queue.unshift(newGathering(sinceMs, others))
  listener.settled(entries.filter(isRefused), error, lane.partition, -1)
  return 'nothing'
}

function encode(
  { compression, listener }: FormerParts,
  lane: Lane,
  gathering: Gathering,
  moment: Moment | undefined,
): Batch | 'nothing' {
  const numbering = lane.numbering!
  try {
    const batch = formBatch(lane, numbering, gathering, compression, moment)
    numbering.nextSequence += gathering.entries.length
    lane.inFlight.push(batch)
    return batch
  } catch (error) {
    const outcome = 'not-applied' as const
    const refused =
      error instanceof QuorateError
        ? error
        : new QuorateError('QUORATE_INTERNAL', String(error), { cause: error, outcome })
    listener.settled(gathering.entries, refused, lane.partition, -1)
    return 'nothing'
  }
}

/**
 * Encodes gathered records with the lane's producer id, epoch and sequence. The same bytes are used for all
 * attempts. `moment` is required if any record has a delay, an idempotency key or a time to live. Throws a
 * QuorateError if the batch would be invalid.
 */
function formBatch(
  lane: Lane,
  numbering: Numbering,
  gathering: Gathering,
  compression: Compression,
  moment: Moment | undefined,
): Batch {
  const { entries } = gathering
  const fields = {
    producerId: numbering.producerId,
    producerEpoch: numbering.epoch,
    baseSequence: numbering.nextSequence,
    compression,
  }
  const records = (): RecordInput[] =>
    entries.map((entry) => (moment ? timed(entry, moment) : entry).record)
  const isBundle = moment !== undefined && entries.some(needsBundle)
  const bytes = isBundle
    ? bundleBytes(entries, fields, moment)
    : encodeToFit(records(), fields, entries[0]!.batchBytesMax!)
  for (const entry of entries) entry.state = 'sent'
  return {
    topicId: lane.topicId,
    partition: lane.partition,
    entries,
    bytes,
    bundledMs: isBundle ? moment.clusterMs : undefined,
    deadlineMs: entries[0]!.deadlineMs,
    firstSentMs: Number.POSITIVE_INFINITY,
    attempts: 0,
    last: undefined,
    uncertain: false,
    needsSend: true,
    settled: false,
  }
}
