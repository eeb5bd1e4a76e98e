// Decides where each patch of a mutant belongs, and applies it. A patch that has no place, or more than one, is an
// error, because a bug in the wrong place would prove nothing about the checkers.
import { existsSync, globSync, readFileSync } from 'node:fs'
import { basename, resolve } from 'node:path'
import { type Match, matchesOf } from './matches.ts'
import type { Mutant, Patch } from './mutant.ts'
import { tokensOf } from './tokens.ts'

export const repository: string = resolve(import.meta.dirname, '../../..')

/** The files that patches may change. Paths are relative to the repository root. */
export interface SourceTree {
  read(path: string): string | undefined
  paths(): readonly string[]
}

export const checkedOut: SourceTree = {
  read: (path) =>
    existsSync(resolve(repository, path))
      ? readFileSync(resolve(repository, path), 'utf8')
      : undefined,
  paths: () =>
    globSync('{actors,backup,client,laboratory,node,protocol,raft}/src/**/*.ts', {
      cwd: repository,
    }),
}

type PlacedMatch = Match & { readonly path: string }

/** Returns the new text of each file that the patches change, by its path. */
export function patchedFiles(
  { name, patches }: Pick<Mutant, 'name' | 'patches'>,
  tree: SourceTree = checkedOut,
): Map<string, string> {
  const files = new Map<string, string>()
  const current: SourceTree = { ...tree, read: (path) => files.get(path) ?? tree.read(path) }
  for (const patch of patches) {
    try {
      const { path, patched } = placeOf(patch, current)
      files.set(path, patched())
    } catch (cause) {
      const reason = (cause as Error).message
      throw new Error(
        `Update this patch of the mutant ${name} for ${patch.file}. ${reason}\n${patch.find}`,
      )
    }
  }
  return files
}

function placeOf(patch: Patch, tree: SourceTree): PlacedMatch {
  const candidates = candidatesOf(patch, tree)
  const fewest = Math.min(...candidates.map(({ renamed }) => renamed))
  const best = candidates.filter(({ renamed }) => renamed === fewest)
  const [place, ...others] = best
  if (place === undefined) throw new Error('It fits nowhere.')
  if (others.length === 0) return place
  throw new Error(
    `It fits several places: ${best.map(({ path, line }) => `${path}:${line}`).join(', ')}.`,
  )
}

/** Looks in the file that the patch names. If that is gone, it looks for a file that has been moved or renamed. */
function candidatesOf(patch: Patch, tree: SourceTree): PlacedMatch[] {
  const matchesIn = (path: string) =>
    matchesOf(patch, tree.read(path) ?? '').map((match) => ({ ...match, path }))
  if (tree.read(patch.file) !== undefined) return matchesIn(patch.file)
  const paths = tree.paths()
  const moved = paths.filter((path) => basename(path) === basename(patch.file)).flatMap(matchesIn)
  if (moved.length > 0) return moved
  // Renames are not allowed in this search, because with them almost any short text would match somewhere in a workspace.
  const names = tokensOf(patch.find).filter(({ role }) => role !== undefined)
  const hasAllNames = (source = '') => names.every(({ text }) => source.includes(text))
  return paths
    .filter((path) => workspaceOf(path) === workspaceOf(patch.file) && hasAllNames(tree.read(path)))
    .flatMap(matchesIn)
    .filter(({ renamed }) => renamed === 0)
}

function workspaceOf(path: string): string {
  return path.slice(0, path.indexOf('/'))
}
