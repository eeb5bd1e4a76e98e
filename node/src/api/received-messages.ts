// The reply to `receive`, whose messages are already JSON. The leader encodes each message once, and the HTTP door sends
// those bytes without parsing them.

import { chunksOf, joinChunks } from '@quorate/protocol'
import type { ReceivedMessage, ReplyOf } from '@quorate/protocol/private'
import { invariant } from '../observe/invariants.ts'

const decoder = new TextDecoder()
const comma = Uint8Array.of(0x2c)

export interface EncodedMessage {
  /** The message as the client gets it, in UTF-8. */
  readonly json: Uint8Array
  /** The value, if the JSON has only its size in `valueBytes`. It is empty otherwise. */
  readonly rawValue: Uint8Array
}

export class ReceivedMessages implements ReplyOf<'receive'> {
  declare readonly isolated?: true
  readonly #encoded: readonly EncodedMessage[]
  readonly #hasRawValues: boolean

  constructor(encoded: readonly EncodedMessage[], isIsolated: boolean, hasRawValues: boolean) {
    this.#encoded = encoded
    this.#hasRawValues = hasRawValues
    if (isIsolated) this.isolated = true
  }

  get hasRawValues(): boolean {
    return this.#hasRawValues
  }

  /** Parses the messages. The reply must not have raw values. */
  get messages(): ReceivedMessage[] {
    invariant(!this.#hasRawValues, 'only a door that sends bytes asks for raw values')
    return this.#encoded.map(({ json }) => parsedMessage(json))
  }

  /** Returns the whole reply as a line of JSON, followed by the raw values. */
  toBytes(): Uint8Array {
    const pieces: Uint8Array[] = [Buffer.from('{"messages":[')]
    for (const { json } of this.#encoded) {
      if (pieces.length > 1) pieces.push(comma)
      pieces.push(json)
    }
    pieces.push(Buffer.from(this.isolated ? '],"isolated":true}\n' : ']}\n'))
    if (this.#hasRawValues) for (const { rawValue } of this.#encoded) pieces.push(rawValue)
    return joinChunks(chunksOf(...pieces))
  }
}

export function byteLengthOf({ json, rawValue }: EncodedMessage): number {
  return json.length + rawValue.length
}

export function encodedJson(value: object): Uint8Array {
  return Buffer.from(JSON.stringify(value))
}

export function parsedJson(json: Uint8Array): unknown {
  return JSON.parse(decoder.decode(json))
}

export function parsedMessage(json: Uint8Array): ReceivedMessage {
  return parsedJson(json) as ReceivedMessage
}
