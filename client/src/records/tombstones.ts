// Extends the description of a topic with tombstones. They are opt-in, because `send(topic, null)` otherwise stores the
// JSON text `null`, and because the readers of most topics should not have to check for `null`.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { tombstoneCodec } from './codec.ts'
import { checkTopic, type Topic } from './topic.ts'

/**
 * Returns a description of the same topic in which `null` stands for a tombstone. A tombstone is a record with a key
 * and no value, and tells compaction to delete that key. The topic's codec, schema and key function never see it.
 *
 * To send a tombstone, pass `null` and the option `key`. Without a key, the send fails with QUORATE_INVALID_ARGUMENT.
 * Readers get a tombstone as `value: null`. They cannot tell it from a stored value that the codec decodes to `null`.
 *
 * @example
 * const users = withTombstones(topic<User>('users', { key: (user) => user.id }))
 * await producer.send(users, null, { key: 'ada' })
 */
export function withTombstones<Input, Output>(
  topic: Topic<Input, Output>,
): Topic<Input | null, Output | null> {
  checkTopic('withTombstones', topic)
  const { name, codec, schema, key } = topic
  return {
    name,
    codec: tombstoneCodec(codec),
    schema: schema && acceptingNull(schema),
    key: key && ((value) => (value === null ? undefined : key.call(topic, value))),
  }
}

function acceptingNull<Output>(
  schema: StandardSchemaV1<unknown, Output>,
): StandardSchemaV1<unknown, Output | null> {
  return {
    '~standard': {
      version: 1,
      vendor: 'quorate',
      validate: (value) => (value === null ? { value } : schema['~standard'].validate(value)),
    },
  }
}
