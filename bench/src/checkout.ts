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

/** Throws if two of the compared systems have the same name, because a report could not tell them apart. */
export function checkDistinctNames(names: readonly string[]): void {
  const repeated = names.find((name, index) => names.indexOf(name) < index)
  if (repeated === undefined) return
  throw new Error(`Two systems are named '${repeated}'. Give the checkout another name.`)
}
