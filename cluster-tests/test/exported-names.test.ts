// A program that was written against the first release finds every name that it imports.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { entriesOf, listedNames, loadedNames } from '../src/released/exported-names.ts'
import { releasedProblem, releasedProgram } from '../src/released/released-program.ts'

const entries = [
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

describe.skipIf(releasedProblem() !== undefined)('against the release', () => {
  const current = entriesOf(resolve(import.meta.dirname, '../..'))
  let released: ReadonlyMap<string, string>

  beforeAll(() => {
    released = entriesOf(releasedProgram())
  }, 120_000)

  function lost(entry: string, namesOf: (file: string) => string[]): string[] {
    const promised = namesOf(released.get(entry)!)
    expect(promised).not.toEqual([])
    const kept = new Set(namesOf(current.get(entry)!))
    return promised.filter((name) => !kept.has(name))
  }

  test('every entry is there and is compared', () => {
    expect([...released.keys()]).toEqual(entries)
    expect([...current.keys()]).toEqual(expect.arrayContaining(entries))
  })

  test.each(entries)('%s lists every name, of values and of types', (entry) => {
    expect(lost(entry, (file) => listedNames(readFileSync(file, 'utf8')))).toEqual([])
  })

  test.each(entries)('%s gives every value, with its members', (entry) => {
    expect(lost(entry, loadedNames)).toEqual([])
  })
})

test('names are read as a program imports them, and no export is passed over', () => {
  const source = [
    "export { one, type Two, inner as three } from './a.ts'",
    "export type {\n  Four,\n  // Five,\n} from './b.ts'",
  ].join('\n')
  expect(listedNames(source)).toEqual(['one', 'Two', 'three', 'Four'])
  expect(() => listedNames(`${source}\nexport type Six = 6`)).toThrow('not in a list')
})
