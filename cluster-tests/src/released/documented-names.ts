// Reads the names that scripts and operators rely on from the pages under docs/reference, for comparing
// this checkout with a release. Other tests keep those pages equal to the code. All pages are searched
// together, so a table may move to another page.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

/** For each kind of name, the function that finds those names in the text of the reference. */
export const documentedNames: Readonly<Record<string, (reference: string) => string[]>> = {
  'commands and flags': commandsAndFlags,
  'variables of a node': (text) => captures(text, /^\| `--[^|]+\| `(QUORATE_\w+)` \|/gm),
  subjects: (text) => captures(text, /^\| `(\$Q\.[^`]+)` \|/gm),
  'error codes with their numbers': (text) => captures(text, /^\| `(QUORATE_\w+)` \| (\d+) \|/gm),
  'HTTP routes': (text) => captures(text, /(?<=^\| (?:`\/\w+`, )*)`(\/\w+)`/gm),
  'metrics with their types': (text) => captures(text, /^\| `(quorate_\w+)` \| (\w+) \|/gm),
  'log events': (text) => captures(text, /^\| `([\w.-]+)` \| (?:info|warn|error) \|/gm),
}

/** Returns the text of all reference pages in a folder of sources. */
export function referenceOf(folder: string): string {
  const pages = join(folder, 'docs/reference')
  return readdirSync(pages, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => readFileSync(join(pages, name), 'utf8'))
    .join('\n')
}

/** Finds each command, and each of its short and long flags, in the help texts. */
function commandsAndFlags(reference: string): string[] {
  const helpTexts = reference.matchAll(/^Usage: (quorate(?: [a-z][\w-]*)*)(.*?)^```/gms)
  return [...helpTexts].flatMap(([, command = '', help = '']) => {
    const flags = captures(help, /(?<=^ {2}(?:-[\w-]+, )*)(-[\w-]+)/gm)
    return [command, ...flags.map((flag) => `${command} ${flag}`)]
  })
}

function captures(text: string, pattern: RegExp): string[] {
  return [...text.matchAll(pattern)].map(([, ...groups]) => groups.join(' '))
}
