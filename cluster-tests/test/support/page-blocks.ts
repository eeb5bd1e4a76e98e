// Reads code blocks from the manual, so that a test runs exactly what a reader would paste.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'

/** Returns the code blocks of a page, or those between a heading and the next one. A block in a list loses its indentation. */
export function blocks(page: string, heading?: string): string[] {
  const whole = readFileSync(resolve(import.meta.dirname, '../../..', page), 'utf8')
  const isWanted = (section: string) => section.startsWith(`${heading}\n`)
  const text = heading === undefined ? whole : whole.split(/^#+ /m).find(isWanted)
  if (text === undefined) throw new Error(`${page} has no heading '${heading}'`)
  return [...text.matchAll(/^( *)```\w+\n([\s\S]*?)^\1```$/gm)].map(([, indentation, body]) =>
    body!.replaceAll(new RegExp(`^${indentation}`, 'gm'), ''),
  )
}

/** Returns the first code block of the page that contains these words. */
export function block(page: string, words: string): string {
  const found = blocks(page).find((body) => body.includes(words))
  if (found === undefined) throw new Error(`${page} has no block with '${words}'`)
  return found
}

/** The code blocks between a heading and the next one. A test takes them in the order in which a reader does. */
export class Runbook {
  readonly #heading: string
  readonly #left: string[]

  constructor(page: string, heading: string) {
    this.#heading = heading
    this.#left = blocks(page, heading)
  }

  /** Returns the next block, which must contain these words. */
  next(words: string): string {
    const found = this.#left.shift()
    if (found?.includes(words)) return found
    throw new Error(`the next block of '${this.#heading}' lacks '${words}': ${found}`)
  }

  /** Like `next`, but throws if a block comes after this one. */
  last(words: string): string {
    if (this.#left.length > 1) throw new Error(`'${this.#heading}' goes on after '${words}'`)
    return this.next(words)
  }
}
