// Checks that the table of mutants still fits the sources. full/mutants.test.ts runs the mutants.
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { describe, expect, test } from 'vitest'
import { patchedText } from './mutants/loader.ts'
import { mutants } from './mutants/table.ts'

const sources = resolve(import.meta.dirname, '../src')

describe('the table', () => {
  test('holds at least twelve of the known bugs, and each patch has its one place', () => {
    const bugs = new Set(mutants.map(({ bug }) => bug).filter((bug) => bug > 0))
    expect(bugs.size).toBeGreaterThanOrEqual(12)
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length)
    for (const mutant of mutants) {
      const text = readFileSync(resolve(sources, mutant.file), 'utf8')
      expect(patchedText(mutant, text)).not.toBe(text)
    }
  })

  test('a patch without a place is an error', () => {
    const mutant = { ...mutants[0]!, patches: [['not in the file', '']] as const }
    expect(() => patchedText(mutant, 'text')).toThrow('holds 0 times')
  })
})
