// Reads everything that a node has on disk at start-up, and decides what is intact and what is
// damaged. Recovery reads the identity, hard state, manifest, segments, WAL and checkpoints, in
// that order. It writes nothing, except to repair a file that is stored in two copies; open.ts then
// makes the directory writable. As long as a copy of the manifest is readable, damage within a
// replica does not stop recovery. Instead, the replica is marked as having unreadable entries (a
// hole), as possibly missing its last entries (an unknown tail), or as not allowed to run. Recovery
// is synchronous, because nothing can be served meanwhile, not even /livez.

import { QuorateError } from '@quorate/protocol'
import { required } from '../../observe/invariants.ts'
import type { Disk } from '../disk/disk.ts'
import { type Identity, recoverIdentitySync } from '../folder/identity.ts'
import {
  checkpointIndexOf,
  parseReplicaFolderName,
  replicaFolder,
  replicaName,
  shardsFolder,
} from '../folder/layout.ts'
import {
  type FoundManifest,
  type Manifest,
  manifestPaths,
  readManifestSync,
} from '../folder/manifest.ts'
import { defaultIndexRowsMax } from '../folder/options.ts'
import { readSecretsSync, type StoredSecrets } from '../folder/secret.ts'
import { type LostReplica, lostReplicas } from '../hard-state/amnesia.ts'
import { hardStatePaths, nodePair } from '../hard-state/hard-state-format.ts'
import { type RecoveredHardState, recoverHardStateSync } from '../hard-state/hard-state-recovery.ts'
import type { DamageReport } from '../log/damage.ts'
import { metadataKey, metadataShard, shardKey } from '../log/log-entry.ts'
import { rowSpacingBytes } from '../log-files/segment-index.ts'
import { type RecoveredWal, recoverWalSync, type StorageEvent } from '../wal/wal-recovery.ts'
import type { ReplicaReplay } from '../wal/wal-replay.ts'
import { type RebuiltManifest, rebuildManifestSync } from './manifest-rebuild.ts'
import {
  buildReplica,
  type FoundReplica,
  findReplica,
  type RecoveredReplica,
} from './replica-recovery.ts'

export interface RecoveredStore {
  readonly identity: Identity
  readonly secrets: StoredSecrets
  readonly executedIndex: number
  /**
   * True if the stored `executedIndex` was lost, so the value above is an estimate that start-up
   * must write to the hard state.
   */
  readonly isExecutedIndexNew: boolean
  readonly hard: RecoveredHardState
  readonly found: FoundManifest
  readonly replicas: readonly RecoveredReplica[]
  /** Replicas whose term and vote are lost. */
  readonly lost: readonly LostReplica[]
  /** The slot pairs of the replicas that the WAL marks as dropped. */
  readonly droppedPairs: readonly number[]
  readonly wal: RecoveredWal
  readonly events: readonly StorageEvent[]
  readonly reports: readonly DamageReport[]
}

/**
 * Reads the whole data directory, and determines what is intact. In `write` mode, a bad copy of a
 * duplicated file is restored from the good one. `read` mode changes nothing.
 */
export function readStoreSync(
  disk: Disk,
  folder: string,
  mode: 'read' | 'write',
  indexRowsMax: number = defaultIndexRowsMax,
): RecoveredStore {
  const { identity, reports } = recoverIdentitySync(disk, folder, mode)
  const secret = readSecretsSync(disk, folder, mode)
  const hard = recoverHardStateSync(disk, folder, identity, mode)
  let found = readManifestSync(disk, folder)
  let rebuilt: RebuiltManifest | undefined
  if (found === undefined) {
    rebuilt = rebuildManifestSync(disk, folder, identity, hard, mode)
    found = { manifest: rebuilt.manifest, damaged: manifestPaths(folder) }
  }
  const { manifest } = found
  const candidates = findReplicas(disk, folder, identity, hard, manifest, indexRowsMax)
  const settled = new Map(
    candidates.map(({ record, start, segments }) => {
      return [replicaName(record), { start, settled: segments.at(-1)?.last ?? start }]
    }),
  )
  const wal = recoverWalSync(disk, folder, manifest, identity, settled, mode)
  if (rebuilt !== undefined) checkRebuilt(disk, folder, rebuilt, candidates, wal)
  const events: StorageEvent[] = [...wal.events]
  const replicas: RecoveredReplica[] = []
  const droppedPairs: number[] = []
  for (const candidate of candidates) {
    const replay = replayOf(wal, candidate.record)
    if (replay.dropped) droppedPairs.push(candidate.pair)
    else {
      const replayed = replay.finish()
      replicas.push(buildReplica(disk, identity, candidate, replayed, events))
    }
  }
  const folders = disk.listSync(shardsFolder(folder))
  const recorded = [...manifest.shards.map(replicaName), ...wal.strangers.keys()]
  const lost = lostReplicas(hard, { recorded, folders })
  const executed = executedIndexOf(hard)
  return {
    identity,
    secrets: secret.secrets,
    executedIndex: executed ?? guessedIndex(hard, replicas, manifest, wal, folders),
    isExecutedIndexNew: executed === undefined,
    hard,
    found,
    replicas,
    lost,
    droppedPairs,
    wal,
    events,
    reports: [...reports, ...secret.reports, ...reportsOf(folder, hard, found, wal)],
  }
}

function replayOf(wal: RecoveredWal, record: FoundReplica['record']): ReplicaReplay {
  return required(wal.replicas.get(replicaName(record)), 'the WAL is replayed for each replica')
}

/**
 * Checks each replica's log after the manifest was rebuilt. Throws if the start of a log cannot be
 * determined, and marks the logs whose last entries may be missing.
 */
function checkRebuilt(
  disk: Disk,
  folder: string,
  { isEndInDoubt, cutOff }: RebuiltManifest,
  candidates: readonly FoundReplica[],
  wal: RecoveredWal,
): void {
  const [path, other] = manifestPaths(folder)
  for (const { record, segments, folder: files } of candidates) {
    const replay = replayOf(wal, record)
    const stateIndex = Math.max(
      0,
      ...disk.listSync(files).map((name) => checkpointIndexOf(name) ?? 0),
    )
    if (segments.length === 0 && !replay.dropped && !replay.beginsKnown(stateIndex)) {
      const what = `no other file records where the log of ${shardKey(record.shard)} begins`
      const detail = `${path} and ${other}: neither is readable, and ${what}`
      throw new QuorateError('QUORATE_STORAGE_DAMAGED', `${detail}; replace the node`)
    }
    const isCut = cutOff.has(replicaName(record)) && !replay.continues
    // Doubt about the newest WAL file is ignored for a sole voter, because it has no peer from
    // which to recover missing entries.
    if (isCut || (isEndInDoubt && record.configuration.voters.length > 1)) {
      const detail =
        'neither copy of the manifest is readable, and the end of the log may be missing'
      replay.lost({ path, from: 0, to: 0, detail })
    }
  }
}

function executedIndexOf(hard: RecoveredHardState): number | undefined {
  for (const { slot } of hard.pairs) {
    if (slot.content.kind === 'node') return slot.content.executedIndex
  }
  return undefined
}

/**
 * Estimates a lower bound for a lost `executedIndex`, the metadata index up to which this node has
 * created its replicas. It uses the end of the metadata log and the topic ids on disk, because a
 * topic's id is the index of the entry that created it. Replica ids come from a separate counter
 * and must not be used: if the estimate were too high, replicas that have not been created yet
 * would be treated as lost.
 */
function guessedIndex(
  { damaged }: RecoveredHardState,
  replicas: readonly RecoveredReplica[],
  manifest: Manifest,
  wal: RecoveredWal,
  folders: readonly string[],
): number {
  const key = metadataKey
  const logs = replicas.filter(({ log }) => log.key === key).map(({ log }) => log.lastIndex)
  const ends = manifest.shards
    .filter(({ shard }) => shardKey(shard) === key)
    .map(({ start, segments }) => segments.at(-1)?.last.index ?? start.index)
  const known = damaged.map((pair) => pair.known?.content)
  const before = known.map((content) => (content?.kind === 'node' ? content.executedIndex : 0))
  const names = [...folders, ...wal.strangers.keys()].map(parseReplicaFolderName)
  const topics = names.map((name) => name?.shard.topicId ?? 0)
  const tails = [...wal.strangers]
    .filter(([name]) => parseReplicaFolderName(name)?.shard.topicId === metadataShard.topicId)
    .map(([, last]) => last)
  return Math.max(0, ...logs, ...ends, ...tails, ...topics, ...before)
}

function findReplicas(
  disk: Disk,
  folder: string,
  identity: Identity,
  hard: RecoveredHardState,
  manifest: Manifest,
  indexRowsMax: number,
): FoundReplica[] {
  const listed = new Map(manifest.shards.map((each) => [replicaName(each), each]))
  const segments = manifest.shards.flatMap((each) => each.segments)
  const totalBytes = segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
  const spacingBytes = rowSpacingBytes(totalBytes, indexRowsMax)
  const replicas: FoundReplica[] = []
  for (const { pair, slot } of hard.pairs) {
    if (slot.content.kind !== 'replica') continue
    const { record } = slot.content
    const path = replicaFolder(folder, shardKey(record.shard), record.replicaId)
    const shard = listed.get(replicaName(record))
    replicas.push(findReplica(disk, path, identity, pair, record, shard, spacingBytes))
  }
  return replicas
}

/** Returns the damage reports for the files that all replicas share: the hard state, the manifest and the WAL. */
function reportsOf(
  folder: string,
  hard: RecoveredHardState,
  found: FoundManifest,
  wal: RecoveredWal,
): DamageReport[] {
  const reports: DamageReport[] = []
  const add = (state: 'faulty' | 'repaired', file: string, detail: string, from = 0, to = 0) => {
    reports.push({ state, file, from, to, detail })
  }
  for (const { path, reason } of hard.repaired) add('repaired', path, reason)
  for (const { pair, from, to } of hard.damaged) {
    const what = pair === nodePair ? 'the record of the node' : 'a slot'
    add('faulty', hardStatePaths(folder)[0], `${what} is unreadable in both files`, from, to)
  }
  for (const path of found.damaged) add('repaired', path, 'it was not readable')
  for (const { path, reason } of wal.lostFiles) add('faulty', path, reason)
  for (const { path, from, to, detail } of wal.lostPlaces) {
    const isReported = wal.lostFiles.some((file) => file.path === path && file.reason === detail)
    if (!isReported) add('faulty', path, detail, from, to)
  }
  return reports
}
