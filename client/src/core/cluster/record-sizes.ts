// Asks the cluster whether a topic accepts a record of more than 960 KiB. The client must know that before it sends the
// record, for three reasons. An older node closes the connection at a message of this size. A node checks only the size of
// a compressed batch, so it would store a record that the topic's groups cannot receive. And a store commits a record to
// its database before sending it, so a later refusal would come too late.
import { batchHeaderBytes, maxBatchBytes, QuorateError } from '@quorate/protocol'
import { maxLargeBatchBytes, sizeRefusal } from '@quorate/protocol/private'
import { type Calls, callApi } from './calls.ts'

/** Gets the size of the largest batch that a topic accepts, or the error with which the request has failed. */
type LimitListener = (limit: number | QuorateError) => void

export function isLargeRecord(sizeBytes: number): boolean {
  return batchHeaderBytes + sizeBytes > maxBatchBytes
}

/** Returns the error for a record that no topic accepts. */
export function impossibleSize(sizeBytes: number): QuorateError | undefined {
  return sizeRefusal(sizeBytes, maxLargeBatchBytes)
}

/** Returns the error for a record that does not fit into a batch of `bytesMax`, which is the limit of its topic. */
export function topicSizeRefusal(
  topic: string,
  sizeBytes: number,
  bytesMax: number,
): QuorateError | undefined {
  const refusal = sizeRefusal(sizeBytes, bytesMax)
  if (refusal === undefined) return undefined
  const detail = `${refusal.detail}; raise the option maxMessageBytes of topic ${topic} to send it`
  return new QuorateError(refusal.code, detail)
}

export class RecordSizes {
  readonly #calls: Calls
  /** The limits of the topics that allow large records, each with the monotonic time until which it is used. */
  readonly #known = new Map<string, { readonly bytesMax: number; readonly untilMs: number }>()

  constructor(calls: Calls) {
    this.#calls = calls
  }

  /** Returns the topic's limit if it has recently been found to allow a record of this size. */
  knownLimit(topic: string, sizeBytes: number): number | undefined {
    const known = this.#known.get(topic)
    if (known === undefined || known.untilMs <= this.#calls.environment.host.monotonicMs())
      return undefined
    return batchHeaderBytes + sizeBytes <= known.bytesMax ? known.bytesMax : undefined
  }

  /** Reads the topic's limit. If that is too low for a record of this size, it is certain to be current. */
  readLimit(topic: string, sizeBytes: number, timeoutMs: number, done: LimitListener): void {
    const { host, limits } = this.#calls.environment
    const body = { create: true, batchBytes: batchHeaderBytes + sizeBytes }
    callApi(this.#calls, { verb: 'route', topic, body }, timeoutMs, (error, route) => {
      const bytesMax = route?.maxMessageBytes
      if (typeof bytesMax === 'number')
        this.#known.set(topic, { bytesMax, untilMs: host.monotonicMs() + limits.routeAgeMs })
      else this.#known.delete(topic)
      done(error ?? this.#known.get(topic)?.bytesMax ?? maxBatchBytes)
    })
  }
}
