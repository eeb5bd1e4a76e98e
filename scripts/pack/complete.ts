// Builds a self-contained package for `quorate` or `@quorate/client`, so that an install fetches only third-party
// libraries. The workspaces that it uses are copied into it and joined by relative imports. They keep the layout of
// the repository, with `dist` in place of `src`, so a relative path such as `../../public` is right in both.
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { exportedFile, type SourceManifest, stagedManifest } from './manifest.ts'

/** The name of each workspace is this scope and its folder. */
const scope = '@quorate/'

/** Matches `from '…'`, `import '…'` and `import('…')` with one of our names. */
const ownImport = /(\bfrom\s*|\bimport\s*\(?\s*)(["'])@quorate\/([a-z]+)(\/[\w./-]+)?\2/g

/** Writes the package of `root/folder` to `target`, which is made anew. Needs a finished `tsc -b`. */
export function stageComplete(root: string, folder: string, target: string): void {
  rmSync(target, { recursive: true, force: true })
  const { files: _everything, ...manifest } = manifestOf(root, folder)
  const used = workspacesUsedBy(root, manifest)
  copyCompiled(join(root, folder, 'dist'), join(target, 'dist'))
  copyParts(join(root, folder), target, ['bin', 'README.md'])
  for (const workspace of used) {
    copyCompiled(join(root, workspace, 'dist'), join(target, workspace, 'dist'))
    copyParts(join(root, workspace), join(target, workspace), ['bin', 'public'])
  }
  copyParts(root, target, ['LICENSE'])
  for (const workspace of ['.', ...used]) joinImports(root, target, join(target, workspace, 'dist'))
  // The package's own folder becomes the root, so its commands are one level closer to the other workspaces.
  for (const command of Object.values(manifest.bin ?? {})) {
    rewrite(join(target, command), (text) => text.replace("'../../", "'../"))
  }
  const all = [manifest, ...used.map((workspace) => manifestOf(root, workspace))]
  const complete = { ...stagedManifest(manifest), dependencies: dependenciesOf(all) }
  writeFileSync(join(target, 'package.json'), `${JSON.stringify(complete, undefined, 2)}\n`)
}

/** Returns the third-party dependencies of these packages, sorted by name. */
export function dependenciesOf(manifests: readonly SourceManifest[]): Record<string, string> {
  const all = manifests.flatMap(({ dependencies }) => Object.entries(dependencies ?? {}))
  const others = all.filter(([name]) => !name.startsWith(scope))
  return Object.fromEntries(others.sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** Returns the folders of the workspaces that a package uses, directly or through each other. */
export function workspacesUsedBy(root: string, manifest: SourceManifest): string[] {
  const direct = Object.keys(manifest.dependencies ?? {})
    .filter((name) => name.startsWith(scope))
    .map((name) => name.slice(scope.length))
  const indirect = direct.flatMap((folder) => workspacesUsedBy(root, manifestOf(root, folder)))
  return [...new Set([...direct, ...indirect])].sort()
}

export function manifestOf(root: string, folder: string): SourceManifest {
  return JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'))
}

function copyParts(from: string, to: string, parts: readonly string[]): void {
  for (const part of parts) {
    if (existsSync(join(from, part))) cpSync(join(from, part), join(to, part), { recursive: true })
  }
}

/** Copies code and type declarations. Source maps are left out, as the sources are not shipped. */
function copyCompiled(from: string, to: string): void {
  if (!existsSync(from)) throw new Error(`${from} is missing: run tsc -b`)
  for (const name of filesBelow(from)) {
    if (!/\.(?:js|d\.ts)$/.test(name)) continue
    const text = readFileSync(join(from, name), 'utf8').replace(/\n\/\/# sourceMappingURL=.*/, '')
    mkdirSync(dirname(join(to, name)), { recursive: true })
    writeFileSync(join(to, name), text)
  }
}

/** Makes the imports of our workspaces relative in every file below `folder`. */
function joinImports(root: string, target: string, folder: string): void {
  for (const name of filesBelow(folder)) {
    const path = join(folder, name)
    rewrite(path, (text) =>
      text.replace(ownImport, (_all, before, quote, workspace, subpath = '') => {
        const file = join(target, compiledFile(root, workspace, `.${subpath}`))
        const there = relative(dirname(path), file).replaceAll(sep, '/')
        return `${before}${quote}${there.startsWith('.') ? there : `./${there}`}${quote}`
      }),
    )
  }
}

function rewrite(path: string, change: (text: string) => string): void {
  writeFileSync(path, change(readFileSync(path, 'utf8')))
}

/** Returns, for example, `protocol/dist/index.js` for what the workspace `protocol` exports as `.`. */
function compiledFile(root: string, workspace: string, subpath: string): string {
  const source = exportedFile(manifestOf(root, workspace).exports, subpath)
  const stem = /^\.\/src\/(.+)\.ts$/.exec(source ?? '')?.[1]
  if (stem === undefined) throw new Error(`${scope}${workspace} has no export '${subpath}'`)
  return `${workspace}/dist/${stem}.js`
}

function filesBelow(folder: string): string[] {
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true })
  return entries
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)))
}
