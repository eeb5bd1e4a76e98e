// The JSON request and reply with which programs without the quorate library receive a batch of a group's messages.

import {
  count,
  list,
  object,
  oneOf,
  optional,
  refined,
  request,
  type Shape,
  text,
} from '../schema/schema.ts'
import { positive } from './body-fields.ts'
import { contentFields, positionFields, type RecordContent } from './record-bodies.ts'

const receiveRequestFields = {
  /** The maximum number of messages. The default is 1. */
  max: optional(refined(positive, { maximum: 100 })),
  /** How long to wait for the first message. The default is 400. */
  waitMs: optional(refined(count, { maximum: 20_000 })),
  /** The name under which `group describe` and `trace` show the receiver. It grants nothing. */
  member: optional(refined(text, { minLength: 1, maxLength: 128 })),
}
export interface ReceiveRequest extends Shape<typeof receiveRequestFields> {}
export const receiveRequest = request<ReceiveRequest>(receiveRequestFields, 'ReceiveRequest')

const deliveryFields = {
  /** The number of this attempt, starting at 1. */
  attempt: positive,
  /** Names the message's lease, which lasts 30 seconds. NATS clients get the lease's subject in `ack` instead. */
  lease: text,
  /** Set if the record is too large for a JSON reply, so that its value must be requested through the lease. */
  large: optional(oneOf(true)),
}
/** A message that is leased to the receiver. */
export interface ReceivedMessage
  extends RecordContent,
    Shape<typeof positionFields & typeof deliveryFields> {}
export const receivedMessage = object<ReceivedMessage>(
  { ...positionFields, ...deliveryFields, ...contentFields },
  'ReceivedMessage',
)

const receiveFields = {
  /** The messages, with at most one for each ordering key. The list is empty if none was ready in time. */
  messages: list(receivedMessage),
  /** Set if the only message may have crashed earlier receivers. Handle it while you hold no other message. */
  isolated: optional(oneOf(true)),
}
export interface ReceiveReply extends Shape<typeof receiveFields> {}
export const receiveReply = object<ReceiveReply>(receiveFields, 'ReceiveReply')
