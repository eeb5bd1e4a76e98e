// Checks that numbered promises in the pages are cited by tests. A promise is a list item that
// begins in bold: `7. **What holds.**`, or `- **7. What holds.**` on a page that is ordered by subject.
// The test or history checker that verifies it says `Guarantee 7.` (or `Guarantees 7, 9 and 12.`) in a
// comment or a title. A test of the long tier is not enough, because CI does not run it.
import { type Finding, finding } from './finding.ts'
import { lineOf } from './mask.ts'
import type { Repository, SourceFile } from './repository.ts'

interface Page {
  readonly path: string
  /** What tests call one of its promises. */
  readonly word: string
}

const pages: readonly Page[] = [
  { path: 'docs/guarantees.md', word: 'Guarantee' },
  { path: 'ARCHITECTURE.md', word: 'Invariant' },
  { path: 'actors/README.md', word: 'Rule' },
]

export function checkPromises(repository: Repository): Finding[] {
  const holders = [...repository.files.values()].filter(isHolder)
  return pages.flatMap((page) => {
    const document = repository.files.get(page.path)
    return document === undefined ? [] : checkPage(page, document, holders)
  })
}

function isHolder({ path }: SourceFile): boolean {
  return path.endsWith('.test.ts') || /\/checkers\/[\w-]+\.ts$/.test(path)
}

function checkPage(
  { path, word }: Page,
  document: SourceFile,
  holders: readonly SourceFile[],
): Finding[] {
  const found: Finding[] = []
  const lines = document.lines.flatMap((text, index) => {
    const number = /^(?:\d+(?=\. \*\*)|- \*\*\d+(?=\. ))/.exec(text)?.[0].replace('- **', '')
    return number === undefined ? [] : [{ number: Number(number), line: index + 1, text }]
  })
  // Markdown renumbers the items of a numbered list, so only bullets may stand in any order.
  if (lines.every(({ text }) => text.startsWith('-'))) lines.sort((a, b) => a.number - b.number)
  for (const [index, { number, line }] of lines.entries()) {
    if (number === index + 1) continue
    found.push(finding('promise', path, `${number} stands where ${index + 1} is next`, line))
  }
  const held = new Set<number>()
  for (const holder of holders) {
    for (const { number, line } of numbersIn(holder, word)) {
      if (!holder.path.includes('/test/long/')) held.add(number)
      if (lines.some((promise) => promise.number === number)) continue
      const problem = `${path} has no ${word.toLowerCase()} ${number}`
      found.push(finding('promise', holder.path, problem, line))
    }
  }
  for (const { number, line } of lines) {
    if (held.has(number)) continue
    found.push(finding('promise', path, `no test that CI runs says '${word} ${number}'`, line))
  }
  return found
}

function numbersIn({ text }: SourceFile, word: string): { number: number; line: number }[] {
  const list = new RegExp(`\\b${word}s? (\\d+(?:, \\d+)*(?: and \\d+)?)\\b`, 'g')
  return [...text.matchAll(list)].flatMap(({ 1: numbers, index }) =>
    numbers!
      .match(/\d+/g)!
      .map((number) => ({ number: Number(number), line: lineOf(text, index) })),
  )
}
