// Opens a backup directory in a bucket for one command, and tells the user what the bucket makes it wait for.
// folder.ts loads this file only for an s3:// URL.
import { randomBytes } from 'node:crypto'
import { BucketDisk } from '@quorate/backup/bucket/bucket-disk'
import type { BucketUrl } from '@quorate/backup/bucket/bucket-url'
import { S3Store } from '@quorate/backup/bucket/s3-store.io'
import { BucketError } from '@quorate/backup/files/bucket-access'
import type { BackupFolder } from '@quorate/backup/files/layout'
import type { BackupLock } from '@quorate/backup/files/lock.io'
import { GuidedError } from '../common/errors.ts'
import { reportProgress } from './child.ts'
import { progressBar } from './progress.ts'
import { waitingNotes } from './waiting.ts'

/** The wait for smaller uploads, such as the catalog, is not worth a progress bar. */
const shownBytesMin = 1024 * 1024

export async function withBucket<Result>(
  { bucket, folder }: BucketUrl,
  use: (from: BackupFolder) => Result | Promise<Result>,
): Promise<Result> {
  const bar = progressBar()
  const store = new S3Store({ bucket, stalled: letCtrlCEndProcess })
  // A slow upload can take hours. Waiting for it counts as progress, because a request that stalls misses its deadline.
  const waiting = (obstacle: string, waitedMs: number): void => {
    reportProgress()
    waitingNotes.waiting(obstacle, waitedMs)
  }
  const uploading = (doneBytes: number, totalBytes: number): void => {
    reportProgress()
    if (totalBytes >= shownBytesMin) bar.show('uploading', doneBytes, totalBytes)
  }
  const disk = new BucketDisk({ store, folder, waiting, uploading })
  try {
    disk.checkAccess()
    const result = await use({ disk, folder })
    disk.finishDeletions()
    return result
  } catch (error) {
    throw error instanceof BucketError ? new GuidedError(error, { next: error.advice }) : error
  } finally {
    bar.clear()
    await store.close()
    disk.close()
  }
}

/** A bucket has no lock, because its writers and its pruning tolerate each other. */
export function noLock(): BackupLock {
  return { name: randomBytes(8).toString('hex'), isHeld: () => true, release: () => {} }
}

/**
 * Removes the handlers of Ctrl-C until the event loop runs again. They cannot run while the command is blocked, so the
 * key would otherwise have no effect for up to a minute.
 */
function letCtrlCEndProcess(): void {
  const handlers = process.rawListeners('SIGINT') as (() => void)[]
  if (handlers.length === 0) return
  process.removeAllListeners('SIGINT')
  setTimeout(() => {
    for (const handler of handlers) process.on('SIGINT', handler)
  }, 0)
}
