// Maps the repository's pages to the site, and derives the navigation from the manual's index.
import { readFileSync } from 'node:fs'
import { posix, resolve } from 'node:path'
import type { DefaultTheme } from 'vitepress'

export const repository: string = resolve(import.meta.dirname, '../..')
export const indexPage = 'docs/README.md'

export const read = (path: string): string => readFileSync(resolve(repository, path), 'utf8')

/** A page keeps its path, except that a README becomes the index of its folder. */
export const sitePathOf = (page: string): string => page.replace(/\bREADME\.md$/, 'index.md')

export const titleOf = (page: string): string => /^# (.+)/m.exec(read(page))![1]!

interface PageLink {
  readonly text: string
  /** The target's path in the repository. */
  readonly page: string
  /** It begins with `#`, or is empty. */
  readonly anchor: string
}

/** Returns the links to other pages in `markdown`, which is the text of the page `from` or a part of it. */
export function linksIn(markdown: string, from: string): PageLink[] {
  const links = [...markdown.matchAll(/\[([^\]]+)\]\(([^):]+\.md)(#[^)]+)?\)/g)]
  return links.map(([, text = '', target = '', anchor = '']) => ({
    text,
    page: posix.join(posix.dirname(from), target),
    anchor,
  }))
}

/** Returns a group for each section of the index, with the pages to which that section links. */
export function sidebar(): DefaultTheme.SidebarItem[] {
  const [, ...sections] = read(indexPage).split(/^## /m)
  return sections.map((section) => ({
    text: section.slice(0, section.indexOf('\n')),
    collapsed: false,
    items: linksIn(section, indexPage).map(({ text, page }) => {
      const isPartOfSentence = /^[a-z]/.test(text)
      return { text: isPartOfSentence ? titleOf(page) : text, link: `/${sitePathOf(page)}` }
    }),
  }))
}
