// Parses the option `--checkout NAME=DIR`, which names another checkout of quorate to compare this one with.
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'

export interface Checkout {
  readonly name: string
  readonly root: string
  /** The checkout's `quorate` command. */
  readonly script: string
}

export function parseCheckout(given: string): Checkout {
  const [, name, path] = /^([\w-]+)=(.+)$/.exec(given) ?? []
  if (name === undefined || path === undefined) {
    throw new Error(`--checkout needs NAME=DIR, as in before=../quorate, but got '${given}'.`)
  }
  const root = resolve(path)
  const script = join(root, 'node/bin/quorate.js')
  if (!existsSync(script) || !existsSync(join(root, 'node_modules'))) {
    throw new Error(`${root} is not a checkout of quorate in which \`npm ci\` has run.`)
  }
  return { name, root, script }
}

/**
 * Returns the Node.js that `npm ci` has installed in the checkout of `script`, or else the one that runs this process. A
 * node tunes V8 only on the version that its checkout pins, so another version would make the comparison unfair.
 */
export function runtimeOf(script: string): string {
  const pinned = resolve(script, '../../../node_modules/.bin/node')
  return existsSync(pinned) ? pinned : process.execPath
}

/** Returns the options of `PlannedCluster.start` that run the nodes of a checkout on its own Node.js. */
export function nodesOf(script: string): { script: string; launcher: () => string[] } {
  // The cluster appends a command that begins with this process's Node.js, and `shift` removes that word.
  return { script, launcher: () => ['/bin/sh', '-c', 'shift && exec "$0" "$@"', runtimeOf(script)] }
}

/** Throws if two of the compared systems have the same name, because a report could not tell them apart. */
export function checkDistinctNames(names: readonly string[]): void {
  const repeated = names.find((name, index) => names.indexOf(name) < index)
  if (repeated === undefined) return
  throw new Error(`Two systems are named '${repeated}'. Give the checkout another name.`)
}
