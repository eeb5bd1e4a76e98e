// Creates and deletes directories with the blocking methods of a disk, for the commands that format a data directory.
import { type Disk, DiskError } from './disk.ts'

/** Creates a directory unless it exists. The caller must sync its parent. */
export function ensureFolderSync(disk: Disk, path: string): void {
  if (!disk.existsSync(path)) disk.makeFolderSync(path)
}

/** Deletes a file, or a directory with everything in it. It does nothing if the path does not exist. */
export function removeTreeSync(disk: Disk, path: string): void {
  if (!disk.existsSync(path)) return
  if (isFolder(disk, path))
    for (const name of disk.listSync(path)) removeTreeSync(disk, `${path}/${name}`)
  disk.removeSync(path)
}

function isFolder(disk: Disk, path: string): boolean {
  try {
    disk.listSync(path)
    return true
  } catch (error) {
    if (error instanceof DiskError) return false
    throw error
  }
}
