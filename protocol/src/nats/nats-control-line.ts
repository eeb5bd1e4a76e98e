// Splits one NATS control line into its operation and arguments. It reads the bytes in place and
// creates strings only on demand. nats-parser.ts checks the number of arguments.

import { readStrictUtf8, readUtf8 } from '../bytes/utf8.ts'

const tab = 0x09
const space = 0x20
const maxArguments = 5
const noBytes = new Uint8Array(0)

export type NatsOperation =
  | 'connect'
  | 'error'
  | 'hmsg'
  | 'hpub'
  | 'info'
  | 'msg'
  | 'ok'
  | 'ping'
  | 'pong'
  | 'pub'
  | 'sub'
  | 'unsub'

/** Maps the last four bytes of an operation's name, in lower case and packed into an integer, to the operation. */
const operations: ReadonlyMap<number, readonly [word: string, operation: NatsOperation]> = new Map(
  (
    [
      ['connect', 'connect'],
      ['-err', 'error'],
      ['hmsg', 'hmsg'],
      ['hpub', 'hpub'],
      ['info', 'info'],
      ['msg', 'msg'],
      ['+ok', 'ok'],
      ['ping', 'ping'],
      ['pong', 'pong'],
      ['pub', 'pub'],
      ['sub', 'sub'],
      ['unsub', 'unsub'],
    ] as const
  ).map((entry) => [pack(entry[0]), entry] as const),
)

function pack(word: string): number {
  let packed = 0
  for (let index = 0; index < word.length; index++) {
    packed = (packed << 8) | (word.charCodeAt(index) | 0x20)
  }
  return packed
}

export class ControlLine {
  #bytes: Uint8Array = noBytes
  #argumentsFrom = 0
  #end = 0
  /** The start and end position of each argument. */
  readonly #bounds: number[] = new Array<number>(2 * maxArguments).fill(0)
  /** Caches the last ASCII subject, because most messages repeat the subject of the previous one. */
  #subject = ''

  /** Set if an argument that was read is not a valid number or not valid UTF-8. The read then returns 0 or ''. */
  malformed = false

  /** Parses the line [start, end), without its line ending. Returns its operation, if that is known. */
  parse(bytes: Uint8Array, start: number, end: number): NatsOperation | undefined {
    let position = start
    let packed = 0
    for (; position < end; position++) {
      const byte = bytes[position]!
      if (byte === space || byte === tab) break
      packed = (packed << 8) | (byte | 0x20)
    }
    this.#bytes = bytes
    this.#argumentsFrom = position
    this.#end = end
    this.malformed = false
    const entry = operations.get(packed)
    if (entry === undefined) return undefined
    const [word, operation] = entry
    if (word.length !== position - start) return undefined
    return word.length <= 4 || beginsWith(bytes, start, word) ? operation : undefined
  }

  /** Drops the reference to the input, so that an idle connection does not keep its last chunk in memory. */
  forget(): void {
    this.#bytes = noBytes
  }

  /** Locates the arguments and returns their count, or `maxArguments + 1` if there are too many. */
  countArguments(): number {
    const bytes = this.#bytes
    const end = this.#end
    let count = 0
    let position = this.#argumentsFrom
    for (;;) {
      while (position < end && isBlank(bytes[position]!)) position++
      if (position === end) return count
      if (count === maxArguments) return maxArguments + 1
      this.#bounds[2 * count] = position
      while (position < end && !isBlank(bytes[position]!)) position++
      this.#bounds[2 * count + 1] = position
      count++
    }
  }

  /** Returns an argument by its zero-based index. Call `countArguments` first. */
  text(index: number): string {
    const text = readStrictUtf8(this.#bytes, this.#bounds[2 * index]!, this.#bounds[2 * index + 1]!)
    if (text === undefined) this.malformed = true
    return text ?? ''
  }

  /** Returns the first argument, reusing the previous message's string if it is the same. */
  subject(): string {
    const start = this.#bounds[0]!
    const byteLength = this.#bounds[1]! - start
    const last = this.#subject
    if (last.length === byteLength) {
      let index = 0
      while (index < byteLength && last.charCodeAt(index) === this.#bytes[start + index]) index++
      if (index === byteLength) return last
    }
    const text = this.text(0)
    // Cache only ASCII, where each character is one byte, so that the comparison above is valid.
    if (text.length === byteLength) this.#subject = text
    return text
  }

  /** Returns an argument of at most nine decimal digits. Anything else sets `malformed`. */
  number(index: number): number {
    const value = this.digits(index)
    if (value === undefined) this.malformed = true
    return value ?? 0
  }

  /** Like `number`, but returns undefined instead of setting `malformed`. */
  digits(index: number): number | undefined {
    const start = this.#bounds[2 * index]!
    const end = this.#bounds[2 * index + 1]!
    let value = 0
    for (let position = start; position < end; position++) {
      const digit = this.#bytes[position]! - 0x30
      if (digit < 0 || digit > 9 || position - start === 9) return undefined
      value = value * 10 + digit
    }
    return value
  }

  /** Everything after the operation, trimmed. */
  rest(): string {
    const text = readStrictUtf8(this.#bytes, this.#argumentsFrom, this.#end)
    if (text === undefined) this.malformed = true
    return (text ?? '').trim()
  }

  /** Parses everything after the operation as a JSON object. Invalid UTF-8 becomes U+FFFD. */
  json(): Record<string, unknown> {
    try {
      const value: unknown = JSON.parse(readUtf8(this.#bytes, this.#argumentsFrom, this.#end))
      if (typeof value === 'object' && value !== null && !Array.isArray(value)) {
        return value as Record<string, unknown>
      }
    } catch {
      // Invalid JSON is handled below, like a value that is not an object.
    }
    this.malformed = true
    return {}
  }
}

function isBlank(byte: number): boolean {
  return byte === space || byte === tab
}

function beginsWith(bytes: Uint8Array, start: number, word: string): boolean {
  for (let index = 0; index < word.length; index++) {
    if ((bytes[start + index]! | 0x20) !== word.charCodeAt(index)) return false
  }
  return true
}
