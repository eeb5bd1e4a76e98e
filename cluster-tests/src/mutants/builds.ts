// Loads patched builds of the laboratory beside the unbroken one, so that one process can run many mutants. Only the
// patched files and the files that import them, directly or not, are loaded again. That is usually a few dozen of a
// thousand files, and V8 keeps its optimized code for the others.
import { registerHooks } from 'node:module'
import { patchSources } from './loader.ts'
import type { Mutant } from './mutant.ts'

type Laboratory = typeof import('quorate/laboratory')

/** Maps the URL of each file of the unbroken build to the URLs of the files that import it. */
const importers = new Map<string, Set<string>>()
const entry = import.meta.resolve('quorate/laboratory')
let builds = 0

const recording = registerHooks({
  resolve(specifier, context, nextResolve) {
    const found = nextResolve(specifier, context)
    const known = importers.get(found.url) ?? new Set()
    importers.set(found.url, known.add(context.parentURL ?? ''))
    return found
  },
})
await import(entry)
recording.deregister()

/** Returns the laboratory with the mutant's patches. Calls must not overlap. */
export async function loadMutant(mutant: Pick<Mutant, 'name' | 'patches'>): Promise<Laboratory> {
  builds += 1
  // Node.js treats a URL with another query as another module.
  const query = `?build=${builds}`
  const patching = patchSources(mutant, query)
  const stale = new Set(patching.urls)
  for (const url of stale) for (const importer of importers.get(url) ?? []) stale.add(importer)
  const redirecting = registerHooks({
    resolve(specifier, context, nextResolve) {
      const found = nextResolve(specifier, context)
      return stale.has(found.url) ? { ...found, url: found.url + query } : found
    },
  })
  try {
    const laboratory: Laboratory = await import(entry)
    patching.assertLoaded()
    return laboratory
  } finally {
    redirecting.deregister()
    patching.stop()
  }
}
