// Reads a small file that an option of the node names, such as a certificate or a token.

import { readFile, stat } from 'node:fs/promises'
import { type PemFile, unusable } from '../mesh/key-pair.io.ts'

const fileBytesMax = 1024 * 1024

/** Rejects with QUORATE_INVALID_ARGUMENT if the file cannot be read. The error calls the file `name`. */
export async function readOptionFile(path: string, name: string): Promise<PemFile> {
  const failed = ({ code }: NodeJS.ErrnoException): never => {
    if (code === 'ENOENT') throw unusable({ name }, 'does not exist')
    const why = code === 'EACCES' ? 'by the user that runs the node' : `(${code})`
    throw unusable({ name }, `cannot be read ${why}`)
  }
  const found = await stat(path).catch(failed)
  if (!found.isFile()) throw unusable({ name }, 'is not a regular file')
  if (found.size > fileBytesMax) throw unusable({ name }, 'is larger than 1 MiB')
  return { name, bytes: await readFile(path).catch(failed) }
}
