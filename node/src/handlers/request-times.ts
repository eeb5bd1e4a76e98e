// Measures how long this node takes to answer the requests of its clients, by verb. dispatch.ts passes every request
// through here, so all doors are measured in the same way.

import type { Clock } from '@quorate/actors'
import type { Verb } from '@quorate/protocol'
import type { PlainSettle } from '@quorate/protocol/private'
import type { ApiCall } from '../api/request.ts'
import { Histogram } from '../observe/histogram.ts'

/** The verbs that may wait for something to happen. A long duration then means that there was nothing to return. */
export const longPolls: ReadonlySet<Verb> = new Set<Verb>([
  'changes',
  'checks',
  'fetch',
  'kafka-fetch',
  'kafka-join-group',
  'kafka-sync-group',
  'next',
  'read',
  'receive',
  'take',
])

export class RequestTimes {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #byVerb = new Map<Verb, Histogram>()

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** The durations in seconds, for each verb that has been answered at least once. */
  get byVerb(): ReadonlyMap<Verb, Histogram> {
    return this.#byVerb
  }

  /**
   * Returns the call with replies that record its duration. A request from another node is not measured, because the
   * node that holds the client's connection already counts it.
   */
  timed<Each extends Verb>(call: ApiCall<Each>): ApiCall<Each> {
    if (call.caller.isTrustedPeer) return call
    const sinceMs = this.#clock.monotonicMs()
    let isAnswered = false
    return {
      ...call,
      respond: (reply) => {
        if (!isAnswered) this.#record(call, sinceMs)
        isAnswered = true
        call.respond(reply)
      },
      fail: (error) => {
        if (!isAnswered) this.#record(call, sinceMs)
        isAnswered = true
        call.fail(error)
      },
    }
  }

  /** A request that settles several leases counts as one `ack` for each of them, so that batching does not change the series. */
  #record({ verb: called, body }: Pick<ApiCall<Verb>, 'verb' | 'body'>, sinceMs: number): void {
    const isBatch = called === 'http-settle'
    const verb = isBatch ? 'ack' : called
    const count = isBatch ? (body as PlainSettle).leases.length : 1
    let histogram = this.#byVerb.get(verb)
    if (histogram === undefined) {
      histogram = new Histogram()
      this.#byVerb.set(verb, histogram)
    }
    histogram.observe((this.#clock.monotonicMs() - sinceMs) / 1000, count)
  }
}
