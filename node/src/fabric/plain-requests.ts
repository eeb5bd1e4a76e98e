// Serves the requests that standard NATS clients send over a fabric. They take the same path as the requests of one
// client of the NATS door, with its limits, rights and metrics. This file adds what differs on a fabric: the prefix of
// the subjects, the shorter list of verbs, and the limits of the NATS server. plain-door.ts decides when to serve them.
import {
  apiPrefix,
  chunksOf,
  errorOfBody,
  headerNames,
  joinChunks,
  type NatsMessage,
  nextHeaders,
  parseApiSubject,
  QuorateError,
  type Verb,
} from '@quorate/protocol'
import type { Bus, BusMessage, FabricSubjects } from '@quorate/protocol/private'
import type { ConnectedCaller } from '../api/caller.ts'
import { ClientRequests } from '../doors/nats/client-requests.ts'
import type { DoorContext } from '../doors/nats/door-context.ts'
import { PacedReads } from '../doors/nats/paced-reads.ts'
import { overProduceRate, PacedSends } from '../doors/nats/paced-sends.ts'
import { withBase64Headers } from '../doors/nats/plain-codec.ts'
import {
  errorReply,
  jsonBody,
  jsonReply,
  type ReadonlyHeaders,
  replyMessage,
  type WireHandler,
  type WireReply,
} from '../doors/nats/wire.ts'

/** What plain requests share with the connections of the NATS door. */
export type PlainContext = Pick<
  DoorContext,
  | 'after'
  | 'api'
  | 'counts'
  | 'guard'
  | 'limits'
  | 'log'
  | 'logins'
  | 'monotonicMs'
  | 'quotas'
  | 'requestsInWork'
  | 'shares'
  | 'strangerLog'
  | 'waitingRoom'
>

/** The fields of a message in the reply to `receive` that this file uses. */
interface Received {
  readonly id: string
  readonly ack: string
}

/** The subjects of a request. */
interface Addressed {
  readonly subject: string
  readonly reply?: string | undefined
}

const servedVerbs: readonly Verb[] = [
  'send',
  'cancel',
  'delayed',
  'receive',
  'produce',
  'next',
  'ack',
  'offsets',
  'describe',
  'list',
]
/** A NATS server disconnects a client that sends a line of more than 4,096 bytes, and a reply's line has two subjects. */
const replySubjectBytesMax = 1024
/** NATS servers describe a caller from another account in this header, but a client can set it too. */
const requestInfo = /^nats-request-info$/i
/** Matches the headers that NATS servers act on. For example, they do not deliver a message with `Nats-Trace-Only`. */
const serverHeaders = /^nats-(?:trace-|request-info$)/i
const overloadedError = new QuorateError(
  'QUORATE_OVERLOADED',
  'this node has too many unanswered requests from the fabric',
)
/** The reply to a request that exceeds the limit. It is encoded only once, so that refusing a flood stays cheap. */
const overloaded = errorReply(overloadedError)
const overRate = errorReply(overProduceRate())

export class PlainRequests {
  /** Every request's subject begins with this, in place of `$Q.1.`. */
  readonly prefix: string
  readonly #bus: Bus
  readonly #context: PlainContext
  readonly #caller: ConnectedCaller
  readonly #requests: ClientRequests
  readonly sends: PacedSends
  /** The number and size of the requests that wait for the user's share of the node's time. */
  readonly #waiting = { count: 0, bytes: 0 }

  constructor(bus: Bus, subjects: FabricSubjects, context: PlainContext, caller: ConnectedCaller) {
    this.prefix = subjects.prefix + apiPrefix.slice(apiPrefix.indexOf('.'))
    this.#bus = bus
    this.#context = context
    this.#caller = caller
    const api: WireHandler = (request) =>
      context.api({ ...request, headers: withoutRequestInfo(request.headers) })
    const reads = new PacedReads(context, caller, () => {})
    this.#requests = new ClientRequests({ ...context, api }, caller, reads, () => {})
    this.sends = new PacedSends(context, caller, {
      serve: (request) => this.#attempt(request, () => this.#serve(request)),
      refuse: (request, error) =>
        this.#attempt(request, () => this.#answer(request, errorReply(error))),
      isBlocked: () => false,
      madeRoom: () => {},
      attempt: (run) => context.shares.measure(run),
    })
  }

  /** The number of requests that have not been answered yet. */
  get inWork(): number {
    return this.#requests.inWork + this.#waiting.count + this.sends.size
  }

  /** Serves or refuses one request. It never throws, because that would stop the NATS client from reading. */
  receive(message: BusMessage): void {
    const { counts, limits, shares } = this.#context
    const waiting = this.#waiting
    if (
      waiting.count >= limits.requestsPerClientMax ||
      waiting.bytes >= limits.requestBytesPerClientMax
    ) {
      counts.requestsOverloaded += 1
      const { reply } = message
      const mayAnswer = reply !== undefined && replySubjectProblem(reply) === undefined
      if (mayAnswer) this.#attempt(message, () => this.#answer(message, overloaded))
      else if (!message.isNoResponders) this.#logFailure(message, overloadedError.message)
      return
    }
    const sizeBytes = message.payload.byteLength + (message.headers()?.byteLength ?? 0)
    waiting.count += 1
    waiting.bytes += sizeBytes
    shares.run(this.#caller, () => {
      waiting.count -= 1
      waiting.bytes -= sizeBytes
      this.#attempt(message, () => this.#receive(message))
    })
  }

  #attempt({ subject }: Addressed, run: () => void): void {
    try {
      run()
    } catch (error) {
      this.#context.log.error('door.handler-failed', { subject, error })
    }
  }

  #receive(message: BusMessage): void {
    const { reply, payload } = message
    // A server may report to an ack subject that nobody has received the record. The empty body would mean `+ACK`.
    if (message.isNoResponders) return
    const problem = reply === undefined ? undefined : replySubjectProblem(reply)
    if (problem !== undefined) {
      this.#logFailure(message, problem)
      return
    }
    const subject = apiPrefix + message.subject.slice(this.prefix.length)
    const { verb } = (message.subject.startsWith(this.prefix) && parseApiSubject(subject)) || {}
    const headers = message.headers()
    const refusal =
      verbRefusal(message.subject, verb) ??
      this.#sizeRefusal(payload.byteLength + (headers?.byteLength ?? 0))
    if (refusal !== undefined) {
      this.#answer(message, errorReply(refusal))
      return
    }
    const request: NatsMessage = {
      subject,
      ...(reply !== undefined && { reply }),
      ...(headers && { headers }),
      payload: chunksOf(payload),
    }
    if (this.sends.admits(request)) this.#serve(request)
    else if (!this.sends.isFull) this.sends.add(request)
    else {
      this.#context.counts.requestsOverloaded += 1
      this.#answer(message, overRate)
    }
  }

  #serve(message: NatsMessage): void {
    const { subject, reply, headers, payload } = message
    const verb = parseApiSubject(subject)?.verb
    const isStillAllowed = this.#watchRights()
    const respond = (answer: WireReply): void => {
      const isBatch = verb === 'receive' && answer.headers?.[headerNames.error] === undefined
      if (isBatch) this.#deliverBatch(message, answer)
      else if (answer.headers?.[nextHeaders.ack] === undefined) this.#answer(message, answer)
      else if (isStillAllowed()) this.#deliver(message, answer, verb === 'next')
      else this.#answer(message, errorReply(lostRight()))
    }
    const request = { subject, reply, headers, payload }
    const otherBytes = headers?.byteLength ?? 0
    this.#requests.take(request, { hasShortTimeout: true, otherBytes }, respond)
  }

  /** The node cannot stop reading from the senders, as it does on its own port, so it refuses what it has no room for. */
  #sizeRefusal(sizeBytes: number): QuorateError | undefined {
    const { counts, limits } = this.#context
    if (sizeBytes > limits.maxPayloadBytes) {
      const detail = `the request has ${sizeBytes} bytes, and a node accepts at most ${limits.maxPayloadBytes}`
      return new QuorateError('QUORATE_PAYLOAD_TOO_LARGE', detail)
    }
    if (!this.#requests.isFull(1)) return undefined
    counts.requestsOverloaded += 1
    return overloadedError
  }

  /** Returns a function that says whether the user still has all the rights that it has now, or needs none. */
  #watchRights(): () => boolean {
    const { guard, logins } = this.#context
    const { login } = this.#caller
    const user = guard.userOf(this.#caller)
    const admission = login && user && { login, user }
    return () => !guard.isLocked || (admission !== undefined && logins.isStillValid(admission))
  }

  /** Sends a reply that has no record. */
  #answer(request: Addressed, answer: WireReply): void {
    if (request.reply !== undefined) {
      const excess = this.#publish(request.reply, answer)
      if (excess !== undefined) this.#publish(request.reply, tooLarge(`the reply ${excess}`))
    } else if (answer.headers?.[headerNames.error] !== undefined) {
      this.#logFailure(request, errorOfBody(jsonBody(answer.payload))?.message)
    }
  }

  /**
   * Sends a record. If NATS cannot carry it and its lease is new, the attempt fails at once, so that the record is
   * retried and finally becomes a dead letter with this reason. A record that was given back would instead be the
   * first one again for every following `next`.
   */
  #deliver({ reply }: Addressed, record: WireReply, isNewLease: boolean): void {
    if (reply === undefined) return
    const { headers = {}, payload } = withBase64Headers(record, serverHeaders)
    const { [nextHeaders.ack]: subject = '', [nextHeaders.offset]: offset } = headers
    const excess = this.#publish(reply, {
      headers: { ...headers, [nextHeaders.ack]: this.#onFabric(subject) },
      payload,
    })
    if (excess === undefined) return
    const place = `partition ${headers[nextHeaders.partition]} of ${headers[nextHeaders.topic]}`
    const reason = `the message at offset ${offset} in ${place} ${excess}`
    this.#publish(reply, tooLarge(reason))
    if (isNewLease) this.#failAttempt(subject, reason)
  }

  /**
   * Sends the reply to `receive`, whose handler has checked the rights again. The handler keeps a batch within the
   * caller's `replyBytesMax`, unless its only message is too large. That message fails its attempt, as with `next`.
   */
  #deliverBatch({ reply }: Addressed, batch: WireReply): void {
    if (reply === undefined) return
    const body = jsonBody(batch.payload)
    const received = body['messages'] as readonly Received[]
    const messages = received.map((each) => ({ ...each, ack: this.#onFabric(each.ack) }))
    const excess = this.#publish(reply, jsonReply({ ...body, messages }))
    if (excess === undefined) return
    const reason = `the reply with the message ${received[0]?.id} ${excess}`
    this.#publish(reply, tooLarge(reason))
    for (const { ack } of received) this.#failAttempt(ack, reason)
  }

  #onFabric(apiSubject: string): string {
    return this.prefix + apiSubject.slice(apiPrefix.length)
  }

  #failAttempt(subject: string, reason: string): void {
    const failure = chunksOf(Buffer.from(`-NAK ${JSON.stringify({ reason })}`))
    // If this request fails, the lease expires, which also counts as a failed attempt.
    const request = { subject, reply: undefined, headers: undefined, payload: failure }
    this.#requests.take(request, { hasShortTimeout: true }, () => {})
  }

  /** Publishes a reply. If it exceeds the server's `max_payload`, publishes nothing and returns the reason. */
  #publish(to: string, answer: WireReply): string | undefined {
    const { reply, headers, payload } = replyMessage(to, answer)
    const sizeBytes = payload.byteLength + (headers?.byteLength ?? 0)
    const { payloadBytesMax } = this.#bus
    if (sizeBytes > payloadBytesMax)
      return `has ${sizeBytes} bytes, but the max_payload of the NATS server is ${payloadBytesMax}`
    this.#bus.publish(to, reply, joinChunks(payload), headers)
    return undefined
  }

  #logFailure({ subject }: Addressed, reason: string | undefined): void {
    const sent = subject.startsWith(apiPrefix) ? this.#onFabric(subject) : subject
    const fields = { subject: sent.slice(0, 300), reason: reason?.slice(0, 300) }
    this.#context.strangerLog.warn('fabric.request-failed', fields)
  }
}

function replySubjectProblem(reply: string): string | undefined {
  // The reply would be a request to NATS or to quorate, made with the NATS permissions of this node.
  if (reply.startsWith('$')) return 'the reply subject begins with $'
  if (Buffer.byteLength(reply) <= replySubjectBytesMax) return undefined
  return `the reply subject has more than ${replySubjectBytesMax} bytes`
}

function verbRefusal(subject: string, verb: Verb | undefined): QuorateError | undefined {
  if (verb === undefined) return new QuorateError('QUORATE_UNKNOWN_SUBJECT', subject)
  if (servedVerbs.includes(verb)) return undefined
  const detail = `${verb} is not served to standard NATS clients on a fabric, which can use ${servedVerbs.join(', ')}; for the rest, use --fabric, or pass a NATS connection to connect()`
  return new QuorateError('QUORATE_UNSUPPORTED', detail)
}

function withoutRequestInfo(headers: ReadonlyHeaders | undefined): ReadonlyHeaders | undefined {
  if (headers === undefined) return undefined
  const { entries, malformed } = headers
  return {
    get: (name) => (requestInfo.test(name) ? undefined : headers.get(name)),
    entries: entries.filter(([name]) => !requestInfo.test(name)),
    ...(malformed !== undefined && { malformed }),
  }
}

function tooLarge(detail: string): WireReply {
  return errorReply(new QuorateError('QUORATE_PAYLOAD_TOO_LARGE', detail))
}

function lostRight(): QuorateError {
  const detail = 'the rights of the user of --fabric-user have changed while this request waited'
  return new QuorateError('QUORATE_PERMISSION', detail)
}
