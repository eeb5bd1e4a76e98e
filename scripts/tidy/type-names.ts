// Refuses two exported types or classes with the same name in the sources of all workspaces, so that a search or an
// automatic import finds the right one.
import { type Finding, finding } from './finding.ts'
import { lineOf } from './mask.ts'
import { codeFiles, type Repository } from './repository.ts'

/** The files that may share a name, because a release has published both types. */
const released: Readonly<Record<string, readonly string[]>> = {
  Lease: ['client/src/core/group/lease.ts', 'client/src/stores/store.ts'],
  Verdict: ['client/src/core/group/lease.ts', 'protocol/src/codecs/transact-types.ts'],
}

const declaration = /^export (?:abstract )?(?:class|interface|type) (\w+)/gm

export function checkTypeNames(repository: Repository): Finding[] {
  const sources = codeFiles(repository).filter(({ path }) => /^[^/]+\/src\//.test(path))
  const firstPaths = new Map<string, string>()
  const found: Finding[] = []
  for (const { path, text, masked } of sources) {
    for (const { 1: name = '', index } of masked.code.matchAll(declaration)) {
      const first = firstPaths.get(name) ?? path
      firstPaths.set(name, first)
      if (first === path || [first, path].every((each) => released[name]?.includes(each))) continue
      const message = `${first} also exports a type named ${name}; merge the two, or rename one`
      found.push(finding('type-name', path, message, lineOf(text, index)))
    }
  }
  return found
}
