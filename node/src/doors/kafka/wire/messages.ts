// The schema table of the Kafka messages that quorate serves. A row has the API's key, the served versions, and the
// fields of its request and response. From the version `flexible` on, lengths are varints and every struct ends with
// tagged fields. The table lists no tagged field, because quorate needs none of them.

import { accessMessages } from './access-messages.ts'
import { clusterMessages } from './cluster-messages.ts'
import { groupMessages } from './group-messages.ts'
import { recordMessages } from './record-messages.ts'
import { refusedMessages } from './refused-messages.ts'
import { topicMessages } from './topic-messages.ts'
import { transactionMessages } from './transaction-messages.ts'

export const messages = {
  ...recordMessages,
  ...groupMessages,
  ...transactionMessages,
  ...topicMessages,
  ...clusterMessages,
  ...accessMessages,
  ...refusedMessages,
}

export type ApiName = keyof typeof messages
type Types<
  Api extends ApiName,
  Side extends 'request' | 'response',
> = (typeof messages)[Api][Side]['types']

/** A request as the node reads it. A field that its version lacks has the default value. */
export type KafkaRequest<Api extends ApiName> = Types<Api, 'request'>['read']
/** A response as the node writes it. A field that its version lacks is ignored. */
export type KafkaResponse<Api extends ApiName> = Types<Api, 'response'>['written']
/** A request as a client writes it. */
export type SentKafkaRequest<Api extends ApiName> = Types<Api, 'request'>['written']
/** A response as a client reads it. */
export type ReceivedKafkaResponse<Api extends ApiName> = Types<Api, 'response'>['read']

/** The names of all served APIs, in the order of their keys. */
export const apiNames: readonly ApiName[] = (Object.keys(messages) as ApiName[]).sort(
  (a, b) => messages[a].key - messages[b].key,
)
export const apiByKey: ReadonlyMap<number, ApiName> = new Map(
  apiNames.map((api) => [messages[api].key, api]),
)

/** Says which message a frame holds. */
export interface MessageType<Api extends ApiName = ApiName> {
  readonly api: Api
  readonly version: number
}

export function isFlexible({ api, version }: MessageType): boolean {
  return version >= messages[api].versions.flexible
}

/**
 * Returns true if the response header has tagged fields. That of ApiVersions never has them, so that a client of any
 * version can read it.
 */
export function hasTaggedResponseHeader(type: MessageType): boolean {
  return isFlexible(type) && type.api !== 'ApiVersions'
}
