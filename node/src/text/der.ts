// Reads DER, the binary encoding of certificates, as far as it is needed to find their names.

export interface DerValue {
  readonly tag: number
  readonly content: Uint8Array
  /** The whole encoding: the tag, the length and the content. */
  readonly encoded: Uint8Array
}

/** Returns the values that follow each other in `bytes`. Throws if they are not DER. */
export function derValues(bytes: Uint8Array): DerValue[] {
  const values: DerValue[] = []
  for (let start = 0; start < bytes.length;) {
    const [tag = 0, first = 0x80] = bytes.subarray(start, start + 2)
    if (first === 0x80 || (tag & 0x1f) === 0x1f) throw new Error('the encoding is not DER')
    const contentStart = start + 2 + (first > 0x80 ? first - 0x80 : 0)
    const lengthBytes = bytes.subarray(start + 2, contentStart)
    const length = first < 0x80 ? first : lengthBytes.reduce((sum, byte) => sum * 256 + byte, 0)
    const end = contentStart + length
    if (end > bytes.length) throw new Error('a DER value is cut off')
    const content = bytes.subarray(contentStart, end)
    values.push({ tag, content, encoded: bytes.subarray(start, end) })
    start = end
  }
  return values
}

/** Returns the values inside a sequence, a set or another wrapper. Throws if the wrapper is missing. */
export function derChildren(value: DerValue | undefined): DerValue[] {
  if (value === undefined) throw new Error('a DER value is missing')
  return derValues(value.content)
}

/** Returns an object identifier in its dotted form, such as `2.5.4.3`. Throws if the value is not one. */
export function derObjectId(value: DerValue | undefined): string {
  if (value?.tag !== 6) throw new Error('an object identifier is missing')
  const arcs: number[] = []
  let arc = 0
  for (const byte of value.content) {
    arc = arc * 128 + (byte & 0x7f)
    if (byte >= 0x80) continue
    arcs.push(arc)
    arc = 0
  }
  // An arc that is too large for a number would be rounded, so two different identifiers could look the same.
  if (!arcs.every(Number.isSafeInteger)) return `#${Buffer.from(value.content).toString('hex')}`
  const [first = 0, ...rest] = arcs
  const root = Math.min(2, Math.floor(first / 40))
  return [root, first - 40 * root, ...rest].join('.')
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const utf16 = new TextDecoder('utf-16be', { fatal: true, ignoreBOM: true })

/** Returns the text of a string value, or undefined if the value has another type or invalid characters. */
export function derText({ tag, content }: DerValue): string | undefined {
  try {
    // These tags are those of UTF8String, PrintableString and IA5String.
    if (tag === 12 || tag === 19 || tag === 22) return utf8.decode(content)
    // In practice, a TeletexString holds Latin-1.
    if (tag === 20) return Array.from(content, (byte) => String.fromCharCode(byte)).join('')
    return tag === 30 ? utf16.decode(content) : undefined
  } catch {
    return undefined
  }
}
