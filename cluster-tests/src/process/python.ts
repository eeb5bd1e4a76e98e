// Locates the Python client, and the interpreter that `.ci/install python` prepares for it.
import { resolve } from 'node:path'

export const pythonCommand: string = resolve(
  import.meta.dirname,
  '../../../.cache/python/bin/python',
)
export const pythonPackage: string = resolve(import.meta.dirname, '../../../clients/python')
