// Decides whether a record contains a text, in the same way for the operation `read` and for `quorate consume`.
import { QuorateError, type RecordHeader } from '@quorate/protocol'

/** `Buffer.includes` takes linear time only up to this length. With a longer text, it can be 300 times slower. */
const textBytesMax = 250

/** Throws QUORATE_INVALID_REQUEST if a node must not search for this text. */
export function checkSearchText(text: string): void {
  const bytes = Buffer.byteLength(text)
  if (bytes > textBytesMax)
    throw new QuorateError(
      'QUORATE_INVALID_REQUEST',
      `contains has ${bytes} bytes in UTF-8, but can have at most ${textBytesMax}`,
    )
}

export class SearchText {
  readonly #text: string
  readonly #bytes: Buffer

  constructor(text: string) {
    this.#text = text
    this.#bytes = Buffer.from(text)
  }

  /** Looks for the text as UTF-8, so it is also found inside a binary format such as Protobuf. */
  isIn(bytes: Uint8Array | null): boolean {
    if (bytes === null) return false
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).includes(this.#bytes)
  }

  isInRecord(value: Uint8Array | null, headers: readonly RecordHeader[]): boolean {
    return (
      this.isIn(value) ||
      headers.some((each) => each.key.includes(this.#text) || this.isIn(each.value))
    )
  }
}
