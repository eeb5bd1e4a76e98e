import fc from 'fast-check'
import { expect, test } from 'vitest'
import { idOf } from '../src/consumer/message.ts'

test('a message id does not depend on the ids before it', () => {
  const offsets = fc.oneof(fc.nat(3000), fc.maxSafeNat())
  fc.assert(
    fc.property(fc.constantFrom('a', 'b'), fc.nat(1), offsets, (topic, partition, offset) => {
      expect(idOf(topic, partition, offset)).toBe(`${topic}/${partition}/${offset}`)
    }),
    { numRuns: 1000 },
  )
})
