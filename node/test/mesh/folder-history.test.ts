import fc from 'fast-check'
import { expect, test } from 'vitest'
import { grownBy, isForked, isOutOfDate, shortened } from '../../src/mesh/folder-history.ts'
import type { FolderAge } from '../../src/storage/folder/age-file.ts'

const empty: FolderAge = { nodeId: 'n1', incarnation: '0123456789abcdef', age: 0 }

/**
 * Increments the age of a data directory once for each boot id, as the process with that id would. The id 0 stands for
 * an older version of quorate, which increments the age too but does not keep the list of runs.
 */
function grown(from: FolderAge, bootIds: readonly number[]): FolderAge {
  return bootIds.reduce(
    (folder, bootId) =>
      bootId === 0 ? { ...empty, age: folder.age + 1 } : grownBy(folder, bootId),
    from,
  )
}

const bootIds = (min: number, max: number, lengths: fc.ArrayConstraints) =>
  fc.array(fc.integer({ min, max }), { size: 'max', ...lengths })

test('restarts and downgrades never make an intact data directory look out of date', () => {
  const steps = bootIds(0, 20, { maxLength: 60 })
  fc.assert(
    fc.property(steps, steps, (before, after) => {
      const seen = grown(empty, before)
      const now = grown(seen, after)
      expect(isOutOfDate(now, seen)).toBe(false)
      expect(isOutOfDate(now, shortened(seen, 1))).toBe(false)
      expect(isForked(seen, shortened(now, 1))).toBe(false)
    }),
  )
})

test('a directory that was formatted again is detected, however often it has been started since', () => {
  const [lost, since] = [
    bootIds(1, 9, { minLength: 1, maxLength: 60 }),
    bootIds(10, 19, { maxLength: 90 }),
  ]
  fc.assert(
    fc.property(lost, since, (lost, since) => {
      expect(isOutOfDate(grown(empty, since), shortened(grown(empty, lost), 1))).toBe(true)
    }),
  )
})

test('an old copy is detected if it has been started at most 14 times since', () => {
  const [shared, lost] = [
    bootIds(0, 9, { maxLength: 40 }),
    bootIds(0, 9, { minLength: 1, maxLength: 9 }),
  ]
  fc.assert(
    fc.property(shared, lost, bootIds(10, 19, { maxLength: 14 }), (shared, lost, since) => {
      const copy = grown(empty, shared)
      expect(isOutOfDate(grown(copy, since), shortened(grown(copy, lost), 1))).toBe(true)
    }),
  )
})
