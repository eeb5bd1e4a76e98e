// Finds the logs that a salvage can take from the backups that are already in the directory.
import { metadataShard, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { orDamage } from '../files/catalog.ts'
import { type BackupFolder, DamagedFileError } from '../files/layout.ts'
import type { BackupManifest } from '../files/manifest.ts'
import { presentIds, readBackup } from '../files/reader.ts'
import { type LogOrigin, reportIn } from '../replay/report.ts'
import type { FoundLog } from './best-log.ts'

/**
 * Returns the newest stored version of each log. It searches back to the latest consistent backup, because a salvaged
 * one lacks a topic if its survivor had logged a deletion that was never committed.
 */
export function earlierLogs(from: BackupFolder): Map<ShardKey, FoundLog> {
  const logs = new Map<ShardKey, FoundLog>()
  for (const id of presentIds(from).reverse()) {
    const backup = orDamage(() => readBackup(from, id))
    if (backup instanceof DamagedFileError) continue
    for (const [key, log] of logsOf(backup.manifest)) if (!logs.has(key)) logs.set(key, log)
    if (backup.manifest.kind === 'consistent') break
  }
  return logs
}

/** Returns the logs of a backup with their origins. It leaves out those that were missing. */
function logsOf(manifest: BackupManifest): Map<ShardKey, FoundLog> {
  const report = reportIn(manifest)
  const rows =
    report === undefined ? [] : [{ ...metadataShard, ...report.metadata }, ...report.partitions]
  const origins = new Map<ShardKey, LogOrigin>(rows.map((row) => [shardKey(row), row]))
  const logs = new Map<ShardKey, FoundLog>()
  for (const shard of manifest.shards) {
    const key = shardKey(shard.shard)
    const { state = 'whole', reason, node, backupId = manifest.id } = origins.get(key) ?? {}
    if (state === 'missing') continue
    const source = node === undefined ? { backupId } : { node }
    logs.set(key, { shard, origin: { state, ...(reason !== undefined && { reason }), ...source } })
  }
  return logs
}
