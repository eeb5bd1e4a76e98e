// Replays the metadata log in a node's data directory, for the commands that work without a running cluster. It loads
// the metadata's state machine, so commands import it only when they run.

import { initialMetadata } from '@quorate/node/metadata/initial'
import { MetadataMachine, type TopicMetadata } from '@quorate/node/metadata/machine'
import type { PublicPlan } from '@quorate/node/storage/folder/plan'
import { metadataShard } from '@quorate/node/storage/log/log-entry'
import type { DumpedShard } from '@quorate/node/storage/offline/dump'
import { QuorateError } from '@quorate/protocol'

/**
 * Returns the metadata after the last stored entry, which may not be committed. `seeTopic` is called for each topic
 * on the way, including those that are deleted later. Throws if the log is missing or damaged.
 */
export function storedMetadata(
  shards: readonly DumpedShard[],
  plan: PublicPlan,
  seeTopic: (topic: TopicMetadata) => void = () => {},
): MetadataMachine {
  const log = shards.find(({ group: shard }) => shard.topicId === metadataShard.topicId)
  if (log === undefined)
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', 'the data directory has no metadata log')
  const state = log.checkpoint?.state
  const machine = state === undefined ? initialMetadata(plan) : MetadataMachine.restore(state)
  for (const topic of machine.topics()) seeTopic(topic)
  for (const entry of log.entries()) {
    if (entry.index <= machine.applied.index) continue
    const { change } = machine.apply(entry)
    if (change?.kind === 'topic-created') seeTopic(change.topic)
  }
  return machine
}
