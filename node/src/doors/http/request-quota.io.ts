// Applies a user's quota to one request to the HTTP API. It knows at which step a route waits and which of its bytes
// count, and leaves the waiting itself to quota-gate.io.ts.

import { performance } from 'node:perf_hooks'
import { leasedValueDebtMsMax, meteredOperations } from '../../api/metered-operations.ts'
import type { Endpoint, RoutedRequest } from './endpoints.ts'
import { type Exchange, waitMsOf } from './exchange.io.ts'
import type { HttpIdentity } from './identity.ts'
import type { CountBytes, QuotaGate } from './quota-gate.io.ts'

export class RequestQuota {
  readonly #gate: QuotaGate
  readonly #exchange: Exchange
  readonly #endpoint: Endpoint
  readonly #startMs = performance.now()
  /** The time at which the request stops waiting, unless it is a longer poll. */
  readonly #untilMs: number
  /** It is set from the turn of a send of unknown size until its body has been read. */
  #countBody: CountBytes | undefined
  /** It is set from the turn of a read until its reply has been counted. */
  #countReply: CountBytes | undefined

  constructor(gate: QuotaGate, exchange: Exchange, endpoint: Endpoint, waitMs: number) {
    this.#gate = gate
    this.#exchange = exchange
    this.#endpoint = endpoint
    this.#untilMs = this.#startMs + waitMs
  }

  /** Waits for a connection and, if the request is a send, for the produce rate. `bytes` is the announced size of its body. */
  async beforeBody(identity: HttpIdentity, bytes: number | undefined): Promise<void> {
    const { caller, evict } = this.#exchange
    const { verb, method, stream } = this.#endpoint
    const metering = meteredOperations[verb]
    // A lease would expire while its acknowledgement waits for the long polls of its own worker.
    if (metering?.mayWait === false) {
      if (method === 'GET')
        this.#countReply = this.#gate.pass(caller, 'consume', leasedValueDebtMsMax)
      return
    }
    // The console's event stream must not block its other requests, and an admin must be able to raise its own limit.
    const isPrivileged =
      identity.cookie !== undefined || identity.authentication?.user.role === 'admin'
    const mayUseSpare = isPrivileged && stream !== true && verb !== 'receive'
    await this.#gate.connect(caller, { untilMs: this.#untilMs, mayUseSpare, evict })
    if (metering?.direction !== 'produce') return
    const count = await this.#gate.turn(caller, 'produce', this.#untilMs, bytes)
    if (bytes === undefined) this.#countBody = count
  }

  countBody(bytes: number): void {
    this.#countBody?.(bytes)
    this.#countBody = undefined
  }

  /** Waits for the consume rate if the request reads records. Returns the request, whose long poll is shorter by that time. */
  async beforeReading(request: RoutedRequest): Promise<RoutedRequest> {
    if (!this.#waitsToRead) return request
    const { caller } = this.#exchange
    const askedMs = waitMsOf(request)
    const untilMs = Math.max(this.#untilMs, this.#startMs + askedMs)
    this.#countReply = await this.#gate.turn(caller, 'consume', untilMs)
    const rate = this.#gate.rateOf(caller, 'consume')
    if (rate === Number.POSITIVE_INFINITY) return request
    const waitedMs = Math.floor(performance.now() - this.#startMs)
    // A batch of messages is worth at most a second, so that the user's other workers get their turns in time.
    if (request.verb === 'receive') return { ...request, pacing: { waitedMs, replyBytesMax: rate } }
    if (askedMs === 0) return request
    const waitMs = Math.max(0, askedMs - waitedMs)
    return { ...request, body: { ...(request.body as object), waitMs } }
  }

  /** Waits for the consume rate before an open stream reads again, for as long as that takes. */
  async beforeEvent(): Promise<void> {
    if (!this.#waitsToRead) return
    const { caller } = this.#exchange
    this.#countReply ??= await this.#gate.turn(caller, 'consume', Number.POSITIVE_INFINITY)
  }

  countReply(bytes: number): void {
    this.#countReply?.(bytes)
    this.#countReply = undefined
  }

  get #waitsToRead(): boolean {
    const metering = meteredOperations[this.#endpoint.verb]
    return metering?.direction === 'consume' && metering.mayWait
  }
}
