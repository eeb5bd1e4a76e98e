// Derives from the topic option `maxMessageBytes` how large a batch of each kind of producer may be.

import { maxBatchBytes, maxKafkaBatchBytes } from '../common/limits.ts'
import { type TopicOptionValues, topicOption } from './topic-options.ts'

type Options = Pick<TopicOptionValues, 'maxMessageBytes'>

/** Returns true if the topic's limit has been raised above its default. */
export function allowsLargeRecords(options: Options): boolean {
  return kafkaBatchLimit(options) > maxKafkaBatchBytes
}

export function kafkaBatchLimit(options: Options): number {
  return topicOption(options, 'maxMessageBytes')
}

/**
 * Returns the size of the largest batch that the client library may send to the topic. A lowered `maxMessageBytes` does
 * not apply, because the library combines small records into batches without asking for the topic's options.
 */
export function nativeBatchLimit(options: Options): number {
  return allowsLargeRecords(options) ? kafkaBatchLimit(options) : maxBatchBytes
}
