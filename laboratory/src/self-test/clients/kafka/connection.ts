// One connection of a simulated Kafka client. It matches responses to requests, and can delay a request. As with TCP, a
// delayed request holds back those after it, and still arrives after the client has abandoned the connection.

import type { ByteNetwork } from '@quorate/client/testing'
import type {
  ApiName,
  MessageType,
  ReceivedKafkaResponse,
  SentKafkaRequest,
} from '@quorate/node/doors/kafka/wire/messages'
import { readResponse } from '@quorate/node/doors/kafka/wire/reader'
import { writeRequest } from '@quorate/node/doors/kafka/wire/writer'
import { invariant } from '@quorate/node/observe/invariants'
import { type Task, type TaskHost, waitFor } from '@quorate/node/scheduling/task'
import { type Chunks, chunksOf, joinChunks } from '@quorate/protocol'
import { certificateSettings } from '../client-security.ts'

type Link = Parameters<Parameters<ByteNetwork['connect']>[2]>[0]

/** A response, or undefined if the connection ended first. The outcome of the request is unknown in that case. */
export type ResponseTo<Api extends ApiName> = ReceivedKafkaResponse<Api> | undefined

const lengthBytes = 4

export class BrokerConnection {
  readonly address: string
  /** The time from which the login is due to be renewed (KIP-368). */
  renewAtMs = Number.POSITIVE_INFINITY
  /** The time until which the node has asked the client to send nothing (KIP-219). */
  throttledUntilMs = 0
  readonly #host: TaskHost
  /** The requests that wait for their response, oldest first. */
  readonly #waiting: ((frame: Chunks | undefined) => void)[] = []
  /** The frames that are held back by a delay. It is undefined while there is no delay. */
  #delayed: Chunks[] | undefined
  #link: Link | undefined
  /** The bytes that belong to no complete response yet. They are joined only when `#neededBytes` have arrived. */
  #received: { pieces: Uint8Array[]; byteLength: number } = { pieces: [], byteLength: 0 }
  #neededBytes = lengthBytes
  #requests = 0
  #isClosed = false

  constructor(address: string, host: TaskHost) {
    this.address = address
    this.#host = host
  }

  get isOpen(): boolean {
    return this.#link !== undefined && !this.#isClosed
  }

  /** Waits until the connection is established, has failed or has timed out. */
  open(network: ByteNetwork, timeoutMs: number): Task {
    return waitFor((resume) => {
      const closed = (): void => {
        this.close()
        this.#host.after(0, resume)
      }
      this.#host.after(timeoutMs, () => this.#link ?? closed())
      network.connect(this.address, { data: (chunk) => this.#receive(chunk), closed }, (link) => {
        this.#link = link
        if (this.#isClosed) link.destroy()
        this.#host.after(0, resume)
      })
    })
  }

  /** Starts TLS with a client certificate, and waits until the handshake is over, has failed or has timed out. */
  secure(cert: string, timeoutMs: number): Task {
    return waitFor((resume) => {
      let isSecured = false
      this.#host.after(this.isOpen ? timeoutMs : 0, () => {
        if (isSecured) return
        this.close()
        resume()
      })
      if (!this.isOpen) return
      this.#link?.secure?.(certificateSettings(cert), () => {
        isSecured = true
        this.#host.after(0, resume)
      })
    })
  }

  *request<Api extends ApiName>(
    type: MessageType<Api>,
    body: SentKafkaRequest<Api>,
    { timeoutMs, delayMs }: { readonly timeoutMs: number; readonly delayMs: number },
  ): Task<ResponseTo<Api>> {
    if (!this.isOpen) return undefined
    const correlationId = this.#requests++
    this.#write(writeRequest(type, { correlationId, clientId: 'simulated' }, body), delayMs)
    const frame = yield* waitFor<Chunks | undefined>((resume) => {
      this.#waiting.push(resume)
      this.#host.after(timeoutMs, () => this.#waiting.includes(resume) && this.close())
    })
    if (frame === undefined) return undefined
    const response = readResponse(type, frame)
    invariant(response.correlationId === correlationId, 'responses keep the order of requests')
    return response.body
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#delayed === undefined) this.#link?.end()
    for (const resume of this.#waiting.splice(0)) this.#host.after(0, () => resume(undefined))
  }

  #write(frame: Chunks, delayMs: number): void {
    if (this.#delayed !== undefined) this.#delayed.push(frame)
    else if (delayMs === 0) this.#link?.write(frame)
    else {
      const frames = [frame]
      this.#delayed = frames
      this.#host.after(delayMs, () => {
        this.#delayed = undefined
        for (const each of frames) this.#link?.write(each)
        // Delay closing the connection too. Otherwise the node would drop most delayed requests without serving them.
        if (this.#isClosed) this.#host.after(delayMs, () => this.#link?.end())
      })
    }
  }

  #receive(chunk: Uint8Array): void {
    this.#received.pieces.push(chunk)
    this.#received.byteLength += chunk.length
    if (this.#received.byteLength < this.#neededBytes) return
    let rest = Buffer.from(joinChunks(this.#received))
    for (;;) {
      this.#neededBytes = lengthBytes + (rest.length < lengthBytes ? 0 : rest.readInt32BE(0))
      this.#received = { pieces: [rest], byteLength: rest.length }
      if (this.#isClosed || rest.length < this.#neededBytes) return
      const frame = rest.subarray(lengthBytes, this.#neededBytes)
      rest = rest.subarray(this.#neededBytes)
      const resume = this.#waiting.shift()
      invariant(resume !== undefined, 'every response has a request')
      resume(chunksOf(frame))
    }
  }
}
