// Reads the subscriptions and assignments of groups with the protocol type `consumer`. Clients write these bytes, so they
// may be malformed. Every version of both formats begins with its version number and a list of topics.

import { FieldReader, QuorateError } from '@quorate/protocol'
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
