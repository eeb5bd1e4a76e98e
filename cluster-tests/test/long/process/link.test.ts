// A project that uses quorate by a link to a clone, as `npm install /path/to/clone` and `npm link` make it:
// nothing is built or copied, so command and library have to run from the sources of that clone.
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { delimiter, dirname, join, resolve } from 'node:path'
import { type CommandResult, runCommand, temporaryFolder } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, test } from 'vitest'

const repository = resolve(import.meta.dirname, '../../../..')
const folder = temporaryFolder('link')
const clone = join(folder, 'clone')
const project = join(folder, 'project')
/** Of what npm installs for all projects. */
const prefix = join(folder, 'prefix')

/** With nothing that npm or a developer has set for this repository. */
function run(...words: string[]): Promise<CommandResult> {
  const path = `PATH=${dirname(process.execPath)}${delimiter}${process.env['PATH']}`
  const own = [path, `HOME=${folder}`, `npm_config_prefix=${prefix}`]
  return runCommand('env', ['-i', ...own, ...words], { folder: project })
}

async function succeed(...words: string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await run(...words)
  expect(exitCode, `${words.join(' ')}\n${stderr}`).toBe(0)
  return stdout
}

beforeAll(async () => {
  for (const made of [project, prefix]) mkdirSync(made)
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }\n')
  await succeed('git', 'clone', '--quiet', repository, clone)
})

afterAll(() => rmSync(folder, { recursive: true, force: true }))

test('a link to a clone gives command and library, and says what the clone lacks', async () => {
  await succeed('npm', 'install', '--no-audit', '--offline', clone)
  const early = await run('npx', 'quorate', '--version')
  expect(early).toMatchObject({ exitCode: 1, stdout: '' })
  expect(early.stderr).toContain(`not installed in ${clone}`)
  expect(early.stderr).toContain('next: run npm ci there')

  symlinkSync(join(repository, 'node_modules'), join(clone, 'node_modules'))
  expect(await succeed('npx', 'quorate', '--version')).toMatch(/^\d+\.\d+\.\d+\n$/)
  const program = "import { topic } from 'quorate'; console.log(topic('orders').name)"
  expect(await succeed('node', '--input-type=module', '-e', program)).toBe('orders\n')

  await succeed('npm', 'install', '--global', '--no-audit', '--offline', clone)
  expect(await succeed(join(prefix, 'bin/quorate'), '--version')).toMatch(/^\d+\.\d+\.\d+\n$/)
})
