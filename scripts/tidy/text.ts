// Checks comments and other text. No file may contain markers of unfinished work, paths of one
// machine, addresses of package registries, or references to papers outside the repository. Each
// source file must begin with a comment, and its comments may name only files that exist.
import { type Finding, finding } from './finding.ts'
import { lineOf } from './mask.ts'
import type { Repository } from './repository.ts'

/** Put together from pieces, so that this file does not hold what it looks for. */
const word = (...pieces: string[]) => pieces.join('')

const leftovers: readonly { readonly pattern: RegExp; readonly message: string }[] = [
  {
    pattern: new RegExp(`\\b(?:${word('FIX', 'ME')}|${word('TO', 'DO')}|${word('X', 'XX')})\\b`),
    message: 'finish it, or write an issue',
  },
  {
    pattern: new RegExp(
      `(?<![\\w.-])/(?:${word('wo', 'rk')}|${word('ro', 'ot')}|${word('ho', 'me')}|${word('Us', 'ers')})/\\w`,
    ),
    message: 'a path of one machine',
  },
  {
    pattern: new RegExp(
      `${word('regis', 'try')}\\.[a-z]|${word('npm', 'js')}\\.|"${word('resol', 'ved')}": "http`,
    ),
    message: 'the address of a package registry',
  },
  {
    pattern: new RegExp(
      [
        `(?<![\\w-])${word('sha', 'red')}/`,
        `\\b(?:${word('DES', 'IGN')}|${word('DURA', 'BILITY')})(?: ?§| \\d|\\.md)`,
        `\\b${word('SEM', 'ANTICS')}(?: ?§| \\d)`,
      ].join('|'),
    ),
    message: 'a paper outside the repository; say it here or in a decision record',
  },
]

const sources = /^(?:(?:[\w-]+|examples\/[\w-]+)\/(?:src|test)\/|scripts\/).*\.tsx?$/
const unread = /^(?:LICENSE|\.cache\/|package-lock\.json)/

export function checkLeftovers(repository: Repository): Finding[] {
  const found: Finding[] = []
  for (const { path, lines } of repository.files.values()) {
    if (unread.test(path) && path !== 'package-lock.json') continue
    for (const [index, line] of lines.entries()) {
      for (const { pattern, message } of leftovers) {
        const match = pattern.exec(line)
        if (match !== null)
          found.push(finding('leftover', path, `'${match[0]}': ${message}`, index + 1))
      }
    }
  }
  return found
}

export function checkHeaders(repository: Repository): Finding[] {
  const found: Finding[] = []
  for (const { path, lines } of repository.files.values()) {
    if (!sources.test(path) || /\/test\//.test(path)) continue
    const first = lines[0]?.startsWith('#!') ? lines[1] : lines[0]
    if (first !== undefined && /^(?:\/\/ |\/\*\*?)/.test(first)) continue
    const wanted = 'begins without a comment that says what it decides and what it knows nothing of'
    found.push(finding('header', path, wanted, 1))
  }
  return found
}

/** Matches a file name or a path, but not the end of a pattern such as `*.test.ts` or `….io.ts`. */
const namedFile = /(?<![\w./*…>-])(?:\.{1,2}\/)*(\w[\w./-]*\.ts)\b/g

/** A comment may name a file by its base name or by any longer end of its path. */
export function checkNamedFiles(repository: Repository): Finding[] {
  const known = new Set(
    [...repository.files.keys()].flatMap((path) =>
      path.split('/').map((_, depth, parts) => parts.slice(depth).join('/')),
    ),
  )
  const found: Finding[] = []
  for (const file of repository.files.values()) {
    const { path, text } = file
    if (!sources.test(path) || /\/test\//.test(path)) continue
    for (const { 1: name = '', index } of file.masked.comments.matchAll(namedFile)) {
      if (known.has(name)) continue
      found.push(finding('mentioned', path, `there is no ${name}`, lineOf(text, index)))
    }
  }
  return found
}
