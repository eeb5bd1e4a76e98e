// Patches source files while they are loaded into this process. Counts what it did, so that a patch
// which hit nothing cannot pass for a bug that was not found.
import { registerHooks } from 'node:module'
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Mutant } from './mutant.ts'
import { patchedFiles, repository } from './place.ts'

export interface Patching {
  /** The URLs of the patched files, without the query. */
  readonly urls: readonly string[]
  /** Throws unless each patched file was loaded. */
  assertLoaded(): void
  /** Stops patching the files that are loaded from now on. */
  stop(): void
}

/** Patches the files when they are loaded with `query` after their URL. Call this before they are imported. */
export function patchSources(mutant: Pick<Mutant, 'name' | 'patches'>, query = ''): Patching {
  const urlOf = (file: string) => pathToFileURL(resolve(repository, file)).href
  const sources = patchedFiles(mutant)
  const loaded = new Map([...sources.keys()].map((file) => [file, 0]))
  const files = new Map([...sources.keys()].map((file) => [urlOf(file) + query, file]))
  const hooks = registerHooks({
    load(url, context, nextLoad) {
      const found = nextLoad(url, context)
      const file = files.get(url)
      if (file === undefined) return found
      loaded.set(file, loaded.get(file)! + 1)
      return { ...found, source: sources.get(file) }
    },
  })
  return {
    urls: [...loaded.keys()].map(urlOf),
    stop: () => hooks.deregister(),
    assertLoaded: () => {
      for (const [file, times] of loaded) {
        if (times !== 1) throw new Error(`mutant ${mutant.name}: ${file} was loaded ${times} times`)
      }
    },
  }
}
