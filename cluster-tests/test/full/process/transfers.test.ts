import { expect, test } from 'vitest'
import { audit } from '../../../src/process/transfer-books.ts'
import { runTransfers } from '../../../src/process/transfers.ts'
import { plannedCluster } from '../../process/support.ts'

test('an audit finds what is torn, doubled, lost, stored against a refusal or posted out of order', () => {
  const whole = [-5, 5].map((cents) => ({ transfer: 't', account: 'a', cents }))
  const found = (outcome: string, booked: typeof whole, posted = booked) =>
    audit(new Map([['t', outcome]]), booked, posted)
  expect(found('applied', whole)).toEqual([])
  expect(found('unknown', whole.slice(1))).toEqual(['t: 1 entries, sum 5'])
  expect(found('unknown', [...whole, ...whole])).toEqual(['t: 4 entries, sum 0'])
  expect(found('applied', [])).toEqual(['t: lost'])
  expect(found('not-applied', whole)).toEqual(['t: refused, and stored'])
  expect(found('applied', whole, whole.toReversed())).toHaveLength(1)
})

// Guarantees 48 and 50.
test('sums are exact while producers, consumers and nodes are killed', async () => {
  const { booked, problems } = await runTransfers(await plannedCluster(), 200, 1)
  expect(problems).toEqual([])
  expect(booked).toBeGreaterThanOrEqual(200)
})
