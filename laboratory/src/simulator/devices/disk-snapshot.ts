// Takes and restores a snapshot of a directory on a simulated disk. The snapshot holds only what is
// synced. This simulates a node whose machine is restored from a disk snapshot.
import { writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import type { SimulatedDisk } from './simulated-disk.ts'
import { FolderNode } from './simulated-tree.ts'

/** Maps each name in a directory to the bytes of a file or to a subdirectory. */
export type FolderSnapshot = ReadonlyMap<string, Uint8Array | FolderSnapshot>

/** Returns the synced contents of a directory, or undefined if it does not exist. */
export function snapshotOf({ tree }: SimulatedDisk, folder: string): FolderSnapshot | undefined {
  const node = tree.findSynced(folder)
  return node instanceof FolderNode ? contentOf(node) : undefined
}

function contentOf({ synced }: FolderNode): FolderSnapshot {
  return new Map(
    [...synced].map(([name, node]) => [
      name,
      node instanceof FolderNode ? contentOf(node) : node.synced(),
    ]),
  )
}

/** Replaces the directory with the snapshot. No process may be running on the disk. */
export function restoreSnapshot(
  disk: SimulatedDisk,
  folder: string,
  snapshot: FolderSnapshot,
): void {
  disk.tree.lose(folder)
  const files = disk.process()
  const restore = (path: string, content: FolderSnapshot): void => {
    files.makeFolderSync(path)
    for (const [name, node] of content) {
      if (node instanceof Uint8Array) writeNewFileSync(files, `${path}/${name}`, node)
      else restore(`${path}/${name}`, node)
    }
    files.syncFolderSync(path)
  }
  restore(folder, snapshot)
  files.syncFolderSync(folder.slice(0, folder.lastIndexOf('/')))
}
