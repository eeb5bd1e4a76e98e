import { expect, test } from 'vitest'
import { checkRemade, type SentToName } from '../../src/self-test/checkers/remade.ts'

const sent = (value: string, invokedMs: number, offset: number): SentToName => ({
  value,
  invokedMs,
  outcome: 'acked',
  settledMs: invokedMs + 1,
  partition: 0,
  offset,
})
const read = (value: string, offset: number) => ({ value, partition: 0, offset })
const times = { name: 'again', deletedMs: 100, madeMs: 200, askedMs: 300 }

test('a topic made again has what was acknowledged since, and may have what was under way', () => {
  const sends = [sent('under way', 99.5, -1), sent('a', 210, 1), sent('b', 220, 2)]
  const late = { ...sent('late', 299.5, 3) }
  const records = [read('under way', 0), read('a', 1), read('b', 2)]
  expect(checkRemade({ ...times, sent: [...sends, late], read: records })).toEqual([])
})

test.each([
  ['lost', [sent('a', 210, 0)], [], 'again: a was acknowledged at 0@0 and is lost'],
  ['elsewhere', [sent('a', 210, 0)], [read('a', 1)], 'again: a is at 0@1, not at 0@0'],
  ['twice', [sent('a', 210, 1)], [read('a', 0), read('a', 1)], 'again: a is stored twice'],
  [
    'out of order',
    [sent('a', 210, 1), sent('b', 220, 0)],
    [read('b', 0), read('a', 1)],
    'again: b is out of order',
  ],
  ['unknown', [], [read('a', 0)], 'again: a was never sent there'],
  [
    'of the deleted topic',
    [sent('a', 50, 0)],
    [read('a', 0)],
    'again: a belongs to the topic that was deleted',
  ],
  [
    'refused',
    [{ ...sent('a', 210, -1), outcome: 'not-applied' as const }],
    [read('a', 0)],
    'again: a was refused, but is stored',
  ],
] as const)('a record that is %s is named', (_, sends, records, problem) => {
  expect(checkRemade({ ...times, sent: sends, read: records })).toEqual([problem])
})
