// Importing this file speeds up loading the sources of a clone. By default, Node.js looks for the file, its real path
// and its package on each of the thousands of imports, which takes about a third of the time that a node needs to load.
// The `quorate` command, the mutants and the tests with real processes import it before anything else.
import { type ResolveFnOutput, registerHooks } from 'node:module'

const clone = new URL('..', import.meta.url).href

/** Matches the path of a file in a workspace's sources, and captures the workspace. */
const sourcePath = /^([\w-]+)\/src\//

/** Has one entry for each package that a workspace imports. */
const packages = new Map<string, ResolveFnOutput>()

registerHooks({
  resolve(specifier, context, nextResolve) {
    const { parentURL, conditions } = context
    if (parentURL?.startsWith(clone) !== true || !conditions.includes('import'))
      return nextResolve(specifier, context)
    const parent = parentURL.slice(clone.length)
    if (specifier.startsWith('.')) {
      if (!specifier.endsWith('.ts')) return nextResolve(specifier, context)
      const url = new URL(specifier, parentURL).href
      return { url, format: 'module-typescript', shortCircuit: true }
    }
    const workspace = sourcePath.exec(parent)?.[1]
    if (workspace === undefined) return nextResolve(specifier, context)
    const key = `${workspace} ${specifier}`
    const found = packages.get(key) ?? { ...nextResolve(specifier, context), shortCircuit: true }
    packages.set(key, found)
    return found
  },
})
