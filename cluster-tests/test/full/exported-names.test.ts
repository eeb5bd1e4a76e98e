// A program that was written against any release finds every name that it imports.
import { resolve } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { entriesOf, loadedNames, namesListedIn } from '../../src/released/exported-names.ts'
import { releasedProgram } from '../../src/released/released-program.ts'
import { releases } from '../../src/released/releases.ts'
import { needs } from '../support/needs.ts'

const current = entriesOf(resolve(import.meta.dirname, '../../..'))

/** Every release has at least these entries. They show that `entriesOf` has missed none. */
const firstEntries = [
  '@quorate/protocol',
  '@quorate/raft',
  '@quorate/raft/testing',
  '@quorate/actors',
  '@quorate/actors/testing',
  '@quorate/client',
  '@quorate/client/testing',
  'quorate/testing',
  'quorate/laboratory',
]

describe('exported names', needs('git-history'), () => {
  beforeAll(() => {
    for (const release of releases) releasedProgram(release)
  }, releases.length * 120_000)

  describe.each(releases)('of $commit', (release) => {
    function lost(namesOf: (file: string) => string[]): string[] {
      return [...entriesOf(releasedProgram(release))].flatMap(([entry, file]) => {
        const promised = namesOf(file)
        expect(promised, entry).not.toEqual([])
        const kept = new Set(current.has(entry) ? namesOf(current.get(entry)!) : [])
        return promised.filter((name) => !kept.has(name)).map((name) => `${entry} ${name}`)
      })
    }

    test('every entry still exists', () => {
      const released = [...entriesOf(releasedProgram(release)).keys()]
      expect(released).toEqual(expect.arrayContaining(firstEntries))
      expect([...current.keys()]).toEqual(expect.arrayContaining(released))
    })

    test('every entry still lists each value and type', () => {
      expect(lost(namesListedIn)).toEqual([])
    })

    test('every entry still provides each value, with its members', () => {
      expect(lost(loadedNames)).toEqual([])
    })
  })

  test('quorate/laboratory has no name that was not released', () => {
    const entry = 'quorate/laboratory'
    const released = new Set(
      releases.flatMap((release) => namesListedIn(entriesOf(releasedProgram(release)).get(entry)!)),
    )
    const added = namesListedIn(current.get(entry)!).filter((name) => !released.has(name))
    expect(added, 'import new names from their own files instead').toEqual([])
  })
})
