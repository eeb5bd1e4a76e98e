import { decodeHeaders, storedForm } from '@quorate/protocol/private'
import { describe, expect, test } from 'vitest'
import { UsageError } from '../src/common/errors.ts'
import { jsonLine, keyedLine } from '../src/records/consume.ts'
import { type LineOptions, lineReader, separatorBytes } from '../src/records/record-line.ts'

const bytes = (text: string) => new Uint8Array(Buffer.from(text))
const text = (found: string | Uint8Array | null | undefined) =>
  found === undefined || found === null ? found : Buffer.from(found).toString()
const read = (line: string | Uint8Array, options: LineOptions) =>
  lineReader(options)(typeof line === 'string' ? bytes(line) : line, 'line 1')
const keyOf = (line: string | Uint8Array, keyField: string) =>
  text(read(line, { keyField })?.options.key)

describe('the key out of a JSON line', () => {
  test.each([
    ['{"id":"a"}', 'id', 'a'],
    ['{"id":17}', 'id', '17'],
    ['{"id":1871234567890123401}', 'id', '1871234567890123401'],
    ['{"id":-1871234567890123402}', 'id', '-1871234567890123402'],
    ['{"id":0.12345678901234567890}', 'id', '0.12345678901234567890'],
    ['{"id":12345678901234567890e2}', 'id', '12345678901234567890e2'],
    ['{"id":1e999}', 'id', '1e999'],
    ['{"id":{"of":1871234567890123401}}', 'id', '{"of":1871234567890123401}'],
    // What is not rounded is written as ever.
    ['{"id":1.50}', 'id', '1.5'],
    ['{"id":1e3}', 'id', '1000'],
    ['{"id":-0.0}', 'id', '0'],
    ['{"id":1500000000000000000000000}', 'id', '1.5e+24'],
    ['{"id":true}', 'id', 'true'],
    ['{"id":{"a": 1}}', 'id', '{"a":1}'],
    ['{"id":""}', 'id', ''],
    ['{"":"nameless"}', '', 'nameless'],
    ['{"id":1,"id":2}', 'id', '2'],
    ['{"constructor":"own"}', 'constructor', 'own'],
    ['{"__proto__":"own"}', '__proto__', 'own'],
    ['{"user":{"id":7}}', 'user.id', '7'],
    ['{"user.id":"first","user":{"id":"second"}}', 'user.id', 'first'],
    ['{"a.b":{"c":"deep"}}', 'a.b.c', 'deep'],
    ['{"items":[{"id":"x"}]}', 'items.0.id', 'x'],
    ['["x","y"]', '1', 'y'],
    ['{"größe":"ü"}', 'größe', 'ü'],
    ['{"id":"a"}\r', 'id', 'a'],
  ])('of %s by %s is %s', (line, field, key) => {
    expect(keyOf(line, field)).toBe(key)
  })

  test.each([
    ['{"a":1}', 'constructor', 'line 1 has no field constructor'],
    ['{"a":1}', '__proto__', 'line 1 has no field __proto__'],
    ['{"a":null}', 'a', 'line 1: a is null, which cannot be a key'],
    ['{"a":"x"}', 'a.length', 'line 1 has no field a.length'],
    ['[1,2]', 'length', 'line 1 has no field length'],
    ['"text"', 'length', 'line 1 has no field length'],
    ['{"a":1', 'a', 'line 1 is not JSON'],
    ['{"a":"\0"}', 'a', 'line 1 is not JSON'],
  ])('is not found in %j by %s: %s', (line, field, words) => {
    expect(() => keyOf(line, field)).toThrow(words)
  })

  test('of names that differ only in another encoding are never one: the line is refused', () => {
    for (const name of ['Müller', 'Möller']) {
      const line = new Uint8Array(Buffer.from(`{"name":"${name}"}`, 'latin1'))
      expect(() => keyOf(line, 'name')).toThrow('line 1 is not UTF-8')
    }
    for (const name of ['\\ud83d', '\\ud83e']) {
      expect(() => keyOf(`{"name":"${name}"}`, 'name')).toThrow(
        'name contains an unpaired surrogate',
      )
    }
  })
})

describe('a line', () => {
  test('is its own bytes as value, with the key and the headers of every record', () => {
    const options = { key: 'k', header: ['trace=a=b', 'empty='] }
    const record = read(Uint8Array.of(0, 255, 13), options)
    expect([...record!.value!]).toEqual([0, 255, 13])
    expect(record!.options).toEqual({ key: 'k', headers: { trace: 'a=b', empty: '' } })
    expect(read('x', {})!.options).toEqual({})
  })

  test('may have its key before the value, as consume prints it', () => {
    const separator = separatorBytes('\\t')
    const options = { keySeparator: '\\t' }
    for (const [key, value] of [
      ['k', 'a\tb'],
      [null, 'no key'],
      ['k', ''],
    ] as const) {
      const record = { keyBytes: key === null ? null : bytes(key), value: bytes(value) }
      const found = read(keyedLine(record, separator).subarray(0, -1), options)!
      expect(text(found.options.key)).toBe(key ?? undefined)
      expect(text(found.value)).toBe(value)
    }
    expect(() => read('no tab', options)).toThrow('line 1 does not contain the key separator "\\t"')
  })

  test('that is empty is a record alone, and none where it would have to hold more', () => {
    expect(read('', {})).toBeDefined()
    for (const options of [{ keyField: 'id' }, { input: 'jsonl' }, { keySeparator: ':' }]) {
      for (const line of ['', '\r']) expect(read(line, options)).toBeUndefined()
    }
  })

  test('of consume -o jsonl becomes the record it was printed from', () => {
    const value = Uint8Array.of(0xc3, 0x28)
    const record = {
      ...{ partition: 1, offset: 7, timestamp: new Date(1_700_000_000_000), key: 'k' },
      keyBytes: bytes('k'),
      headers: { trace: 'a', raw: '?' },
      rawHeaders: [
        { key: 'trace', value: bytes('a') },
        { key: 'raw', value },
      ],
      value,
    }
    const found = read(jsonLine('orders', record).subarray(0, -1), { input: 'jsonl' })!
    expect([...found.value!]).toEqual([...value])
    const { key, headers, timestamp } = found.options
    expect(text(key)).toBe('k')
    expect(timestamp).toEqual(record.timestamp)
    expect(Object.keys(headers!)).toEqual(['trace', 'raw'])
    expect([...(headers!['raw'] as Uint8Array)]).toEqual([...value])
    const late = { ...record, keyBytes: null, timestamp: new Date(Number.NaN) }
    const none = read(jsonLine('orders', late), { input: 'jsonl' })!
    expect(Object.keys(none.options)).toEqual(['headers'])
  })

  test('with a headerList still takes changes from headers and --header, and loses its expiry', () => {
    const pairs = ['a=1', 'removed=1', 'a=2', 'edited=1', 'edited=2', 'q-expires-at=5', 'flag=1']
    const line = JSON.stringify({
      ...{ offset: 0, value: 'v' },
      headers: { a: '2', edited: '3', 'q-expires-at': '5', flag: '1' },
      headerList: pairs.map((pair) => ({ key: pair.split('=')[0], value: pair.split('=')[1] })),
    })
    const { options } = read(line, { input: 'jsonl', header: ['flag=2'] })!
    const [encoded] = Reflect.get(options, storedForm).headers
    expect(decodeHeaders(encoded).map(({ key, value }) => `${key}=${text(value!)}`)).toEqual([
      'a=1',
      'a=2',
      'edited=3',
      'flag=2',
    ])
  })

  test('of JSON may have fields of its own', () => {
    const found = read('{"value":"a","id":7,"type":"x"}', { input: 'jsonl' })
    expect(found).toEqual({ value: Buffer.from('a'), options: {} })
  })

  test.each([
    ['[1]', 'expected an object'],
    ['{"key":"a"}', 'neither value nor valueBase64'],
    ['{"value":"a","key":"\\ud83d"}', 'key contains an unpaired surrogate'],
    ['{"value":"a","headers":{"h":"\\ud83d"}}', 'header h contains an unpaired surrogate'],
    ['{"value":"a","kye":"b"}', 'unknown field kye; did you mean key?'],
    ['{"Value":"a"}', 'unknown field Value; did you mean value?'],
    ['{"value":"a","header":{"h":"1"}}', 'unknown field header; did you mean headers?'],
    ['{"value":{"a":1}}', 'value must be a string, but is an object'],
    ['{"value":null}', 'a tombstone needs a key'],
    ['{"value":"a","headers":12345678901234567890}', 'headers must be an object'],
    ['{"value":"a","key":7}', 'key must be a string, but is 7'],
    ['{"value":"a","valueBase64":"YQ=="}', 'it has both value and valueBase64'],
    ['{"value":"a","keyBase64":7}', 'keyBase64 must be base64, but is 7'],
    ['{"valueBase64":"%%"}', 'valueBase64 must be base64, but is the string "%%"'],
    // Cut off: a letter alone is no byte, and bits would be left over.
    ['{"valueBase64":"A"}', 'valueBase64 must be base64, but is the string "A"'],
    ['{"valueBase64":"YWF"}', 'valueBase64 must be base64, but is the string "YWF"'],
    ['{"valueBase64":"YQ="}', 'valueBase64 must be base64, but is the string "YQ="'],
    ['{"value":"a","headersBase64":{"h":"A"}}', 'header h must be base64, but is the string "A"'],
    ['{"value":"a","headers":{"h":1}}', 'header h must be a string, but is 1'],
    ['{"value":"a","headers":"abc"}', 'such as {"trace":"a"}, but is the string "abc"'],
    ['{"value":"a","headers":["abc"]}', 'such as {"trace":"a"}, but is an array'],
    ['{"value":"a","headersBase64":7}', 'headersBase64 must be an object such as'],
    ['{"value":"a","timestamp":"soon"}', 'timestamp must be a time such as 2026-12-18T09:00:00Z'],
    ['{"value":"a","timestamp":"5"}', 'or whole milliseconds since 1970, but is the string "5"'],
    ['{"value":"a","timestamp":"2026-02-30"}', 'the string "2026-02-30"'],
    ['{"value":"a","timestamp":1765000000.25}', 'but is 1765000000.25'],
    ['{"value":"a","timestamp":1e16}', 'but is 10000000000000000'],
    ['{"value":"a","headerList":{}}', 'headerList must be an array'],
    ['{"value":"a","headerList":[{"value":"a"}]}', 'headerList[0]: expected an object such as'],
    [
      '{"value":"a","headersEncoded":"AA=="}',
      'headersEncoded is not as consume -o jsonl prints it',
    ],
    ['{"value":"a","timestamp":true}', 'but is true'],
  ])('of JSON that is no record is refused: %s', (line, words) => {
    expect(() => read(line, { input: 'jsonl' })).toThrow(words)
    expect(() => read(line, { input: 'jsonl' })).toThrow('line 1: ')
  })

  test.each<[line: string, read: { valueBase64?: string; timestamp?: string }]>([
    ['{"valueBase64":"-_8="}', { valueBase64: '+/8=' }],
    ['{"valueBase64":"-_8"}', { valueBase64: '+/8=' }],
    ['{"valueBase64":"","value":null,"key":null,"headers":null}', { valueBase64: '' }],
    ['{"value":"","timestamp":1765000000250}', { timestamp: '2025-12-06T05:46:40.250Z' }],
    [
      '{"value":"","timestamp":"+010000-01-01T00:00:00.000Z"}',
      { timestamp: '+010000-01-01T00:00:00.000Z' },
    ],
  ])('of JSON is read whole: %s', (line, { valueBase64 = '', timestamp }) => {
    const found = read(line, { input: 'jsonl' })!
    expect(Buffer.from(found.value!).toString('base64')).toBe(valueBase64)
    const expected = timestamp === undefined ? {} : { timestamp: new Date(timestamp) }
    expect(found.options).toEqual(expected)
  })
})

describe('options that do not go together are a usage error:', () => {
  test.each<[LineOptions, string]>([
    [
      { key: 'a', keyField: 'b' },
      '--key and --key-field cannot be combined, because each of them sets the key',
    ],
    [{ keySeparator: ':', input: 'jsonl' }, '--key-separator and --input jsonl cannot be combined'],
    [{ input: 'json' }, '--input must be raw or jsonl, not json'],
    [{ header: ['trace:a'] }, '--header must be NAME=VALUE, not trace:a'],
    [{ header: ['=a'] }, '--header must be NAME=VALUE'],
    [{ keySeparator: '' }, '--key-separator must be one or more characters'],
  ])('%j', (options, words) => {
    expect(() => lineReader(options)).toThrow(UsageError)
    expect(() => lineReader(options)).toThrow(words)
  })
})

test('a line that was read from a topic passes on no expiry or origin, but one written by hand does', () => {
  const headers = { trace: 'a', 'q-expires-at': '5', 'q-origin': 'jobs/0/1' }
  const headersOf = (fields: object, header: string[] = []) =>
    read(JSON.stringify({ value: 'v', headers, ...fields }), { input: 'jsonl', header })?.options
      .headers
  expect(headersOf({ offset: 0 })).toEqual({ trace: 'a' })
  expect(headersOf({ offset: 0 }, ['q-expires-at=7'])).toEqual({ trace: 'a', 'q-expires-at': '7' })
  expect(headersOf({})).toEqual(headers)
})
