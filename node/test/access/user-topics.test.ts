// The topics that count towards a user's disk quota are exactly those on which it has the right to produce.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { allowedBy, grantProblem } from '../../src/access/rights.ts'
import { UserTopics } from '../../src/access/user-topics.ts'

const dotted = (...tokens: string[]) =>
  fc.array(fc.constantFrom(...tokens), { minLength: 1, maxLength: 3 }).map((each) => each.join('.'))
const name = fc.oneof(dotted('a', 'ab', 'a-b', 'b', 'B'), fc.constantFrom('$kafka', '$dlq.a'))
const grant = fc
  .record({
    right: fc.constantFrom('produce', 'produce', 'consume'),
    on: dotted('a', 'ab', 'b', 'a*', '*', '>'),
  })
  .filter((each) => grantProblem(each) === undefined)

test('the ranges of a user contain each topic to which it may send once, and no other', () => {
  const user = fc.record(
    { role: fc.constantFrom('operator', 'admin'), grants: fc.array(grant, { maxLength: 4 }) },
    { requiredKeys: ['grants'] },
  )
  fc.assert(
    fc.property(
      fc.uniqueArray(name, { maxLength: 40, size: 'max' }),
      fc.array(user),
      (names, users) => {
        const topics = new UserTopics(names)
        for (const each of users) {
          const allowed = names.filter(
            (on) => !on.startsWith('$') && allowedBy(each, { right: 'produce', on }),
          )
          const found = topics.rangesOf(each).flatMap((range) => topics.names.slice(...range))
          expect(found).toEqual(allowed.sort())
        }
      },
    ),
  )
})
