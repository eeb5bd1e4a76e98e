// The console's pure text functions, and the size of its build.
import { execFileSync } from 'node:child_process'
import { globSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { Diagnosis } from '@quorate/protocol'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { noFindingsText, shownFindings } from '../src/text/findings.ts'
import { formatBytes, formatDuration, sentence } from '../src/text/format.ts'
import { command, visibleShellWord } from '../src/text/shell.ts'
import { beginning, indentJson, visible, visibleLine } from '../src/text/user-text.ts'

test('indented JSON is what JSON.stringify gives, without parsing a value', () => {
  fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 5 }), (value) => {
      expect(indentJson(JSON.stringify(value, null, '\t'))).toBe(JSON.stringify(value, null, 2))
    }),
  )
  expect(indentJson('{"a":1.0,"a":"\\u0041"}')).toBe('{\n  "a": 1.0,\n  "a": "\\u0041"\n}')
})

test('deep nesting grows the indented JSON by a constant factor', () => {
  const json = `${'['.repeat(20_000)}${']'.repeat(20_000)}`
  expect(indentJson(json).length).toBeLessThan(40 * json.length)
})

test('hidden characters become visible, and other text stays as it is', () => {
  expect(visible('a\u202eb\u0000\ud800\n')).toBe('a⟨U+202E⟩b⟨U+0000⟩⟨U+D800⟩↵')
  expect(visible('größe 👩‍💻 שלום\n\t', true)).toBe('größe 👩‍💻 שלום\n\t')
  expect(beginning('a😀', 2)).toBe('a')
})

test('spaces at the ends of a key are shown', () => {
  const keys = [' a b  ', '  ', 'a\u00a0', 'a b', '']
  expect(keys.map(visibleLine)).toEqual(['␣a b␣␣', '␣␣', 'a⟨U+00A0⟩', 'a b', ''])
})

test('the overview leaves out the findings that ask for no action', () => {
  const diagnoses = ['nothing to do: delayed records are delivered', 'fix its cause'].map(
    (advice) =>
      ({ verdict: 'scheduled-only', advice, also: [], evidence: {} }) as unknown as Diagnosis,
  )
  expect(shownFindings(diagnoses, true)).toMatchObject([{ finding: { advice: 'fix its cause' } }])
  expect(shownFindings(diagnoses, false)).toHaveLength(2)
})

test('a shell reads each quoted word as it was given', () => {
  const words = ["it's", '$(false)', '`x`', 'a b', '', '*', '\\', '!x', 'größe']
  const script = `printf '%s\\n' ${words.map(visibleShellWord).join(' ')}`
  expect(execFileSync('sh', ['-c', script], { encoding: 'utf8' })).toBe(`${words.join('\n')}\n`)
  expect(visibleShellWord("a\n'\u202e")).toBe("$'a\\x0a\\x27\\xe2\\x80\\xae'")
})

test('a name or a value that begins with a dash is not read as an option', () => {
  const flags = { '--key': ['a b', '-c'], '--to': undefined, '--all': false, '--yes': true }
  expect(command('group park', ['-g'], flags)).toBe(
    "quorate group park --key 'a b' --key=-c --yes -- -g",
  )
})

test('durations and sizes are rounded for reading', () => {
  expect([0.25, 1500, 600_000, 90_000_000].map(formatDuration)).toEqual([
    '0.25 ms',
    '1.5 s',
    '10 min',
    '1 d',
  ])
  expect([0, 1536, 2 ** 30].map(formatBytes)).toEqual(['0 B', '1.5 KiB', '1 GiB'])
  expect(['no such topic', 'orders/1/3 failed'].map(sentence)).toEqual([
    'No such topic.',
    'orders/1/3 failed.',
  ])
})

test('the built console is under 150 KiB compressed', () => {
  const files = globSync(resolve(import.meta.dirname, '../../node/public/**/*.{html,js,css,svg}'))
  expect(files.length).toBeGreaterThanOrEqual(3)
  const sizes = files.map((file) => gzipSync(readFileSync(file)).byteLength)
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(150 * 1024)
})

test('the console says which backlogs of Kafka groups doctor cannot detect', () => {
  const text = (evidence: object) => noFindingsText([{ protocol: 'kafka', evidence } as never])
  expect(text({ lag: 0 })).toBe('No backlog is stuck or growing.')
  expect(text({ lag: 5 })).toMatch(/^No problem was found.* 90 seconds/)
  expect(text({ lag: 0, recordsWithoutCommit: 7 })).toContain('leaves out 7 records')
})
