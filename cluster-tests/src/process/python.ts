// Locates the Python client, and the interpreters that `.ci/install python` prepares for it.
import { resolve } from 'node:path'

/** The oldest Python that the client supports. */
export const pythonCommand: string = resolve(
  import.meta.dirname,
  '../../../.cache/python/bin/python',
)
export const newestPythonCommand: string = resolve(
  import.meta.dirname,
  '../../../.cache/python-newest/bin/python',
)
export const pythonPackage: string = resolve(import.meta.dirname, '../../../clients/python')
