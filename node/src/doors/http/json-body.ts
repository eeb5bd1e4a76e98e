// Parses the body of a request to the HTTP API, which is always a JSON object. It does no IO.

import { QuorateError } from '@quorate/protocol'
import { JsonSyntaxError, parseJson, type Verbatim } from '../../api/json-steps.ts'
import type { Steps } from '../../scheduling/steps.ts'
import { encodingOf, utf8Text } from '../../text/encoding.ts'
import { isJsonObject, shownJson } from '../../text/shown-json.ts'
import { invalid, type RequestFields } from './parameters.ts'
import { HttpError } from './statuses.ts'

export interface ReceivedRequest {
  /** The query without its `?`, still percent-encoded. */
  readonly query: string
  readonly body: RequestFields
  readonly idempotencyKey: string | undefined
}

/**
 * Throws unless the headers announce uncompressed JSON. A web page of another origin cannot send that media type
 * without the node's consent, so even a request without a body needs it.
 */
export function checkMediaType(type = '', coding = 'identity'): void {
  const refusal = (detail: string): HttpError =>
    new HttpError(415, 'QUORATE_INVALID_REQUEST', detail)
  if (!/^application\/json\s*(?:;|$)/i.test(type)) {
    throw refusal(
      "every method except GET needs the media type application/json, even without a body; with curl, add -H 'Content-Type: application/json'",
    )
  }
  if (coding.toLowerCase() !== 'identity') {
    throw refusal('the body must not be compressed; send it without Content-Encoding')
  }
}

export function tooLarge(bytesMax: number, advice?: string): QuorateError {
  const detail = `this request's body may have at most ${bytesMax} bytes`
  return new QuorateError('QUORATE_PAYLOAD_TOO_LARGE', advice ? `${detail}; ${advice}` : detail)
}

/** Parses a body, which may begin with a byte-order mark. An empty body stands for `{}`. */
export function* parseBody(bytes: Uint8Array, verbatim?: Verbatim): Steps<RequestFields> {
  const { encoding, markBytes } = encodingOf(bytes)
  const text = encoding === 'utf-8' ? utf8Text(bytes.subarray(markBytes)) : undefined
  if (text === undefined) {
    throw invalid('the body is not UTF-8; convert text to UTF-8, and send binary data in Base64')
  }
  if (text.trim() === '') return {}
  let fields: unknown
  try {
    fields = yield* parseJson(text, verbatim)
  } catch (error) {
    if (!(error instanceof JsonSyntaxError)) throw error
    const advice = /^\s*\{\s*['\w]/.test(text) ? '; names and strings need double quotes' : ''
    throw invalid(`the body is not valid JSON at position ${error.position}${advice}`)
  }
  if (isJsonObject(fields)) return fields
  throw invalid(
    `the body must be a JSON object, not ${Array.isArray(fields) ? 'an array' : shownJson(fields)}`,
  )
}
