// A connection that sends Kafka requests to a real node with the node's own codec. It never retries or looks for a
// leader, and costs so little that one process can simulate hundreds of producers.
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import {
  type ApiName,
  messages,
  type ReceivedKafkaResponse,
  type SentKafkaRequest,
} from '@quorate/node/doors/kafka/wire/messages'
import { readResponse } from '@quorate/node/doors/kafka/wire/reader'
import { writeRequest } from '@quorate/node/doors/kafka/wire/writer'
import { type Chunks, chunksOf, crc32c, encodeBatch, joinChunks, viewOf } from '@quorate/protocol'
import type { KafkaProducerId } from '@quorate/protocol/private'
import { onTestFinished } from 'vitest'

export interface Address {
  readonly host: string
  readonly port: number
}

/** Returns the first batch of a transactional producer. */
export function transactionalBatch(
  producer: KafkaProducerId,
  records: Parameters<typeof encodeBatch>[0],
): Chunks {
  const batch = encodeBatch(records, { ...producer, baseSequence: 0 })
  // Set the transactional flag, and recompute the CRC. protocol/src/records/record-batch.ts has the layout.
  viewOf(batch).setInt16(21, 0x10)
  viewOf(batch).setUint32(17, crc32c(batch.subarray(21)))
  return chunksOf(batch)
}

export class WireConnection {
  readonly #socket: Socket
  /** The requests without a response. Responses arrive in the same order. */
  readonly #waiting: { resolve(frame: Chunks): void; reject(error: Error): void }[] = []
  #input: Buffer = Buffer.alloc(0)

  private constructor(socket: Socket) {
    this.#socket = socket
    socket.on('data', (chunk: Buffer) => this.#read(chunk))
    socket.on('error', () => {})
    socket.on('close', () => {
      for (const { reject } of this.#waiting.splice(0)) reject(new Error('the connection closed'))
    })
  }

  /** Opens a connection, which is closed when the test ends. */
  static async open({ host, port }: Address): Promise<WireConnection> {
    const socket = connect({ host, port, noDelay: true })
    onTestFinished(() => void socket.destroy())
    await once(socket, 'connect')
    return new WireConnection(socket)
  }

  async request<Api extends ApiName>(
    api: Api,
    body: SentKafkaRequest<Api>,
    version: number = messages[api].versions.max,
  ): Promise<ReceivedKafkaResponse<Api>> {
    const frame = await new Promise<Chunks>((resolve, reject) => {
      this.#waiting.push({ resolve, reject })
      const request = writeRequest({ api, version }, { correlationId: 0, clientId: 'test' }, body)
      this.#socket.write(joinChunks(request), (error) => error && reject(error))
    })
    return readResponse({ api, version }, frame).body
  }

  #read(chunk: Buffer): void {
    let input = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk])
    while (input.length >= 4 && input.length >= 4 + input.readInt32BE(0)) {
      const end = 4 + input.readInt32BE(0)
      this.#waiting.shift()?.resolve(chunksOf(input.subarray(4, end)))
      input = input.subarray(end)
    }
    this.#input = input
  }
}
