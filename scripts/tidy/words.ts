// The manual stays short enough to be read. Every word of every document counts, also in headings and
// tables, but for blocks of code and for those parts of the reference that a test compares with the code:
// what stands between `<!-- begin … -->` and `<!-- end … -->`, and the tables named here.
import { type Finding, finding } from './finding.ts'
import type { Repository, SourceFile } from './repository.ts'

const wordsLimit = 15_000

/** By the heading of their first column. Above each page the test that compares them. */
const comparedTables: Readonly<Record<string, readonly string[]>> = {
  // protocol/test/error.test.ts
  'docs/reference/errors.md': ['Outcome', 'Code'],
  // protocol/test/subjects.test.ts
  'docs/reference/protocol.md': ['Subject', 'Header', 'Limit'],
  // client/test/bad-input.test.ts
  'docs/reference/client.md': ['Option', 'Call'],
  // node/test/docs/consume-options.test.ts
  'docs/reference/stores.md': ['Option'],
  // node/test/docs/storage-format.test.ts
  'docs/reference/storage-format.md': ['at'],
  // node/test/docs/reference.test.ts, both
  'docs/reference/observability.md': ['Event', '`work`'],
  'docs/reference/testing.md': ['`f`'],
}

export function checkWords(repository: Repository): Finding[] {
  const words = wordsOfManual(repository)
  if (words < wordsLimit) return []
  const problem = `the documents have ${words} words of prose; keep them under ${wordsLimit}`
  return [finding('words', 'docs/README.md', problem)]
}

export function wordsOfManual({ files }: Repository): number {
  const documents = [...files.values()].filter(({ path }) => path.endsWith('.md'))
  return documents.reduce((sum, document) => sum + wordsOf(document), 0)
}

function wordsOf({ path, text }: SourceFile): number {
  return text
    .replaceAll(/^<!-- begin (.+) -->$[\s\S]*?^<!-- end \1 -->$/gm, '')
    .replaceAll(/^ *```[\s\S]*?^ *```$/gm, '')
    .replaceAll(/^\|([^|\n]*).*\n(?:\|.*\n)+/gm, (table, heading: string) =>
      comparedTables[path]?.includes(heading.trim()) ? '' : table,
    )
    .split(/\s+/)
    .filter((word) => /\p{L}/u.test(word)).length
}
