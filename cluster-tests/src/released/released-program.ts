// Provides the sources of a release, for tests in which its nodes and clients meet those of this
// checkout. They are extracted once from the history of the repository into `.cache`. A release uses
// the libraries installed here if they have the versions it was released with, and else installs its own.
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { type Release, releases } from './releases.ts'

const repository = resolve(import.meta.dirname, '../../..')

/** Returns the folder of each package that the sources in `root` contain, by the package's name. */
export function workspacesIn(root: string): ReadonlyMap<string, string> {
  return new Map(
    globSync('*/package.json', { cwd: root }).map((path) => [
      JSON.parse(readFileSync(join(root, path), 'utf8')).name,
      dirname(path),
    ]),
  )
}

/** Returns the folder with the release's sources. Throws if they or its libraries are unavailable. */
export function releasedProgram({ commit }: Release): string {
  const canLink = hasItsPackages(commit)
  // The names differ, so that a folder with links is no longer used once a library here is removed or updated.
  const folder = join(repository, '.cache', 'released', canLink ? commit : `${commit}-installed`)
  if (existsSync(folder)) return folder
  const temporary = `${folder}.${process.pid}`
  mkdirSync(temporary, { recursive: true })
  try {
    const archive = `${temporary}.tar`
    git('archive', '--output', archive, commit)
    execFileSync('tar', ['-x', '-f', archive, '-C', temporary])
    rmSync(archive)
    if (canLink) linkPackages(temporary)
    else execFileSync('npm', ['ci', '--omit=dev', '--no-audit', '--no-fund'], { cwd: temporary })
    renameSync(temporary, folder)
  } catch (error) {
    // The rename fails if another test file has extracted the same release in the meantime.
    if (!existsSync(folder)) throw error
  } finally {
    rmSync(temporary, { recursive: true, force: true })
  }
  return folder
}

/** Returns the file behind the release's `quorate` command. */
export function releasedScript(release: Release): string {
  return join(releasedProgram(release), 'node/bin/quorate.js')
}

/** Says why the tests against releases cannot run here, or returns undefined if they can. */
export function releasedProblem(): string | undefined {
  for (const { version, commit } of releases) {
    try {
      git('cat-file', '-e', `${commit}^{commit}`)
    } catch {
      return `the git history with commit ${commit} (version ${version}) is missing`
    }
  }
  return undefined
}

function git(...args: readonly string[]): string {
  return execFileSync('git', args, { cwd: repository, encoding: 'utf8', stdio: 'pipe' })
}

interface Lock {
  readonly packages: Readonly<
    Record<string, { readonly version?: string; readonly dev?: boolean; readonly link?: boolean }>
  >
}

function hasItsPackages(commit: string): boolean {
  const then: Lock = JSON.parse(git('show', `${commit}:package-lock.json`))
  const now: Lock = JSON.parse(readFileSync(join(repository, 'package-lock.json'), 'utf8'))
  return Object.entries(then.packages).every(([path, { version, dev, link }]) => {
    const isUsed = path.startsWith('node_modules/') && dev !== true && link !== true
    // A release runs on this checkout's Node.js, so the binaries that it has pinned do not matter.
    const isNodeBinary = path.startsWith('node_modules/node-bin-')
    return !isUsed || isNodeBinary || now.packages[path]?.version === version
  })
}

/** Links the release's packages to its own sources, relatively, and all others to ours. */
function linkPackages(folder: string): void {
  const installed = join(repository, 'node_modules')
  const packages = join(folder, 'node_modules')
  const link = (target: string, name: string): void => {
    mkdirSync(dirname(join(packages, name)), { recursive: true })
    symlinkSync(target, join(packages, name))
  }
  for (const name of readdirSync(installed)) {
    if (name !== '@quorate' && name !== 'quorate') link(join(installed, name), name)
  }
  for (const [name, workspace] of workspacesIn(folder)) {
    link(relative(dirname(join(packages, name)), join(folder, workspace)), name)
  }
}
