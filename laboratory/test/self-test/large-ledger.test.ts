// Tests the checker of large records with fixed sequences of sends and reads.
import { expect, test } from 'vitest'
import {
  LargeRecordLedger,
  replacedTimestampMs,
  sizedValue,
} from '../../src/self-test/checkers/large-ledger.ts'

/** Stores two records with the same key, at the offsets 0 and 1 of one partition. */
function withTwoRecords(compacts: boolean, hasAppendTime = false) {
  const violations: string[] = []
  const ledger = new LargeRecordLedger({ compacts, hasAppendTime }, (violation) =>
    violations.push(violation),
  )
  const draft = { partition: 0, key: 'key', valueBytes: 4_096 }
  const send = ledger.sending([draft, draft])
  const received = send.records.map((record, offset) => ({
    offset,
    value: sizedValue(record),
    timestampMs: 5_000,
  }))
  for (const each of received) ledger.committed(0, each)
  return { ledger, violations, draft, send, first: received[0]!, second: received[1]! }
}

test('a value that is cut short, or whose pieces have changed places, is reported', () => {
  const { ledger, violations, first } = withTwoRecords(false)
  const swapped = Buffer.from(first.value)
  first.value.copy(swapped, 1_024, 2_048, 3_072)
  first.value.copy(swapped, 2_048, 1_024, 2_048)
  for (const value of [first.value, first.value.subarray(0, -1), swapped])
    ledger.identify('a reader', { ...first, value })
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

test('with LogAppendTime, a reader or a response with another timestamp than the log is reported', () => {
  const { ledger, violations, send, first, second } = withTwoRecords(false, true)
  ledger.read('a reader', 0, 0, first)
  ledger.stamped('a response', send.records[0]!, 5_000)
  expect(violations).toEqual([])
  ledger.read('a reader', 0, 1, { ...second, timestampMs: 5_001 })
  ledger.stamped('a response', send.records[0]!, 4_999)
  expect(violations).toEqual([
    'a reader has the timestamp 5001 for record 1, but the log had 5000',
    'a response has the timestamp 4999 for record 0, but the log had 5000',
  ])
})

test.each([replacedTimestampMs, -1])(
  'with LogAppendTime, the timestamp %d is reported even if it is the first one seen',
  (timestampMs) => {
    const { ledger, violations, draft } = withTwoRecords(false, true)
    ledger.stamped('a response', ledger.sending([draft]).records[0]!, timestampMs)
    expect(violations).toEqual([expect.stringContaining("is not the cluster's time")])
  },
)
