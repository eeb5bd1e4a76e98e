// Decides whether a leader refuses a producer's new records although it could store them. It does so if the
// cluster is degraded, if a replica's node is running out of memory, or if a group's backlog has reached the topic's
// limit. The callers skip this check for duplicates, and for records that handlers send together with an ack.
import { carrying, slowedDetail } from '@quorate/protocol'
import { topicOption } from '@quorate/protocol/private'
import type { MetadataMachine } from '../../metadata/machine.ts'
import type { MemoryShortage } from '../../replication/leader-gossip.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import { counted } from '../../text/units.ts'
import { isProvisional } from '../delivery/mirrored-cursor.ts'
import { cursors } from '../parts/cursors.ts'
import { lagOf } from '../reading/survivors.ts'
import { admissionOf, type LeaderContext } from '../service/leader-service.ts'
import { type Degrading, isBelow } from './degrading.ts'
import { type MemoryShortages, memoryFullDetail } from './memory-shortages.ts'

export interface IntakeDependencies {
  readonly degrading: Degrading
  readonly shortages: MemoryShortages
  metadata(): MetadataMachine
}

/**
 * Returns the detail for a QUORATE_OVERLOADED error, or undefined to accept the records. `others`
 * lists the ids of the other topics that the same transaction writes to.
 */
export function intakeRefusal(
  leadership: LeaderContext,
  dependencies: IntakeDependencies,
  others: readonly number[],
): string | undefined {
  const { degrading, metadata } = dependencies
  const { topicId } = leadership.host.shard
  const degraded = degrading.now()
  if (degraded !== undefined) {
    for (const id of [topicId, ...others]) {
      const topic = metadata().topicById(id)
      const importance = topicOption(topic?.config ?? {}, 'importance')
      if (topic === undefined || !isBelow(importance, degraded)) continue
      const why = `topic ${topic.name} has ${importance} importance, and the cluster is degraded (${degraded.causes[0]})`
      return carrying('QUORATE_DEGRADED', `${why}; retry after 1 s`)
    }
  }
  if (memoryShortageOf(leadership.host.shard, dependencies) === 'full') return memoryFullDetail
  return backlogRefusal(leadership, metadata())
}

/** Returns the worst shortage of memory among the nodes that store the partition. */
export function memoryShortageOf(
  shard: ShardId,
  { shortages, metadata }: IntakeDependencies,
): MemoryShortage | undefined {
  return shortages.isEmpty ? undefined : shortages.ofReplicas(metadata().membersOf(shard) ?? [])
}

/**
 * Removes from a detail of `intakeRefusal` why the cluster is degraded, and the name of the group unless `isShown`
 * accepts it. It works on the text, because the leader that wrote the detail may not know who the client is.
 */
export function redactedRefusal(detail: string, isShown: (group: string) => boolean): string {
  return detail
    .replace(/(?<=the cluster is degraded) \(.*\)/s, '')
    .replace(/\bgroup (.+)(?= has \d+ unsettled)/s, (all, group: string) =>
      isShown(group) ? all : 'a group',
    )
}

/**
 * Returns the error detail if a group's backlog has reached the limit. Below the limit, a batch of any size
 * is accepted.
 */
function backlogRefusal(leadership: LeaderContext, metadata: MetadataMachine): string | undefined {
  const { host, machine } = leadership
  const topic = metadata.topicById(host.shard.topicId)
  if (topic === undefined || (topic.config.maxBacklog ?? -1) === -1) return undefined
  const maxBacklog = topicOption(topic.config, 'maxBacklog')
  const whenFull = topicOption(topic.config, 'whenFull')
  const share = Math.ceil(maxBacklog / topic.partitions.length)
  for (const cursor of machine.part(cursors).all()) {
    const lag = lagOf(machine, machine.logStart.offset, cursor, admissionOf(leadership).nextOffset)
    const group = lag >= share ? metadata.groupById(cursor.groupId) : undefined
    if (group === undefined || isProvisional(cursor, group)) continue
    const why = `group ${group.name} has ${counted(lag, 'unsettled record')} in ${topic.name}/${host.shard.partition}, and the partition's limit is ${share}`
    return whenFull === 'slow'
      ? slowedDetail + why
      : carrying('QUORATE_BACKLOG_FULL', `${why}; retry after 1 s`)
  }
  return undefined
}
