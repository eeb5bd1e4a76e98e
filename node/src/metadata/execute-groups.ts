// What the commands about groups of consumers do, and when they are refused. Pure, as execute.ts, which
// hands them here. It knows nothing of members or positions: those are at the leaders of partitions.

import { type GroupSettings, subjectMatches } from '@quorate/protocol'
import { limits } from '../limits.ts'
import { closeOrDelete } from './execute-removal.ts'
import { type EntryPlace, type Execution, refused, unchanged } from './execution.ts'
import type { GroupCommand, JoinGroup, OrderGroup, ShareRate } from './group-commands.ts'
import type { GroupRecord } from './group-record.ts'
import { sameSettings, settingsOf } from './group-settings.ts'
import { type Group, growthBytes } from './group-table.ts'
import { letterTopicOf } from './letter-topics.ts'
import type { MetadataState, Topic } from './state.ts'

export type JoinWish = Omit<JoinGroup, 'kind' | 'requestId'>

const changed: Execution = { reply: {}, change: { kind: 'groups-changed' } }

export function executeGroup(
  state: MetadataState,
  command: GroupCommand,
  entry: EntryPlace,
): Execution {
  if ('pattern' in command) return join(state, command, entry)
  const group = state.groups.all.get(command.name)
  if (group === undefined) return refused('QUORATE_UNKNOWN_GROUP', command.name)
  switch (command.kind) {
    case 'order-group':
      return order(state, command, entry)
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

function removeWithLetters(state: MetadataState, group: Group, entry: EntryPlace): Execution {
  const topic = letterTopicOf(state, group.name)
  const removal = topic === undefined ? changed : closeOrDelete(state, topic.id, entry)
  if (removal.reply.error === undefined) state.groups.removeGroup(group, entry.index)
  return removal
}

/** The answer to a join that is refused or changes nothing. Also asked before one is proposed. */
export function joinWithoutChange(state: MetadataState, wish: JoinWish): Execution | undefined {
  const { name, pattern, topicId, settings, keepSettings } = wish
  const group = state.groups.all.get(name)
  if (group === undefined && state.groups.all.size >= limits.groupsMax) {
    return refused('QUORATE_GROUPS_FULL', `${limits.groupsMax}`)
  }
  if (topicId !== undefined) {
    const topic = state.topics.get(topicId)
    if (topic === undefined) return refused('QUORATE_UNKNOWN_TOPIC', pattern)
    const known = state.groups.recordOf(name, topicId)
    if (known === undefined) return undefined
    if (!keepSettings && known.orderBy !== settings.orderBy) return mismatch(known, topic, settings)
    if (!keepSettings && !sameSettings(known, settings)) return undefined
  }
  return group !== undefined && hasConsumed(group, pattern) ? unchanged : undefined
}

function join(state: MetadataState, command: JoinGroup, entry: EntryPlace): Execution {
  const answer = joinWithoutChange(state, command)
  if (answer !== undefined) return answer
  const { name, pattern, topicId, settings, keepSettings } = command
  const { groups } = state
  const knownGroup = groups.all.get(name)
  const group = consuming(knownGroup ?? { name, paused: false, consumed: [] }, pattern, entry)
  const topic = topicId === undefined ? undefined : state.topics.get(topicId)
  const known = topic && groups.recordOf(name, topic.id)
  let record = known
  if (known === undefined) record = topic && registered(group, topic, command, entry)
  else if (!keepSettings && !sameSettings(known, settings)) record = revised(known, settings, entry)
  const moreBytes = growthBytes(knownGroup, group) + growthBytes(known, record)
  if (moreBytes > 0 && groups.sizeBytes + moreBytes > limits.groupStateBytesMax) {
    const detail = `their topics and settings fill ${limits.groupStateBytesMax} bytes`
    return refused('QUORATE_GROUPS_FULL', detail)
  }
  groups.setGroup(group)
  if (record === undefined || record === known) return changed
  groups.setRecord(record)
  return known === undefined ? changed : settingsChanged(known, record)
}

function hasConsumed({ consumed }: Group, pattern: string): boolean {
  return consumed.some((each) => each.pattern === pattern)
}

function consuming(group: Group, pattern: string, { index }: EntryPlace): Group {
  if (hasConsumed(group, pattern)) return group
  return { ...group, consumed: [...group.consumed, { pattern, sinceIndex: index }] }
}

function registered(group: Group, topic: Topic, wish: JoinWish, entry: EntryPlace): GroupRecord {
  // All that such a topic holds came after the group began to wait for it.
  const isMadeLater = group.consumed.some(
    ({ pattern, sinceIndex }) => sinceIndex < topic.id && subjectMatches(pattern, topic.name),
  )
  return {
    id: entry.index,
    name: group.name,
    topicId: topic.id,
    registeredAtMs: entry.appendTimeMs,
    from: isMadeLater ? 'earliest' : wish.from,
    paused: group.paused,
    revision: entry.index,
    ...settingsOf(wish.settings),
  }
}

function revised(known: GroupRecord, settings: GroupSettings, entry: EntryPlace): GroupRecord {
  const { id, name, topicId, registeredAtMs, from, paused } = known
  const revision = entry.index
  return { id, name, topicId, registeredAtMs, from, paused, revision, ...settingsOf(settings) }
}

function order(state: MetadataState, command: OrderGroup, entry: EntryPlace): Execution {
  const { name, topicId, orderBy } = command
  const known = state.groups.recordOf(name, topicId)
  if (known === undefined) return refused('QUORATE_UNKNOWN_GROUP', name)
  if (known.orderBy === orderBy) return unchanged
  const record = revised(known, { ...known, orderBy }, entry)
  state.groups.setRecord(record)
  return settingsChanged(known, record)
}

function shareRate(state: MetadataState, command: ShareRate, entry: EntryPlace): Execution {
  const known = state.groups.recordOf(command.name, command.topicId)
  if (known === undefined || (known.sharesRate ?? false) === command.shares) return unchanged
  const record = revised(known, known, entry)
  state.groups.setRecord(command.shares ? { ...record, sharesRate: true } : record)
  return changed
}

function pause(state: MetadataState, group: Group, paused: boolean, entry: EntryPlace): Execution {
  if (group.paused === paused) return unchanged
  state.groups.setGroup({ ...group, paused })
  for (const record of state.groups.ofName(group.name)) {
    state.groups.setRecord({ ...record, paused, revision: entry.index })
  }
  return changed
}

function settingsChanged(old: GroupRecord, record: GroupRecord): Execution {
  return { reply: {}, change: { kind: 'groups-changed', settings: { old, record } } }
}

function mismatch(known: GroupRecord, topic: Topic, { orderBy }: GroupSettings): Execution {
  return refused(
    'QUORATE_GROUP_CONFIG_MISMATCH',
    `${known.name} has orderBy '${known.orderBy}' at ${topic.name}, this member '${orderBy}'; ` +
      'to change it, stop its members and run: ' +
      `quorate group reset ${known.name} ${topic.name} --order-by ${orderBy}`,
  )
}
