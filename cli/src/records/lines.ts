// Splits a byte stream into lines without decoding it, so that the stored bytes equal the input. A
// line excludes its newline but keeps a carriage return, and the last line needs no newline. A line
// that exceeds the limit throws an error instead of filling the memory.

import { isUtf8 } from 'node:buffer'
import { QuorateError } from '@quorate/protocol'
import { layoutAdvice } from './json-line.ts'

const newline = 10
const openingBrace = 123

/** A line that begins with `{` may have `objectBytesMax` instead of `lineBytesMax`. */
export async function* lines(
  input: AsyncIterable<Uint8Array>,
  lineBytesMax: number,
  objectBytesMax: number = lineBytesMax,
): AsyncGenerator<Uint8Array> {
  let number = 1
  let rest: Uint8Array[] = []
  let restBytes = 0
  const extend = (piece: Uint8Array) => {
    restBytes += piece.byteLength
    const bytesMax = (rest[0] ?? piece)[0] === openingBrace ? objectBytesMax : lineBytesMax
    if (restBytes > bytesMax) {
      const advice = layoutAdvice(joined([...rest, piece]))
      const detail = `line ${number} is longer than ${bytesMax} bytes`
      throw new QuorateError('QUORATE_RECORD_TOO_LARGE', advice ? `${detail}; ${advice}` : detail)
    }
    if (piece.byteLength > 0) rest.push(piece)
  }
  for await (const chunk of input) {
    let start = 0
    for (let end = chunk.indexOf(newline); end >= 0; end = chunk.indexOf(newline, start)) {
      extend(chunk.subarray(start, end))
      yield joined(rest)
      number += 1
      rest = []
      restBytes = 0
      start = end + 1
    }
    extend(chunk.subarray(start))
  }
  if (restBytes > 0) yield joined(rest)
}

function joined(pieces: readonly Uint8Array[]): Uint8Array {
  return pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces)
}

const carriageReturn = 13

/**
 * Warns once about each kind of likely mistake in text input: a JSON document split into lines, carriage returns,
 * and bytes that are not UTF-8. The lines are still stored unchanged. It is not used for input that is parsed as
 * JSON.
 */
export class LineNotes {
  readonly #say: (note: string) => void
  #returns = false
  #foreign = false

  constructor(say: (note: string) => void = (note) => process.stderr.write(`note: ${note}\n`)) {
    this.#say = say
  }

  inspect(line: Uint8Array, number: number): void {
    const advice = number === 1 ? layoutAdvice(line) : undefined
    if (advice !== undefined)
      this.#say(
        `the lines are stored as they are, each as one record, and are not read as JSON; ${advice}`,
      )
    if (!this.#returns && line.at(-1) === carriageReturn) {
      this.#returns = true
      this.#say(
        `line ${number} ends with a carriage return, which is stored with the value; to remove it: tr -d '\\r' < FILE | quorate produce …`,
      )
    }
    if (!this.#foreign && !isUtf8(line)) {
      this.#foreign = true
      this.#say(
        `line ${number} is not UTF-8 and is stored unchanged, so consumers that expect text will fail to decode it; to convert a file: iconv -f WINDOWS-1252 -t UTF-8 FILE`,
      )
    }
  }
}
