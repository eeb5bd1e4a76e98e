// Tests the checker of large records with fixed sequences of sends and reads.
import { expect, test } from 'vitest'
import { LargeRecordLedger, sizedValue } from '../../src/self-test/checkers/large-ledger.ts'

/** Stores two records with the same key, at the offsets 0 and 1 of one partition. */
function withTwoRecords(compacts: boolean) {
  const violations: string[] = []
  const ledger = new LargeRecordLedger(compacts, (violation) => violations.push(violation))
  const draft = { partition: 0, key: 'key', valueBytes: 4_096 }
  const send = ledger.sending([draft, draft])
  const received = send.records.map((record, offset) => ({ offset, value: sizedValue(record) }))
  for (const each of received) ledger.committed(0, each)
  return { ledger, violations, draft, send, first: received[0]!, second: received[1]! }
}

test('a value that is cut short, or whose pieces have changed places, is reported', () => {
  const { ledger, violations, first } = withTwoRecords(false)
  const swapped = Buffer.from(first.value)
  first.value.copy(swapped, 1_024, 2_048, 3_072)
  first.value.copy(swapped, 2_048, 1_024, 2_048)
  for (const value of [first.value, first.value.subarray(0, -1), swapped])
    ledger.identify('a reader', { offset: 0, value })
  expect(violations).toEqual(Array(2).fill(expect.stringContaining('that nobody has sent')))
})

test.each([
  [false, ['a reader skips 0@0']],
  [true, []],
])('a reader may skip a replaced record only in a compacted topic: %s', (compacts, expected) => {
  const { ledger, violations, second } = withTwoRecords(compacts)
  expect(ledger.read('a reader', 0, 0, second)).toBe(2)
  expect(violations).toEqual(expected)
})

test('a record that is stored twice, is refused but stored, or is acknowledged but missing, is reported', () => {
  const { ledger, violations, draft, send, first } = withTwoRecords(false)
  expect(ledger.mismatch()).toBeUndefined()
  ledger.sending([draft]).outcome = 'acked'
  expect(ledger.mismatch()).toContain('is acked, and 0 of its 1 records are stored')
  send.outcome = 'not-applied'
  expect(ledger.mismatch()).toContain('is not-applied, and 2 of its 2 records are stored')
  ledger.committed(0, { ...first, offset: 2 })
  expect(violations).toEqual([expect.stringContaining('is stored twice')])
})
