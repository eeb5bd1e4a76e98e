// The JSON forms of quotas, which limit how much of a node one user can take.

import {
  anyOf,
  between,
  closed,
  inline,
  object,
  oneOf,
  optional,
  type Shape,
} from '../schema/schema.ts'

/** The lowest rate that a quota can have, in bytes per second. */
export const quotaRateMin = 1024

const limitsOf = <const Words extends readonly string[]>(...words: Words) => {
  const limit = (minimum: number) =>
    optional(anyOf(between(minimum, Number.MAX_SAFE_INTEGER), oneOf(...words)))
  return {
    /** The bytes per second that the user may send to each node. */
    produceRate: limit(quotaRateMin),
    /** The bytes per second that the user may read from each node. */
    consumeRate: limit(quotaRateMin),
    /** The number of connections that the user may have to each node. */
    maxConnections: limit(1),
    /** The bytes that the topics to which the user may send can take on the disk of each node. */
    maxDiskBytes: limit(1),
  }
}

const quotaFields = limitsOf('unlimited')
/** The limits of a user, or the default for all users. A user's absent limit follows the default. */
export interface Quota extends Shape<typeof quotaFields> {}
export const quota = object<Quota>(quotaFields, 'Quota')

export type QuotaName = keyof Quota
export const quotaNames = Object.keys(quotaFields) as readonly QuotaName[]

const changeFields = limitsOf('unlimited', 'default')
/** A change of some limits. An absent limit stays as it is, and `default` removes a limit that was set. */
export interface QuotaChange extends Shape<typeof changeFields> {}
export const quotaChange = closed(object<QuotaChange>(changeFields, 'QuotaChange'))

export const defaultQuotaRequest = closed(inline({ quota: quotaChange }, 'DefaultQuotaRequest'))

/** Returns the limit that holds for a user with the quota `own`, which is `Infinity` if there is none. */
export function quotaLimit(
  name: QuotaName,
  own: Quota | undefined,
  defaults: Quota | undefined,
): number {
  const limit = own?.[name] ?? defaults?.[name] ?? 'unlimited'
  return limit === 'unlimited' ? Number.POSITIVE_INFINITY : limit
}

/** Applies a change. Returns undefined if no limit remains. The fields are always in the same order. */
export function changedQuota(old: Quota | undefined, change: QuotaChange = {}): Quota | undefined {
  const entries = quotaNames.flatMap((name) => {
    const limit = change[name] ?? old?.[name] ?? 'default'
    return limit === 'default' ? [] : [[name, limit] as const]
  })
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}
