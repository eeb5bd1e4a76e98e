// Checks the Markdown pages: each has one title, valid links and anchors, and is reachable from the
// index. Source files may not mention a page that does not exist.
import { type Finding, finding } from './finding.ts'
import { codeFiles, type Repository, resolveRelative, type SourceFile } from './repository.ts'

const firstCodeLine = 20
/** The list of all pages. */
const firstPage = 'docs/README.md'
const link = /(?<!!)\[(?:[^\]]|`[^`]*`)*\]\(([^()\s]+(?:\([^()]*\))?)\)/g
const image = /!\[[^\]]*\]\(([^()\s]+)\)/g

export function checkMarkdown(repository: Repository): Finding[] {
  const documents = [...repository.files.values()].filter(({ path }) => path.endsWith('.md'))
  const each = documents.flatMap((document) => [
    ...checkTitle(document),
    ...checkFirstCode(document),
    ...checkLinks(repository, document),
  ])
  return [...each, ...checkReached(repository, documents), ...checkMentioned(repository)]
}

/** Checks that the manual pages named in messages and comments exist. */
function checkMentioned(repository: Repository): Finding[] {
  const sources = codeFiles(repository).filter(({ path }) => !path.endsWith('.test.ts'))
  return sources.flatMap(({ path, lines }) =>
    lines.flatMap((line, index) =>
      [...line.matchAll(/\bdocs\/[\w./-]+\.md\b/g)]
        .filter(([page]) => !repository.exists(page))
        .map(([page]) => finding('mentioned', path, `there is no ${page}`, index + 1)),
    ),
  )
}

/** Checks that every page can be reached by links from the index. */
function checkReached(repository: Repository, documents: readonly SourceFile[]): Finding[] {
  if (!repository.files.has(firstPage)) return []
  const reached = new Set([firstPage])
  for (const path of reached) {
    const document = repository.files.get(path)
    if (document === undefined || !path.endsWith('.md')) continue
    for (const { target } of linksOf(document)) {
      const file = target.replace(/#.*/, '')
      if (file !== '') reached.add(resolveRelative(path, file))
    }
  }
  return documents
    .filter(({ path }) => !reached.has(path))
    .map(({ path }) => finding('unreached', path, `no link leads here from ${firstPage}`))
}

/** Checks that the README shows a code block on its first screen. */
function checkFirstCode({ path, lines }: SourceFile): Finding[] {
  if (path !== 'README.md' || lines.length <= firstCodeLine) return []
  if (lines.slice(0, firstCodeLine).some((line) => line.startsWith('```'))) return []
  return [finding('first-code', path, `no code in the first ${firstCodeLine} lines`)]
}

function checkTitle({ path, lines }: SourceFile): Finding[] {
  const titles = prose(lines).filter(({ text }) => /^# /.test(text))
  if (titles.length === 1) return []
  return [finding('one-title', path, `${titles.length} titles of level 1 instead of one`)]
}

function checkLinks(repository: Repository, document: SourceFile): Finding[] {
  return linksOf(document).flatMap(({ target, line }) => {
    const problem = linkProblem(repository, document.path, target)
    return problem === undefined ? [] : [finding('link', document.path, problem, line)]
  })
}

function linksOf({ lines }: SourceFile): { target: string; line: number }[] {
  return prose(lines).flatMap(({ text, line }) => {
    const plain = text.replaceAll(/`[^`]*`/g, '')
    const targets = [...text.matchAll(link), ...plain.matchAll(image)].map((match) => match[1]!)
    return targets.map((target) => ({ target, line }))
  })
}

function linkProblem(repository: Repository, from: string, target: string): string | undefined {
  if (/^[a-z][a-z0-9+.-]*:/.test(target)) return undefined
  const [file = '', anchor] = target.split('#')
  const path = file === '' ? from : resolveRelative(from, decodeURIComponent(file))
  if (path.startsWith('..')) return `'${target}' leaves the repository`
  if (!repository.exists(path)) return `'${target}' leads nowhere`
  const document = repository.files.get(path)
  if (anchor === undefined || document === undefined) return undefined
  if (!path.endsWith('.md')) {
    const line = /^L(\d+)(?:-L\d+)?$/.exec(anchor)
    return line === null || Number(line[1]) <= document.lines.length
      ? undefined
      : `'${target}': the file is shorter`
  }
  return anchorsOf(document).has(anchor) ? undefined : `'${target}': no such heading`
}

/** Returns a heading's anchor as GitHub makes it: in lower case, without punctuation, and with hyphens for spaces. */
export function anchorOf(heading: string): string {
  const words = heading.toLowerCase().replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
  return words.trim().replaceAll(/\s/g, '-')
}

/** Returns all anchors of a page. Repeated headings are numbered. */
export function anchorsOf({ lines }: SourceFile): Set<string> {
  const anchors = new Set<string>()
  for (const { text } of prose(lines)) {
    const heading = /^#{1,6} +(.*?)(?: +#+)?$/.exec(text)?.[1]
    const explicit = /<a (?:id|name)="([^"]+)"/.exec(text)?.[1]
    if (explicit !== undefined) anchors.add(explicit)
    if (heading === undefined) continue
    const anchor = anchorOf(heading.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1'))
    let unique = anchor
    for (let i = 1; anchors.has(unique); i += 1) unique = `${anchor}-${i}`
    anchors.add(unique)
  }
  return anchors
}

/** Lines outside fenced code. */
function prose(lines: readonly string[]): { text: string; line: number }[] {
  const found: { text: string; line: number }[] = []
  let fence: string | undefined
  for (const [index, text] of lines.entries()) {
    const mark = /^\s*(```+|~~~+)/.exec(text)?.[1]
    if (mark !== undefined && (fence === undefined || mark.startsWith(fence))) {
      fence = fence === undefined ? mark : undefined
    } else if (fence === undefined) found.push({ text, line: index + 1 })
  }
  return found
}
