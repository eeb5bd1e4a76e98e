// Builds the manual's site under a base path, as its workflow does, and reads it in Chromium.
import { execFile, spawn } from 'node:child_process'
import { existsSync, globSync, readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import { waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { launchBrowser } from '../../../src/console/browser.ts'
import { freePort } from '../../../src/process/postgres-server.ts'
import { needs } from '../../support/needs.ts'

const repository = resolve(import.meta.dirname, '../../../..')
const output = join(repository, 'site/dist')
const base = '/manual/'
const sourceUrl = 'https://source.invalid/files'

/** For each query, the page that must come first. */
const firstResults = {
  fsync: 'docs/operating/storage.html',
  cron: 'docs/guides/schedules.html',
  restore: 'docs/operating/backups.html',
  'How do I back up the cluster?': 'docs/operating/backups.html',
  'publishing compressed messages': 'docs/guides/producing.html',
  'max message size': 'docs/guides/producing.html',
  'dead letter': 'docs/guides/retries.html',
}

/** What Chromium finds in one built page. */
interface Parsed {
  readonly file: string
  readonly ids: readonly string[]
  readonly links: readonly string[]
  /** The scripts, styles and images that the page loads. */
  readonly assets: readonly string[]
  readonly diagramCount: number
}

/** Builds and serves the site, and returns the URL of its home page. */
async function serveSite(): Promise<string> {
  const variables = { NODE_ENV: 'production', SITE_BASE: base, SITE_SOURCE_URL: sourceUrl }
  const options = { cwd: repository, env: { ...process.env, ...variables } }
  onTestFinished(() => rmSync(output, { recursive: true, force: true }))
  await promisify(execFile)('npm', ['run', 'site'], options).catch(({ stdout, stderr }) =>
    expect.fail(`${stdout}${stderr}`),
  )
  const port = await freePort()
  const command = ['run', 'site:preview', '--', '--port', String(port)]
  const server = spawn('npm', command, { ...options, detached: true, stdio: 'ignore' })
  onTestFinished(() => void process.kill(-server.pid!))
  const home = `http://127.0.0.1:${port}${base}`
  const answers = async () => (await fetch(home).catch(() => undefined))?.ok === true
  await waitUntil('the site is served', answers, { timeoutMs: 60_000 })
  return home
}

/** Parses a page without displaying it, which is much faster. */
function parse(page: Page, file: string): Promise<Parsed> {
  return page.evaluate(`{
    const html = ${JSON.stringify(readFileSync(join(output, file), 'utf8'))}
    const parsed = new DOMParser().parseFromString(html, 'text/html')
    const all = (tag, name) => [...parsed.querySelectorAll(tag + '[' + name + ']')].map((found) => found.getAttribute(name))
    ;({
      file: '${file}',
      ids: all('*', 'id'),
      links: all('a', 'href'),
      assets: [...all('*', 'src'), ...all('link', 'href')],
      diagramCount: parsed.querySelectorAll('.diagram').length,
    })
  }`)
}

function checkLinks(pages: readonly Parsed[], home: string): void {
  const isOnSite = ({ origin, pathname, hash }: URL): boolean => {
    if (!`${origin}${pathname}`.startsWith(home)) return false
    const target = pathname.replace(/\/$/, '/index.html').slice(base.length)
    if (hash === '') return existsSync(join(output, target))
    const anchor = decodeURIComponent(hash.slice(1))
    return pages.some(({ file, ids }) => file === target && ids.includes(anchor))
  }
  for (const { file, links, assets } of pages) {
    const loads = (url: string) => url.startsWith('data:') || isOnSite(new URL(url, home + file))
    const opens = (url: string) =>
      url.startsWith(sourceUrl)
        ? existsSync(url.replace(/#.*/, '').replace(sourceUrl, repository))
        : /^https?:/.test(url) || loads(url)
    const broken = [...links.filter((url) => !opens(url)), ...assets.filter((url) => !loads(url))]
    expect.soft(broken, file).toEqual([])
  }
  expect(pages.flatMap(({ links }) => links)).toContain(`${sourceUrl}/LICENSE`)
}

async function checkSearch(page: Page, home: string): Promise<void> {
  const first = page.locator('a.result').first()
  await page.getByRole('button', { name: 'Search' }).click()
  for (const [query, expected] of Object.entries(firstResults)) {
    await page.locator('#localsearch-input').clear()
    await first.waitFor({ state: 'detached' })
    await page.locator('#localsearch-input').fill(query)
    expect.soft((await first.getAttribute('href'))?.split('#')[0], query).toBe(base + expected)
  }
  await page.keyboard.press('Enter')
  await page.waitForURL(`${home}${firstResults['dead letter']}#*`)
}

test(
  'the site finds the right pages, has no broken link, and loads nothing from other hosts',
  needs('site', 'chromium'),
  async () => {
    const home = await serveSite()
    const browser = await launchBrowser()
    onTestFinished(() => browser.close())
    const page = await browser.newPage()
    const problems: string[] = []
    page.on('pageerror', (error) => problems.push(error.message))
    page.on('console', (message) => message.type() === 'error' && problems.push(message.text()))
    await page.route(
      ({ href }) => !href.startsWith(home),
      (route) => {
        problems.push(`a request for ${route.request().url()}`)
        return route.abort()
      },
    )

    const files = globSync('**/*.html', { cwd: output })
    const pages = await Promise.all(files.map((file) => parse(page, file)))
    checkLinks(pages, home)

    await page.goto(home, { waitUntil: 'networkidle' })
    const navigation = await page.locator('.VPSidebar').innerHTML()
    const manual = globSync('docs/**/*.md', { cwd: repository })
    const unlisted = manual.filter((path) => !navigation.includes(path.replace(/md$/, 'html')))
    expect(unlisted).toEqual(['docs/README.md'])
    await checkSearch(page, home)

    const withDiagrams = pages.filter(({ diagramCount }) => diagramCount > 0)
    expect(withDiagrams).not.toEqual([])
    for (const { file, diagramCount } of withDiagrams) {
      await page.goto(home + file)
      await page
        .locator('.diagram > svg')
        .nth(diagramCount - 1)
        .waitFor()
    }

    await page.goto(`${home}docs/reference/protocol.html`)
    const text = await page.locator('main').innerText()
    expect(text).toContain('<topic>')
    expect(text).not.toContain('<!--')
    expect(problems).toEqual([])
  },
)
