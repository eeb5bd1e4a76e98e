// Finds the servers and client libraries of the other systems. They are large and only this benchmark needs them,
// so `.ci/install peers` puts them into .cache, and `npm ci` does not install them.
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, resolve } from 'node:path'

const folder = resolve(import.meta.dirname, '../../../.cache/peers')
const clients = join(folder, 'clients/node_modules')
const require = createRequire(`${clients}/`)

export function checkInstalled(what: string, isThere: boolean, command: string): void {
  if (isThere) return
  throw new Error(
    `${what} is not installed. Run \`${command}\`, or choose other systems with --systems.`,
  )
}

export function checkLibrary(name: string): void {
  checkInstalled(name, existsSync(join(clients, name)), '.ci/install peers')
}

/** Loads a client library. The caller declares the part of its interface that it uses. */
export function library<Exports>(name: string): Exports {
  return require(name) as Exports
}

export function libraryVersion(name: string): string {
  return `${name} ${(require(join(clients, name, 'package.json')) as { version: string }).version}`
}
