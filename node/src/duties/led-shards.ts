// Lists the shards that this node leads, with the health of each.

import type { ActorRef } from '@quorate/actors'
import type { LedShard, NodeContext } from '../handlers/common/context.ts'
import type { MetadataMessage } from '../metadata/metadata-message.ts'
import type { ShardHealth } from '../replication/shard-health.ts'
import type { ReportPacer } from '../scheduling/report-pacer.ts'
import type { Steps } from '../scheduling/steps.ts'
import { type Task, waitFor } from '../scheduling/task.ts'
import { metadataShard } from '../storage/log/log-entry.ts'

export function* ledShards(
  history: NodeContext['history'],
  metadataActor: ActorRef<MetadataMessage>,
  reports: ReportPacer,
): Task<LedShard[]> {
  const health = yield* waitFor<ShardHealth | undefined>((respond) => {
    if (!metadataActor.send({ type: 'health', respond })) respond(undefined)
  })
  const partitions = yield* reports.paced(ledPartitions(history))
  return health === undefined ? partitions : [{ shard: metadataShard, health }, ...partitions]
}

/** Reads the replicas directly, because a message to each would put thousands of messages ahead of the next send. */
function* ledPartitions(history: NodeContext['history']): Steps<LedShard[]> {
  const led: LedShard[] = []
  for (const { shard, replica } of history.meters()) {
    const health = replica.host()?.role === 'leader' ? replica.health() : undefined
    if (health === undefined) continue
    led.push({ shard, health })
    yield
  }
  return led
}
