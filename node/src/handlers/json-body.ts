// Small JSON bodies of control requests: parsed once, every field checked, a clear error otherwise.
import { type Chunks, joinChunks, QuorateError } from '@quorate/protocol'
import type { z } from 'zod'

export type JsonBody = Readonly<Record<string, unknown>>

const decoder = new TextDecoder()

export function invalidRequest(detail: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_REQUEST', detail)
}

/** An empty payload is an empty object. */
export function jsonBody(payload: Chunks): JsonBody {
  if (payload.byteLength === 0) return {}
  let body: unknown
  try {
    body = JSON.parse(decoder.decode(joinChunks(payload)))
  } catch {
    throw invalidRequest('the body is not JSON')
  }
  if (typeof body !== 'object' || body === null || Array.isArray(body)) {
    throw invalidRequest('the body is not a JSON object')
  }
  return body as JsonBody
}

/** Throws QUORATE_INVALID_REQUEST, which names the first field that does not fit. */
export function fitted<Body>(body: JsonBody, schema: z.ZodType<Body>): Body {
  const { data, error } = schema.safeParse(body)
  if (data !== undefined) return data
  const { path, message } = error!.issues[0]!
  throw invalidRequest(path.length === 0 ? message : `${path.join('.')}: ${message}`)
}

/** For verbs to which any other body than a JSON object means nothing. */
export function jsonBodyOrEmpty(payload: Chunks): JsonBody {
  try {
    return jsonBody(payload)
  } catch {
    return {}
  }
}

export function wholeNumber(body: JsonBody, name: string): number {
  const value = optionalWholeNumber(body, name)
  if (value === undefined) throw invalidRequest(`${name} is missing`)
  return value
}

/** Absent: false. Anything else than `true` and `false` is refused: `"true"` must not mean no. */
export function optionalFlag(body: JsonBody, name: string): boolean {
  const value = body[name] ?? false
  if (typeof value === 'boolean') return value
  throw invalidRequest(`${name} is true or false`)
}

/** As `optionalWholeNumber`; -1 stands for unlimited. */
export function optionalLimit(body: JsonBody, name: string): number | undefined {
  return body[name] === -1 ? -1 : optionalWholeNumber(body, name)
}

export function optionalWholeNumber(body: JsonBody, name: string): number | undefined {
  const value = body[name]
  if (value === undefined) return undefined
  if (typeof value !== 'number' || !Number.isSafeInteger(value) || value < 0) {
    throw invalidRequest(`${name} is not a whole number from 0 on`)
  }
  return value
}
