// Derives a package's published manifest from its development manifest. Exports point at compiled
// files instead of sources, and fields that only the repository needs are removed.

export interface SourceManifest {
  readonly private?: boolean
  readonly bin?: Readonly<Record<string, string>>
  readonly scripts?: unknown
  readonly devDependencies?: unknown
  readonly dependencies?: Readonly<Record<string, string>>
  readonly exports: Readonly<Record<string, string>>
  readonly [field: string]: unknown
}

export type StagedExport = string | { readonly types: string; readonly default: string }

export interface StagedManifest {
  readonly exports: Readonly<Record<string, StagedExport>>
  readonly [field: string]: unknown
}

/** Returns the file that a subpath such as `./testing` names. An unpublished workspace exports all its files as `./*`. */
export function exportedFile(
  exports: SourceManifest['exports'],
  subpath: string,
): string | undefined {
  return exports[subpath] ?? exports['./*']?.replace('*', subpath.slice('./'.length))
}

export function stagedManifest(manifest: SourceManifest): StagedManifest {
  const { private: _private, scripts: _scripts, devDependencies: _tools, ...published } = manifest
  const exports: Record<string, StagedExport> = {}
  for (const [subpath, file] of Object.entries(manifest.exports)) {
    exports[subpath] = stagedExport(file)
  }
  return { ...published, ...legacyEntries(exports), exports }
}

/** Repeats the entries for tools that ignore `exports`, as TypeScript 5 does with `module: commonjs`. */
export function legacyEntries(exports: StagedManifest['exports']): Record<string, unknown> {
  const fields: Record<string, unknown> = {}
  const subpaths: Record<string, string[]> = {}
  for (const [subpath, entry] of Object.entries(exports)) {
    if (typeof entry === 'string') continue
    if (subpath === '.') Object.assign(fields, { main: entry.default, types: entry.types })
    else subpaths[subpath.slice('./'.length)] = [entry.types]
  }
  return Object.keys(subpaths).length === 0
    ? fields
    : { ...fields, typesVersions: { '*': subpaths } }
}

function stagedExport(file: string): StagedExport {
  const stem = /^\.\/src\/(.+)\.ts$/.exec(file)?.[1]
  if (stem === undefined) return file
  return { types: `./dist/${stem}.d.ts`, default: `./dist/${stem}.js` }
}
