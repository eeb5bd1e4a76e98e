// The patterns with which members of the consumer protocol subscribe.

import { expect, test } from 'vitest'
import { kafkaErrors } from '../../src/api/kafka-errors.ts'
import { compileTopicPattern } from '../../src/handlers/kafka/topic-pattern.io.ts'

test.each([
  ['orders', 'orders', true],
  ['orders', 'orders-v2', false],
  ['(^orders.*)|(^audit$)', 'orders-v2', true],
  ['(?i)[[:alpha:]]+\\Q.\\E\\d{2}', 'Orders.12', true],
  ['\\pL+', 'orders', true],
  ['t-([0-9a-f]{4}-){3}[0-9a-f]{12}', 't-0123-4567-89ab-0123456789ab', true],
  // A backtracking matcher would not finish these.
  ['(a+)+b', 'a'.repeat(200), false],
  ['(.*a){30}b', 'a'.repeat(200), false],
])('%s is matched against the whole name', (pattern, name, matches) => {
  expect(compileTopicPattern(pattern)(name)).toBe(matches)
})

test.each([
  ['(a', 'missing closing )'],
  ['(a)\\1', 'invalid escape'],
  ['a'.repeat(2049), 'more than 2048 characters'],
  ['a{1000}'.repeat(3), 'repetitions'],
  [`(${'a'.repeat(1000)}){1000}`, 'repetitions'],
  [`(${'a'.repeat(1000)})\\Q\\E{1000}`, 'repetitions'],
  ['(?si:[B-\\x{1e942}])', 'Unicode'],
  [`[${'\\pL\\PL'.repeat(300)}]`, 'more than 16 Unicode classes'],
])(
  'a pattern that is not valid or too expensive is refused with the reason (%#)',
  (pattern, reason) => {
    expect(() => compileTopicPattern(pattern)).toThrow(
      expect.objectContaining({
        kafkaCode: kafkaErrors.INVALID_REGULAR_EXPRESSION,
        detail: expect.stringContaining(reason),
      }),
    )
  },
)
