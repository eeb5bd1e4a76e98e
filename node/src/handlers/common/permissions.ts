// Translates what a request does with a topic into the permissions that access/rights.ts decides. No grant
// matches a dead-letter queue, so its permissions follow from its group, which only the metadata knows.

import { isLetterTopic, letterTopicName } from '@quorate/protocol'
import type { GroupUse, TopicUse } from '@quorate/protocol/private'
import type { Permission } from '../../access/rights.ts'
import type { MetadataState } from '../../metadata/state.ts'

/** The rights that allow each use of an ordinary topic. One of them is enough, and a refusal names the first. */
export const topicRights = {
  describe: ['describe'],
  produce: ['produce'],
  consume: ['consume'],
  manage: ['manage'],
  create: ['manage', 'create'],
  grow: ['manage', 'grow'],
  configure: ['manage', 'configure'],
  delete: ['manage', 'delete'],
  ask: ['produce', 'consume'],
  acknowledge: ['consume'],
  decide: ['produce', 'manage'],
} as const satisfies Record<TopicUse, readonly Permission['right'][]>

const groupRights = {
  describe: 'describe-group',
  consume: 'group',
  manage: 'manage-group',
} as const

export function groupPermission(use: GroupUse, group: string): Permission {
  return { right: groupRights[use], on: group }
}

/** Returns the permission to describe a topic, which may be a dead-letter queue. */
export function describePermission(topic: string): Permission {
  if (isLetterTopic(topic)) return groupPermission('describe', groupOfQueue(topic))
  return { right: 'describe', on: topic }
}

/** Returns the permissions that a use of the dead-letter queue `queue` needs. The caller must have all of them. */
export function queuePermissions(state: MetadataState, use: TopicUse, queue: string): Permission[] {
  const group = groupOfQueue(queue)
  switch (use) {
    case 'describe':
      return [groupPermission(use, group)]
    case 'manage':
    case 'create':
    case 'grow':
    case 'configure':
    case 'delete':
      return [groupPermission('manage', group)]
    case 'ask':
    case 'acknowledge':
      return [groupPermission('consume', group)]
    case 'consume':
      return readingPermissions(state, queue)
    case 'produce':
    case 'decide':
      return [{ right: 'admin' }]
  }
}

/**
 * A dead-letter queue holds copies of records from everything that its group has joined, so reading it needs consume
 * on all of that. The group may have joined other dead-letter queues, even in a cycle.
 */
function readingPermissions(state: MetadataState, queue: string): Permission[] {
  const permissions: Permission[] = []
  const queues = new Set([queue])
  /** The metadata index since which each queue's records can have been copied. */
  const copies = [{ queue, sinceIndex: state.topicIds.get(queue) ?? Number.POSITIVE_INFINITY }]
  for (const each of queues) {
    const name = groupOfQueue(each)
    permissions.push(groupPermission('consume', name))
    for (const { pattern, sinceIndex } of state.groups.all.get(name)?.consumed ?? []) {
      if (isLetterTopic(pattern)) {
        queues.add(pattern)
        copies.push({ queue: pattern, sinceIndex })
      } else permissions.push({ right: 'consume', on: pattern })
    }
  }
  // A queue can outlive its group for a while, and copies of its records for good. The metadata has then forgotten
  // where these records came from, even if a new group has the same name.
  const isOrphaned = copies.some((each) => {
    const [first] = state.groups.all.get(groupOfQueue(each.queue))?.consumed ?? []
    return each.sinceIndex < (first?.sinceIndex ?? Number.POSITIVE_INFINITY)
  })
  return isOrphaned ? [...permissions, { right: 'admin' }] : permissions
}

function groupOfQueue(queue: string): string {
  return queue.slice(letterTopicName('').length)
}
