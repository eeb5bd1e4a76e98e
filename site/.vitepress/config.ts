// Builds the repository's Markdown files into a site with search. The site has no text of its own.
// CONTRIBUTING.md describes the commands and the two variables.
import { defineConfig } from 'vitepress'
import { githubMarkdown } from './markdown.ts'
import { indexPage, read, repository, sidebar, sitePathOf, titleOf } from './pages.ts'
import { search } from './search.ts'

const { name, description } = JSON.parse(read('package.json'))
const logo = `data:image/svg+xml,${encodeURIComponent(read('console/src/logo.svg'))}`
const ignoredFolders = read('.gitignore').match(/^.+\/$/gm) ?? []

export default defineConfig({
  title: name,
  description,
  base: process.env['SITE_BASE'] || '/',
  srcDir: repository,
  srcExclude: ignoredFolders.map((folder) => `**/${folder}**`),
  outDir: 'dist',
  cacheDir: 'node_modules/.cache',
  rewrites: sitePathOf,
  // VitePress would otherwise run every source file named config.ts as a part of its configuration.
  additionalConfig: {},
  head: [['link', { rel: 'icon', href: logo }]],
  markdown: githubMarkdown(process.env['SITE_SOURCE_URL']),
  themeConfig: {
    logo,
    nav: [{ text: titleOf(indexPage), link: `/${sitePathOf(indexPage)}` }],
    sidebar: sidebar(),
    outline: [2, 3],
    search: { provider: 'local', options: search },
  },
  vite: {
    plugins: [
      {
        // A compiled page imports Vue, which is installed in site/ and so cannot be found from the page's folder.
        name: 'vue-for-pages',
        resolveId(id, importer) {
          const isFromPage = /^vue(?:\/|$)/.test(id) && importer?.endsWith('.md')
          return isFromPage ? this.resolve(id, import.meta.filename) : null
        },
      },
    ],
    // The search index is one large file, which a browser loads only when the search opens.
    build: { chunkSizeWarningLimit: 2000 },
  },
})
