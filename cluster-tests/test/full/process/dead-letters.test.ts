import { expect, test } from 'vitest'
import { runLetters } from '../../../src/process/letters-run.ts'

// Guarantee 45.
test('while nodes are killed each dead letter gets one copy, and is handled after its replay', async () => {
  expect(await runLetters(4000, 2)).toMatchObject({ copies: 40, problems: [] })
})
