// Reads and writes the subject of a certificate. Subjects are compared as text, so every function here keeps two
// different subjects apart: the order of the parts counts, and each character with a meaning is escaped.

import { type DerValue, derChildren, derObjectId, derText, derValues } from './der.ts'

interface Attribute {
  /** The object identifier of the attribute's type. */
  readonly type: string
  /** The value as text. Invariant: an attribute has `text`, `hex` or both. */
  readonly text?: string | undefined
  /** The DER encoding of the value in hexadecimal digits. */
  readonly hex?: string
}

/** The parts of a name in the order of RFC 2253, which is the reverse of the certificate's. Most have one attribute. */
export type DistinguishedName = readonly (readonly Attribute[])[]

/** The types that RFC 2253 has a keyword for. Java, and therefore Kafka, writes all others in hexadecimal digits. */
const standardKeywords: ReadonlyMap<string, string> = new Map([
  ['2.5.4.3', 'CN'],
  ['2.5.4.6', 'C'],
  ['2.5.4.7', 'L'],
  ['2.5.4.8', 'ST'],
  ['2.5.4.9', 'STREET'],
  ['2.5.4.10', 'O'],
  ['2.5.4.11', 'OU'],
  ['0.9.2342.19200300.100.1.1', 'UID'],
  ['0.9.2342.19200300.100.1.25', 'DC'],
])

/** Adds the keywords that openssl has for other common types. */
const keywords: ReadonlyMap<string, string> = new Map([
  ...standardKeywords,
  ['1.2.840.113549.1.9.1', 'emailAddress'],
  ['2.5.4.4', 'SN'],
  ['2.5.4.5', 'serialNumber'],
  ['2.5.4.12', 'title'],
  ['2.5.4.13', 'description'],
  ['2.5.4.15', 'businessCategory'],
  ['2.5.4.17', 'postalCode'],
  ['2.5.4.42', 'GN'],
  ['2.5.4.45', 'x500UniqueIdentifier'],
  ['2.5.4.46', 'dnQualifier'],
  ['2.5.4.97', 'organizationIdentifier'],
])

/** The types by their keywords in upper case. The further keywords are those of Windows and of keytool. */
const types: ReadonlyMap<string, string> = new Map([
  ...[...keywords].map(([type, keyword]) => [keyword.toUpperCase(), type] as const),
  ['E', '1.2.840.113549.1.9.1'],
  ['S', '2.5.4.8'],
  ['SURNAME', '2.5.4.4'],
  ['T', '2.5.4.12'],
  ['GIVENNAME', '2.5.4.42'],
])

/** Reads a name of a certificate. Throws if it is malformed. */
export function decodeName(name: DerValue | undefined): DistinguishedName {
  const attributeOf = (pair: DerValue): Attribute => {
    const [type, value] = derChildren(pair)
    if (value === undefined) throw new Error('an attribute has no value')
    return {
      type: derObjectId(type),
      text: derText(value),
      hex: Buffer.from(value.encoded).toString('hex'),
    }
  }
  return derChildren(name)
    .map((part) => derChildren(part).map(attributeOf))
    .reverse()
}

/** Writes a name of a certificate as Kafka prints it. */
export function kafkaSpelling(name: DistinguishedName): string {
  const write = (attribute: Attribute): string =>
    standardKeywords.has(attribute.type)
      ? writeAttribute(attribute)
      : `${attribute.type}=#${attribute.hex}`
  return name.map((part) => part.map(write).join('+')).join(',')
}

/** Writes a name as RFC 2253 does, but with every value as text if possible. All ways to write a name give this result. */
export function normalSpelling(name: DistinguishedName): string {
  return name.map((part) => part.map(writeAttribute).sort().join('+')).join(',')
}

function writeAttribute({ type, text, hex }: Attribute): string {
  return `${keywords.get(type) ?? type}=${text === undefined ? `#${hex}` : escaped(text)}`
}

function escaped(text: string): string {
  const hexEscape = (character: string): string =>
    Buffer.from(character).toString('hex').replace(/../g, '\\$&')
  return text
    .replace(/[,=+<>#;"\\]|(?<=^ *) | (?= *$)/g, '\\$&')
    .replace(/\p{Cc}|[^\S ]/gu, hexEscape)
}

/**
 * Reads a subject as people paste it, or throws an error that says what is wrong with it. Kafka, keytool and RFC 2253
 * begin with the last part of the certificate's subject. openssl begins with the first part, and its output is
 * recognized by a leading slash, by spaces around `=`, or by `subject=` together with spaces after the commas.
 */
export function parseName(given: string): DistinguishedName {
  const text = given.replace(/^subject\s*[=:]\s*/i, '')
  const hasSlashes = text.startsWith('/')
  const pattern = hasSlashes
    ? /\/?([\w.]+)=((?:\\.|[^\\/+])*)([/+]|$)/y
    : /\s*([\w.]+)\s*=\s*("(?:\\.|[^\\"])*"|(?:\\.|[^\\,+"])*?)\s*(, *|\+|$)/y
  const parts: Attribute[][] = [[]]
  let isFromOpenssl = hasSlashes || /^[\w.]+ = /.test(text)
  for (let separator = ','; separator !== '';) {
    const rest = text.slice(pattern.lastIndex)
    const [, keyword, value = '', next = ''] = pattern.exec(text) ?? []
    if (keyword === undefined)
      throw new Error(
        `"${rest.trim()}" is not NAME=VALUE; put a backslash before a comma, plus sign or quote in a value`,
      )
    parts.at(-1)?.push(parseAttribute(keyword, value, hasSlashes))
    separator = next
    if (separator !== '+' && separator !== '') parts.push([])
    if (separator === ', ' && text !== given) isFromOpenssl = true
  }
  return isFromOpenssl ? parts.reverse() : parts
}

function parseAttribute(keyword: string, value: string, hasSlashes: boolean): Attribute {
  const [, dotted] = /^(?:OID\.)?(\d+(?:\.\d+)+)$/i.exec(keyword) ?? []
  const type = dotted ?? types.get(keyword.toUpperCase())
  if (type === undefined)
    throw new Error(`${keyword} is not a known attribute; give its object identifier instead`)
  if (hasSlashes) return { type, text: unescaped(value, /\\(?:x([\da-f]{2})|(.))|[^\\]+/giu) }
  if (/^#(?:[\da-f]{2})+$/i.test(value)) {
    const [decoded, ...others] = derValues(Buffer.from(value.slice(1), 'hex'))
    const text = decoded && others.length === 0 ? derText(decoded) : undefined
    return { type, text, hex: value.slice(1).toLowerCase() }
  }
  const unquoted = value.startsWith('"') ? value.slice(1, -1) : value
  return { type, text: unescaped(unquoted, /\\(?:([\da-f]{2})|(.))|[^\\]+/giu) }
}

/** `pieces` matches an escaped byte in its first group, an escaped character in its second, or else plain text. */
function unescaped(value: string, pieces: RegExp): string {
  const bytes = [...value.matchAll(pieces)].flatMap(([plain, byte, character]) =>
    byte === undefined ? [...Buffer.from(character ?? plain)] : [Number.parseInt(byte, 16)],
  )
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(Uint8Array.from(bytes))
  } catch {
    throw new Error(`the escaped bytes in ${value} are not UTF-8`)
  }
}
