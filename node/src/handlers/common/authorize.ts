// Judges whether a caller has what a request needs. The dispatcher judges whole requests, and a handler judges
// the parts that can be refused one by one. An id is judged by its name in this node's metadata, and never passes
// without one. Ids are not reused, so a topic or group that is created again does not inherit a decision.

import { type ErrorCode, isLetterTopic, QuorateError } from '@quorate/protocol'
import {
  backupGrant,
  type GrantRight,
  type Need,
  ownerName,
  type TopicUse,
} from '@quorate/protocol/private'
import {
  hasAnywhere,
  type LackText,
  lackText,
  type Permission,
  permissionText,
} from '../../access/rights.ts'
import type { Caller } from '../../api/caller.ts'
import type { AnyRequest } from '../../api/request.ts'
import { groupOfLease } from '../../partition/delivery/plain-consumers.ts'
import { sessionEnded } from '../../partition/delivery/sessions.ts'
import { parseShardKey } from '../../storage/log/log-entry.ts'
import type { Needs } from './context.ts'
import { groupPermission, queuePermissions, topicRights } from './permissions.ts'
import { seesResource } from './visibility.ts'

export type Authorizing = Needs<
  'guard' | 'cluster' | 'metadata' | 'groups' | 'checks' | 'deadLetterIndexes'
>
type Asker = Pick<AnyRequest, 'caller' | 'verb'>

/** Says why a need is not met. */
interface Lack {
  /** The missing right, for the audit log. It is absent if the need cannot be judged, because an id has no name. */
  readonly missing?: string
  /** What the caller is told instead of `missing`, which may name something that the caller may not describe. */
  readonly shown?: string
  /** The flags that grant the missing right. */
  readonly remedy?: string
  /** The error to answer with instead of QUORATE_PERMISSION. */
  readonly instead?: readonly [code: ErrorCode, detail: string | undefined]
}

/** What a caller is told about a resource whose name it may not learn. */
type HiddenLack = Pick<LackText, 'shown'> & Partial<LackText>

/**
 * Returns the error with which to refuse, or undefined if the caller may go on. Missing rights are audited, even
 * if the node does not enforce them.
 */
export function refusalOf(
  context: Authorizing,
  { caller, verb }: Asker,
  needs: readonly Need[],
  isEnforced: boolean = context.guard.enforcesRights(caller),
): QuorateError | undefined {
  const { guard } = context
  if (!isEnforced && !guard.auditsRights(caller)) return undefined
  for (const need of needs) {
    const lack = lackOf(context, caller, need)
    if (lack === undefined) continue
    const { missing, shown, remedy, instead } = lack
    const refusal =
      missing === undefined
        ? undefined
        : guard.refuse(caller, verb, missing, { shown, remedy, isEnforced })
    if (isEnforced) return instead === undefined ? refusal : new QuorateError(...instead)
  }
  return undefined
}

/** Returns true if the caller meets the need now, or if rights are not enforced. Nothing is audited. */
export function isAllowed(context: Authorizing, caller: Caller, need: Need): boolean {
  return !context.guard.enforcesRights(caller) || lackOf(context, caller, need) === undefined
}

/** Returns true if the need is to read a dead-letter queue. What that takes grows when its group joins a topic. */
export function readsDeadLetters(context: Authorizing, need: Need): boolean {
  if (!('use' in need) || need.use !== 'consume') return false
  if (need.on !== 'topic-id') return need.on === 'topic' && isLetterTopic(need.topic)
  const topicId = context.cluster.topicIds.fromClient(need.topicId) ?? 0
  return isLetterTopic(context.metadata().topicById(topicId)?.name ?? '')
}

function lackOf(context: Authorizing, caller: Caller, need: Need): Lack | undefined {
  const { guard } = context
  switch (need.on) {
    case 'cluster':
      if (need.role === 'node') return { missing: 'the rights of a node' }
      if (need.role !== 'owner') return unlessHeld(context, caller, { right: need.role })
      if (guard.userOf(caller)?.name === ownerName) return undefined
      return { missing: 'a login with the cluster secret' }
    case 'users':
      if (need.about !== undefined && need.about === guard.userOf(caller)?.name) return undefined
      return unlessHeld(context, caller, { right: 'admin' })
    case 'backup':
      return unlessHeld(context, caller, backupGrant)
    case 'topic': {
      const topicId = context.metadata().state.topicIds.get(need.topic)
      return lackAtTopic(context, caller, need.use, need.topic, topicId)
    }
    case 'topic-id':
      return lackAtId(context, caller, need.use, context.cluster.topicIds.fromClient(need.topicId))
    case 'shard':
      return lackAtId(context, caller, need.use, parseShardKey(need.shard).topicId)
    case 'some-topic': {
      const rights = topicRights[need.use]
      if (rights.some((right) => hasSome(context, caller, right))) return undefined
      return { missing: `${rights.join(' or ')} on any topic`, remedy: `--${rights[0]} TOPIC` }
    }
    case 'group':
      return unlessHeld(context, caller, groupPermission(need.use, need.group))
    case 'transactional-id': {
      // Truncate the id, because it goes into the audit log. Its length is not validated yet, and can be 32 KiB.
      const on = need.transactionalId.slice(0, 256)
      return unlessHeld(context, caller, { right: 'transactional-id', on })
    }
    case 'group-id':
      return lackAsMember(context, caller, need.groupId, 'QUORATE_UNKNOWN_GROUP')
    case 'lease':
      return lackAsMember(context, caller, groupOfLease(need.lease), 'QUORATE_LEASE_LOST')
    case 'session-member': {
      // An unknown member has no lease, so it can acknowledge nothing.
      const groupId = context.groups.sessions.groupOf(need.session, need.member)
      if (groupId === undefined) return undefined
      return lackAsMember(context, caller, groupId, 'QUORATE_LEASE_LOST')
    }
    case 'session': {
      if (isOwn(caller, context.groups.sessions.callerOf(need.name))) return undefined
      const { code, detail } = sessionEnded()
      return { missing: "access to another user's session", instead: [code, detail] }
    }
    case 'producer-member':
      if (isOwn(caller, context.checks.members.callerOf(need.name))) return undefined
      return { missing: "access to another user's member of a producer group" }
  }
}

/** What an anonymous client began before the cluster was locked belongs to the first user who continues it. */
function isOwn(caller: Caller, holder: Caller | undefined): boolean {
  return holder?.login === undefined || holder.login.user === caller.login?.user
}

/** Returns true if the caller has the right on at least one topic or group. */
function hasSome({ guard }: Authorizing, caller: Caller, right: GrantRight): boolean {
  const user = guard.userOf(caller)
  return user !== undefined && hasAnywhere(user, right)
}

function unlessHeld(
  context: Authorizing,
  caller: Caller,
  permission: Permission,
): Lack | undefined {
  return context.guard.has(caller, permission) ? undefined : lacking(context, caller, permission)
}

/** Judges a topic by its name. `hidden` describes it to a caller that named only its id and may not describe it. */
function lackAtTopic(
  context: Authorizing,
  caller: Caller,
  use: TopicUse,
  topic: string,
  topicId: number | undefined,
  hidden?: string,
): Lack | undefined {
  const { guard } = context
  if (!isLetterTopic(topic)) {
    const rights = topicRights[use]
    for (const right of rights)
      if (guard.has(caller, { right, on: topic }, topicId)) return undefined
    return lacking(
      context,
      caller,
      { right: rights[0], on: topic },
      hidden === undefined ? undefined : lackAtHidden(rights[0], hidden),
    )
  }
  const permissions = queuePermissions(context.metadata().state, use, topic)
  const at = permissions.findIndex((permission) => !guard.has(caller, permission))
  if (at === -1) return use === 'consume' ? unlessSourcesKnown(context, topicId) : undefined
  // The first permission is on the queue's own group, so a caller that has it may learn the queue's name.
  if (at > 0) {
    const shown = `consume on a source of ${topic}`
    const remedy = '--consume on every topic that the group has joined'
    return lacking(context, caller, permissions[at]!, { shown, remedy })
  }
  const instead = hidden === undefined ? undefined : { shown: `the right to ${use} on ${hidden}` }
  return lacking(context, caller, permissions[0]!, instead)
}

function lackAtHidden(right: 'describe' | GrantRight, hidden: string): HiddenLack {
  if (right === 'describe') return { shown: `any right on ${hidden}` }
  return { shown: `${right} on ${hidden}`, remedy: `--${right} TOPIC` }
}

/** A dead letter can reach the queue's leader before that node has learned that the group has joined its topic. */
function unlessSourcesKnown(context: Authorizing, queueId = 0): Lack | undefined {
  const newest = context.deadLetterIndexes.byTopicId.get(queueId)?.deadLetters.newestGroupId() ?? 0
  if (newest <= context.metadata().applied.index) return undefined
  return { instead: ['QUORATE_OVERLOADED', 'this node does not know all sources of the queue yet'] }
}

function lackAtId(
  context: Authorizing,
  caller: Caller,
  use: TopicUse,
  topicId: number | undefined,
): Lack | undefined {
  const topic = context.metadata().topicById(topicId ?? 0)
  if (topic === undefined) return unnamed(context, 'topic', topicId ?? 0, 'QUORATE_UNKNOWN_TOPIC')
  return lackAtTopic(context, caller, use, topic.name, topic.id, 'a topic that the request uses')
}

function lackAsMember(
  context: Authorizing,
  caller: Caller,
  groupId: number,
  gone: ErrorCode,
): Lack | undefined {
  const group = context.metadata().groupById(groupId)
  const remedy = '--group GROUP'
  if (group === undefined) {
    // A member waits in its session until its group is known. A user who is no consumer must not take up that room.
    if (!hasSome(context, caller, 'group')) return { missing: 'consume on any group', remedy }
    return unnamed(context, 'group', groupId, gone)
  }
  const permission = groupPermission('consume', group.name)
  if (context.guard.has(caller, permission, groupId))
    return lackAtId(context, caller, 'consume', group.topicId)
  return lacking(context, caller, permission, {
    shown: 'consume on the group that the request uses',
    remedy,
  })
}

/** `hidden` is told to a caller that may not describe the resource. It is undefined if the request gave the name. */
function lacking(
  context: Authorizing,
  caller: Caller,
  permission: Permission,
  hidden?: HiddenLack,
): Lack {
  const missing = permissionText(permission)
  const isNamed = hidden === undefined || seesResource(context, { caller }, permission)
  return { missing, ...(isNamed ? lackText(permission) : hidden) }
}

/** An id is the index of a metadata entry. If this node has applied that entry, the topic or group is gone. */
function unnamed(context: Authorizing, kind: 'topic' | 'group', id: number, gone: ErrorCode): Lack {
  if (id > context.metadata().applied.index)
    return { instead: ['QUORATE_OVERLOADED', `this node does not know the ${kind} yet`] }
  return { instead: [gone, `the ${kind} was deleted`] }
}
