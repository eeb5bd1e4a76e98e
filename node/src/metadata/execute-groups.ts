// Applies the commands that change consumer groups. The functions modify the given state and do no IO. They know
// nothing about a group's members or positions, which the leaders of the partitions keep.

import { required } from '../observe/invariants.ts'
import type { GroupCommand, OrderGroup, ReviewSettings, ShareRate } from './commands.ts'
import { executeJoin } from './execute-join.ts'
import { closeOrDelete } from './execute-topics.ts'
import { type CommandPosition, type Execution, refused, unchanged } from './execution.ts'
import { revised } from './group-record.ts'
import type { Group } from './group-table.ts'
import { refusedForKafka } from './kafka-groups.ts'
import { letterTopicOf } from './letter-topics.ts'
import { withSettings } from './pattern-settings.ts'
import { afterReview, historyOfPattern } from './settings-history.ts'
import type { MetadataState } from './state.ts'

const changed: Execution = { reply: {}, change: { kind: 'groups-changed' } }

export function executeGroup(
  state: MetadataState,
  command: GroupCommand,
  entry: CommandPosition,
): Execution {
  if ('pattern' in command) return executeJoin(state, command, entry)
  const group = state.groups.all.get(command.name)
  if (group === undefined) return refused('QUORATE_UNKNOWN_GROUP', command.name)
  if (group.protocol === 'kafka') return refusedForKafka(group.name)
  switch (command.kind) {
    case 'order-group':
      return order(state, command, entry)
    case 'review-settings':
      return review(state, command, entry)
    case 'share-rate':
      return shareRate(state, command, entry)
    case 'pause-group':
      return pause(state, group, command.paused, entry)
    case 'remove-group':
      state.groups.removeGroup(group, entry.index)
      return changed
    case 'remove-group-and-letters':
      return removeWithLetters(state, group, entry)
  }
}

function removeWithLetters(state: MetadataState, group: Group, entry: CommandPosition): Execution {
  const topic = letterTopicOf(state, group.name)
  const removal = topic === undefined ? changed : closeOrDelete(state, topic.id, entry)
  if (removal.reply.error === undefined) state.groups.removeGroup(group, entry.index)
  return removal
}

function order(state: MetadataState, command: OrderGroup, entry: CommandPosition): Execution {
  const { name, topicId, orderBy } = command
  const known = state.groups.recordOf(name, topicId)
  if (known === undefined) return refused('QUORATE_UNKNOWN_GROUP', name)
  if (known.orderBy === orderBy) return unchanged
  const record = revised(known, { ...known, orderBy }, entry.index)
  state.groups.setRecord(record)
  return { reply: {}, change: { kind: 'groups-changed', settings: [{ old: known, record }] } }
}

function shareRate(state: MetadataState, command: ShareRate, entry: CommandPosition): Execution {
  const known = state.groups.recordOf(command.name, command.topicId)
  if (known === undefined || (known.sharesRate ?? false) === command.shares) return unchanged
  state.groups.setRecord(revised(known, known, entry.index, known.history, command.shares))
  return changed
}

function pause(
  state: MetadataState,
  group: Group,
  paused: boolean,
  entry: CommandPosition,
): Execution {
  if (group.paused === paused) return unchanged
  state.groups.setGroup({ ...group, paused })
  for (const record of state.groups.ofName(group.name)) {
    state.groups.setRecord({ ...record, paused, revision: entry.index })
  }
  return changed
}

/**
 * Applies what the leader of a topic's partition 0 has observed about the members of a group: which sets of
 * settings are still in use. That can restore earlier settings, remove a rate, or end the protection of a
 * filter.
 */
function review(
  { groups }: MetadataState,
  { name, topicId, revision, states, protectsReplaced }: ReviewSettings,
  entry: CommandPosition,
): Execution {
  const old = groups.recordOf(name, topicId)
  if (old?.history === undefined || old.revision !== revision) return unchanged
  if (states.length !== old.history.sets.length || !states.includes('live')) return unchanged
  const history = afterReview(old.history, states, entry, protectsReplaced)
  const record = revised(old, old, entry.index, history)
  groups.setRecord(record)
  // The members of a pattern consume all topics that match it, so what was observed at this topic also applies to the
  // pattern's own history.
  let group = required(groups.all.get(name), 'a group outlives its records')
  for (const { pattern, settings } of group.consumed) {
    const ofPattern = settings && historyOfPattern(history, pattern)
    if (ofPattern) group = withSettings(group, pattern, { ...settings, history: ofPattern })
  }
  groups.setGroup(group)
  return { reply: {}, change: { kind: 'groups-changed', settings: [{ old, record }] } }
}
