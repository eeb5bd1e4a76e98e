// The directory in which a standby prepares a data directory. It lies beside the data directory, which does not exist
// until the takeover. Its marker file says from which cluster and at which feature level the logs were prepared.
import { latestLevel } from '@quorate/node/limits/level'
import { type Disk, folderOf } from '@quorate/node/storage/disk/disk'
import { ensureFolderSync } from '@quorate/node/storage/disk/folders'
import {
  decodeCheckedText,
  encodeCheckedText,
  readCheckedFileSync,
  replaceFileSync,
} from '@quorate/node/storage/folder/checked-text'
import { isLockName } from '@quorate/node/storage/folder/layout'
import { QuorateError } from '@quorate/protocol'
import { matches, s } from '@quorate/protocol/private'
import { progressName, type Workplace } from './prepared-logs.ts'

/** The clusters whose logs a standby may keep, and the highest feature level that their files may have. */
export interface StandbyClaim {
  /** The cluster of the backup. */
  readonly clusterId: string
  /** The clusters from which that cluster was restored. Its logs continue theirs. */
  readonly origins: readonly { readonly clusterId: string }[]
  readonly level: number
}

const markerName = 'standby'
const magic = 'quorate-standby'
const formatVersion = 1
const versionSchema = s.inline({ magic: s.oneOf(magic), formatVersion: s.positive })
const markerSchema = s.inline({ clusterId: s.hex(16), level: s.positive })

/** The names that the directory may have before its marker is written. */
const bystanders: ReadonlySet<string> = new Set(['pid', 'lock', `${markerName}.tmp`])

/** Returns the path of the directory in which a standby prepares the data directory `dataFolder`. */
export function standbyFolderOf(dataFolder: string): string {
  return `${dataFolder}.standby`
}

export function standbyWorkplace(disk: Disk, dataFolder: string): Workplace {
  const work = standbyFolderOf(dataFolder)
  return { disk, work, data: `${work}/data` }
}

/** Returns true if a standby has written to this directory. */
export function isStandbyFolder(disk: Disk, folder: string): boolean {
  return [markerName, progressName].some((name) => disk.existsSync(`${folder}/${name}`))
}

/**
 * Throws if the directory has files that cannot be used for this claim. They are refused instead of deleted, because a
 * mistyped argument must not destroy hours of work. Returns true if the marker records the claim already.
 */
export function checkStandbyFolder({ disk, work }: Workplace, claim: StandbyClaim): boolean {
  const others = disk.listSync(work).filter((name) => !bystanders.has(name) && !isLockName(name))
  if (others.length > 0 && !isStandbyFolder(disk, work))
    throw new QuorateError('QUORATE_DATA_FOREIGN', `${work} holds ${others.slice(0, 3).join(', ')}`)
  const bytes = readCheckedFileSync(disk, `${work}/${markerName}`)
  const marker = bytes && decodeCheckedText(bytes)
  // A damaged marker does not matter, because the chain hashes reveal any log that belongs to another cluster.
  if (!matches(versionSchema, marker)) return false
  if (
    marker.formatVersion !== formatVersion ||
    !matches(markerSchema, marker) ||
    marker.level > latestLevel
  ) {
    const detail = `${work} was prepared by a newer version of quorate; use that version, or delete the directory to copy everything again`
    throw new QuorateError('QUORATE_FORMAT_VERSION', detail)
  }
  if (![claim, ...claim.origins].some(({ clusterId }) => clusterId === marker.clusterId)) {
    const detail = `${work} was prepared from cluster ${marker.clusterId}, but the backup is of cluster ${claim.clusterId}; delete the directory to copy everything again`
    throw new QuorateError('QUORATE_WRONG_CLUSTER', detail)
  }
  if (marker.level > claim.level) {
    const detail = `${work} was prepared for feature level ${marker.level}, but the cluster plan has level ${claim.level}; write a new plan with this version of quorate`
    throw new QuorateError('QUORATE_FORMAT_VERSION', detail)
  }
  return marker.clusterId === claim.clusterId && marker.level === claim.level
}

/** Checks the directory, creates it if needed, and records that its logs now follow the claim's cluster. */
export function claimStandbyFolder(place: Workplace, claim: StandbyClaim): void {
  if (checkStandbyFolder(place, claim)) return
  const { disk, work } = place
  const { clusterId, level } = claim
  ensureFolderSync(disk, work)
  disk.syncFolderSync(folderOf(work))
  const bytes = encodeCheckedText({ magic, formatVersion, clusterId, level })
  replaceFileSync(disk, `${work}/${markerName}`, bytes)
}
