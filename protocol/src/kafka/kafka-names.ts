// The names of Kafka consumer groups, and of the internal topic that stores their state.
import { groupNameRule } from '../options/group-settings.ts'

/** The topic whose leader coordinates all Kafka groups. Clients cannot use it as a topic. */
export const kafkaTopicName = '$kafka'

const internalTopics: ReadonlySet<string> = new Set([
  '__consumer_offsets',
  '__transaction_state',
  '__share_group_state',
])

/**
 * Returns true if Apache Kafka stores its own state in the topic with this name. Tools such as Burrow read these
 * topics, and would take an empty one to mean that no group has lag.
 */
export function isKafkaInternalTopic(name: string): boolean {
  return internalTopics.has(name)
}

const groupNameBytesMax = 255
const encoder = new TextEncoder()

/** Describes a valid name of a native or Kafka group, for error messages. */
export const anyGroupNameRule: string = `${groupNameRule}, or 1 to ${groupNameBytesMax} bytes for a Kafka group`

/** Checks the name of a Kafka group. Every valid name of a native group passes too. */
export function validKafkaGroupName(name: string): boolean {
  // A lone surrogate has no encoding in UTF-8.
  return (
    name !== '' && encoder.encode(name).length <= groupNameBytesMax && !/\p{Surrogate}/u.test(name)
  )
}

/** Percent-encodes a group's name as one token of a subject. The name of a native group stays as it is. */
export function groupToken(name: string): string {
  return encodeURIComponent(name).replace(
    /[!'()*.~]/g,
    (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`,
  )
}

/**
 * Reverses `groupToken`. A token that `groupToken` would not produce is returned unchanged. Otherwise a client could write
 * `%62illing` for `billing`, and bypass the subject permissions of a NATS server.
 */
export function groupOfToken(token: string): string {
  if (!token.includes('%')) return token
  try {
    const name = decodeURIComponent(token)
    return groupToken(name) === token ? name : token
  } catch {
    return token
  }
}
