// Converts the path and the query of a URL into the fields of a request. A URL has only text, so the schema of each
// field says whether it is a number, a boolean or a list. Unknown names are refused, because ignoring a misspelled
// `dryRun` or filter would make a request affect more than intended.

import { nearestName, QuorateError } from '@quorate/protocol'
import type { JsonSchema } from '@quorate/protocol/private'

export type RequestFields = Readonly<Record<string, unknown>>
export type FieldSchemas = Readonly<Record<string, JsonSchema>>

/** Returns true if a query parameter can hold a value of this schema. */
export function fitsQuery(schema: JsonSchema): boolean {
  return schema.type !== 'object' && (schema.anyOf ?? [schema.items ?? []].flat()).every(fitsQuery)
}

/** Returns the value that `text` stands for. Text that does not fit is returned unchanged, for the schema to refuse. */
export function coerced(schema: JsonSchema, text: string): unknown {
  if (schema.type === 'boolean') return text === 'true' || (text === 'false' ? false : text)
  const isNumber = schema.type === 'integer' || schema.type === 'number'
  return isNumber && /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(text) ? Number(text) : text
}

/** Parses a query without its `?`. A list is given by repeating its parameter. */
export function queryFields(query: string, schemas: FieldSchemas): RequestFields {
  const fields = new Map<string, unknown>()
  for (const pair of query.split('&').filter((each) => each !== '')) {
    const [, written = '', value = ''] = /^([^=]*)=?(.*)$/s.exec(pair.replaceAll('+', ' ')) ?? []
    const name = unescaped(written)
    checkName('query parameter', name, Object.keys(schemas))
    const { items, ...schema } = schemas[name] ?? {}
    const earlier = fields.get(name)
    if (items === undefined && earlier !== undefined) {
      throw invalid(`the query parameter ${name} is given more than once`)
    }
    const item = coerced(items ?? schema, unescaped(value))
    if (Array.isArray(earlier)) earlier.push(item)
    else fields.set(name, items === undefined ? item : [item])
  }
  return Object.fromEntries(fields)
}

/** Decodes percent-encoding. Unlike `URLSearchParams`, it refuses what is malformed instead of changing it. */
export function unescaped(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw invalid(
      `${shown(text)} in the URL is not percent-encoded UTF-8; write a percent sign as %25`,
    )
  }
}

/** Throws unless `name` is one of `known`. `kind` says what is named, such as `field`. */
export function checkName(kind: string, name: string, known: readonly string[]): void {
  if (known.includes(name)) return
  const meant = nearestName(name, known)
  const choices = known.length === 0 ? 'this route takes none' : `use ${known.join(', ')}`
  const advice = meant === undefined ? choices : `did you mean ${meant}?`
  throw invalid(`there is no ${kind} ${shown(name)}; ${advice}`)
}

export function invalid(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_REQUEST', detail)
}

export function shown(text: string): string {
  return JSON.stringify(text.slice(0, 100))
}
