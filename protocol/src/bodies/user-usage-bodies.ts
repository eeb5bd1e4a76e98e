// The JSON reply that shows which users send and read most.

import { count, flag, inline, list, object, optional, type Shape, text } from '../schema/schema.ts'
import { texts } from './body-fields.ts'

const usageFields = {
  user: text,
  /** What the user has sent to all nodes together, measured over the last 10 to 20 seconds. */
  produceBytesPerSecond: count,
  consumeBytesPerSecond: count,
  /** True if the user's produce rate has slowed it on some node during that time. */
  produceThrottled: flag,
  consumeThrottled: flag,
  /** The user's connections to all nodes together. */
  connections: count,
  /** The size of the user's topics on the node on which it is largest. Only a user with a disk cap has it. */
  diskBytes: optional(count),
  /** The disk cap of the user, if it has one. */
  maxDiskBytes: optional(count),
}
export interface UserUsage extends Shape<typeof usageFields> {}
export const userUsage = object<UserUsage>(usageFields, 'UserUsage')

export const userTopReply = inline(
  {
    /** The busiest users, ordered by the sum of their rates. */
    users: list(userUsage),
    /** The nodes that did not answer, and whose figures are therefore left out. */
    missing: texts,
  },
  'UserTopReply',
)
