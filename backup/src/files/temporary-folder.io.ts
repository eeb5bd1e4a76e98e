// A private directory below the system's temporary directory, for the files of one command. They can be large, and a
// command that is killed cannot delete them, so each new command deletes the directories whose lock nobody holds.
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { isSocketLocked, lockWithSocket } from '@quorate/node/storage/folder/socket-lock.io'
import { QuorateError } from '@quorate/protocol'

export interface TemporaryFolder {
  readonly path: string
  remove(): void
}

const prefix = 'quorate-transfer-'
/** A younger directory may belong to a command that has not locked it yet. */
const ageMsMin = 10_000

export async function createTemporaryFolder(): Promise<TemporaryFolder> {
  const parent = tmpdir()
  try {
    for (const name of fs.readdirSync(parent)) {
      // A directory that cannot be examined or deleted belongs to another user, or has just been deleted.
      if (name.startsWith(prefix)) await removeIfAbandoned(join(parent, name)).catch(() => {})
    }
    const path = fs.mkdtempSync(join(parent, prefix))
    const lock = await lockWithSocket(path, 0o600)
    const remove = (): void => {
      lock?.release()
      fs.rmSync(path, { recursive: true, force: true })
    }
    return { path, remove }
  } catch (cause) {
    const detail = `cannot create a temporary directory in ${parent}; set TMPDIR to a writable directory`
    throw new QuorateError('QUORATE_STORAGE_FAILED', detail, { cause })
  }
}

async function removeIfAbandoned(path: string): Promise<void> {
  const found = fs.lstatSync(path)
  const isOwn = found.isDirectory() && found.uid === (process.getuid?.() ?? found.uid)
  if (!isOwn || Date.now() - found.mtimeMs < ageMsMin || (await isSocketLocked(path))) return
  fs.rmSync(path, { recursive: true, force: true })
}
