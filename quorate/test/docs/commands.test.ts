// Every `quorate …` line of the pages is parsed as the command line parses it, so that a page cannot
// keep an option that was renamed. That takes a second; page-commands.ts says which tests run them.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { commandsBelow } from '@quorate/cli/common/command'
import { createProgram } from '@quorate/cli/program'
import { expect, test } from 'vitest'
import { runnableCommands } from '../../../cli/test/runnable.ts'
import { elsewhere, pageCommands, pages, rowOf } from './page-commands.ts'
import { repository } from './reference.ts'

/** Command lines in blocks for a shell, without what stands before `quorate`. */
function commandLines(text: string): string[] {
  const blocks = [...text.matchAll(/^ *```(?:sh|ini)\n([\s\S]*?)^ *```$/gm)].map(
    ([, body]) => body!,
  )
  return blocks.flatMap((block) => {
    const lines = block
      .replaceAll('\\\n', ' ')
      .replaceAll('npm run dev --', 'quorate dev')
      .replaceAll(/npm run chaos -- (?=sim|replay|report)/g, 'quorate chaos ')
      .replaceAll('run --rm cli', 'quorate')
      .replaceAll(/ > \S+$/gm, '')
    return [...lines.matchAll(/(?<![\w./-])quorate (?=[a-z])([^|;&)#\n]*)/g)].map(
      ([, line]) => line!,
    )
  })
}

const words = (line: string) =>
  [...line.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain!)

async function mistakeIn(line: string): Promise<unknown> {
  const program = await createProgram({})
  for (const command of runnableCommands(program)) command.action(() => {})
  return program.parseAsync(words(line), { from: 'user' }).then(
    () => undefined,
    (error: unknown) => error,
  )
}

const cases = pages.flatMap(({ page, text }) =>
  [...new Set(commandLines(text))].map((line) => ({ page, line: line.trim() })),
)

test('pages show many commands', () => {
  expect(cases.length).toBeGreaterThan(30)
  expect(new Set(cases.map(({ page }) => page))).toContain('README.md')
})

test('commands are also found in blocks that are indented in a list', () => {
  const indented = { page: 'docs/operating/security.md', line: 'quorate topic create orders' }
  expect(pageCommands).toContainEqual(indented)
  expect(cases).toContainEqual({ ...indented, line: 'topic create orders' })
})

test.each(cases)('$page: quorate $line', async ({ line }) => {
  expect(await mistakeIn(line)).toBeUndefined()
})

test('a renamed option is found', async () => {
  expect(await mistakeIn('topic create orders --partition-count 6')).toBeInstanceOf(Error)
})

test('every `npm run` of a page is a script of this repository', () => {
  const manifest = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8'))
  for (const { text } of pages) {
    for (const [, name] of text.matchAll(/\bnpm run ([a-z-]+)/g)) {
      expect(Object.keys(manifest.scripts)).toContain(name)
    }
  }
})

test.each(elsewhere)('lines like $lines stand in a page, and what runs them is there', (row) => {
  expect(pageCommands.map(rowOf)).toContain(row)
  if ('runBy' in row) expect(existsSync(join(repository, row.runBy))).toBe(true)
})

const manual = pages.filter(({ page }) => page === 'README.md' || page.startsWith('docs'))

test.each(manual)('$page names in its sentences only options there are', async ({ text }) => {
  const prose = text.replaceAll(/^ *```[\s\S]*?^ *```$/gm, '')
  const known = new Set(commandsBelow(await createProgram({})).flatMap(optionsOf))
  for (const [code] of prose.matchAll(/`[^`\n]*`/g)) {
    if (!/^`(?:--|(?:npx )?quorate )/.test(code)) continue
    for (const [option] of code.matchAll(/(?<=[\s`])--[a-z][a-z-]*/g))
      expect(known).toContain(option)
  }
})

function optionsOf({ options }: ReturnType<typeof commandsBelow>[number]): string[] {
  return ['--verbose', '--help', ...options.flatMap(({ long }) => long ?? [])]
}
