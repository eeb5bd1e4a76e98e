// Turns each frame of one Kafka connection into its reply: it checks the API, the version and the login, decodes the
// request, runs its adapter and encodes the response. pipeline.ts decides when a frame is served.

import { type Chunks, chunksOf, joinChunks, QuorateError } from '@quorate/protocol'
import type { ConnectedCaller } from '../../api/caller.ts'
import { kafkaErrors } from '../../api/kafka-errors.ts'
import type { Task } from '../../scheduling/task.ts'
import { refusalTexts, servedVersions, unservedApis, versionRefusal } from './api-versions.ts'
import type { CloseCause, KafkaDoorContext } from './door-context.ts'
import { kafkaErrorName } from './door-metrics.ts'
import type { AdaptedApi, RefusedApi, ServeKafkaApi } from './exchange.ts'
import { reportedThrottleMs } from './fetch-throttle.ts'
import type { KafkaLogin } from './login.ts'
import {
  type ApiName,
  apiByKey,
  type KafkaRequest,
  type KafkaResponse,
  messages,
} from './wire/messages.ts'
import { type RequestStart, readClientId, readRequest, readRequestStart } from './wire/reader.ts'
import { writeResponse } from './wire/writer.ts'

/** The result of a request. The connection sends `frame` if it is set, and then closes if `close` is set. */
export interface FrameReply {
  readonly frame?: Chunks
  readonly close?: CloseCause
}

const requestStartBytes = 8
/** A longer name or version of a client's software is not kept, because each can have 32 KiB. */
const softwareLengthMax = 100

export class KafkaRequests {
  /** The client id of the latest request, for the log and for monitoring. */
  clientId = ''
  /** The client's library, as ApiVersions has named it. Older clients name none. */
  software = { name: '', version: '' }
  /** True if the latest Produce request had `acks=0`, so that the client would not notice the loss of the next ones. */
  skipsAcks = false
  readonly #context: KafkaDoorContext
  readonly #caller: ConnectedCaller
  readonly #login: KafkaLogin
  readonly #serveApi: ServeKafkaApi
  /** Set once an adapter has asked to close the connection after its response. */
  #dismissal: CloseCause | undefined
  readonly #dismiss = (text: string): void => {
    this.#dismissal = { reason: 'unavailable', text }
  }

  constructor(context: KafkaDoorContext, caller: ConnectedCaller, login: KafkaLogin) {
    this.#context = context
    this.#caller = caller
    this.#serveApi = context.openSession()
    this.#login = login
  }

  isProduce(frame: Chunks): boolean {
    if (this.#login.expectsBareToken || frame.byteLength < requestStartBytes) return false
    return readRequestStart(frame).apiKey === messages.Produce.key
  }

  /** Serves one frame. The adapter starts synchronously, so pipelined Produce requests start in order. */
  *serve(frame: Chunks): Task<FrameReply> {
    if (this.#login.expectsBareToken) return yield* this.#bareToken(frame)
    if (frame.byteLength < requestStartBytes)
      return { close: { reason: 'protocol-error', text: 'the frame ends inside its header' } }
    const start = readRequestStart(frame)
    const api = apiByKey.get(start.apiKey)
    if (api === undefined) {
      const name = unservedApis[start.apiKey]
      const text = `${name ?? `the API with the key ${start.apiKey}`} is not supported`
      return this.#unsupported(name ?? 'unknown', text)
    }
    const { min, max } = messages[api].versions
    if (start.version < min || start.version > max) {
      if (api === 'ApiVersions')
        return yield* this.#reply(api, { ...start, version: 0 }, versionRefusal)
      const text = `${api} version ${start.version} is not supported, only versions ${min} to ${max}`
      return this.#unsupported(api, text)
    }
    const close = this.#login.admitRequest(api)
    if (close !== undefined) return { close }
    try {
      return yield* this.#answer(api, start, frame)
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      const isInvalid = error.code === 'QUORATE_INVALID_REQUEST'
      const counted = isInvalid ? kafkaErrors.INVALID_REQUEST : kafkaErrors.UNKNOWN_SERVER_ERROR
      this.#context.requestCounts.add(api, counted)
      const text = `${api} version ${start.version}: ${error.message}`
      return { close: { reason: isInvalid ? 'protocol-error' : 'unavailable', text } }
    }
  }

  *#answer(api: ApiName, start: RequestStart, frame: Chunks): Task<FrameReply> {
    switch (api) {
      case 'ApiVersions':
        this.#noteSoftware(this.#read(api, start, frame))
        return yield* this.#reply(api, start, servedVersions)
      case 'SaslHandshake': {
        const { mechanism } = this.#read(api, start, frame)
        return yield* this.#reply(api, start, this.#login.handshake(mechanism, start.version))
      }
      case 'SaslAuthenticate':
        return yield* this.#authenticate(start, this.#read(api, start, frame).authBytes)
      case 'ShareGroupHeartbeat':
      case 'StreamsGroupHeartbeat':
        return yield* this.#refuse(api, start, frame)
      case 'Produce':
        return yield* this.#produce(start, this.#read(api, start, frame))
      case 'Fetch':
        return yield* this.#reply(
          api,
          start,
          yield* this.#fetch(start, this.#read(api, start, frame)),
        )
      default:
        return yield* this.#reply(
          api,
          start,
          yield* this.#adapt(api, start, this.#read(api, start, frame)),
        )
    }
  }

  #noteSoftware(request: KafkaRequest<'ApiVersions'>): void {
    const { clientSoftwareName: name, clientSoftwareVersion: version } = request
    if (name !== '' && Math.max(name.length, version.length) <= softwareLengthMax)
      this.software = { name, version }
  }

  /** Answers as a Kafka broker does on which the feature is off. Closing the connection then logs the reason. */
  *#refuse(api: RefusedApi, start: RequestStart, frame: Chunks): Task<FrameReply> {
    this.clientId = readClientId(frame)
    const text = refusalTexts[api]
    const refusal = { errorCode: kafkaErrors.UNSUPPORTED_VERSION, errorMessage: text }
    return { ...(yield* this.#reply(api, start, refusal)), close: { reason: 'unsupported', text } }
  }

  *#produce(start: RequestStart, request: KafkaRequest<'Produce'>): Task<FrameReply> {
    this.skipsAcks = request.acks === 0
    const response = yield* this.#adapt('Produce', start, request)
    if (request.acks !== 0) {
      // The pipeline has charged the request, and holds the next one back for this time if the client does not.
      const throttleTimeMs = reportedThrottleMs(
        this.#context.quotas.delayMs(this.#caller, 'produce'),
      )
      const throttled = throttleTimeMs === 0 ? response : { ...response, throttleTimeMs }
      return yield* this.#reply('Produce', start, throttled)
    }
    const errorCode = firstError(response)
    this.#context.requestCounts.add('Produce', errorCode)
    if (errorCode === kafkaErrors.NONE) return {}
    // Close the connection. With `acks=0` there is no response, so only a disconnect makes the client
    // refresh its metadata.
    const text = `a Produce request with acks=0 failed with ${kafkaErrorName(errorCode)}`
    return { close: { reason: 'produce-failed', text } }
  }

  /** Serves a Fetch within the user's rate. Its long poll ends with the login, so that it returns no later records. */
  #fetch(start: RequestStart, request: KafkaRequest<'Fetch'>): Task<KafkaResponse<'Fetch'>> {
    return this.#context.fetchThrottle.serve({
      caller: this.#caller,
      remainingMs: () => this.#login.remainingMs,
      read: (bytesMax, waitMsMax) => {
        const maxWaitMs = Math.min(request.maxWaitMs, Math.floor(waitMsMax))
        return this.#adapt('Fetch', start, { ...request, maxWaitMs }, bytesMax)
      },
    })
  }

  *#authenticate(start: RequestStart, token: Uint8Array): Task<FrameReply> {
    const outcome = yield* this.#login.receive(token)
    if (!('reason' in outcome)) {
      const { sessionLifetimeMs } = this.#login
      const response = { errorCode: kafkaErrors.NONE, authBytes: outcome, sessionLifetimeMs }
      return yield* this.#reply('SaslAuthenticate', start, response)
    }
    // If another attempt can succeed, for example because the node could not check this one, disconnect without a
    // response. Clients retry after a disconnect, but not after a SASL error.
    const isWrong = outcome.reason === 'login-refused'
    if (!isWrong && outcome.reason !== 'protocol-error') return { close: outcome }
    const refusal = {
      errorCode: isWrong ? kafkaErrors.SASL_AUTHENTICATION_FAILED : kafkaErrors.ILLEGAL_SASL_STATE,
      errorMessage: `Authentication failed: ${outcome.text}`,
      authBytes: new Uint8Array(),
    }
    return { ...(yield* this.#reply('SaslAuthenticate', start, refusal)), close: outcome }
  }

  *#bareToken(frame: Chunks): Task<FrameReply> {
    const outcome = yield* this.#login.receive(joinChunks(frame))
    if ('reason' in outcome) return { close: outcome }
    const length = Buffer.alloc(4)
    length.writeUInt32BE(outcome.byteLength)
    return { frame: chunksOf(length, outcome) }
  }

  #read<Api extends ApiName>(
    api: Api,
    { version }: RequestStart,
    frame: Chunks,
  ): KafkaRequest<Api> {
    const { clientId, body } = readRequest({ api, version }, frame)
    this.clientId = clientId
    return body
  }

  #adapt<Api extends AdaptedApi>(
    api: Api,
    { version }: RequestStart,
    request: KafkaRequest<Api>,
    rateBytesMax = Infinity,
  ): Task<KafkaResponse<Api>> {
    const { fetchBuffers, limits, unsentBytes } = this.#context
    const isCongested = unsentBytes >= limits.responseBytesMax / 4
    const bytesMax = Math.min(rateBytesMax, isCongested ? limits.backlogBytesMax / 2 : Infinity)
    return this.#serveApi(
      api,
      {
        caller: this.#caller,
        fetchBuffers,
        fetchBytesMax: bytesMax === Infinity ? undefined : bytesMax,
        version,
        clientId: this.clientId,
        dismiss: this.#dismiss,
      },
      request,
    )
  }

  *#reply<Api extends ApiName>(
    api: Api,
    { version, correlationId }: RequestStart,
    response: KafkaResponse<Api>,
  ): Task<FrameReply> {
    this.#context.requestCounts.add(api, firstError(response))
    const steps = writeResponse({ api, version }, correlationId, response)
    const frame = yield* this.#context.shares.paced(this.#caller, steps)
    return this.#dismissal ? { frame, close: this.#dismissal } : { frame }
  }

  #unsupported(api: string, text: string): FrameReply {
    this.#context.requestCounts.add(api, kafkaErrors.UNSUPPORTED_VERSION)
    return { close: { reason: 'unsupported', text } }
  }
}

/** Returns the first error code in a response or in its lists, or 0 if there is none. */
function firstError(struct: object): number {
  if ('errorCode' in struct && struct.errorCode) return Number(struct.errorCode)
  // Skip lists of topic options. They contain no error codes, and can have hundreds of thousands of items.
  if ('configs' in struct) return 0
  for (const name in struct) {
    const field: unknown = Reflect.get(struct, name)
    if (!Array.isArray(field) || typeof field[0] !== 'object') continue
    for (const item of field) {
      const errorCode = firstError(item)
      if (errorCode !== 0) return errorCode
    }
  }
  return 0
}
