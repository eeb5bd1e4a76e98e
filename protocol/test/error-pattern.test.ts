import fc from 'fast-check'
import { expect, test } from 'vitest'
import { errorPattern, hasErrorLine } from '../src/errors/error-pattern.ts'

test.each([
  ['Error: no customer 17\n    at charge (billing.ts:3:9)', 'Error: no customer *'],
  ['order-17 costs -1,299.50 EUR.', 'order-* costs * EUR.'],
  ['550e8400-e29b-41d4-a716-446655440000 or abcdefab-e29b-41d4-a716-446655440000', '* or *'],
  ["'cus_NffrFeUfNV2Hib' or 'cus_NffrFeUfNVxHib'", "'cus_*' or 'cus_*'"],
  ['01ARZ3NDEKTSV4RRFFQ69G5FAV, deadbeef, V1StGXR8_Z5jdHi6B-myT', '*, *, *'],
  ['connect ECONNREFUSED 10.0.3.7:5432 after 30ms', 'connect ECONNREFUSED * after *'],
  ['expired at 2026-12-18T09:00:00.123+01:00', 'expired at *'],
  ['cannot mail ada.l+shop@example.org.', 'cannot mail *.'],
  ['S3Error: GET /invoices/17/pdf', 'S3Error: GET /invoices/*/pdf'],
  ['订单17不存在', '订单*不存在'],
  ['PrismaClientKnownRequestError: card_declined', 'PrismaClientKnownRequestError: card_declined'],
  [
    'PrismaClientKnownRequestError [P2002]: \nInvalid call',
    'PrismaClientKnownRequestError [P2002]: ',
  ],
  ['error [23505] [409]: row [17]', 'error [23505] [409]: row [*]'],
])('the pattern of %j is %j', (error, pattern) => {
  expect(errorPattern(error)).toBe(pattern)
})

test('a pattern fits into a filter, and an error that looks like it is in the same group', () => {
  const unit = fc.constantFrom(...'*.:-_@+ 1aZ\n', 'cus_', 'deadbeef', 'Error', ' [1]', 'a@b.c')
  const property = fc.property(fc.string({ unit }), (error) => {
    const pattern = errorPattern(error)
    expect(pattern.length).toBeLessThanOrEqual(error.length)
    expect(errorPattern(pattern)).toBe(pattern)
  })
  fc.assert(property, { numRuns: 2000 })
})

test('* does not stand for ordinary words', () => {
  expect(hasErrorLine('no such country: Atlantis', 'no such country: *')).toBe(false)
})
