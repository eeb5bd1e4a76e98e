// Detects the encoding of a user's file from its byte-order mark or its first bytes, and returns the text as a string
// or as a UTF-8 stream without the mark. All code that reads users' files uses this module. A stream that is not
// detected as UTF-16 or UTF-32 is not validated, so binary data passes through.
import { joinChunks, QuorateError } from '@quorate/protocol'

export type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be' | 'utf-32'

export interface FoundEncoding {
  readonly encoding: Encoding
  /** The length of the byte-order mark, or 0 if there is none. */
  readonly markBytes: number
}

/** The byte-order marks. The longest come first, because the UTF-32LE mark begins with the UTF-16LE mark. */
const marks: readonly (readonly [encoding: Encoding, bytes: readonly number[]])[] = [
  ['utf-32', [0xff, 0xfe, 0, 0]],
  ['utf-32', [0, 0, 0xfe, 0xff]],
  ['utf-8', [0xef, 0xbb, 0xbf]],
  ['utf-16le', [0xff, 0xfe]],
  ['utf-16be', [0xfe, 0xff]],
]
const newline = 10
/** The maximum number of bytes that are examined to recognize UTF-16 without a byte-order mark. */
const headBytesMax = 4096

/** Detects the encoding. `begin` is the whole text, or as much of it as has been read. */
export function encodingOf(begin: Uint8Array): FoundEncoding {
  const head = begin.subarray(0, headBytesMax)
  for (const [encoding, mark] of marks) {
    if (mark.every((byte, index) => head[index] === byte)) {
      return { encoding, markBytes: mark.length }
    }
  }
  const wide = (['utf-16le', 'utf-16be'] as const).find((each) => looksWide(head, each))
  return { encoding: wide ?? 'utf-8', markBytes: 0 }
}

const strict = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Returns undefined if the bytes are not valid UTF-8. */
export function utf8Text(bytes: Uint8Array): string | undefined {
  try {
    return strict.decode(bytes)
  } catch {
    return undefined
  }
}

/** Decodes Base64, which may have the URL-safe alphabet or no padding. Returns undefined if it is not valid. */
export function bytesOfBase64(text: string): Uint8Array | undefined {
  // Node.js skips invalid characters, so the bytes are encoded again and compared with the input.
  const bytes = Buffer.from(text, 'base64')
  const padded = bytes.toString('base64')
  if (text === padded) return bytes
  const same = text.replaceAll('-', '+').replaceAll('_', '/')
  return same === padded || same === padded.replace(/=+$/, '') ? bytes : undefined
}

/** Decodes a whole file. Throws QUORATE_INVALID_ARGUMENT with a message that begins with `name`. */
export function textOf(bytes: Uint8Array, name: string): string {
  const { encoding, markBytes } = encodingOf(bytes)
  const text = encoding === 'utf-32' ? undefined : decoded(bytes.subarray(markBytes), encoding)
  if (text !== undefined) return text
  throw new QuorateError('QUORATE_INVALID_ARGUMENT', `${name} is not UTF-8 or UTF-16 text`)
}

/**
 * Removes a byte-order mark, and converts UTF-16 that has one to UTF-8. Input that looks like
 * UTF-16 without a mark throws QUORATE_INVALID_ARGUMENT instead of being converted, because it
 * could also be binary data.
 */
export async function* withoutMark(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const source = input[Symbol.asyncIterator]()
  try {
    let head: Uint8Array = new Uint8Array()
    while (!isEnough(head)) {
      const next = await source.next()
      if (next.done === true) break
      const pieces = [head, next.value]
      head = joinChunks({ pieces, byteLength: head.byteLength + next.value.byteLength })
    }
    const { encoding, markBytes } = encodingOf(head)
    const first = head.subarray(markBytes)
    const rest = { [Symbol.asyncIterator]: () => source }
    if (encoding === 'utf-8') {
      if (first.byteLength > 0) yield first
      yield* rest
    } else if (encoding !== 'utf-32' && markBytes > 0) yield* narrowed(encoding, first, rest)
    else throw notReadable(encoding)
  } finally {
    await source.return?.()
  }
}

function notReadable(encoding: Encoding): QuorateError {
  const from = encoding.toUpperCase()
  const how = `convert it to UTF-8 first: iconv -f ${from} -t UTF-8 FILE`
  const without = encoding === 'utf-32' ? '' : ' without a byte-order mark'
  return new QuorateError('QUORATE_INVALID_ARGUMENT', `the input is ${from}${without}; ${how}`)
}

/**
 * Whether enough has been read to detect the encoding. It needs at most the first line and one more byte.
 */
function isEnough(head: Uint8Array): boolean {
  if (head.byteLength === 0) return false
  const beginsMark = ([, mark]: (typeof marks)[number]) =>
    head.byteLength < mark.length && head.every((byte, index) => byte === mark[index])
  if (marks.some(beginsMark)) return false
  if (head.byteLength >= headBytesMax) return true
  const end = head.indexOf(newline)
  if (end === -1) return false
  // If the line contains zero bytes it may be UTF-16LE, so wait for the second byte of its newline.
  return end + 1 < head.byteLength || !head.includes(0)
}

async function* narrowed(
  encoding: Encoding,
  first: Uint8Array,
  rest: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const decoder = new TextDecoder(encoding, { fatal: true, ignoreBOM: true })
  const utf8 = (bytes: Uint8Array | undefined): Buffer => {
    try {
      return Buffer.from(decoder.decode(bytes, { stream: bytes !== undefined }))
    } catch (cause) {
      const detail = `the input begins as ${encoding.toUpperCase()}, but contains bytes that are invalid in that encoding`
      throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail, { cause })
    }
  }
  yield utf8(first)
  for await (const piece of rest) yield utf8(piece)
  yield utf8(undefined)
}

function decoded(bytes: Uint8Array, encoding: Encoding): string | undefined {
  try {
    return new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(bytes)
  } catch {
    return undefined
  }
}

/**
 * Matches characters that do not occur in ordinary text: control characters other than tab and line breaks, unassigned
 * and private-use code points, and lone surrogates.
 */
const noText = /(?![\t\r\n])[\p{Cc}\p{Cn}\p{Co}\p{Cs}]/u

/**
 * Guesses whether bytes without a byte-order mark are UTF-16. They must contain a zero byte, which UTF-8 text does not,
 * and decode to ordinary text that is mostly Latin or contains a newline, which binary data rarely does.
 */
function looksWide(head: Uint8Array, encoding: 'utf-16le' | 'utf-16be'): boolean {
  if (!head.includes(0)) return false
  const whole = head.subarray(0, head.byteLength - (head.byteLength % 2))
  const text = new TextDecoder(encoding, { ignoreBOM: true }).decode(whole, { stream: true })
  if (text.length < 2 || text.includes('\ufffd') || noText.test(text)) return false
  const latin = [...text].filter((character) => character < '\u0100').length
  return text.includes('\n') || latin * 2 > text.length
}
