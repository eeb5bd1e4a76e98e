// Checks the direction of imports. Outer layers may import inner ones, never the reverse, and
// product code may not import simulated parts. The laboratory ships in the package for `quorate
// chaos` and users' tests, but a running node loads none of it.
import { type Finding, finding } from './finding.ts'
import { type Import, importsOf, targetOf } from './imports.ts'
import { codeFiles, type Manifest, type Repository, type SourceFile } from './repository.ts'

const ours = (...folders: string[]): string[] => folders.map((folder) => `@quorate/${folder}`)
const libraries = ours('protocol', 'raft', 'actors', 'client')
const everything = [...libraries, ...ours('node', 'backup', 'laboratory', 'cli'), 'quorate']

/** The tests of the programs. They may use every workspace, and each other's helper files. */
const programTests = /^(?:node|backup|laboratory|cli|quorate)\/test\//

/** The first rule whose pattern fits a file says which of our packages it may import. */
const mayImport: readonly { readonly files: RegExp; readonly packages: readonly string[] }[] = [
  { files: /^raft\/examples\//, packages: ours('raft') },
  { files: /^(?:protocol|raft|actors)\//, packages: [] },
  { files: /^client\//, packages: ours('protocol', 'actors') },
  { files: /^console\//, packages: ours('protocol') },
  { files: programTests, packages: everything },
  { files: /^node\/src\/fabric\/[\w-]+\.io\.ts$/, packages: ours('protocol', 'client/private') },
  { files: /^node\//, packages: ours('protocol', 'raft', 'actors') },
  { files: /^backup\//, packages: ours('protocol', 'raft', 'actors', 'node') },
  { files: /^laboratory\//, packages: [...libraries, ...ours('node', 'backup')] },
  { files: /^cli\//, packages: [...libraries, ...ours('node', 'backup', 'laboratory')] },
  { files: /^(?:quorate|cluster-tests)\//, packages: everything },
  { files: /^bench\//, packages: [...everything, ...ours('cluster-tests')] },
  { files: /^examples\//, packages: [...ours('client'), 'quorate/testing'] },
]
/**
 * The layers of a workspace's sources, from the top down. A file may import from its own layer and from those below
 * it. The empty name stands for the files directly in `src` that are not listed.
 */
const layersOf: Readonly<Record<string, readonly string[]>> = {
  node: [
    ...['main.ts', 'assembly', 'metrics', 'duties', 'config', 'runtime'],
    ...['handlers', 'fabric', 'doors', 'partition', 'metadata', 'replication'],
    ...['core-messaging', 'mesh', 'storage', 'access', 'api', 'scheduling'],
    ...['limits', 'text', 'observe', ''],
  ],
  laboratory: ['self-test', 'testing', 'simulator'],
}
/** These files run before packages can be resolved, so they name a file of another workspace by its path. */
const importsByPath = /^(?:[\w-]+\/bin\/|vitest\.config\.ts$)/
const product = /^(?:protocol|raft|actors|client|node|backup|cli)\/src\/|^quorate\/src\/index\.ts$/
const testing = /^(?:[\w-]+\/src\/testing|laboratory\/src)\//
/** Simulated parts themselves, the commands that run them, and the demo load, which uses the history checker. */
const mayTest = new RegExp(`${testing.source}|^cli/src/(?:chaos|dev/demo)/`)

export function checkDirection(repository: Repository): Finding[] {
  return codeFiles(repository).flatMap((file) =>
    importsOf(file).flatMap((use) => {
      const message = use.specifier.startsWith('.')
        ? relativeProblem(repository, file, use)
        : packageProblem(repository, file, use)
      return message === undefined ? [] : [finding('direction', file.path, message, use.line)]
    }),
  )
}

function relativeProblem(
  repository: Repository,
  { path }: SourceFile,
  { specifier }: Import,
): string | undefined {
  const target = targetOf(repository, path, specifier)
  if (target === undefined) return undefined
  if (!repository.files.has(target)) return `'${specifier}' is no file`
  if (importsByPath.test(path)) return undefined
  if (programTests.test(path) && programTests.test(target)) return undefined
  if (isIn(path, 'examples') && isIn(target, 'examples')) return undefined
  if (workspaceOf(path) !== workspaceOf(target) && !target.startsWith('scripts/')) {
    return `'${specifier}' leaves the package; import it by its name`
  }
  return testingProblem(path, target) ?? layerProblem(path, target)
}

function layerProblem(path: string, target: string): string | undefined {
  const layers = layersOf[workspaceOf(path)]
  if (layers === undefined) return undefined
  const [from, to] = [layerOf(path, layers), layerOf(target, layers)]
  if (from === undefined || to === undefined) return undefined
  const unplaced = [from, to].find((layer) => !layers.includes(layer))
  if (unplaced !== undefined) return `${unplaced}/ has no place in the order of layers yet`
  if (layers.indexOf(from) <= layers.indexOf(to)) return undefined
  return `${nameOf(from)} must not import from ${nameOf(to)}`
}

function nameOf(layer: string): string {
  if (layer.endsWith('.ts')) return layer
  return layer === '' ? 'a file directly in node/src' : `${layer}/`
}

/** Returns undefined for a file outside `src`, and '' for an unlisted file directly in it. */
function layerOf(path: string, layers: readonly string[]): string | undefined {
  const [, sources, first = '', ...below] = path.split('/')
  if (sources !== 'src') return undefined
  return below.length > 0 || layers.includes(first) ? first : ''
}

function packageProblem(
  repository: Repository,
  { path }: SourceFile,
  { specifier }: Import,
): string | undefined {
  if (specifier.startsWith('node:')) return undefined
  const owner = packageOf(specifier)
  const manifest = repository.manifests.find(({ name }) => name === owner)
  if (manifest === undefined || workspaceOf(path) === 'scripts') {
    return dependencyProblem(repository, path, owner)
  }
  const rule = mayImport.find(({ files }) => files.test(path))
  if (rule === undefined) return undefined
  if (!rule.packages.includes(owner) && !rule.packages.includes(specifier)) {
    const allowed = rule.packages.length === 0 ? 'nothing of ours' : rule.packages.join(', ')
    return `'${specifier}' is not allowed here; this folder may import ${allowed}`
  }
  const target = targetOf(repository, path, specifier)
  if (target === undefined || !repository.files.has(target))
    return `'${specifier}' is not exported by ${owner}`
  return testingProblem(path, target) ?? dependencyProblem(repository, path, owner)
}

function testingProblem(path: string, target: string): string | undefined {
  if (!product.test(path) || mayTest.test(path) || !testing.test(target)) return undefined
  return `product code must not import ${target}`
}

function dependencyProblem(repository: Repository, path: string, name: string): string | undefined {
  const own = repository.manifests.filter(({ folder }) => folder !== '' && isIn(path, folder))
  const root = repository.manifests.filter(({ folder }) => folder === '')
  const declared = /\/src\//.test(path) ? own : [...own, ...root]
  const isDeclared = (manifest: Manifest) =>
    manifest.dependencies.has(name) || manifest.name === name
  if (declared.some(isDeclared)) return undefined
  return `'${name}' is not in the dependencies of this package`
}

function packageOf(specifier: string): string {
  const parts = specifier.split('/')
  return specifier.startsWith('@') ? parts.slice(0, 2).join('/') : (parts[0] ?? specifier)
}

function workspaceOf(path: string): string {
  const parts = path.split('/')
  return parts[0] === 'examples' ? parts.slice(0, 2).join('/') : (parts[0] ?? '')
}

function isIn(path: string, folder: string): boolean {
  return path.startsWith(`${folder}/`)
}
