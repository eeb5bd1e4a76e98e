// Reads and writes the subscriptions and assignments of classic groups with the protocol type `consumer`. Clients write
// these bytes too, so they may be malformed. Every version of both formats begins with its version number and a list of
// topics.

import { FieldReader, FieldWriter, QuorateError } from '@quorate/protocol'
import type { KafkaMember } from '@quorate/protocol/private'

/** Returns the topics to which the members subscribe, or undefined if a subscription is malformed. */
export function subscribedTopics(members: readonly KafkaMember[]): Set<string> | undefined {
  const topics = new Set<string>()
  for (const { metadata } of members.flatMap(({ protocols }) => protocols))
    if (!readTopics(metadata, (name) => topics.add(name))) return undefined
  return topics
}

/** Returns the partitions of an assignment by topic. The result is empty if the assignment is malformed. */
export function assignedPartitions(assignment: Uint8Array): Map<string, number[]> {
  const byTopic = new Map<string, number[]>()
  const isValid = readTopics(assignment, (name, fields) => {
    const partitions = byTopic.get(name) ?? []
    for (let left = fields.uint32(); left > 0; left -= 1) partitions.push(fields.uint32())
    if (partitions.length > 0) byTopic.set(name, partitions)
  })
  return isValid ? byTopic : new Map()
}

export function subscriptionBytes(topics: readonly string[]): Uint8Array {
  return writeTopics(topics, () => {})
}

export function assignmentBytes(byTopic: ReadonlyMap<string, readonly number[]>): Uint8Array {
  return writeTopics([...byTopic.keys()], (name, fields) => {
    const partitions = byTopic.get(name) ?? []
    fields.uint32(partitions.length)
    for (const partition of partitions) fields.uint32(partition)
  })
}

/** Writes version 0 of a format, without user data. It calls `write` after the name of each topic. */
function writeTopics(
  names: readonly string[],
  write: (name: string, fields: FieldWriter) => void,
): Uint8Array {
  const fields = new FieldWriter(64)
  fields.uint16(0)
  fields.uint32(names.length)
  for (const name of names) {
    fields.string(name)
    write(name, fields)
  }
  fields.uint32(0)
  return fields.finish()
}

/** Calls `read` after the name of each topic. Returns false if the bytes are malformed. */
function readTopics(bytes: Uint8Array, read: (name: string, fields: FieldReader) => void): boolean {
  try {
    const fields = new FieldReader(bytes)
    fields.uint16()
    for (let left = fields.uint32(); left > 0; left -= 1) read(fields.string(), fields)
    return true
  } catch (error) {
    if (error instanceof QuorateError) return false
    throw error
  }
}
