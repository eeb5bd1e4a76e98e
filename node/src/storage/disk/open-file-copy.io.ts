// Copies a file through its open descriptor. The content of a deleted file stays readable that way
// until the descriptor is closed, which lets disk.io.ts put the file back.
import * as fs from 'node:fs'
import { promisify } from 'node:util'

const pieceBytes = 1024 * 1024

export function isSameFile(one: fs.BigIntStats, other: fs.BigIntStats): boolean {
  return one.dev === other.dev && one.ino === other.ino
}

/** Writes the whole content of `descriptor` to `path`, and fsyncs it. The caller must sync the directory. */
export async function copyOpenFile(descriptor: number, path: string, mode: number): Promise<void> {
  const read = promisify(fs.read)
  const piece = new Uint8Array(pieceBytes)
  const copy = await fs.promises.open(path, 'w', mode)
  try {
    for (let position = 0; ;) {
      const { bytesRead } = await read(descriptor, piece, 0, pieceBytes, position)
      if (bytesRead === 0) break
      await copy.writeFile(piece.subarray(0, bytesRead))
      position += bytesRead
    }
    await copy.datasync()
  } finally {
    await copy.close()
  }
}
