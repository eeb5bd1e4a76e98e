// Keeps commands out of the directory of a running standby, and explains that directory to an operator who tries to
// start a node there.
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { isStandbyFolder, standbyFolderOf } from '@quorate/backup/prepared/standby-folder'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { lockDataFolder } from '@quorate/node/storage/folder/lock.io'
import { QuorateError } from '@quorate/protocol'
import { shellWord } from '@quorate/protocol/private'
import { GuidedError } from '../common/errors.ts'

export type StandbyLock = Awaited<ReturnType<typeof lockDataFolder>>

/** Locks the directory in which a standby prepares `data`. Resolves with undefined if there is none. */
export async function lockStandby(data: string): Promise<StandbyLock | undefined> {
  const folder = standbyFolderOf(data)
  if (statSync(folder, { throwIfNoEntry: false })?.isDirectory() !== true) return undefined
  try {
    return await lockDataFolder(folder, { isPidOptional: true })
  } catch (error) {
    if (!(error instanceof QuorateError) || error.code !== 'QUORATE_DATA_IN_USE') throw error
    throw new GuidedError(error, {
      headline: `a standby is preparing ${data}, or another command is formatting it: ${error.detail}`,
      next: 'stop quorate server format --standby on this machine, then run this command again; the prepared files stay',
    })
  }
}

/** Locks the standby's directory while `format` runs. Resolves with a line that says what became of its files. */
export async function formatBesideStandby(
  data: string,
  format: () => Promise<void>,
): Promise<string> {
  const folder = standbyFolderOf(data)
  const lock = await lockStandby(data)
  try {
    const wasPrepared = isStandbyFolder(createNodeDisk(), folder)
    await format()
    if (!wasPrepared) return ''
    return isStandbyFolder(createNodeDisk(), folder)
      ? `note: the node does not need ${folder}, so you can delete that directory\n`
      : `used the files that the standby had prepared in ${folder}\n`
  } finally {
    lock?.release()
  }
}

/** Returns a clearer error if a node could not start because `given` is, or lies beside, the directory of a standby. */
export function explainStandby(error: unknown, given: string): unknown {
  const codes = ['QUORATE_DATA_NOT_FORMATTED', 'QUORATE_DATA_FOREIGN', 'QUORATE_DATA_IN_USE']
  if (!(error instanceof QuorateError) || !codes.includes(error.code)) return error
  const suffix = standbyFolderOf('')
  const path = resolve(given)
  const isInside = path.endsWith(suffix)
  if (!isInside && error.code !== 'QUORATE_DATA_NOT_FORMATTED') return error
  const data = isInside ? path.slice(0, -suffix.length) : path
  if (!isStandbyFolder(createNodeDisk(), standbyFolderOf(data))) return error
  // The original cause is that the data directory is missing, which would only distract.
  return new GuidedError(new QuorateError(error.code, data), {
    headline: `${standbyFolderOf(data)} holds the files of a standby, and no node has been formatted from them yet`,
    next: `to take over, stop the standby, write a cluster plan with --new-plan and --backup, and run quorate server format --plan FILE --node ID --backup DIR --data ${shellWord(data)}`,
  })
}
