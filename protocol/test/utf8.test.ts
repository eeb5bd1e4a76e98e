import { expect, test } from 'vitest'
import { utf8ByteLength, writeUtf8 } from '../src/bytes/utf8.ts'

test.each(['hello ', 'Привет, мир! ', 'aéÿ', '😀\ud800x'])(
  'repetitions of %j fill a buffer of exactly their size',
  (phrase) => {
    for (let count = 1; count <= 200; count += 1) {
      const text = phrase.repeat(count)
      const bytes = new Uint8Array(3 + utf8ByteLength(text))
      expect(writeUtf8(bytes, 3, text)).toBe(bytes.length)
      expect(Buffer.from(text).equals(bytes.subarray(3))).toBe(true)
    }
  },
)
