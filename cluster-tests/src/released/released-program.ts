// The first released version of quorate as it was, for tests in which its nodes and clients meet those
// of this checkout: its sources out of the repository's own history, put into `.cache` once. It runs
// on the packages that are installed here if they are those it was released with, else on its own.
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'

const releasedCommit = 'bb54337'

const repository = resolve(import.meta.dirname, '../../..')
export const workspaces: readonly string[] = ['protocol', 'raft', 'actors', 'client', 'node']

/** Folder of its sources. Throws when they cannot be had, or its packages. */
export function releasedProgram(): string {
  const folder = join(repository, '.cache', 'released', releasedCommit)
  if (existsSync(folder)) return folder
  const temporary = `${folder}.${process.pid}`
  mkdirSync(temporary, { recursive: true })
  try {
    const archive = `${temporary}.tar`
    git('archive', '--output', archive, releasedCommit)
    execFileSync('tar', ['-x', '-f', archive, '-C', temporary])
    rmSync(archive)
    if (hasItsPackages(temporary)) linkPackages(temporary)
    else execFileSync('npm', ['ci', '--omit=dev', '--no-audit', '--no-fund'], { cwd: temporary })
    renameSync(temporary, folder)
  } finally {
    rmSync(temporary, { recursive: true, force: true })
  }
  return folder
}

/** Why tests with it cannot run here; undefined when they can. On CI they must. */
export function releasedProblem(): string | undefined {
  if (process.env['CI'] !== undefined) return undefined
  try {
    git('cat-file', '-e', `${releasedCommit}^{commit}`)
    return undefined
  } catch {
    return `the history of the repository, with commit ${releasedCommit}, is not here`
  }
}

function git(...args: readonly string[]): void {
  execFileSync('git', args, { cwd: repository, stdio: ['ignore', 'ignore', 'pipe'] })
}

interface Lock {
  readonly packages: Readonly<
    Record<string, { readonly version?: string; readonly dev?: boolean; readonly link?: boolean }>
  >
}

function hasItsPackages(folder: string): boolean {
  const [then, now] = [folder, repository].map(
    (each) => JSON.parse(readFileSync(join(each, 'package-lock.json'), 'utf8')) as Lock,
  )
  return Object.entries(then!.packages).every(([path, { version, dev, link }]) => {
    const isUsed = path.startsWith('node_modules/') && dev !== true && link !== true
    return !isUsed || now!.packages[path]?.version === version
  })
}

/**
 * Its own packages lead to its own sources, wherever the folder is moved, and all others to what is
 * installed here.
 */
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
  for (const name of workspaces) {
    if (name === 'node') link(join('..', name), 'quorate')
    else link(join('../..', name), `@quorate/${name}`)
  }
}
