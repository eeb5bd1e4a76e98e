// Makes VitePress read Markdown as GitHub does, so that one file works in the repository and on the site.
import { dirname, relative, resolve } from 'node:path'
import type { MarkdownEnv, MarkdownOptions, MarkdownRenderer } from 'vitepress'
import { anchorOf } from '../../scripts/tidy/markdown.ts'
import { repository, sitePathOf } from './pages.ts'

/** `sourceUrl` is the URL under which the repository's files can be read, if there is one. */
export function githubMarkdown(sourceUrl: string | undefined): MarkdownOptions {
  return {
    anchor: { slugify: anchorOf },
    // These extensions would give a meaning to text such as `{group}`, `:key:` and `<topic>`.
    attrs: false,
    emoji: false,
    component: false,
    config(markdown) {
      keepText(markdown)
      rewriteLinks(markdown, sourceUrl)
      renderFences(markdown)
      markWarnings(markdown)
      labelCells(markdown)
    },
  }
}

/** Keeps Vue from reading `<topic>` as an element and `{{ }}` as an expression. Comments stay hidden. */
function keepText({ renderer: { rules }, utils }: MarkdownRenderer): void {
  const withoutBraces = (html: string): string => html.replaceAll('{{', '&#123;&#123;')
  for (const type of ['text', 'code_inline', 'code_block']) {
    const render = rules[type]!
    rules[type] = (...input) => withoutBraces(render(...input))
  }
  for (const type of ['html_inline', 'html_block']) {
    rules[type] = (tokens, index) => {
      const { content, meta } = tokens[index]!
      if (meta?.isPermalinkSymbol) return content
      return withoutBraces(utils.escapeHtml(content.replaceAll(/<!--.*?-->/gs, '')))
    }
  }
}

/** Points links to pages at the site, and links to other files at `sourceUrl`. Without one, those become text. */
function rewriteLinks(markdown: MarkdownRenderer, sourceUrl: string | undefined): void {
  markdown.core.ruler.after('inline', 'repository_links', (state) => {
    const { path: page }: MarkdownEnv = state.env
    const tokens = state.tokens.flatMap(({ children }) => children ?? [])
    for (const [index, token] of tokens.entries()) {
      const [, target, anchor] = /^([^#:]+)(#.*|)$/.exec(token.attrGet('href') ?? '') ?? []
      if (target === undefined) continue
      const file = relative(repository, resolve(dirname(page), target))
      if (file.endsWith('.md')) token.attrSet('href', `/${sitePathOf(file)}${anchor}`)
      else if (sourceUrl) token.attrSet('href', `${sourceUrl}/${file}${anchor}`)
      else {
        token.attrs = null
        token.hidden = true
        tokens.slice(index).find(({ type }) => type === 'link_close')!.hidden = true
      }
    }
  })
}

/** Hands diagrams to the theme, which draws them in the browser. */
function renderFences({ renderer: { rules } }: MarkdownRenderer): void {
  const render = rules.fence!
  rules.fence = (tokens, index, ...rest) => {
    const token = tokens[index]!
    if (token.info === 'mermaid') return `<Diagram source="${encodeURIComponent(token.content)}" />`
    // The highlighter has no grammar for PromQL, and would print a warning.
    if (token.info === 'promql') token.info = 'text'
    return render(tokens, index, ...rest)
  }
}

/** Gives each cell the heading of its column, so that the theme can stack the cells of a row. */
function labelCells(markdown: MarkdownRenderer): void {
  markdown.core.ruler.push('label_cells', ({ tokens }) => {
    let headings: string[] = []
    let column = 0
    for (const [index, token] of tokens.entries()) {
      const text = tokens[index + 1]?.children?.map(({ content }) => content).join('') ?? ''
      if (token.type === 'table_open') headings = []
      else if (token.type === 'tr_open') column = 0
      else if (token.type === 'th_open') headings.push(text)
      else if (token.type === 'td_open') {
        token.attrSet('data-label', headings[column] ?? '')
        if (column > 0 && text.length > 50) token.attrSet('class', 'long')
        column += 1
      }
    }
  })
}

function markWarnings({ renderer }: MarkdownRenderer): void {
  renderer.rules['blockquote_open'] = (tokens, index, options) => {
    const text = tokens[index + 2]?.content
    if (text?.startsWith('**Warning:**')) tokens[index]!.attrSet('class', 'warning')
    return renderer.renderToken(tokens, index, options)
  }
}
