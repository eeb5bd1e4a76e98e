import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import { print } from '../../scripts/tidy/finding.ts'
import { functionsOf } from '../../scripts/tidy/functions.ts'
import { checkHandlers } from '../../scripts/tidy/handlers.ts'
import { checkAll } from '../../scripts/tidy/index.ts'
import { anchorsOf } from '../../scripts/tidy/markdown.ts'
import { mask } from '../../scripts/tidy/mask.ts'
import { loadRepository } from '../../scripts/tidy/repository.ts'
import { checkNamedFiles } from '../../scripts/tidy/text.ts'

type Files = Readonly<Record<string, string>>

const header = '// Decides something; knows nothing of the rest.\n'
const manifest = (name: string, more: object = {}) =>
  JSON.stringify({ name, exports: { '.': './src/index.ts' }, ...more })

/** A repository without findings: the smallest that has what the rules look at. */
const good: Files = {
  'package.json': '{ "name": "root", "devDependencies": { "vitest": "5.1.1" } }',
  'README.md': '# Title\n\nSee [the rules](docs/guarantees.md#order-first).\n',
  'protocol/package.json': manifest('@quorate/protocol'),
  'protocol/src/index.ts': `${header}export { used } from './used.ts'\n`,
  'protocol/src/used.ts': `${header}export const used = 1\n`,
  'protocol/src/errors/error.ts': `${header}export const rows = { QUORATE_KNOWN: [1] }\n`,
  'docs/guarantees.md': '# G\n\n## Order first\n\n1. **Order is kept.**\n2. **Nothing is lost.**\n',
  'protocol/test/a.test.ts': `import 'vitest'\nimport '../src/errors/error.ts'\n// Guarantees 1 and 2.\n`,
  'client/package.json': manifest('@quorate/client', {
    dependencies: { '@quorate/protocol': '0' },
  }),
  'client/src/index.ts': `${header}export { used } from '@quorate/protocol'\n`,
  'node/package.json': manifest('quorate', {
    exports: { '.': './src/index.ts', './testing': './src/testing/index.ts' },
    dependencies: { '@quorate/protocol': '0', '@quorate/client': '0' },
  }),
  'node/src/index.ts': `${header}export { used } from '@quorate/protocol'\n`,
  'node/src/testing/index.ts': `${header}export { used } from '@quorate/protocol'\n`,
  'docs/reference/errors.md': '# Errors\n\n`QUORATE_KNOWN`, see `QUORATE_SERVER`.\n',
  'docs/reference/config.md': '# Configuration\n\n`QUORATE_SERVER`\n',
}
// The error table is reached by its package in the real repository.
const base: Files = {
  ...good,
  'protocol/src/used.ts': `${header}import './errors/error.ts'\nexport const used = 1\n`,
}

const folders: string[] = []
afterEach(() => {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true })
})

/** Findings in the base repository after these files were added or replaced. */
function tidy(files: Files, check = checkAll): string[] {
  const root = mkdtempSync(join(tmpdir(), 'tidy-'))
  folders.push(root)
  for (const [path, text] of Object.entries({ ...base, ...files })) {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  return check(loadRepository(root)).map(print)
}

const lines = (count: number, line = '// more') => `${line}\n`.repeat(count)
const longFunction = (name: string, length: number) =>
  `${header}function ${name}() {\n${lines(length - 2, '  // x')}}\n`
const addToNode = (path: string, text: string): Files => ({
  [`node/src/${path}`]: `${header}${text}\n`,
  'node/src/main.ts': `${header}import './${path}'\n`,
})
/** Split, so that this file does not hold what the rules look for. */
const joined = (...parts: string[]) => parts.join('')

test('folders that git ignores are passed over, by name and by path', () => {
  const made = { 'client/dist/a.md': 'no title', 'bench/results/b.md': 'no title' }
  expect(tidy(made)).toHaveLength(2)
  expect(tidy({ ...made, '.gitignore': 'dist/\nbench/results/\n*.log\n' })).toEqual([])
})

describe('rules', () => {
  test('a repository that keeps the rules has no findings', () => {
    expect(tidy({})).toEqual([])
  })

  const cases: readonly [string, Files, string][] = [
    ['a source file above 800 lines', addToNode('big.ts', lines(800)), '[file-size]'],
    ['a function above 70 lines', addToNode('big.ts', longFunction('big', 71)), '[function-size]'],
    [
      'an import against the direction',
      {
        'client/package.json': manifest('@quorate/client', { dependencies: { quorate: '0' } }),
        'client/src/index.ts': `${header}import 'quorate'\n`,
      },
      "'quorate' is not allowed here",
    ],
    [
      'an import of the client by the broker itself',
      { 'node/src/main.ts': `${header}import '@quorate/client'\n` },
      "'@quorate/client' is not allowed here",
    ],
    [
      'an import of simulated parts by product code',
      { 'node/src/index.ts': `${header}import './testing/index.ts'\n` },
      'product code must not import node/src/testing/index.ts',
    ],
    [
      'an import against the order of the layers',
      {
        'node/src/main.ts': `${header}import './storage/wal.ts'\n`,
        'node/src/storage/wal.ts': `${header}import '../mesh/mesh.ts'\n`,
        'node/src/mesh/mesh.ts': header,
      },
      'storage/ must not import from mesh/',
    ],
    [
      'a file directly in node/src that imports from a layer',
      { ...addToNode('loose.ts', "import './mesh/mesh.ts'"), 'node/src/mesh/mesh.ts': header },
      'a file directly in node/src must not import from mesh/',
    ],
    [
      "an import of quorate's own tests by the code that users' tests load",
      {
        'laboratory/src/testing/main.ts': `${header}import '../self-test/run.ts'\n`,
        'laboratory/src/self-test/run.ts': header,
      },
      'testing/ must not import from self-test/',
    ],
    [
      'a layer that has no place in the order',
      {
        'node/src/main.ts': `${header}import './new/door.ts'\n`,
        'node/src/new/door.ts': header,
      },
      'new/ has no place in the order of layers yet',
    ],
    [
      'an import into the inside of another package',
      { 'node/src/index.ts': `${header}import '@quorate/protocol/src/used.ts'\n` },
      'is not exported by @quorate/protocol',
    ],
    [
      'a relative import that leaves its package',
      { 'node/src/index.ts': `${header}import '../../protocol/src/used.ts'\n` },
      'leaves the package',
    ],
    [
      'an import of nothing',
      { 'node/src/index.ts': `${header}import './nothing.ts'\n` },
      'is no file',
    ],
    [
      'a dependency that no manifest names',
      { 'node/src/index.ts': `${header}import { x } from 'left-pad'\n` },
      "'left-pad' is not in the dependencies",
    ],
    [
      'a test dependency used by a source file',
      { 'node/src/index.ts': `${header}import 'vitest'\n` },
      "'vitest' is not in the dependencies",
    ],
    ['a file nothing reaches', { 'node/src/alone.ts': header }, 'node/src/alone.ts error [dead'],
    ['a source file without a header', { 'node/src/index.ts': 'export {}\n' }, '[header]'],
    [
      'a marker of unfinished work',
      { 'README.md': `# T\n\n${joined('TO', 'DO')}: write it\n` },
      'README.md:3 error [leftover]',
    ],
    [
      'a path of one machine',
      { 'README.md': `# T\n\nSee ${joined('/ho', 'me/me/quorate')}.\n` },
      'a path of one machine',
    ],
    [
      'the address of a registry in the lock file',
      { 'package-lock.json': `{ ${joined('"resol', 'ved"')}: "https://x/y.tgz" }` },
      'the address of a package registry',
    ],
    [
      'a paper outside the repository',
      { 'node/src/index.ts': `// As ${joined('DURA', 'BILITY')} 6 says.\n` },
      'a paper outside the repository',
    ],
    [
      'a README that shows no code on its first screen',
      { 'README.md': `# T\n${lines(30, 'text')}\n\`\`\`sh\nnpm ci\n\`\`\`\n` },
      'README.md error [first-code]',
    ],
    ['a test beside the sources', { 'bench/a.test.ts': '' }, '[test-file]'],
    ['a test with another suffix', { 'node/test/a.spec.ts': '' }, '[test-file]'],
    ['a document without a title', { 'docs/x.md': 'No title.\n' }, '[one-title]'],
    ['a document with two titles', { 'docs/x.md': '# A\n\n# B\n' }, '[one-title]'],
    ['a link that leads nowhere', { 'docs/x.md': '# A\n\n[b](b.md)\n' }, "'b.md' leads nowhere"],
    [
      'an anchor without heading',
      { 'docs/x.md': '# A\n\n[b](../README.md#none)\n' },
      "'../README.md#none': no such heading",
    ],
    [
      'a link beyond the end of a source file',
      { 'docs/x.md': '# A\n\n[b](../node/src/index.ts#L99)\n' },
      'the file is shorter',
    ],
    [
      'a page that no other leads to',
      {
        'docs/README.md':
          '# All\n\n[G](guarantees.md) [E](reference/errors.md) [R](../README.md)\n',
      },
      'docs/reference/config.md error [unreached]',
    ],
    [
      'a comment about a page that is gone',
      addToNode('x.ts', '// See docs/gone.md.'),
      'node/src/x.ts:2 error [mentioned] there is no docs/gone.md',
    ],
    [
      'a promise that no test holds',
      { 'docs/guarantees.md': '# G\n\n## Order first\n\n1. **A.**\n2. **B.**\n3. **C.**\n' },
      "docs/guarantees.md:7 error [promise] no test that CI runs says 'Guarantee 3'",
    ],
    [
      'a promise that only a test of the long tier holds',
      {
        'docs/guarantees.md': '# G\n\n## Order first\n\n1. **A.**\n2. **B.**\n3. **C.**\n',
        'client/test/long/b.test.ts': "import 'vitest'\n// Guarantee 3.\n",
      },
      "docs/guarantees.md:7 error [promise] no test that CI runs says 'Guarantee 3'",
    ],
    [
      'a test that holds a promise nobody gives',
      { 'client/test/b.test.ts': "import 'vitest'\n// Guarantees 1, 2 and 4.\n" },
      'client/test/b.test.ts:2 error [promise] docs/guarantees.md has no guarantee 4',
    ],
    [
      'promises whose numbers leave one out',
      {
        'docs/guarantees.md': '# G\n\n## Order first\n\n1. **A.**\n2. **B.**\n4. **D.**\n',
        'client/test/b.test.ts': "import 'vitest'\n// Guarantee 4.\n",
      },
      'docs/guarantees.md:7 error [promise] 4 stands where 3 is next',
    ],
    [
      'promises in the order of their subjects, of which two have one number',
      { 'docs/guarantees.md': '# G\n\n## Order first\n\n- **2. B.**\n- **1. A.**\n- **2. C.**\n' },
      'docs/guarantees.md:7 error [promise] 2 stands where 3 is next',
    ],
    [
      'a code that is used and not in the table',
      addToNode('x.ts', "export const code = 'QUORATE_UNHEARD'"),
      'QUORATE_UNHEARD is neither',
    ],
    [
      'a code in the table that is not described',
      { 'docs/reference/errors.md': '# Errors\n' },
      'QUORATE_KNOWN is not described',
    ],
    [
      'a described code that is not in the table',
      { 'docs/reference/errors.md': '# Errors\n\nQUORATE_KNOWN QUORATE_OLD\n' },
      'QUORATE_OLD is not in protocol/src/errors/error.ts',
    ],
  ]
  test.each(cases)('%s is found', (_, files, expected) => {
    const found = tidy(files)
    expect(found).toHaveLength(1)
    expect(found[0]).toContain(expected)
  })

  const banned: readonly [string, string, string][] = [
    ['partition/x.ts', 'const n = Math.random()', 'Math.random'],
    ['partition/x.ts', 'const n = globalThis', 'globalThis'],
    ['partition/x.ts', 'const n = Date.now()', 'Date'],
    ['partition/x.ts', 'const n = new Date', 'Date'],
    ['mesh/x.ts', 'setTimeout(run, 1)', 'timers'],
    ['replication/x.ts', 'const n = performance.now()', 'performance'],
    ['mesh/x.ts', "import { randomBytes } from 'node:crypto'", 'crypto randomness'],
    ['metadata/x.ts', 'names.sort((a, b) => a.localeCompare(b))', 'locale'],
    ['handlers/x.ts', 'const known = new WeakRef(value)', 'weak references'],
    ['partition/x.ts', 'view.setBigInt64(0, n)', 'BigInt'],
    ['partition/x.ts', 'bytes.writeBigInt64BE(n)', 'BigInt'],
    ['doors/nats/x.ts', "const words = line.split(' ')", 'split'],
    ['doors/x.ts', 'setImmediate(run)', 'setImmediate'],
    ['doors/x.ts', 'const pid = process.pid', 'process'],
    ['doors/x.ts', 'const all = Buffer.concat(list)', 'Buffer.concat'],
    ['doors/x.ts', "export * from '@quorate/protocol'", 'export star'],
  ]
  test.each(banned)(
    'in %s the line %s is found and something else is offered',
    (path, text, name) => {
      const found = tidy(addToNode(path, text))
      expect(found).toHaveLength(1)
      expect(found[0]).toMatch(
        new RegExp(`node/src/${path}:2 error \\[ban\\] no ${name} here: use `),
      )
    },
  )

  test.each([
    'node/src/replication/raft-host.ts',
    'laboratory/src/simulator/cluster/simulated-node.ts',
  ])('the name of %s does not allow it to read the real clock', (path) => {
    const found = tidy({ [path]: `${header}const now = Date.now()\n` })
    expect(found).toContainEqual(expect.stringContaining('no Date here'))
  })

  test('what is banned for deciding code is free where the real world is', () => {
    const real = 'setImmediate(run)\nconst now = Date.now() + process.pid'
    expect(tidy(addToNode('storage/disk/disk.io.ts', real))).toEqual([])
    expect(tidy({ 'node/src/main.ts': `${header}${real}\n` })).toEqual([])
    expect(tidy(addToNode('partition/raft-hosting.ts', '// Math.random() is not used'))).toEqual([])
    expect(tidy(addToNode('doors/http/x.ts', "const words = line.split(' ')"))).toEqual([])
  })

  test('a layer cannot reach those above it through an entry', () => {
    const found = tidy({
      'node/src/main.ts': `${header}import './storage/wal.ts'\n`,
      'node/src/storage/wal.ts': `${header}import '../main.ts'\n`,
    })
    expect(found[0]).toContain('storage/ must not import from main.ts')
  })

  test('a source file may have 800 lines, a test 1,200 and a function 70', () => {
    expect(tidy(addToNode('long.ts', lines(798)))).toEqual([])
    expect(tidy(addToNode('long.ts', longFunction('long', 70)))).toEqual([])
    expect(tidy({ 'node/test/long.test.ts': lines(1_200) })).toEqual([])
    expect(tidy({ 'node/test/long.test.ts': lines(1_201) })).toHaveLength(1)
  })

  test('workers and child processes named by a relative file are reached', () => {
    const worker = { 'node/src/worker.ts': header, 'node/src/child.ts': header }
    const text = [
      'const worker = new URL(`./worker$' + '{extname(import.meta.url)}`, import.meta.url)',
      "const child = new URL('./child.ts', import.meta.url)",
    ]
    expect(tidy({ ...addToNode('start.ts', text.join('\n')), ...worker })).toEqual([])
  })
})

describe('cycles between folders', () => {
  /** Checks a folder in which each file imports the listed files. */
  function cyclesOf(
    imports: Readonly<Record<string, readonly string[]>>,
    folder = 'node/src/storage',
  ): string[] {
    const files = Object.entries(imports).map(([path, targets]) => [
      `${folder}/${path}`,
      header + targets.map((target) => `import type { T } from '${target}'\n`).join(''),
    ])
    return tidy(Object.fromEntries(files)).filter((line) => line.includes('[cycle]'))
  }

  test('imports that point one way pass, and so do cycles among the files of one folder', () => {
    const found = cyclesOf({
      'top.ts': ['./a/x.ts', './b/x.ts'],
      'a/x.ts': ['../b/x.ts', './y.ts'],
      'a/y.ts': ['./x.ts'],
      'b/x.ts': [],
    })
    expect(found).toEqual([])
  })

  test('two folders that import each other are reported once, with an import for each arrow', () => {
    const found = cyclesOf({ 'a/x.ts': ['../b/x.ts'], 'a/y.ts': [], 'b/x.ts': ['../a/y.ts'] })
    expect(found.map((text) => text.replaceAll('node/src/storage/', '').split('\n'))).toEqual([
      [
        'a/ error [cycle] folders import each other: a/ -> b/ -> a/',
        '  a/x.ts:2 imports b/x.ts',
        '  b/x.ts:2 imports a/y.ts',
      ],
    ])
  })

  test.each<[string, Record<string, string[]>, string]>([
    [
      'three folders',
      { 'a/x.ts': ['../b/x.ts'], 'b/x.ts': ['../c/x.ts'], 'c/x.ts': ['../a/x.ts'] },
      'a/ -> b/ -> c/ -> a/',
    ],
    [
      'the files beside a folder',
      { 'top.ts': ['./a/x.ts'], 'a/x.ts': ['../low.ts'], 'low.ts': [] },
      'a/ -> *.ts -> a/',
    ],
    [
      'deeper folders',
      { 'a/b/x.ts': ['../c/d/x.ts'], 'a/c/d/x.ts': [], 'a/c/x.ts': ['../b/x.ts'] },
      'a/b/ -> a/c/ -> a/b/',
    ],
  ])('a cycle through %s is found', (_, imports, cycle) => {
    const found = cyclesOf(imports).map((text) => text.replaceAll('node/src/storage/', ''))
    expect(found).toEqual([expect.stringContaining(cycle)])
  })

  test.each<[string, Record<string, string[]>]>([
    [
      'files import each other: x.ts -> y.ts -> z.ts -> x.ts',
      { 'x.ts': ['./y.ts'], 'y.ts': ['./z.ts'], 'z.ts': ['./x.ts'] },
    ],
    [
      'folders import each other: a/ -> b/ -> a/',
      { 'a/x.ts': ['../b/x.ts'], 'a/y.ts': [], 'b/x.ts': ['../a/y.ts'] },
    ],
  ])('the client is refused if %s', (message, imports) => {
    const found = cyclesOf(imports, 'client/src').map((text) => text.replaceAll('client/src/', ''))
    expect(found).toEqual([expect.stringContaining(message)])
  })
})

describe('wire knowledge in handlers', () => {
  test.each([
    ['const body = JSON.parse(text)', 'JSON.parse'],
    ['const bytes = encoder.encode(JSON.stringify(reply))', 'JSON.stringify'],
    ['const reply = { payload: JSON.stringify(body) }', 'JSON.stringify'],
    ["const subject = apiSubject('fetch')", 'apiSubject'],
    ['const subject = ackSubject(node, lease)', 'ackSubject'],
    ['const name = headerNames.key', 'headerNames'],
    ['const name = nextHeaders.offset', 'nextHeaders'],
    ["const subject = '$Q.1.fetch'", '$Q.'],
    ['const bytes = encodeFetchReply(reply)', 'encodeFetchReply'],
    ['const request = decodeWriteRequest(bytes)', 'decodeWriteRequest'],
  ])('the line %s is refused in a handler and allowed in an adapter', (text, name) => {
    expect(tidy(addToNode('handlers/groups/x.ts', text), checkHandlers)).toEqual([
      expect.stringContaining(`x.ts:2 error [wire] a handler must not use ${name};`),
    ])
    expect(tidy(addToNode('doors/nats/x.ts', text), checkHandlers)).toEqual([])
  })

  test('a handler may quote a value in a message, and mention a subject in a comment', () => {
    const text = '// Serves $Q.1.fetch.\nconst shown = JSON.stringify(name)'
    expect(tidy(addToNode('handlers/x.ts', text), checkHandlers)).toEqual([])
  })
})

describe('files that comments name', () => {
  const check = (text: string) => tidy(addToNode('x.ts', text), checkNamedFiles)

  test.each(['gone.ts', 'client/src/used.ts', 'sed.ts'])('the missing file %s is found', (name) => {
    expect(check(`/** See ${name}. */`)).toEqual([
      `node/src/x.ts:2 error [mentioned] there is no ${name}`,
    ])
  })

  test('base names, ends of paths, patterns and strings pass', () => {
    expect(check('// See used.ts, src/used.ts, ./x.ts and protocol/src/used.ts.')).toEqual([])
    expect(check('// Runs *.test.ts and ….io.ts files.')).toEqual([])
    expect(check("const name = 'gone.ts'")).toEqual([])
  })
})

describe('reading code', () => {
  const file = (text: string) => ({
    path: 'x.ts',
    text,
    lines: text.split('\n'),
    masked: mask(text),
  })

  test('comments, strings, templates and regular expressions are blanked, code is not', () => {
    const text = [
      "const a = 'Date.now()' // Date.now()",
      'const b = `Date $' + '{now({ x: `y` })} Date` /* Date */',
      'const c = /[/\'"]Date/.test(d) ? e / f : g / 2',
      "const d = 'it\\'s Date' + \"Date\"",
    ].join('\n')
    const { code, noComments, comments } = mask(text)
    expect(code).toHaveLength(text.length)
    expect(code).not.toContain('Date')
    expect(code).toContain('now({ x: ` ` })')
    expect(code).toContain('.test(d) ? e / f : g / 2')
    expect(noComments).toContain("'Date.now()'")
    expect(noComments).not.toContain('// Date')
    expect(comments.trim()).toMatch(/^\/\/ Date\.now\(\)\s+\/\* Date \*\/$/)
  })

  test('functions of every shape are found with their lengths', () => {
    const text = [
      'export async function first<T>(a: T): Promise<void> {',
      '  if (a) {',
      '  }',
      '}',
      'export const second = (a: number) => {',
      '}',
      'class C {',
      '  static #third(',
      '    a: number,',
      '  ): { b: number } {',
      '    for (const x of []) {',
      '    }',
      '  }',
      '  get fourth(): number {',
      '  }',
      '}',
      "describe('group', () => {",
      "  test('case', () => {",
      '  })',
      '})',
      'if (',
      '  a &&',
      '  b',
      ') {',
      '}',
    ].join('\n')
    expect(functionsOf(file(text)).map(({ name, lines }) => [name, lines])).toEqual([
      ['first', 4],
      ['second', 2],
      ['#third', 6],
      ['fourth', 2],
      ['test', 2],
    ])
  })

  test('anchors are those GitHub makes', () => {
    const text = '# `code` & more: a *b*\n## Same\n## Same\n```\n# no\n```\n## [Link](x.md) here?\n'
    expect([...anchorsOf(file(text))]).toEqual(['code--more-a-b', 'same', 'same-1', 'link-here'])
  })
})

describe('names of exported types', () => {
  const clashes = (files: Files) => tidy(files).filter((line) => line.includes('[type-name]'))
  const first = { 'client/src/a.ts': 'export interface Run {}\n' }

  test.each(['type Run = 1', 'interface Run<T> {}', 'class Run {}', 'abstract class Run {}'])(
    '%s is refused if another workspace exports the name',
    (declaration) => {
      expect(clashes({ ...first, 'node/src/b.ts': `${header}export ${declaration}\n` })).toEqual([
        'node/src/b.ts:2 error [type-name] client/src/a.ts also exports a type named Run; merge the two, or rename one',
      ])
    },
  )

  test('local types, re-exports and tests may repeat a name', () => {
    const files = {
      'client/src/b.ts': 'interface Run {}\n',
      'client/src/c.ts': "export type { Run } from './a.ts'\n",
      'client/test/d.ts': 'export interface Run {}\n',
    }
    expect(clashes({ ...first, ...files })).toEqual([])
  })

  test('two released types may share a name, but a third may not', () => {
    const lease = 'export interface Lease {}\n'
    const released = {
      'client/src/core/group/lease.ts': lease,
      'client/src/stores/store.ts': lease,
    }
    expect(clashes(released)).toEqual([])
    expect(clashes({ ...released, 'node/src/b.ts': lease })).toHaveLength(1)
  })
})
