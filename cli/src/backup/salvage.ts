// `quorate backup create --data` makes a backup from the data directory of a stopped node. This file holds the locks of
// both directories, and create.ts loads it only for that flag.
import { resolve } from 'node:path'
import {
  IncompleteSalvageError,
  type SalvageOptions,
  type SalvageResult,
  salvageNode,
} from '@quorate/backup/salvage/salvage'
import { quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync } from '@quorate/node/storage/folder/identity'
import { lockDataFolder } from '@quorate/node/storage/folder/lock.io'
import { QuorateError } from '@quorate/protocol'
import { GuidedError } from '../common/errors.ts'
import type { BackupTarget } from './folder.ts'
import { withScratch } from './point.ts'
import { progressBar } from './progress.ts'

type Settings = Pick<SalvageOptions, 'keep' | 'partial'>

/** Adds a salvaged backup of the node whose data directory is `given`. */
export async function backUpStoppedNode(
  given: string,
  to: BackupTarget,
  settings: Settings,
): Promise<SalvageResult> {
  const data = { disk: createNodeDisk(), folder: resolve(given) }
  const bar = progressBar()
  const locks: { release(): void }[] = []
  try {
    // A failing disk is often mounted read-only, or is full.
    locks.push(await lockDataFolder(data.folder, { isPidOptional: true }))
    // Check the data directory first, so that a wrong path leaves no empty backup directory behind.
    readIdentitySync(data.disk, data.folder)
    const lock = await to.lock()
    locks.push(lock)
    const progress = (done: number, total: number): void => bar.show('copying', done, total)
    const unpacking = (done: number, total: number): void => bar.show('unpacking', done, total)
    const { disk, folder } = to
    const options = { ...settings, disk, folder, data, lock, progress, unpacking }
    return await withScratch(to, (scratch) => salvageNode({ ...options, scratch }))
  } catch (error) {
    throw guided(quorateErrorOf(error))
  } finally {
    bar.clear()
    for (const lock of locks) lock.release()
  }
}

function guided(error: unknown): unknown {
  if (error instanceof IncompleteSalvageError) return new GuidedError(error, { next: error.advice })
  const next = error instanceof QuorateError ? advice[error.code] : undefined
  return next === undefined ? error : new GuidedError(error, { next })
}

const advice: Readonly<Partial<Record<QuorateError['code'], string>>> = {
  QUORATE_DATA_IN_USE:
    'stop and disable the node first; to back up a running cluster, leave out --data, and log in with --plan or --credentials if it is locked',
  QUORATE_DATA_NOT_FORMATTED: 'give --data the data directory of a node that has survived',
  QUORATE_DATA_FOREIGN: 'give --data the data directory of a node that has survived',
  QUORATE_STORAGE_DAMAGED:
    'keep this data directory, and run the command on another surviving node or restore the latest backup',
}
