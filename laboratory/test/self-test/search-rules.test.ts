import { expect, test } from 'vitest'
import { type AnsweredSearch, judgeSearch } from '../../src/self-test/checkers/search-rules.ts'

/** Retention has deleted the offsets below 10. */
const log = [100, 500, 200, 600].map((timestampMs, at) => ({ offset: 10 + at, timestampMs }))

test.each<[string, number, AnsweredSearch['answer'], string | undefined]>([
  ['the first match', 200, { offset: 11, timestampMs: 500 }, undefined],
  ['a match that was deleted later', 200, { offset: 3, timestampMs: 300 }, undefined],
  ['the end before a later match', 600, { offset: 13 }, undefined],
  ['a later match', 200, { offset: 12, timestampMs: 200 }, 'the record at 11 matches already'],
  ['the end despite a match', 600, { offset: 14 }, 'the record at 13 matches already'],
  ['an outdated end', 700, { offset: 12 }, 'had reached 13'],
  ['a record that is too old', 200, { offset: 10, timestampMs: 100 }, 'earlier timestamp'],
  ['a wrong timestamp', 200, { offset: 11, timestampMs: 400 }, 'no record there'],
])('a search that returns %s is judged', (_, timeMs, answer, wrong) => {
  const verdict = judgeSearch({ partition: 0, timeMs, ackedEnd: 13, answer }, log)
  if (wrong === undefined) expect(verdict).toBeUndefined()
  else expect(verdict).toContain(wrong)
})
