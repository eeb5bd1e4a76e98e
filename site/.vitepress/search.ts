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
      // "Back up", "set up", "log in", "time out" and "data center" are one word each.
      tokenize: (text) => [
        ...(text.match(
          /(?:back up|set up|log in|time[sd]? out|data center|\w+n['’]t)\b|[\p{L}\p{N}]+/giu,
        ) ?? []),
        ...(text.match(/\b\w+_\w+/g) ?? []),
      ],
      processTerm: (word) => {
        const lowerCase = word.toLowerCase().replace(/[sd]? /, '')
        if (/n['’]t$|^cannot$/.test(lowerCase)) return 'not'
        const stopWords =
          /^(?:an?|the|i|my|we|our|you|your|it|its|this|that|there|how|what|why|which|when|where|do|does|is|are|be|can|should|will|to|of|in|on|for|from|with|by|and|or|if|use|using|get|see|happens?|being|only|per|all|as|at|me|have|want|make|sure|anything|quorate)$/
        if (stopWords.test(lowerCase)) return null
        // The forms of a word are the same term. "Consumer" and "consume" stay apart.
        const stem = lowerCase
          .replace(/(?<=\w{2})ie[sd]$/, 'y')
          .replace(/(?<=\w{2}[^su])s$/, '')
          .replace(/(?<=\w{3})(?:ing|ion|ed|e)$/, '')
          .replace(/(?<=\w{2})([glnpt])\1$/, '$1')
        // Readers know other brokers' words for the same things.
        const synonyms = [
          ['messag', 'record', 'job', 'task'],
          ['topic', 'queu'],
          ['send', 'sent', 'publish', 'produc'],
          ['consumer', 'worker', 'subscriber'],
          ['nod', 'broker', 'server'],
          ['delet', 'remov'],
          ['los', 'loss', 'lost'],
          ['keep', 'kept'],
          ['container', 'docker'],
          ['tls', 'ssl'],
          ['authenticat', 'auth'],
          ['consum', 'subscrib'],
          ['install', 'setup'],
          ['larg', 'big'],
          ['performanc', 'fast'],
          ['right', 'permiss'],
          ['acl', 'authoriz', 'authorizat'],
          ['zon', 'rack', 'datacenter'],
          ['damag', 'corrupt'],
          ['stuck', 'stal', 'hang'],
          ['recurr', 'repeatabl', 'periodic'],
          ['memory', 'ram', 'oom', 'oomkil'],
          ['crash', 'die', 'died'],
          ['toleranc', 'tolerant', 'tolerat'],
          ['increas', 'rais'],
          ['reduc', 'decreas', 'shrink'],
          ['duplicat', 'twic'],
          ['concurrency', 'concurrent', 'concurrently', 'parallel', 'parallelism'],
        ]
        // The prose spells out words that readers, flags and options abbreviate.
        const abbreviations = [
          ['maximum', 'max'],
          ['minimum', 'min'],
          ['messag', 'msg'],
          ['configurat', 'configur', 'config'],
          ['certificat', 'cert'],
          ['databas', 'db'],
          ['directory', 'dir'],
          ['environment', 'env'],
          ['transact', 'txn'],
        ]
        return [...synonyms, ...abbreviations].find((stems) => stems.includes(stem))?.[0] ?? stem
      },
    },
    searchOptions: {
      // In a query, an error code or a metric stays whole.
      tokenize: (query) =>
        query.match(
          /(?:back up|set up|log in|time[sd]? out|data center|\w+n['’]t)\b|[\p{L}\p{N}_]+/giu,
        ) ?? [],
      // A section need not contain every word of a question, but it ranks higher the more of them it has.
      combineWith: 'OR',
      boost: { title: 2, titles: 1.5, text: 1, links: 0.75 },
      // Only the last word may be unfinished, and only longer words may have a typo, because "lag" must not find "log".
      prefix: (_term, index, terms) => index === terms.length - 1,
      fuzzy: (term) => (term.length > 5 ? 1 : false),
      weights: { prefix: 0.2, fuzzy: 0.2 },
      // Explanations for users come before the reference, and both before the pages for contributors.
      boostDocument: (path: string, _term, section) => {
        // The upgrade page's notes on old versions stand below headings that begin with "From".
        if (/^Upgrading,From /.test(String(section?.['titles']))) return 0.3
        if (/^\/(?:examples\/|docs\/(?:#|reference\/|guarantees|how-it))/.test(path)) return 0.5
        // These pages repeat common tasks for one platform or one occasion.
        const special = /^\/docs\/\w+\/(?:python|kafka|kubernetes|fabric|first-steps|disasters)/
        if (special.test(path)) return 0.7
        return /^\/(?:#|docs\/(?!design\/))/.test(path) ? 1 : 0.2
      },
    },
  },
}
