// Checks that the table of mutants fits the sources, and how a patch finds its place. full/mutants.test.ts runs
// the mutants, and long/simulations/mutant-patches.test.ts changes the sources under each patch.
import { readdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { describe, expect, test } from 'vitest'
import { askMutant } from '../src/mutants/ask.ts'
import { keptPath } from '../src/mutants/mutants-chaos.ts'
import { checkedOut, patchedFiles } from '../src/mutants/place.ts'
import { mutants } from '../src/mutants/table.ts'

test('each mutant has a kept plan, and no other plan is kept', () => {
  const files = readdirSync(dirname(keptPath('any')))
  expect(files.sort()).toEqual(mutants.map(({ name }) => `${name}.json`).sort())
})

test.each(mutants)('each patch of $name has its one place', ({ name, patches }) => {
  for (const patch of patches) {
    const [path, patched] = [...patchedFiles({ name, patches: [patch] })][0]!
    const source = checkedOut.read(path)!
    expect(patched).not.toBe(source)
    const pieces = source.split(patch.find)
    const isVerbatim = pieces.length === 2 && !/\w\0\w/.test(`${patch.find}\0${pieces[1]![0]}`)
    if (isVerbatim) expect(patched).toBe(pieces.join(patch.replace))
  }
})

describe('a patch', () => {
  const file = 'node/src/log/count.ts'

  function patched(find: string, replace: string, files: Record<string, string>) {
    const tree = { read: (path: string) => files[path], paths: () => Object.keys(files) }
    return Object.fromEntries(patchedFiles({ name: 'm', patches: [{ file, find, replace }] }, tree))
  }

  test.each([
    ['literally', 'a = 1', "a = '$&'", 'let a = 1', "let a = '$&'"],
    [
      'but not in a comment or a string',
      'a = 1',
      'a = 2',
      "// a = 1\nf('a = 1')\na = 1",
      "// a = 1\nf('a = 1')\na = 2",
    ],
    [
      'after a template and a pattern',
      'a = 1',
      'a = 2',
      `f(\`\${{ b }}'\`, /'/); a = 1`,
      `f(\`\${{ b }}'\`, /'/); a = 2`,
    ],
    ['in another layout', 'f(a, b)', 'f(b, a)', 'f(\n  a, // first\n  b,\n)', 'f(b, a)'],
    ['with a renamed variable', 'n > log.end', 'n >= log.end', 'at > log.end', 'at >= log.end'],
    ['with a longer name', 'n > log.end', 'n > 0', 'n > log.endIndex', 'n > 0'],
    [
      'with a renamed field',
      'this.#n += 1',
      'this.#n += 2',
      'this.#count += 1',
      'this.#count += 2',
    ],
    ['with a field that is named like a variable', 'b = a.n', 'b = n', 'b = a.at', 'b = n'],
    ['with a renamed type', 'log: Log = a', 'log: Log = b', 'let log: Wal = a', 'let log: Wal = b'],
    [
      'with the key of a shorthand property',
      'f({ n })',
      'g({ n })',
      'f({ n: at })',
      'g({ n: at })',
    ],
    [
      'with the fewest renamed names',
      'f(a, b, c)',
      'f()',
      'f(a, b, x)\nf(a, x, y)',
      'f()\nf(a, x, y)',
    ],
    [
      'whose old name is local to another method',
      'f(n)',
      'f(-n)',
      'class A {\n  a(n, m) {}\n  b(at) { f(at) }\n}',
      'class A {\n  a(n, m) {}\n  b(at) { f(-at) }\n}',
    ],
  ])('replaces its place %s', (_, find, replace, source, expected) => {
    expect(patched(find, replace, { [file]: source })).toEqual({ [file]: expected })
  })

  test.each([
    ['a literal differs', 'a = 1', 'let a = 2'],
    ['an operator differs', 'a > b', 'a >= b'],
    ['a keyword differs', 'a = true', 'a = false'],
    ['two names have become one', 'f(a, b)', 'f(a, a)'],
    ['most names differ', 'f(a, b)', 'g(x, b)'],
    ['the old variable is still visible', 'f(a)', 'function g(a, b) { f(b) }'],
    ['the old function is still imported', 'f(a)', "import { f } from 'f'\ng(a)"],
    ['the old member is still used', 'log.end > 0', 'f(wal.end)\nlog.start > 0'],
    ['the statement goes on', 'a = f(b)\n', 'a = f(b).c'],
    ['the statement has got a condition', '  f(b)\n', 'if (a) f(b)'],
  ])('fits nowhere if %s', (_, find, source) => {
    expect(() => patched(find, '', { [file]: source })).toThrow('It fits nowhere.')
  })

  test.each(['a = 1\na = 1', 'b = 1\nc = 1'])('that fits %j twice is an error', (source) => {
    expect(() => patched('a = 1', '', { [file]: source })).toThrow(`places: ${file}:1, ${file}:2.`)
  })

  test('whose replacement uses the new name for something else is an error', () => {
    expect(() => patched('f(a)', 'f(a + b)', { [file]: 'f(b)' })).toThrow("uses 'b'")
  })

  test.each(['raft/src/count.ts', 'node/src/tally.ts'])('follows its file to %s', (path) => {
    const files = { [path]: 'f(a)', 'node/src/other.ts': 'f(b)' }
    expect(patched('f(a)', 'g(a)', files)).toEqual({ [path]: 'g(a)' })
  })

  test('does not take another file while its own exists', () => {
    const files = { [file]: '', 'node/src/other.ts': 'f(a)' }
    expect(() => patched('f(a)', '', files)).toThrow('It fits nowhere.')
  })

  test('of a file that is never loaded is an error', async () => {
    await expect(askMutant('unloaded', 'search', 1, 1)).rejects.toThrow('was loaded 0 times')
  })

  test('that crashes the build does not count as found', async () => {
    await expect(askMutant('crashing', 'search', 1, 1)).rejects.toThrow(/crashes.*ReferenceError/)
  })
})
