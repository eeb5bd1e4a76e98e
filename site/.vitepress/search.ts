// Ranks the results of the search, which runs in the browser. Each section of a page is one result.
import { globSync } from 'node:fs'
import type { DefaultTheme } from 'vitepress'
import { linksIn, read, repository } from './pages.ts'

const links = globSync('docs/**/*.md', { cwd: repository }).flatMap((page) =>
  linksIn(read(page), page),
)

/**
 * Returns the words with which the manual links to a section. They tell the section that explains a
 * term from those that only mention it. A link to a whole page counts for its first section.
 */
function linkTextsOf({ id, titles }: { id: string; titles: string[] }): string {
  const target = id.slice(1).replace('.html#', '.md#')
  const toSection = links.filter(({ page, anchor }) =>
    anchor === '' ? titles.length === 0 && target.startsWith(page) : target === page + anchor,
  )
  return toSection.map(({ text }) => text).join(' ')
}

/**
 * VitePress sends these functions to the browser as text, so they cannot use anything outside
 * themselves. The exception is `extractField`, which only the build calls.
 */
export const search: DefaultTheme.LocalSearchOptions = {
  detailedView: true,
  miniSearch: {
    options: {
      // VitePress passes `fields` on to MiniSearch, although its type does not list that option.
      ...{ fields: ['title', 'titles', 'text', 'links'] },
      extractField: (section, field) => (field === 'links' ? linkTextsOf(section) : section[field]),
      // An error code or a metric is found both by its whole name and by each of its words.
      tokenize: (text) => [
        ...(text.match(/[\p{L}\p{N}]+/gu) ?? []),
        ...(text.match(/\b\w+_\w+/g) ?? []),
      ],
      // A singular and its plural are the same term.
      processTerm: (term) =>
        term
          .toLowerCase()
          .replace(/(?<=\w{2})ies$/, 'y')
          .replace(/(?<=\w{2}[^su])s$/, ''),
    },
    searchOptions: {
      combineWith: 'AND',
      boost: { title: 4, links: 3, text: 2, titles: 1 },
      // Only longer words may have a typo, because "lag" must not find "log".
      fuzzy: (term) => (term.length > 5 ? 1 : false),
      // Explanations for users come before the reference, and both before the pages for contributors.
      boostDocument: (path: string) => {
        if (path.startsWith('/docs/reference/')) return 0.6
        return /^\/(?:#|examples\/|docs\/(?!design\/))/.test(path) ? 1 : 0.3
      },
    },
  },
}
