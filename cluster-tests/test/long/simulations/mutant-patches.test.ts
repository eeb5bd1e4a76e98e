// Changes the real sources under each patch, as a refactoring would. The patch must follow a rename or a move, and must
// not take other code when its own is gone. If it does, add neighbouring code to its `find` and `replace`.
import { resolve } from 'node:path'
import { createFileSystemLayer } from 'typescript/fs'
import { API } from 'typescript/sync'
import { afterAll, describe, expect, test } from 'vitest'
import type { Mutant, Patch } from '../../../src/mutants/mutant.ts'
import { checkedOut, patchedFiles, repository } from '../../../src/mutants/place.ts'
import { mutants } from '../../../src/mutants/table.ts'
import { type Token, tokensOf } from '../../../src/mutants/tokens.ts'

const sources = new Map(checkedOut.paths().map((path) => [path, checkedOut.read(path)!]))

/** Applies a patch to the sources with some files changed. A file without a text is deleted. */
function patchedWith(
  patch: Patch,
  changed: Record<string, string | undefined>,
): [path: string, text: string] {
  const read = (path: string) => (path in changed ? changed[path] : sources.get(path))
  const paths = () => [...new Set([...sources.keys(), ...Object.keys(changed)])]
  return [...patchedFiles({ name: 'changed', patches: [patch] }, { read, paths })][0]!
}

/** Writes the tokens without their comments and indentation, and renames one name. */
function rewritten(tokens: readonly Token[], name?: Token): string {
  const words = tokens.map(({ text, role, startsLine, start, end }) => {
    if (text === ',' && start === end) return ''
    const word = text === name?.text && role === name.role ? `${text}Renamed` : text
    return startsLine && start < end && text !== ':' ? `\n${word}` : word
  })
  return words.join(' ')
}

const withoutSpace = (text: string) => rewritten(tokensOf(text)).replaceAll(/\s/g, '')

describe.each(mutants)('each patch of $name', ({ patches }) => {
  const placed = (patch: Patch) => {
    const [file, mutated] = patchedWith(patch, {})
    const source = sources.get(file)!
    const [, marked] = patchedWith({ ...patch, replace: '"cut"' }, {})
    const [before, after] = marked.split('"cut"') as [string, string]
    const [start, end] = [before.length, source.length - after.length]
    return { file, source, mutated, start, end }
  }

  test('makes the same bug after its file is formatted and any of its names is renamed', () => {
    for (const patch of patches) {
      const { file, source, mutated, start, end } = placed(patch)
      const [tokens, mutatedTokens] = [tokensOf(source), tokensOf(mutated)]
      const names = tokens.filter(
        (token) => token.role && token.start >= start && token.start < end,
      )
      for (const name of new Map(
        names.map((token) => [`${token.role} ${token.text}`, token]),
      ).values()) {
        const [, text] = patchedWith(patch, { [file]: rewritten(tokens, name) })
        expect(withoutSpace(text), name.text).toBe(withoutSpace(rewritten(mutatedTokens, name)))
      }
    }
  })

  test('follows its file to another folder', () => {
    for (const patch of patches) {
      const { file, source, mutated } = placed(patch)
      const moved = file.replace('/src/', '/src/far/')
      expect(patchedWith(patch, { [file]: undefined, [moved]: source })).toEqual([moved, mutated])
    }
  })

  test('fails if its code or its file is deleted', () => {
    for (const patch of patches) {
      const { file, source, start, end } = placed(patch)
      const brackets = source.slice(start, end).replaceAll(/[^()[\]{}\s]+/g, '0')
      for (const text of [source.slice(0, start) + brackets + source.slice(end), undefined])
        expect(() => patchedWith(patch, { [file]: text })[0], patch.find).toThrow('It fits')
    }
  })
})

// A name that occurs only in a replacement cannot follow a rename. The compiler notices that it is gone.
describe('the compiler', () => {
  const config = resolve(repository, 'tsconfig.mutants.json')
  const files = mutants.flatMap((mutant) => [...patchedFiles(mutant).keys()])
  const compilerOptions = { composite: false, declarationMap: false, noEmit: true, types: ['node'] }
  const configText = JSON.stringify({ extends: './tsconfig.base.json', compilerOptions, files })
  const compiler = new API({ cwd: repository })
  afterAll(() => compiler.close())
  const unpatched = compiler.createSnapshot({
    openProjects: [config],
    fileSystem: createFileSystemLayer([[config, configText]]),
  })

  /** Mutants need not be well typed, so other errors than these do not matter. */
  const unknownName =
    /Cannot find (?:name|module)|does not exist (?:on|in) type '(?!never')|has no exported member|No value exists in scope/

  /** Some mutants keep their state in properties of their own, and one calls a static method through `constructor`. */
  const untyped = /'(?:before|kept|planned)' does not exist|on type 'Function'/

  function problemsOf(mutant: Pick<Mutant, 'name' | 'patches'>): string[] {
    const texts = [...patchedFiles(mutant)].map(
      ([file, text]) => [resolve(repository, file), text] as const,
    )
    const fileSystem = createFileSystemLayer(texts)
    using snapshot = unpatched.update({ openProjects: [config], fileSystem })
    const { program } = snapshot.getConfiguredProject(config)!
    return texts
      .flatMap(([path]) => [
        ...program.getSyntacticDiagnostics(path),
        ...program
          .getSemanticDiagnostics(path)
          .filter(({ text }) => unknownName.test(text) && !untyped.test(text)),
      ])
      .map(({ text }) => text)
  }

  test.each(mutants)('knows every name in $name', { timeout: 60_000 }, (mutant) => {
    expect(problemsOf(mutant)).toEqual([])
  })

  test.each(['gone()', 'Math.gone'])('reports a replacement that uses %s', (code) => {
    const patch = mutants[0]!.patches[0]!
    const patches = [{ ...patch, replace: `${patch.replace}\n${code}\n` }]
    expect(problemsOf({ name: 'stale', patches })).toEqual([expect.stringContaining("'gone'")])
  })
})
