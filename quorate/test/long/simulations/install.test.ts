// What somebody gets who installs quorate into a project of their own, with the lines of the manual: from
// packages built in a clone, and from the clone's address. Both times one install gives the command and
// the library, and the main job runs with them. Third-party libraries come from the npm registry.
// The file runs beside the simulations and not beside clusters, whose many processes would leave npm and the compiler
// only a fraction of a core.
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join, resolve } from 'node:path'
import { runCommand, temporaryFolder } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { Bench } from '../../../../cli/test/process/command-line.ts'

/** This only ends a step that hangs. How long npm takes depends on the disk and the network, and is not tested. */
const stepMs = 400_000
vi.setConfig({ testTimeout: stepMs, hookTimeout: stepMs })

const repository = resolve(import.meta.dirname, '../../../..')
const compiler = join(repository, 'node_modules/.bin/tsc')
const environment = {
  PATH: `${dirname(process.execPath)}${delimiter}${process.env['PATH']}`,
  npm_config_audit: 'false',
  npm_config_prefer_offline: 'true',
}
const sizeBytesMax = 20_000_000
const folder = temporaryFolder('install')
const clone = join(folder, 'clone')

/** The commands of the installation page, without their comments. */
const page = readFileSync(join(repository, 'docs/start/installing.md'), 'utf8')
const [, block = ''] = /^## In a project\n[^#]*?^```sh\n(.*?)^```$/ms.exec(page) ?? []
const [byAddress, makePackages, byPackage] = block
  .replaceAll('/path/to/quorate', clone)
  .split('\n')
  .map((line) => line.replace(/ +#.*/, ''))

const program = `import { connect, topic } from 'quorate'

interface Order { readonly id: number }
const orders = topic<Order>('orders')
const client = await connect(process.argv[2]!)
const { partition, offset } = await client.producer().send(orders, { id: 7 })
for await (const { value } of client.stream(orders, { from: { partition, offset }, until: 'end' })) {
  console.log(\`order \${value.id satisfies number}\`)
}
await client.close()
`

/** The thread that watches the event loop has a file of its own, which no import names. */
const blocking = `import { connect, topic } from 'quorate'

const client = await connect(process.argv[2])
await client.consume(topic('orders'), { group: 'slow', diagnostics: true }, () => {
  for (const endMs = Date.now() + 4000; Date.now() < endMs; );
  void client.close()
})
`

async function run(where: string, command: string, ...words: string[]): Promise<string> {
  const result = await runCommand(command, words, {
    input: 'hello\n',
    folder: where,
    environment,
    timeoutMs: stepMs,
  })
  expect(result.exitCode, `${command} ${words.join(' ')}\n${result.stderr}`).toBe(0)
  return result.stdout
}

/** A project of somebody else, in which this line was run. */
async function project(name: string, line: string | undefined): Promise<string> {
  const own = join(folder, name)
  mkdirSync(own)
  writeFileSync(join(own, 'package.json'), '{ "type": "module" }\n')
  await run(own, 'sh', '-c', line!)
  return own
}

function sizeOf(path: string): number {
  const files = readdirSync(path, { recursive: true, withFileTypes: true })
  return files
    .filter((entry) => entry.isFile())
    .reduce((sum, { parentPath, name }) => sum + statSync(join(parentPath, name)).size, 0)
}

/** The page, each file that it names, and the API behind it are served. */
async function expectConsole(origin: string): Promise<void> {
  const html = await (await fetch(`${origin}/`)).text()
  const assets = html.match(/assets\/[\w.-]+/g) ?? []
  expect(assets.map((name) => name.split('.').at(-1)).sort(), html).toEqual(['css', 'js', 'svg'])
  for (const path of [...assets, 'api/v1/topics', 'api/v1/openapi.json']) {
    expect((await fetch(`${origin}/${path}`)).status, path).toBe(200)
  }
}

/** Starts a cluster with what is installed there, produces and consumes with command and program. */
async function doMainJob(own: string): Promise<void> {
  const installed = join(own, 'node_modules/quorate')
  const { bin } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'))
  const [script] = Object.values(bin) as string[]
  const bench = new Bench(join(installed, script!))
  onTestFinished(() => bench.clear())
  const { server, file } = await bench.dev([])
  for (const origin of [file.console!, file.nodes[0]!.http]) await expectConsole(origin)
  await run(own, 'npx', 'quorate', 'produce', 'greetings', '--server', server)
  const read = await run(own, 'npx', 'quorate', 'consume', 'greetings', '--server', server)
  expect(read).toBe('hello\n')

  writeFileSync(join(own, 'orders.ts'), program)
  const types = ['--typeRoots', join(repository, 'node_modules/@types'), '--types', 'node']
  const strict = ['--strict', '--target', 'es2024', '--module', 'nodenext', ...types]
  await run(own, compiler, ...strict, 'orders.ts')
  expect(await run(own, 'node', 'orders.js', server)).toBe('order 7\n')
  writeFileSync(join(own, 'blocking.js'), blocking)
  expect(await run(own, 'sh', '-c', `node blocking.js ${server} 2>&1`)).toContain('blocking.js:5:')
}

beforeAll(async () => {
  await run(folder, 'git', 'clone', '--quiet', repository, clone)
})

// Deleting several node_modules folders can take over a minute on a busy disk.
afterAll(() => rmSync(folder, { recursive: true, force: true }))

describe('packages that are built in a clone', () => {
  beforeAll(async () => {
    await run(clone, 'npm', 'ci')
    await run(folder, 'sh', '-c', makePackages!)
  })

  test('the package built here gives the command and the library, alone and in under 20 MB', async () => {
    const own = await project('from-package', byPackage)
    expect(sizeOf(join(own, 'node_modules'))).toBeLessThan(sizeBytesMax)
    expect(readdirSync(join(own, 'node_modules/.bin'))).toContain('quorate')
    await doMainJob(own)
  })

  test('a clone in which packages were made still gives its programs the library', async () => {
    const imports = "import { topic } from 'quorate'; topic('a')"
    await run(clone, 'node', '--input-type=module', '-e', imports)
  })

  test("the client's package is complete in itself", async () => {
    const own = await project(
      'client-only',
      byPackage?.replace(/quorate-(?=[^/]*$)/, 'quorate-client-'),
    )
    expect(readdirSync(join(own, 'node_modules/@quorate'))).toEqual(['client'])
    const words = [
      '--input-type=module',
      '-e',
      "import { topic } from '@quorate/client'; topic('a')",
    ]
    await run(own, 'node', ...words)
  })
})

test('the address of a clone gives the command and the library, without another copy of Node', async () => {
  const own = await project('from-repository', byAddress)
  expect(sizeOf(join(own, 'node_modules'))).toBeLessThan(sizeBytesMax)
  await doMainJob(own)
})
