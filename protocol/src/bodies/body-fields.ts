// The fields and limits that the JSON bodies of several subjects share.
import type { ErrorCode } from '../errors/error.ts'
import {
  anyOf,
  count,
  flag,
  list,
  matching,
  oneOf,
  optional,
  refined,
  request,
  type Schema,
  type Shape,
  text,
} from '../schema/schema.ts'

export const requestLimits = { sessionMembers: 4096, selectorItems: 10_000 } as const

export const texts = list(text)
export const textOrNull = anyOf(text, oneOf(null))
export const positive = refined(count, { minimum: 1 })
export const hexId = matching(/^[0-9a-f]{32}$/, '32 hexadecimal digits')
export const errorCode: Schema<ErrorCode> = { type: 'string', description: 'an error code' }
export const place = { topic: text, partition: count }
/**
 * An optional boolean field. `null` means `false`. Other types are refused, so that the string `"true"` is not
 * silently read as false.
 */
export const option = optional(refined(flag, { nullable: true }))

export const next = optional(text)
export const after = optional(
  refined(text, { description: 'the value of next in the previous page' }),
)
export const pageFields = {
  /** To get the following page, pass the `next` of the previous one. The last page has no `next`. */
  after,
}
export interface PageRequest extends Shape<typeof pageFields> {}
export const pageRequest = request<PageRequest>(pageFields, 'PageRequest')
