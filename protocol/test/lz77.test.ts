// The snappy and LZ4 decoders. For a longer run of the properties, use:
//   FUZZ_RUNS=200000 PROPERTY_SEED=7 npx vitest run protocol/test/lz77

import { compressionsAlgorithms } from '@platformatic/kafka'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { decodeLz77, decodeLz77InSteps, type Lz77Format } from '../src/compression/lz77/decode.ts'

const numRuns = Number(process.env['FUZZ_RUNS'] ?? 200)
const xerial = '82534e4150505900 00000001 00000001'
const hex = (text: string): Uint8Array => Buffer.from(text.replaceAll(' ', ''), 'hex')
const compressed = (bytes: Uint8Array, format: Lz77Format): Uint8Array =>
  new Uint8Array(compressionsAlgorithms[format].compressSync(Buffer.from(bytes)))
const decoded = (format: Lz77Format, text: string): string =>
  Buffer.from(decodeLz77(hex(text), format, 100_000)).toString()

/** Repeats short pieces, so that an encoder finds matches of many lengths and distances. */
const repetitive = fc
  .array(fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 80, size: 'max' }), fc.nat(400)), {
    minLength: 1,
  })
  .map((runs) => runs.map(([piece, length]) => Buffer.alloc(length + 1, piece)))
  .map((runs) => Buffer.concat([...runs, ...runs.slice(0, 2)]))

describe.each(['snappy', 'lz4'] as const)('%s', (format) => {
  test('decodes what another encoder writes, up to exactly the limit', () => {
    const property = fc.property(repetitive, (plain) => {
      const input = compressed(plain, format)
      expect(plain.equals(decodeLz77(input, format, plain.length))).toBe(true)
      expect(() => decodeLz77(input, format, plain.length - 1)).toThrow('the result has more than')
    })
    fc.assert(property, { numRuns })
  })

  test('either reports damaged input as an error, or decodes it within the limit', () => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 })
    const property = fc.property(
      repetitive,
      changes,
      fc.option(fc.nat(), { freq: 2 }),
      (plain, bytes, end) => {
        const input = compressed(plain, format)
        for (const [at, byte] of bytes) input[at % input.length] = byte
        const cut = input.subarray(0, end === null ? undefined : end % input.length)
        let length = 0
        try {
          length = decodeLz77(cut, format, 8000).length
        } catch (error) {
          expect(String(error)).toMatch(/^RangeError: (the|a) /)
        }
        expect(length).toBeLessThanOrEqual(8000)
      },
    )
    fc.assert(property, { numRuns })
  })

  test('pauses while it decodes a large result', () => {
    const input = compressed(new Uint8Array(9_000_000), format)
    expect([...decodeLz77InSteps(input, format, 9_000_000)].length).toBeGreaterThanOrEqual(6)
  })
})

test.each<[Lz77Format, string, string, string]>([
  ['snappy', 'a distance of 32 bits', '05 04 6162 0b 02000000', 'ababa'],
  ['snappy', 'a length of 32 bits', '01 fc 00000000 61', 'a'],
  ['snappy', 'two streams', `${xerial} 00000003 010061 ${xerial} 00000003 010062`, 'ab'],
  [
    'lz4',
    'linked blocks',
    '04224d18 404000 02000080 6162 05000000 000200 1063 00000000',
    'abababc',
  ],
  [
    'lz4',
    'size and checksums',
    '04224d18 7c40 0100000000000000 00 02000000 1061 11111111 00000000 22222222',
    'a',
  ],
  ['lz4', 'two frames', '04224d18 604000 01000080 61 00000000'.repeat(2), 'aa'],
  [
    'lz4',
    'skippable frames',
    '502a4d18 02000000 ffff 04224d18 604000 01000080 61 00000000 5f2a4d18 00000000',
    'a',
  ],
  ['lz4', 'an empty stored block', '04224d18 604000 00000080 01000080 61 00000000', 'a'],
  [
    'lz4',
    'a legacy frame',
    '02214c18 02000000 1061 02000000 1062 04224d18 604000 01000080 63 00000000',
    'abc',
  ],
])('%s may have %s', (format, _what, input, plain) => {
  expect(decoded(format, input)).toBe(plain)
})

test.each<[Lz77Format, string, string]>([
  ['snappy', 'shorter than it says', 'ffffffff0f 0061'],
  ['snappy', 'longer than it says', '01 04 6162'],
  ['snappy', 'more than five bytes', 'ffffffffff00'],
  ['snappy', 'invalid distance 0', '05 0061 0100'],
  ['snappy', 'invalid distance 1', `${xerial} 00000003 010061 00000003 040101`],
  ['snappy', 'ends early', `${xerial} ffffffff 00`],
  ['lz4', 'invalid distance 2', '04224d18 604000 02000080 6162 05000000 000200 1063 00000000'],
  ['lz4', 'longer than it says', `04224d18 604000 32010000 1f610100 ${'ff'.repeat(300)}0000`],
  ['lz4', 'not a frame', '04224d18 604000 00000000 02000000 1061'],
  ['lz4', 'needs a dictionary', '04224d18 614000'],
  ['lz4', 'ends early', '04224d18 604000 01000080 61'],
])('%s is refused with "%s"', (format, reason, input) => {
  expect(() => decoded(format, input)).toThrow(reason)
})
