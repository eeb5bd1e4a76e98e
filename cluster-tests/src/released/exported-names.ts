// What the packages in a folder of sources export, for comparing this checkout with a release. Values
// are found by loading each entry. Types leave nothing to load, so they are read from the entry's list
// of names; that the list is true is held by the compiler.
import { existsSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { workspacesIn } from './released-program.ts'

const load = createRequire(import.meta.url)
const published = /^(?:quorate|@quorate\/(?:protocol|raft|actors|client))$/

interface Manifest {
  readonly exports: Readonly<Record<string, string>>
}

/** Returns the source file of each published entry by its specifier, such as `quorate/testing`. */
export function entriesOf(folder: string): ReadonlyMap<string, string> {
  const entries = new Map<string, string>()
  for (const [name, workspace] of workspacesIn(folder)) {
    if (!published.test(name)) continue
    const { exports } = load(join(folder, workspace, 'package.json')) as Manifest
    for (const [path, target] of Object.entries(exports)) {
      if (path === './internal' || path === './private') continue
      const file = join(folder, workspace, target)
      // Version 0.1.0 names a file for `quorate` itself that it does not have.
      if (file.endsWith('.ts') && existsSync(file)) entries.set(name + path.slice(1), file)
    }
  }
  return entries
}

/** Returns the names that an entry lists, with those of the entries that it re-exports whole. */
export function namesListedIn(file: string): string[] {
  const source = readFileSync(file, 'utf8')
  const wholeEntry = /^export \* from '([^']+)'$/gm
  const inherited = [...source.matchAll(wholeEntry)].flatMap(([, specifier = '']) =>
    namesListedIn(createRequire(file).resolve(specifier)),
  )
  return [...inherited, ...listedNames(source.replace(wholeEntry, ''))]
}

/** Returns the exported value and type names. Throws on an export that is not a list. */
export function listedNames(source: string): string[] {
  const code = source.replace(/\/\*[\s\S]*?\*\/|\/\/.*/g, '')
  const lists = [...code.matchAll(/^export (?:type )?\{([^}]*)\}/gm)]
  if (lists.length !== (code.match(/^export\b/gm)?.length ?? 0)) {
    throw new Error('an entry exports something that is not in a list of names')
  }
  return lists.flatMap(([, list]) => list!.match(/[\w$]+(?=\s*(?:,|$))/g) ?? [])
}

/** Each value with its kind, the keys of tables, and the methods and accessors of classes. */
export function loadedNames(file: string): string[] {
  return Object.entries(load(file) as Record<string, unknown>).flatMap(([name, value]) => [
    `${name}: ${typeof value}`,
    ...(Array.isArray(value) ? [] : membersOf(value).map((member) => `${name}.${member}`)),
    ...membersOf(isClass(value) ? value.prototype : undefined).map((member) => `${name}#${member}`),
  ])
}

function isClass(value: unknown): value is { readonly prototype: object } {
  return typeof value === 'function' && String(value).startsWith('class')
}

/** Includes inherited members, because a method may move to a base class. */
function membersOf(value: unknown): string[] {
  const hasMembers = isClass(value) || (typeof value === 'object' && value !== null)
  if (!hasMembers || value === Object.prototype) return []
  return [...Reflect.ownKeys(value).map(String), ...membersOf(Object.getPrototypeOf(value))]
}
