// Importing this file speeds up loading the sources of a clone. By default, Node.js looks for the file, its real path
// and its package on each of the thousands of imports, which takes about a third of the time that a node needs to load.
// The `quorate` command, the mutants and the tests with real processes import it before anything else.
import { type ResolveFnOutput, registerHooks } from 'node:module'
import { pathToFileURL } from 'node:url'

const clone = new URL('..', import.meta.url).href

/** Matches the path of a file in a workspace's sources, and captures the workspace. */
const sourcePath = /^([\w-]+)\/src\//

/** Has one entry for each package that a workspace imports. */
const packages = new Map<string, ResolveFnOutput>()

/** A preloaded script may patch or import the sources, so a process that has one does not use the bundle. */
const hasPreload = [...process.execArgv, process.env['NODE_OPTIONS']].join(' ').includes('--import')

/** The folder of the bundle, all of whose files are ES modules. */
const bundleFolder = `${clone}node_modules/.cache/command/`

/** The file that replaces the command's sources in some tests. See testing/bundle-command.ts. */
const bundle = pathToFileURL(process.env['CHECKOUT_BUNDLE'] ?? '/').href

/** A release that a test starts inherits the variable, but must run its own code and not that of the test's clone. */
const usesBundle = !hasPreload && bundle.startsWith(bundleFolder)

registerHooks({
  resolve(specifier, context, nextResolve) {
    if (usesBundle && specifier === `${clone}cli/src/main.ts`)
      return { url: bundle, format: 'module', shortCircuit: true }
    const { parentURL, conditions } = context
    if (parentURL?.startsWith(clone) !== true || !conditions.includes('import'))
      return nextResolve(specifier, context)
    const parent = parentURL.slice(clone.length)
    if (specifier.startsWith('.')) {
      const isSource = specifier.endsWith('.ts')
      if (!isSource && !parentURL.startsWith(bundleFolder)) return nextResolve(specifier, context)
      const url = new URL(specifier, parentURL).href
      return { url, format: isSource ? 'module-typescript' : 'module', shortCircuit: true }
    }
    const workspace = sourcePath.exec(parent)?.[1]
    if (workspace === undefined) return nextResolve(specifier, context)
    const key = `${workspace} ${specifier}`
    const found = packages.get(key) ?? { ...nextResolve(specifier, context), shortCircuit: true }
    packages.set(key, found)
    return found
  },
})
