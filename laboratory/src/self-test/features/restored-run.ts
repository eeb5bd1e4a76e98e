// Restores a backup onto a new simulated cluster, runs a workload there with one power cut, and checks the result. The
// cluster has a simulation of its own, which begins at the time of the restore.
import { keyedRandom } from '@quorate/actors'
import { simulatedEpochMs } from '@quorate/actors/testing'
import type { Backup, BackupFolder } from '@quorate/backup/files/reader'
import type { PointChoice } from '@quorate/backup/journal/points'
import { restoreNode } from '@quorate/backup/restore/restore-node'
import { planRestore } from '@quorate/backup/restore/restore-plan'
import type { Disk } from '@quorate/node/storage/disk/disk'
import type { ClusterPlan } from '@quorate/node/storage/folder/plan'
import { type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { dumpStorage } from '@quorate/node/storage/offline/dump'
import {
  type CommitHistory,
  type EntryFacts,
  factsOf,
} from '../../simulator/checkers/commit-history.ts'
import { BackupWitness } from '../../simulator/cluster/backup-witness.ts'
import { type ClusterOrigin, SimulatedCluster } from '../../simulator/cluster/cluster.ts'
import { CompactionWitness } from '../../simulator/cluster/compaction-witness.ts'
import { KafkaWitness } from '../../simulator/cluster/kafka-witness.ts'
import { dataFolder } from '../../simulator/cluster/simulated-node.ts'
import { TimerWitness } from '../../simulator/cluster/timer-witness.ts'
import { SimulatedDisk } from '../../simulator/devices/simulated-disk.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import { tickWalFileBytes } from '../../simulator/plan/plan-timers.ts'
import { type BackupImage, imageOf, recordsIn } from '../checkers/backup-image.ts'
import { checkRestore, type ObservedRestore, unfinishedWork } from '../checkers/restore-rules.ts'
import { BackupMachine } from './backup-machine.ts'
import { CompactionTraffic } from './compaction-traffic.ts'
import type { FeatureHooks } from './feature.ts'
import { KafkaRun } from './kafka-run.ts'
import { RestoredTraffic } from './restored-traffic.ts'

/** The workloads of the old cluster that continue at the new one. */
export interface ContinuedTraffic {
  readonly kafka: KafkaRun | undefined
  readonly compaction: CompactionTraffic | undefined
}

export function continuedTraffic(earlier: readonly FeatureHooks[]): ContinuedTraffic {
  return {
    kafka: earlier.find((each) => each instanceof KafkaRun),
    compaction: earlier.find((each) => each instanceof CompactionTraffic),
  }
}

/** What is restored. */
export interface RestoreSubject extends ContinuedTraffic, Pick<ObservedRestore, 'count'> {
  /** The logs to restore. They come from a backup, or from a restore point that was unpacked from the journal. */
  readonly backup: Backup
  /** What the operator asks for to get it. */
  readonly choice: PointChoice
  /** Replaces the plain restore of a node, and returns the violations that it finds. */
  readonly format?: ((disk: Disk, plan: ClusterPlan, node: string) => string[]) | undefined
}

interface RestoreOrder
  extends RestoreSubject,
    Pick<ObservedRestore, 'before' | 'old' | 'siblings'> {
  /** The wall clock at which the new cluster is planned and started. */
  readonly timeMs: number
}

/** The time within which the new cluster must finish the restored work. It exceeds every deadline of a transaction. */
const finishMs = 600_000
const firstPollMs = 500
const downMs = 300
/** Retention needs two passes, 5 s apart, to close and then delete a segment that it takes for expired. */
const retentionMs = 11_000
/** A backup that is older than this could expire, so its cluster runs for at least `retentionMs`. */
const oldMs = 86_400_000

/** Returns an empty directory on a disk that belongs to no simulation, and so serves only blocking calls. */
export function scratchFolder(): BackupFolder {
  const scheduler = { nowMs: 0, at: () => undefined, note: () => {}, noteEffect: () => {} }
  const disk = new SimulatedDisk({ name: 'scratch', scheduler, random: keyedRandom('scratch') })
  return { disk: disk.process(), folder: '/scratch' }
}

/** Restores onto as many new clusters as the fault plan says, one after the other, and returns the violations. */
export function restoreInTurn(cluster: SimulatedCluster, subject: RestoreSubject): string[] {
  const { backup, count } = subject
  const { restores, ageMs, nodes } = cluster.plan.backup!
  const witness = cluster.witness(BackupWitness)
  const siblings: CommitHistory[] = []
  if (restores === 0) return []
  witness.now()
  const order = { ...subject, before: imageOf(backup), old: witness.history, siblings }
  // A restore assumes that its clock is not behind any that the old cluster has used.
  const ends = backup.manifest.shards.map(({ end }) => end.appendTimeMs)
  const { trueMs } = cluster.witness(TimerWitness)
  let timeMs = Math.max(trueMs, witness.history.latestMs, backup.manifest.timeMs, ...ends) + ageMs
  while (siblings.length < restores) {
    cluster.trace('phase', { name: `backup ${backup.manifest.id} is restored` })
    const restored = runRestored(cluster, { ...order, timeMs })
    cluster.simulation.note(`restored ${restored.simulation.hash}`)
    if (restored.violated) return restored.violations.map((text) => `after a restore, ${text}`)
    count(siblings.length === 0 ? `restores onto ${nodes}` : 'second restores')
    siblings.push(restored.witness(BackupWitness).history)
    timeMs = simulatedEpochMs + Math.ceil(restored.simulation.nowMs)
  }
  return []
}

/** Returns the new cluster after its run. Its `violations` include those of the restore. */
function runRestored(old: SimulatedCluster, order: RestoreOrder): SimulatedCluster {
  const { before, timeMs, count, kafka } = order
  const plan = restoredPlan(old.plan, order.siblings.length + 1)
  const trace = (atMs: number, event: string, fields: object) =>
    old.trace(event, { ...fields, atMs })
  const formatted = new Map<ShardKey, EntryFacts[]>()
  const misformatted: string[] = []
  const origin = originOf(order, formatted, misformatted)
  const cluster = new SimulatedCluster(plan, old.traced ? trace : undefined, origin)
  const { simulation, alarms } = cluster
  const startMs = simulation.nowMs
  alarms.push(...misformatted)
  if (cluster.violated) return cluster
  if (cluster.clusterId === old.clusterId) alarms.push('it has the id of the old cluster')
  const machine = new BackupMachine(cluster, () => {})
  const traffic = new RestoredTraffic(cluster, before)
  if (kafka) cluster.attach({ witness: cluster.witness(KafkaWitness) })
  if (order.compaction) cluster.attach({ witness: cluster.witness(CompactionWitness) })
  cluster.attach({ witness: cluster.witness(BackupWitness) })
  const own = cluster.witness(BackupWitness).history
  const committed: ObservedRestore['committed'][number][] = []
  own.onCommitted = (shard, entry) => {
    for (const record of recordsIn(entry)) committed.push({ ...record, shard })
  }
  const useTable = order.compaction?.restoreInto(cluster, before)
  cluster.start()
  machine.client.connect()
  traffic.start()
  kafka?.resume(cluster, before, traffic.observed)
  traffic.send()
  traffic.awaitSends()
  count('partitions added after a restore', traffic.grow())
  traffic.send()
  useTable?.()
  const struck = cluster.nodes[simulation.random.integer('restored/power', plan.nodes)]!
  struck.crash('power')
  cluster.waitUntil(() => false, downMs)
  struck.start()
  traffic.awaitSends()
  kafka?.finishRestored()
  count('dead letters replayed', traffic.replayDeadLetters())
  if (timeMs - before.backup.manifest.timeMs > oldMs) {
    simulation.runUntilTrue(() => cluster.violated, startMs + retentionMs)
    count('restores of old backups')
  }
  const finished = finish(cluster, machine, before)
  if (finished !== undefined) traffic.readBack(finished)
  const after = cluster.violated ? undefined : imageNow(cluster, machine)
  if (after === undefined) return cluster
  const [{ observed }, elapsedMs] = [traffic, simulation.nowMs - startMs]
  alarms.push(...checkRestore({ ...order, after, own, formatted, committed, elapsedMs, observed }))
  alarms.push(...(kafka?.checkRestored({ before, committed }) ?? []))
  return cluster
}

/** Returns the fault plan of the new cluster. It keeps the settings of the old one, and has no steps. */
function restoredPlan(
  { version, seed, settings, workload, users, timers, kafka, compaction, backup }: Plan,
  number: number,
): Plan {
  const { calendarSpeed: _, formedAtLevel: __, memoryShortMs: ___, ...kept } = settings
  return {
    // Another seed gives the cluster another id.
    ...{ version, seed: seed + number * 1_000_000_007, steps: [] },
    settings: timers ? { ...kept, walFileBytes: tickWalFileBytes } : kept,
    nodes: backup!.nodes as Plan['nodes'],
    workload: { ...workload, producers: 1 },
    ...(users && { users }),
    ...(kafka && { kafka }),
    ...(compaction && { compaction }),
    backup: backup!,
  }
}

/** Returns an origin that restores each node from the backup, and puts the entries on its disk into `formatted`. */
function originOf(
  { backup, choice, format, timeMs }: RestoreOrder,
  formatted: Map<ShardKey, EntryFacts[]>,
  violations: string[],
): ClusterOrigin {
  const request = {
    ...choice,
    backupFolder: backup.folder,
    scratch: scratchFolder(),
    nowMs: timeMs,
  }
  return {
    startMs: timeMs - simulatedEpochMs,
    plan: (fresh) => planRestore(backup.disk, fresh, request).plan,
    format: (disk, plan, node) => {
      if (format === undefined) restoreNode(disk, plan, node, dataFolder, backup)
      else violations.push(...format(disk, plan, node))
      for (const log of dumpStorage(disk, dataFolder).groups) {
        const key = shardKey(log.group)
        if (!formatted.has(key)) formatted.set(key, Array.from(log.entries(), factsOf))
      }
    },
  }
}

/** Waits until the cluster has finished all restored and new work, and returns a backup that shows this. */
function finish(
  cluster: SimulatedCluster,
  machine: BackupMachine,
  before: BackupImage,
): BackupImage | undefined {
  for (let pollMs = firstPollMs; !cluster.violated; pollMs *= 2) {
    cluster.waitUntil(() => false, pollMs)
    const now = imageNow(cluster, machine)
    const open = now === undefined ? [] : unfinishedWork(before, now)
    if (open.length === 0) return now
    if (pollMs > finishMs / 2) cluster.alarms.push(...open)
  }
  return undefined
}

function imageNow(cluster: SimulatedCluster, machine: BackupMachine): BackupImage | undefined {
  const backup = machine.take()
  if (backup === undefined && !cluster.violated)
    cluster.alarms.push(`it cannot be backed up: ${machine.failure}`)
  return backup && imageOf(backup)
}
