// The ends of all streams on one NATS connection. An endpoint has one subscription, and each end has a numbered
// subject below it. No number is used twice, so a late message never reaches a newer stream. The endpoint dials
// streams, accepts those that acceptor.ts passes to it, and resets them all when its connection goes down.
import { type Bus, type BusMessage, deniedError, FabricError, type FabricHost } from './bus.ts'
import type { FabricLimits } from './limits.ts'
import {
  FabricStream,
  type ProbeIntervals,
  type StreamHandlers,
  type StreamWindow,
} from './stream.ts'
import {
  decodeStreamMessage,
  newStreamMessage,
  piecesWithHeader,
  StreamKind,
  type StreamMessage,
  type StreamRole,
  streamHeaderBytes,
  streamRoles,
} from './stream-message.ts'
import type { FabricSubjects } from './subjects.ts'

export interface EndpointOptions {
  readonly bus: Bus
  readonly host: FabricHost
  readonly subjects: FabricSubjects
  readonly limits: FabricLimits
  /** The subject below which the ends are numbered: a client's inbox, or `subjects.ends` of a random id. */
  readonly ends: string
  /**
   * Returns random letters or digits, which are added to the number of each end. Whoever knows an end's subject can
   * reset its stream, so an endpoint that shows some of its ends to strangers needs this.
   */
  readonly suffix?: () => string
}

export interface RequestHandlers {
  /** Called for each answer. */
  answered(message: BusMessage): void
  /** Called at most once, after which no answer is delivered. */
  failed(error: FabricError): void
}

interface PendingRequest extends RequestHandlers {
  /** The subject to which the request was published. */
  readonly target: string
  readonly timer: unknown
}

export class FabricEndpoint {
  readonly #options: EndpointOptions
  /** The streams and the pending requests, by the subject of their end. */
  readonly #streams = new Map<string, FabricStream>()
  readonly #requests = new Map<string, PendingRequest>()
  readonly #unwatch: () => void
  readonly #unsubscribe: () => void
  #lastNumber = 0
  /** Why nothing can be received, if the subscription was denied or the endpoint is closed. */
  #failure: FabricError | undefined

  constructor(options: EndpointOptions) {
    const { bus, ends } = options
    this.#options = options
    this.#unwatch = bus.watch({
      down: () => {
        if (this.#failure?.code === 'EACCES') this.#failure = undefined
        this.#fail(downError())
      },
      denied: (action, subject) => {
        if (action === 'publish') this.#fail(deniedError(action, subject), subject)
        else if (subject === `${ends}.*`) {
          this.#failure = deniedError(action, subject)
          this.#fail(this.#failure)
        }
      },
    })
    this.#unsubscribe = bus.subscribe(`${ends}.*`, (message) => this.#receive(message))
  }

  /**
   * Publishes a request, and delivers its answers until it fails or the returned function is called. It fails with
   * ECONNREFUSED if nobody subscribes to `target`, and with ETIMEDOUT after `timeoutMs`.
   */
  request(
    target: string,
    payload: Uint8Array,
    timeoutMs: number,
    handlers: RequestHandlers,
  ): () => void {
    const { bus, host } = this.#options
    const subject = this.#newEnd()
    const refusal = this.#failure ?? (bus.isUp ? undefined : downError())
    const timer = host.setTimer(
      () => {
        const timeout = new FabricError('ETIMEDOUT', `no answer on ${target} in ${timeoutMs} ms`)
        this.#takeRequest(subject)?.failed(refusal ?? timeout)
      },
      refusal === undefined ? timeoutMs : 0,
    )
    this.#requests.set(subject, { ...handlers, target, timer })
    if (refusal === undefined) bus.publish(target, subject, payload)
    return () => void this.#takeRequest(subject)
  }

  /**
   * Opens a stream to the node that subscribes to `target`. It calls `open` once the node has accepted, and
   * `handlers.closed` with an error otherwise. The returned function gives up a dial that is still pending.
   */
  dial(
    target: string,
    role: StreamRole,
    handlers: StreamHandlers,
    open: (stream: FabricStream) => void,
    timeoutMs: number = this.#options.limits.openTimeoutMs,
  ): () => void {
    const { host, limits, subjects } = this.#options
    const window = { bytes: limits.windowBytes }
    const opening = newStreamMessage(StreamKind.open, 0, window.bytes, 1)
    opening[streamHeaderBytes] = streamRoles.indexOf(role)
    let isPending = true
    const failed = (error: FabricError): void => {
      if (!isPending) return
      isPending = false
      cancel()
      host.nextTurn(() => handlers.closed(error))
    }
    const answered = ({ subject, reply, payload }: BusMessage): void => {
      const message = decodeStreamMessage(payload)
      if (message?.kind !== StreamKind.accept || !subjects.mayAnswer(reply)) {
        const reason = 'the node did not accept the stream, perhaps because it has too many'
        failed(new FabricError('ECONNRESET', reason))
        return
      }
      isPending = false
      cancel()
      const probeMs = role === 'client' ? limits.clientProbeMs : this.#probeMs(role)
      const stream = this.#add(subject, reply, message, window, { minMs: probeMs, maxMs: probeMs })
      stream.handlers = handlers
      open(stream)
    }
    const cancel = this.request(target, opening, timeoutMs, { answered, failed })
    return () => failed(new FabricError('ETIMEDOUT', `no answer on ${target}`))
  }

  /**
   * Accepts the stream that `opening` asks for. The caller must set the stream's `handlers` before it returns.
   * `released` is called when the stream no longer needs its window.
   */
  accept(
    peerSubject: string,
    opening: StreamMessage,
    role: StreamRole,
    window: StreamWindow,
    released: () => void,
  ): FabricStream {
    const subject = this.#newEnd()
    const accepting = newStreamMessage(StreamKind.accept, 0, window.bytes)
    this.#options.bus.publish(peerSubject, subject, accepting)
    // A node detects a dead peer on the control channel that it has dialled, so the accepting end may back off.
    const probes = { minMs: this.#probeMs(role), maxMs: this.#options.limits.probeMs }
    return this.#add(subject, peerSubject, opening, window, probes, released)
  }

  /** Whether the endpoint can send and receive. */
  get isUp(): boolean {
    return this.#failure === undefined && this.#options.bus.isUp
  }

  /** Resets all streams and fails all requests. The bus stays open. */
  close(): void {
    this.#failure = new FabricError('ENETDOWN', 'the connection to the fabric was closed')
    for (const stream of [...this.#streams.values()]) stream.destroy()
    this.#fail(this.#failure)
    this.#unwatch()
    this.#unsubscribe()
  }

  #newEnd(): string {
    const { ends, suffix } = this.#options
    const numbered = `${ends}.${++this.#lastNumber}`
    return suffix === undefined ? numbered : `${numbered}-${suffix()}`
  }

  #probeMs(role: StreamRole): number {
    const { controlProbeMs, probeMs } = this.#options.limits
    return role === 'control' ? controlProbeMs : probeMs
  }

  #add(
    subject: string,
    peerSubject: string,
    { limit: sendLimit }: StreamMessage,
    window: StreamWindow,
    probes: ProbeIntervals,
    releasedWindow?: () => void,
  ): FabricStream {
    const { bus, host, limits } = this.#options
    const released = (): void => {
      this.#streams.delete(subject)
      releasedWindow?.()
    }
    const receiveLimit = window.bytes
    const stream = new FabricStream(
      { bus, host, limits, subject, peerSubject, sendLimit, receiveLimit, probes, released },
      window,
    )
    this.#streams.set(subject, stream)
    return stream
  }

  #receive(message: BusMessage): void {
    const { subject, reply } = message
    const stream = this.#streams.get(subject)
    const request = stream === undefined ? this.#requests.get(subject) : undefined
    if (message.isNoResponders) {
      stream?.abandon(new FabricError('ECONNRESET', 'NATS cannot reach the other end'))
      if (request === undefined) return
      const refusal = new FabricError('ECONNREFUSED', `nobody subscribes to ${request.target}`)
      this.#takeRequest(subject)?.failed(refusal)
      return
    }
    if (request !== undefined) {
      request.answered(message)
      return
    }
    const pieces = message.chunks ? piecesWithHeader(message.chunks) : [message.payload]
    const decoded = decodeStreamMessage(pieces[0]!)
    if (decoded === undefined) return
    const isReset = decoded.kind === StreamKind.reset
    // A message from another end belongs to a second stream, which a repeated `open` has created there.
    if (stream !== undefined && (reply === stream.peerSubject || (isReset && reply === undefined)))
      stream.receive(decoded, pieces.slice(1))
    else if (!isReset && this.#options.subjects.mayAnswer(reply)) refuse(this.#options.bus, reply)
  }

  #takeRequest(subject: string): PendingRequest | undefined {
    const request = this.#requests.get(subject)
    if (request === undefined) return undefined
    this.#requests.delete(subject)
    this.#options.host.clearTimer(request.timer)
    return request
  }

  /** Fails the streams and requests that publish to `target`, or all of them if it is absent. */
  #fail(error: FabricError, target?: string): void {
    for (const stream of [...this.#streams.values()]) {
      if (target === undefined || stream.peerSubject === target) stream.abandon(error)
    }
    for (const [subject, request] of [...this.#requests]) {
      if (target === undefined || request.target === target)
        this.#takeRequest(subject)?.failed(error)
    }
  }
}

/** Resets an end for which there is no stream here. Without a reply subject, the reset cannot be answered. */
export function refuse(bus: Bus, peerSubject: string): void {
  bus.publish(peerSubject, undefined, newStreamMessage(StreamKind.reset, 0, 0))
}

function downError(): FabricError {
  return new FabricError('ENETDOWN', 'there is no connection to a NATS server')
}
