// The version of quorate. It is read from the package.json at the root of the repository or of the installed package.
import { readFileSync } from 'node:fs'

const manifest = JSON.parse(
  readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'),
) as {
  version: string
}

export const version: string = manifest.version
