// One pass of a standby, which brings the prepared logs of all partitions to the newest restore point. A later
// `restoreNode` for the same data directory uses them, and copies only what is missing.
import { latestLevel } from '@quorate/node/limits/level'
import type { Disk } from '@quorate/node/storage/disk/disk'
import { metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { keepOnlyReplicas, vacate } from '@quorate/node/storage/offline/format'
import type { BackupFolder } from '../files/layout.ts'
import { choosePoint, logsOfPoint, timeOfPoint } from '../journal/points.ts'
import { type CopyOptions, catchUp } from '../prepared/catch-up.ts'
import { PreparedLogs, scratchOf, workplaceError } from '../prepared/prepared-logs.ts'
import { metadataAt, saveMetadata } from '../prepared/prepared-metadata.ts'
import { claimStandbyFolder, standbyWorkplace } from '../prepared/standby-folder.ts'
import { partitionsIn } from '../replay/replay.ts'

export interface StandbyOptions extends CopyOptions {
  readonly disk: Disk
  /** The data directory, which must be empty or absent. The prepared files lie beside it. */
  readonly folder: string
  readonly from: BackupFolder
  /** If true, the pass also checks the headers of all prepared files. Otherwise it reads no segment of an idle partition. */
  readonly checksFiles?: boolean
}

/** The restore point that a pass has reached. */
export interface StandbyPoint {
  readonly clusterId: string
  readonly timeMs: number
  /** The backup that the point is based on. */
  readonly backupId: string
  readonly isSalvaged: boolean
  readonly partitions: number
}

/** The owner that prepared files name, because the ids of the new cluster are not known before the takeover. */
const nobody = {
  clusterId: '0'.repeat(16),
  incarnation: '0'.repeat(16),
  formatVersion: latestLevel,
}

/** Runs one pass to its end. After a failure or a power cut, the next pass continues where this one has stopped. */
export function prepareStandby(options: StandbyOptions): StandbyPoint {
  const pass = standbyPass(options)
  for (;;) {
    const step = pass.next()
    if (step.done) return step.value
  }
}

/** Like `prepareStandby`, but yields between its steps. The caller can end it there with `return`. */
export function* standbyPass(options: StandbyOptions): Generator<void, StandbyPoint> {
  try {
    return yield* pass(options)
  } catch (error) {
    throw workplaceError(error)
  }
}

function* pass(options: StandbyOptions): Generator<void, StandbyPoint> {
  const { disk, folder, from } = options
  vacate(disk, folder)
  const point = choosePoint(from)
  const { id: backupId, clusterId, kind, plan } = point.base.manifest
  const place = standbyWorkplace(disk, folder)
  claimStandbyFolder(place, { clusterId, origins: plan.restore?.origins ?? [], level: latestLevel })
  // Delete what an interrupted format has left besides the logs, because that includes its cluster's secret.
  keepOnlyReplicas(disk, place.data)
  const logs = new PreparedLogs(place)
  // This comes first, so that a deleted topic frees its space even if the disk is full.
  const keys = logsOfPoint(point).map(({ shard }) => shardKey(shard))
  logs.keepOnly(new Set(keys.filter((key) => key !== metadataKey)))
  const { old } = metadataAt(point, place)
  const partitions = partitionsIn(from, logsOfPoint(point), old)
  saveMetadata(point, place, old)
  const wanted = partitions.map(({ topic, shard: { shard, end } }) => {
    return { topic, end, log: logs.take(shard, nobody, 0) }
  })
  for (const { log } of options.checksFiles ? wanted : []) {
    log.adopt()
    yield
  }
  yield* catchUp(point, wanted, scratchOf(place), options)
  const isSalvaged = kind === 'salvaged'
  return { clusterId, timeMs: timeOfPoint(point), backupId, isSalvaged, partitions: wanted.length }
}
