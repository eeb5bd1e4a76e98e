// Resets a replica's log to a snapshot from the leader, for storage.ts. The log in memory changes
// immediately. The disk changes in an order that leaves either the old log or the new one after a
// crash: the checkpoint, the hard state with the configuration, a reset record in the WAL, and then
// the manifest without the old segments. The old checkpoints and the WAL file with the reset record
// are kept until the manifest is written.

import type { CheckpointStore } from './checkpoint-store.ts'
import { replicaName } from './folder/layout.ts'
import type { ManifestShard } from './folder/manifest.ts'
import type { LogMark } from './log/log-view.ts'
import type { Segment } from './log-files/segment.ts'
import { PersistStep, type Replica } from './replica.ts'
import type { ShardLogState } from './shard-log/shard-log.ts'
import type { InstalledSnapshot, PersistRequest, StorageDone } from './storage.ts'
import type { StorageParts } from './storage-parts.ts'
import { feedWal, queueForWal } from './wal-feed.ts'

export interface InstallOwner {
  readonly checkpoints: CheckpointStore
  /** Notifies the cache that this many bytes of entries have left memory. */
  readonly uncached: (bytes: number) => void
  readonly append: (log: ShardLogState, entries: PersistRequest['entries']) => void
  readonly putRecord: (replica: Replica, done: () => void) => void
  /** Reports a failure other than a full disk. The write is retried. */
  readonly notSaved: (error: Error) => void
}

export function installSnapshot(
  parts: StorageParts,
  replica: Replica,
  request: PersistRequest & { readonly snapshot: InstalledSnapshot },
  owner: InstallOwner,
  done: StorageDone,
): void {
  const { log, order } = replica
  const { snapshot, hardState, entries } = request
  const { mark, configuration, state } = snapshot
  if (mark.index <= log.start.index) {
    throw new Error(`${log.key}: snapshot at ${mark.index}, the log begins at ${log.start.index}`)
  }
  const { segmentList: gone, cachedBytes } = log
  const cut = log.resetTo(mark)
  const { epoch } = log
  owner.uncached(cachedBytes)
  log.checkChange(undefined, entries)
  owner.append(log, entries)
  replica.record = {
    ...replica.record,
    ...(hardState === undefined ? {} : { hardState }),
    configuration,
    configurationIndex: mark.index,
    configurationTerm: mark.term,
  }
  const enterWal = (): void => {
    const isAll = entries.length === 0
    queueForWal(parts, log, { reset: mark, cut }, () => {
      forgetOld(parts, log, mark, gone, () => {
        if (log.epoch !== epoch) return
        log.oldStartIndex = undefined
        owner.checkpoints.removeObsolete(log)
      })
      if (isAll) order.settle(step)
    })
    const work = { truncateAfter: undefined, cut: [], entries, copied: false }
    if (!isAll) feedWal(parts, log, work, () => order.settle(step))
  }
  const step = new PersistStep(done, enterWal, true)
  order.add(step)
  const { index, term, chain } = mark
  const save = (): void => {
    owner.checkpoints.write(log, { index, term, chain, state }, (error) => {
      if (error === undefined) {
        owner.putRecord(replica, () => order.hardStateWritten(step))
        return
      }
      if (!isDiskFull(error)) owner.notSaved(error)
      parts.segments.reply({ type: 'retry-later', run: save })
    })
  }
  save()
}

function isDiskFull(error: Error): boolean {
  return 'code' in error && error.code === 'QUORATE_DISK_FULL'
}

/**
 * Removes the segments that a snapshot has replaced, first from the manifest and then from the
 * disk. It runs in the WAL actor, right after the reset record is written.
 */
function forgetOld(
  parts: StorageParts,
  log: ShardLogState,
  mark: LogMark,
  gone: readonly Segment[],
  forgotten: () => void,
): void {
  const { manifest, wal, walActor, remover } = parts
  const { files } = walActor
  const { current } = files
  current.readers += 1
  const name = replicaName(log)
  const { shard, replicaId } = log
  const empty: ManifestShard = { shard, replicaId, start: mark, segments: [] }
  manifest.reply({
    type: 'change',
    change: (found) => {
      if (log.dropped) return found
      const others = found.shards.filter((each) => replicaName(each) !== name)
      return { ...found, shards: [...others, empty] }
    },
    done: () => {
      for (const { path } of gone) remover.remove(path)
      forgotten()
      wal.reply({
        type: 'continue',
        run: () => {
          current.readers -= 1
          files.release()
        },
      })
    },
  })
}
