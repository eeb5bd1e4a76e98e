// Creates a file that holds a secret. Only its owner can read it, and it survives a crash once it has been created.

import { closeSync, fsyncSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'

/** Fails with EEXIST if the file exists. After any other failure, no file is left. */
export function createSecretFile(path: string, text: string): void {
  const file = openSync(path, 'wx', 0o600)
  try {
    writeFileSync(file, text)
    fsyncSync(file)
    createNodeDisk().syncFolderSync(dirname(path))
  } catch (error) {
    rmSync(path, { force: true })
    throw error
  } finally {
    closeSync(file)
  }
}
