// Derives the first metadata state of a restored cluster from the last state in the backup. Topics, groups and users
// are kept. Everything about the old nodes is dropped, and the replicas are placed afresh. The result depends only on
// the backup and the cluster plan, so every founding node derives the same bytes.
//
// The old cluster may have gone on after the backup, and its clients may remember ids from that lost history. Every
// counter therefore skips ahead.

import { topicIndexes } from '@quorate/node/handlers/common/topic-ids'
import { reducedTopicsLevel, sizeLevel } from '@quorate/node/limits/level'
import type { GroupFields } from '@quorate/node/metadata/group-table'
import { initialMetadata } from '@quorate/node/metadata/initial'
import { MetadataMachine } from '@quorate/node/metadata/machine'
import { encodeMetadata } from '@quorate/node/metadata/machine-codec'
import { placeReplicas } from '@quorate/node/metadata/placement'
import type { SettingsHistory } from '@quorate/node/metadata/settings-history'
import { MetadataState, type TopicMetadata, wantedReplicas } from '@quorate/node/metadata/state'
import { Topology } from '@quorate/node/metadata/topology'
import { loadByNode } from '@quorate/node/metadata/views'
import { beforeFirst, type LogProgressState } from '@quorate/node/replication/log-progress'
import type { PublicPlan } from '@quorate/node/storage/folder/plan'
import { nextChain } from '@quorate/node/storage/log/chain'
import { EntryType } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { kafkaTopicName } from '@quorate/protocol/private'

/** The metadata index and term skip this far ahead, past any value that the lost history is assumed to have reached. */
const indexAdvance = 1_000_000
const termAdvance = 100_000
/** A salvaged partition may name replicas that the salvaged metadata has not heard of, so their ids are skipped. */
const replicaIdAdvance = 1_000_000

export interface RestoreTimes {
  /** The time up to which the backup has the history of the old cluster. */
  readonly cutTimeMs: number
  readonly restoreTimeMs: number
}

/**
 * Returns the metadata with which the cluster of `plan` starts. Its log is empty, and starts at this state. Throws
 * QUORATE_INVALID_ARGUMENT if the restore time is so wrong that ids could be reused.
 */
export function restoredMetadata(
  old: MetadataMachine,
  plan: PublicPlan,
  { cutTimeMs, restoreTimeMs }: RestoreTimes,
): MetadataMachine {
  const calendarJumpMs = Math.max(0, restoreTimeMs - cutTimeMs)
  // Adding the elapsed seconds makes two restores of the same backup continue at different indexes.
  const index = old.applied.index + indexAdvance + Math.floor(calendarJumpMs / 1000)
  const term = old.applied.term + termAdvance
  const nextProducerId = restoreTimeMs * 1000
  if (nextProducerId < old.state.nextProducerId || index + indexAdvance >= topicIndexes) {
    const detail = `the time ${new Date(restoreTimeMs).toISOString()} is too far from that of the backup to restore it without reusing ids; check this machine's clock`
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  const { access } = old.state
  const state = new MetadataState({
    ...initialMetadata(plan).state.fields(),
    nextReplicaId: old.state.nextReplicaId + replicaIdAdvance,
    nextProducerId,
    groups: groupsAfterJump(old.state.groups.fields(), calendarJumpMs),
    decidingTopics: [...old.state.decidingTopics],
    // A topic that was being deleted must still notify the participants of its commits. Its leader then deletes it.
    closingTopics: [...old.state.closingTopics],
    access: {
      index: access.index,
      locked: plan.locked === true,
      users: [...access.users.values()],
      ...(access.defaultQuota && { defaultQuota: access.defaultQuota }),
    },
  })
  for (const topic of old.state.fields().topics) placeAfresh(state, topic)
  const appendTimeMs = Math.max(restoreTimeMs, old.lastAppendTimeMs)
  return MetadataMachine.restore(encodeMetadata(state, emptyLogAt(old, index, term, appendTimeMs)))
}

/** Adds a topic as `create-topic` would. If the cluster has too few nodes, it gets fewer replicas and remembers that. */
function placeAfresh(state: MetadataState, old: TopicMetadata): void {
  const { replicasBeforeRestore = wantedReplicas(old), ...topic } = old
  const replicas = Math.min(replicasBeforeRestore, state.nodes.size)
  // A plan of an earlier feature level was written by a version that did not store this, and must give the same bytes.
  const isReduced = replicas < replicasBeforeRestore && state.level >= reducedTopicsLevel
  // For the same reason, such a plan ignores the machines of a cluster without zones.
  const topology = new Topology(state.nodes.values())
  const placed = placeReplicas({
    nodes: [...state.nodes.keys()],
    load: loadByNode(state),
    partitions: topic.partitions.length,
    replicas,
    ...((topology.hasZones || state.level >= sizeLevel) && { topology }),
  })
  const partitions = placed.map((nodeIds, partition) => ({
    partition,
    replicas: nodeIds.map((nodeId) => ({ nodeId, replicaId: state.nextReplicaId++ })),
    removing: [],
  }))
  const altered = topic.altered && { altered: { ...topic.altered, replicas } }
  state.topics.set(topic.id, {
    ...topic,
    partitions,
    // `$kafka` gets its replicas back as soon as nodes are added, so no operator needs to be reminded.
    ...(isReduced && topic.name !== kafkaTopicName && { replicasBeforeRestore }),
    ...altered,
  })
}

/**
 * Moves the times in the groups' settings histories forward, so that the protection of earlier filters does not end
 * while the cluster is down. `registeredAtMs` stays, because it is part of the group's mark scope.
 */
function groupsAfterJump(fields: GroupFields, jumpMs: number): GroupFields {
  const moved = (timeMs: number): number => (timeMs === 0 ? 0 : timeMs + jumpMs)
  const withMovedHistory = <Owner extends { readonly history?: SettingsHistory }>(owner: Owner) => {
    if (owner.history === undefined) return owner
    const sets = owner.history.sets.map((set) => {
      return { ...set, joinedAtMs: moved(set.joinedAtMs), leftAtMs: moved(set.leftAtMs) }
    })
    return { ...owner, history: { ...owner.history, sets } }
  }
  return {
    ...fields,
    groups: fields.groups.map((group) => ({
      ...group,
      consumed: group.consumed.map((each) =>
        each.settings === undefined ? each : { ...each, settings: withMovedHistory(each.settings) },
      ),
    })),
    records: fields.records.map(withMovedHistory),
  }
}

/** Returns the state of a log without entries that starts at `index`. Its hash chain continues the old log's. */
function emptyLogAt(
  old: MetadataMachine,
  index: number,
  term: number,
  appendTimeMs: number,
): LogProgressState {
  const skipped = { index, term, appendTimeMs, payloadBytes: 0, payloadCrc: 0 }
  const chain = nextChain(old.applied.chain, { ...skipped, type: EntryType.termStart })
  const logStart = { ...beforeFirst, index, chain }
  return {
    applied: { index, term, chain },
    nextOffset: 0,
    lastAppendTimeMs: appendTimeMs,
    lastRecordsTimeMs: 0,
    logBytes: 0,
    logStart,
    rolls: [],
    lastRoll: logStart,
    openSinceMs: 0,
  }
}
