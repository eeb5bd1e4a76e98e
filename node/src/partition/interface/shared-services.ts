// The services that all partitions of a node share. Each has one job and is made once per process.
// partition-leader.ts passes them on to the services of each leader.

import { limits } from '../../limits/limits.ts'
import type { MemoryShares } from '../../limits/memory-shares.ts'
import { InvariantChecker } from '../../observe/invariants.ts'
import { Pacer } from '../../scheduling/pacer.ts'
import { NodeHistory } from '../activity/node-history.ts'
import { NodeChecks } from '../checks/node-checks.ts'
import { NodeCompaction } from '../compaction/node-compaction.ts'
import { NodePause } from '../cut/node-pause.ts'
import { DeadLetterIndexes } from '../dead-letters/dead-letter-index.ts'
import type { MoveDependencies } from '../dead-letters/mover.ts'
import type { BatchDecoder } from '../decoding/batch-decoder.ts'
import { type GroupsDependencies, NodeGroups } from '../delivery/node-groups.ts'
import { RetentionPins } from '../delivery/retention-pins.ts'
import { type EvictionLimits, Evictions } from '../eviction/evictions.ts'
import type { NodeHolds } from '../held/node-holds.ts'
import { AttemptLog } from '../inspection/attempt-log.ts'
import { Senders } from '../inspection/senders.ts'
import { Traffic } from '../inspection/traffic.ts'
import { Degrading } from '../intake/degrading.ts'
import { DiskCaps } from '../intake/disk-caps.ts'
import { FullDisks } from '../intake/full-disks.ts'
import { KeyCapacity } from '../intake/key-capacity.ts'
import { MemoryShortages } from '../intake/memory-shortages.ts'
import type { LocalCoordinator } from '../kafka/coordinator-service.ts'

export interface SharedServices {
  readonly decoder: BatchDecoder
  readonly memory: MemoryShares
  readonly pacer: Pacer
  readonly groups: NodeGroups
  readonly held: NodeHolds
  readonly checks: NodeChecks
  readonly kafka: LocalCoordinator
  readonly pause: NodePause
  readonly pins: RetentionPins
  readonly compaction: NodeCompaction
  readonly degrading: Degrading
  readonly fullDisks: FullDisks
  readonly diskCaps: DiskCaps
  readonly keyCapacity: KeyCapacity
  readonly shortages: MemoryShortages
  readonly deadLetterIndexes: DeadLetterIndexes
  readonly moves: MoveDependencies
  readonly attempts: AttemptLog
  readonly senders: Senders
  readonly evictions: Evictions
  readonly traffic: Traffic
  readonly history: NodeHistory
  /** Checks the invariants of the partitions' state. It is undefined outside of simulations. */
  readonly checker: InvariantChecker | undefined
  readonly metadata: GroupsDependencies['metadata']
}

export function createSharedServices(
  dependencies: GroupsDependencies &
    Pick<SharedServices, 'decoder' | 'held' | 'memory' | 'moves'> & {
      readonly evictionLimits?: Partial<EvictionLimits> | undefined
      /** This is `NodeLiveness.beat`. Without it, each leader asks its own quorum to confirm a cut. */
      readonly beat?: () => number
    },
): SharedServices {
  const { host, event, metadata, held, moves, beat = () => Number.POSITIVE_INFINITY } = dependencies
  const groups = new NodeGroups(dependencies)
  groups.counts.windowBytesMax = dependencies.memory.windowBytes
  // Just after a start, assume that every group has members. Otherwise, after weeks of downtime, retention
  // would treat groups as idle before their consumers could reconnect.
  const awaitedUntilMs = host.monotonicMs() + 2 * limits.sessionSilenceMs
  const mayHaveMembers = (groupId: number): boolean =>
    host.monotonicMs() < awaitedUntilMs || groups.membersOf(groupId).length > 0
  const traffic = new Traffic(metadata)
  const history = new NodeHistory({
    metadata,
    clusterTimeMs: held.clusterTimeMs,
    oldestMs: (groupId, shard) => groups.oldestMs(groupId, shard),
    commitSeconds: traffic.commitSeconds,
  })
  return {
    decoder: dependencies.decoder,
    memory: dependencies.memory,
    pacer: new Pacer(host),
    groups,
    held,
    checks: new NodeChecks({ host, event, topicOf: (id) => metadata().topicById(id)?.name }),
    kafka: { coordinator: undefined },
    pause: new NodePause(host, beat),
    pins: new RetentionPins(metadata, mayHaveMembers),
    compaction: new NodeCompaction(),
    degrading: new Degrading(metadata),
    fullDisks: new FullDisks(),
    diskCaps: new DiskCaps(),
    keyCapacity: new KeyCapacity(dependencies.memory.idempotencyKeyBytes),
    shortages: new MemoryShortages(),
    deadLetterIndexes: new DeadLetterIndexes(metadata),
    moves,
    attempts: new AttemptLog(),
    senders: new Senders(),
    evictions: new Evictions(dependencies.memory.producerBytes, dependencies.evictionLimits),
    traffic,
    history,
    checker: InvariantChecker.inSimulation(dependencies.probe),
    metadata,
  }
}
