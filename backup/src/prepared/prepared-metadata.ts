// Keeps the old cluster's metadata as of a standby's last pass. The next pass and the takeover continue from there,
// instead of following the journal back through every object since the last backup.
import { latestLevel } from '@quorate/node/limits/level'
import { MetadataMachine } from '@quorate/node/metadata/machine'
import {
  decodeCheckedText,
  encodeCheckedText,
  readCheckedFileSync,
  replaceFileSync,
} from '@quorate/node/storage/folder/checked-text'
import { metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { matches, s } from '@quorate/protocol/private'
import { markOf, markRow, markSchema } from '../files/manifest.ts'
import type { Backup } from '../files/reader.ts'
import { logsOfPoint, type RestorePoint } from '../journal/points.ts'
import { removeScratch, type UnpackOptions, unpackPoint } from '../journal/unpack.ts'
import { applyEntries, replayMetadata } from '../replay/replay.ts'
import { scratchOf, type Workplace } from './prepared-logs.ts'

/** The metadata at a restore point. */
export interface PointMetadata {
  /** The point as a backup, for its time and plan. */
  readonly backup: Backup
  readonly old: MetadataMachine
}

const magic = 'quorate-prepared-metadata'
const fileSchema = s.inline({
  magic: s.oneOf(magic),
  level: s.positive,
  clusterId: s.text,
  last: markSchema,
  /** The snapshot of the machine, in base64. */
  state: s.text,
})

/** Returns the metadata at a point. It uses what `saveMetadata` has stored, if that leads there. */
export function metadataAt(
  point: RestorePoint,
  place: Workplace,
  progress?: UnpackOptions['progress'],
): PointMetadata {
  const { base, journal } = point
  if (journal === undefined) return { backup: base, old: replayMetadata(base) }
  const saved = readSaved(place, base.manifest.clusterId)
  // A backup that is ahead of the saved state leaves less of the journal to read.
  const isUseful = saved !== undefined && saved.last.index >= endOf({ base }).index
  const known = new Map(isUseful ? [[metadataKey, saved.last]] : [])
  const scratch = scratchOf(place)
  try {
    const backup = unpackPoint(point, {
      scratch,
      wanted: new Set([metadataKey]),
      known,
      ...(progress && { progress }),
    })
    const [shard] = backup.manifest.shards
    if (!isUseful || shard === undefined || shard.state !== undefined || shard.start.index === 0)
      return { backup, old: replayMetadata(backup) }
    const machine = MetadataMachine.restore(Buffer.from(saved.state, 'base64'))
    return { backup, old: applyEntries(backup, shard, machine, {}) }
  } finally {
    removeScratch(scratch)
  }
}

/** Saves the metadata of a point for the next pass, unless it is saved already or the point is a plain backup. */
export function saveMetadata(
  point: RestorePoint,
  place: Workplace,
  machine: MetadataMachine,
): void {
  if (point.journal === undefined) return
  const { clusterId } = point.journal
  const last = endOf(point)
  if (readSaved(place, clusterId)?.last.index === last.index) return
  const state = Buffer.from(machine.snapshot()).toString('base64')
  const fields = { magic, level: latestLevel, clusterId, last: markRow(last), state }
  replaceFileSync(place.disk, pathOf(place), encodeCheckedText(fields))
}

function readSaved(
  place: Workplace,
  clusterId: string,
): { readonly last: LogMark; readonly state: string } | undefined {
  const bytes = readCheckedFileSync(place.disk, pathOf(place))
  const found = bytes && decodeCheckedText(bytes)
  if (!matches(fileSchema, found) || found.clusterId !== clusterId || found.level !== latestLevel)
    return undefined
  return { last: markOf(found.last), state: found.state }
}

function pathOf({ work }: Workplace): string {
  return `${work}/metadata`
}

function endOf(point: RestorePoint): LogMark {
  const log = logsOfPoint(point).find(({ shard }) => shardKey(shard) === metadataKey)
  if (log === undefined) throw new Error('every restore point has the metadata')
  return log.end
}
