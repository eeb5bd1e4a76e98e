// The names of Kafka groups in subjects.
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { validKafkaGroupName } from '../src/kafka/kafka-names.ts'
import { apiSubject, parseApiSubject, validSubject } from '../src/nats/subjects.ts'

test('every name of a Kafka group passes through a subject unchanged', () => {
  const names = fc
    .oneof(fc.string(), fc.string({ unit: fc.constantFrom(...'é😀\n\0%2E') }))
    .filter(validKafkaGroupName)
  fc.assert(
    fc.property(names, (group) => {
      const subject = apiSubject('group-reset', 'a.b', group)
      expect(validSubject(subject)).toBe(true)
      expect(parseApiSubject(subject)).toEqual({ verb: 'group-reset', group, topic: 'a.b' })
    }),
  )
})

test.each(['%62illing', '%', '%FF'])('the token %s is not decoded', (group) => {
  expect(parseApiSubject(`$Q.1.group-delete.${group}`)).toEqual({ verb: 'group-delete', group })
})

test('a name must be 1 to 255 bytes of UTF-8', () => {
  expect(['', 'é'.repeat(128), '\ud800', '😀'].filter(validKafkaGroupName)).toEqual(['😀'])
})
