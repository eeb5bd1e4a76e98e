import { textOf, withoutMark } from '@quorate/node/text/encoding'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { lines } from '../src/records/lines.ts'

const plain = (text: string) => Buffer.from(text)
const little = (text: string) => Buffer.from(text, 'utf16le')
const big = (text: string) => little(text).swap16()
const marked = (encode: (text: string) => Buffer) => (text: string) => encode(`\ufeff${text}`)

const texts = [
  '{"id":"größe"}\n{"id":"王小明"}\n',
  'hi',
  'h',
  '\n\nend',
  'Grüße 🎉\r\n',
  '王小明\n',
]

async function* pieces(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let start = 0; start < bytes.byteLength; start += size) {
    yield bytes.subarray(start, start + size)
  }
}

async function streamed(bytes: Uint8Array, size = 3): Promise<string> {
  const found: Uint8Array[] = []
  for await (const piece of withoutMark(pieces(bytes, size))) found.push(piece)
  return Buffer.concat(found).toString('latin1')
}

describe('a file that people have saved', () => {
  test.each([
    ['UTF-8', plain],
    ['UTF-8 with a mark', marked(plain)],
    ['UTF-16 with a mark', marked(little)],
    ['UTF-16 with a mark, high bytes first', marked(big)],
  ])('in %s is read as its text, wherever it is cut', async (_name, encode) => {
    for (const text of texts) {
      expect(textOf(encode(text), 'x')).toBe(text)
      for (const size of [1, 2, 3, 100]) {
        expect(await streamed(encode(text), size)).toBe(plain(text).toString('latin1'))
      }
    }
  })

  test('in UTF-16 without a mark is read where it must be text, else refused by name', async () => {
    for (const text of texts.filter((each) => each.length > 1)) {
      expect(textOf(little(text), 'x')).toBe(text)
      expect(textOf(big(text), 'x')).toBe(text)
      // A first line without a zero byte is given on at once: somebody may be typing.
      const sizes = little(text.split('\n')[0]!).includes(0) ? [1, 100] : [100]
      for (const size of sizes) {
        await expect(streamed(little(text), size)).rejects.toThrow('the input is UTF-16LE without')
        await expect(streamed(big(text), size)).rejects.toThrow('iconv -f UTF-16BE -t UTF-8')
      }
    }
  })

  test('that is no text is refused where it must be text', () => {
    const latin = Buffer.from('Müller', 'latin1')
    expect(() => textOf(latin, '--plan x')).toThrow('--plan x is not UTF-8 or UTF-16 text')
    const wide = Buffer.from([0xff, 0xfe, 0, 0, 0x41, 0, 0, 0])
    expect(() => textOf(wide, 'x')).toThrow('is not UTF-8 or UTF-16 text')
  })
})

describe('a stream of any bytes', () => {
  test.each([
    ['names with a zero behind each', 'abc\0def\0ghi\0\n'],
    ['a zero in a line', 'a\0b\nc\n'],
    ['zeros alone', '\0\0\0\0'],
    ['numbers of two bytes', '\x01\0\x02\0\x0a\0\x03\0'],
    ['nothing', ''],
  ])('stays as it is: %s', async (_name, text) => {
    expect(await streamed(Buffer.from(text, 'latin1'))).toBe(text)
  })

  test('stays as it is, whatever it holds, unless it begins with a mark', async () => {
    await fc.assert(
      fc.asyncProperty(fc.uint8Array({ maxLength: 60 }), async (bytes) => {
        // High bytes of text and of marks do not begin like this one.
        const all = Buffer.concat([Buffer.from([0x80, 0x80]), bytes])
        expect(await streamed(all)).toBe(all.toString('latin1'))
      }),
      { numRuns: 300 },
    )
  })

  test('begins before more of it has come than its first line', async () => {
    async function* typed(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('on')
      yield Buffer.from('e\n')
      await new Promise(() => {})
    }
    const cut = lines(withoutMark(typed()), 100)
    expect(Buffer.from((await cut.next()).value!).toString()).toBe('one')
  })

  test('that leaves UTF-16 ends with an error that says so', async () => {
    const bytes = Buffer.concat([marked(little)('one\n'), Buffer.from([0x00, 0xd8, 0x41, 0x00])])
    await expect(streamed(bytes)).rejects.toThrow('begins as UTF-16LE, but contains bytes')
  })
})
