import type { DeadLetter } from '@quorate/client'
import { expect, test } from 'vitest'
import { deadLetterText, valueBytes } from '../src/group/dead-letters.ts'

const letter: DeadLetter = {
  ...{ id: 'parcels/3/17', group: 'shipping', topic: 'parcels', partition: 3, offset: 17 },
  ...{ timestampMs: 0, failedTimestampMs: 60_000, attempts: 8, headers: {} },
  error: 'Error: no such country\n    at ship (ship.ts:3)',
}

test('a dead letter is shown with its key, its headers, the whole error and its value', () => {
  const headers = { trace: 'a', constructor: 'b', hash: '\ufffd' }
  const more = { key: 'k', headers, headersBase64: { hash: '/w==' }, value: '{\n "to": "Köln"\n}' }
  expect(deadLetterText({ ...letter, ...more })).toBe(`id         parcels/3/17
group      shipping
timestamp  1970-01-01T00:00:00Z
failed     1970-01-01T00:01:00Z
attempts   8
key        k

headers
  trace: a
  constructor: b
  hash: base64:/w==

error
  Error: no such country
      at ship (ship.ts:3)

value (18 bytes)
  {
   "to": "Köln"
  }
`)
})

test('no text of a program can steer the terminal or pass for another field', () => {
  const text = '\u001b[2J\r\u009b\u202e\nattempts   0'
  const more = { key: text, headers: { [text]: text }, error: text, value: text }
  const shown = deadLetterText({ ...letter, ...more })
  expect(shown.replaceAll('\n', '')).toMatch(/^[ -~]*$/)
  expect(shown.match(/^attempts.*/gm)).toEqual(['attempts   8'])
})

test('a binary value is shown in hexadecimal, and its exact bytes are available', () => {
  const bytes = Buffer.from([0xff, 0x1b, 0x41])
  const binary = { ...letter, valueBase64: bytes.toString('base64') }
  expect(deadLetterText(binary)).toMatch(/value \(3 bytes, binary\)\n {2}ff 1b 41 +\.\.A\n$/)
  expect(valueBytes(binary)).toEqual(bytes)
})

test.each([
  ['text', { value: 'x'.repeat(900_000) }],
  ['binary', { valueBase64: Buffer.alloc(900_000, 255).toString('base64') }],
])('a large %s value is cut, and the output says how to get all of it', (_, value) => {
  const shown = deadLetterText({ ...letter, ...value })
  expect(shown.length).toBeLessThan(10_000)
  expect(shown).toMatch(/value \(900000 bytes.*-o raw prints the whole value\.\n$/s)
})

test('an empty value differs from none', () => {
  expect(deadLetterText({ ...letter, value: '' })).toMatch(/\nvalue \(0 bytes\)\n$/)
  expect(deadLetterText(letter)).toMatch(/\nno value\n$/)
})
