// Builds a user's project from the code blocks of the guides to ORMs and frameworks. The project has the packaged
// client and the libraries of cluster-tests/frameworks, and is compiled with the guide's own tsconfig.json.
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { runCommand } from 'quorate/laboratory'
import { stageComplete } from '../../../../scripts/pack/complete.ts'
import { blocks } from '../page-blocks.ts'

export const ormsPage = 'docs/guides/orms.md'
export const frameworksPage = 'docs/guides/frameworks.md'

const repository = resolve(import.meta.dirname, '../../../..')
const libraries = join(repository, 'cluster-tests/frameworks/node_modules')
const compiler = join(repository, 'node_modules/.bin/tsc')

/** With these variables, Prisma neither looks for updates nor downloads its migration engine. */
const environment = { CHECKPOINT_DISABLE: '1', PRISMA_SCHEMA_ENGINE_BINARY: '/usr/bin/true' }

async function run(folder: string, ...args: string[]): Promise<void> {
  const end = await runCommand(process.execPath, args, { folder, environment, timeoutMs: 120_000 })
  if (end.exitCode !== 0) throw new Error(`${args.join(' ')} failed:\n${end.stdout}${end.stderr}`)
}

/** Makes the libraries available to the projects below `folder`. */
export async function prepareProjects(folder: string): Promise<void> {
  await run(repository, compiler, '-b', 'client')
  symlinkSync(libraries, join(folder, 'node_modules'))
}

/**
 * Creates and compiles the project `folder/type`, and fails at a type error. Each block of the guides that begins with
 * a path in a comment becomes that file.
 */
export async function buildProject(
  folder: string,
  type: 'module' | 'commonjs',
  moreFiles: Readonly<Record<string, string>> = {},
): Promise<void> {
  const project = join(folder, type)
  const files: Record<string, string> = { ...moreFiles, 'package.json': JSON.stringify({ type }) }
  for (const code of [ormsPage, frameworksPage].flatMap((page) => blocks(page))) {
    const path = /^\/\/ (\S+)\n/.exec(code)?.[1]
    if (path !== undefined) files[path] = code
  }
  for (const [path, code] of Object.entries(files)) {
    mkdirSync(dirname(join(project, path)), { recursive: true })
    writeFileSync(join(project, path), code)
  }
  // The package `quorate` only exports the client under its own name.
  stageComplete(repository, 'client', join(project, 'node_modules/quorate'))
  symlinkSync(join(repository, 'node_modules/@node-rs'), join(project, 'node_modules/@node-rs'))
  await run(project, join(libraries, 'prisma/build/index.js'), 'generate')
  await run(project, compiler)
}
