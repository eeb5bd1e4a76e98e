import { describe, expect, test } from 'vitest'
import { QuorateError } from '../src/errors/error.ts'
import {
  anyOf,
  anything,
  argument,
  between,
  closed,
  count,
  dictionary,
  flag,
  inline,
  integer,
  type JsonSchema,
  list,
  matching,
  number,
  oneOf,
  optional,
  orNull,
  refined,
  request,
  satisfying,
  strict,
  tagged,
  text,
  tuple,
  verbatim,
  withDefault,
} from '../src/schema/schema.ts'
import { Mismatch, matches, readJson, validated } from '../src/schema/schema-check.ts'

function read(schema: JsonSchema, value: unknown): unknown {
  return validated<unknown>(schema, value, 'body')
}

function refusal(schema: JsonSchema, value: unknown): QuorateError {
  try {
    read(schema, value)
  } catch (error) {
    if (error instanceof QuorateError) return error
    throw error
  }
  throw new Error('the value was accepted')
}

describe('each keyword', () => {
  test.each<[rule: string, schema: JsonSchema, valid: unknown[], invalid: unknown[]]>([
    ['a string', text, ['', 'a'], [1, null, undefined, ['a']]],
    ['present', anything, [null, 0, { a: [1] }], [undefined]],
    ['a whole number from 1 to 2', between(1, 2), [1, 2], [0, 1.5, 3]],
    ['a string or null', orNull(text), ['', null], [undefined, 0]],
    ['a list of 2 items', tuple(text, count), [['a', 1]], [['a'], ['a', 1, 1], {}]],
    ['a list of at most 2 items', list(count, 2), [[], [1, 2]], [[1, 2, 3]]],
    ['trimmed', satisfying(text, (each) => each.trim() === each, 'trimmed'), ['a'], [' a', 1]],
    ['true or false', flag, [true, false], ['true', 0, null]],
    ['a number', number, [-0.5, 2 ** 60], ['1', Number.NaN, Number.POSITIVE_INFINITY]],
    ['a whole number', integer, [-1, 2 ** 53 - 1], [0.5, 2 ** 53, '1']],
    ['a whole number of at least 0', count, [0], [-1]],
    ['a number from 1 to 2', refined(number, { minimum: 1, maximum: 2 }), [1, 2], [0.9, 2.1]],
    [
      'a string of 1 to 2 characters',
      refined(text, { minLength: 1, maxLength: 2 }),
      ['a', 'ab'],
      ['', 'abc'],
    ],
    ['digits', matching(/^\d+$/, 'digits'), ['12'], ['', '1a', '1\n', 12]],
    ['"a", 1 or null', oneOf('a', 1, null), ['a', 1, null], ['1', 'b', undefined]],
    ['a string or true or false', anyOf(text, flag), ['a', true], [1]],
    ['a list', list(text), [[], ['a']], ['a', { length: 0 }]],
    ['a list of at least 1 item', refined(list(count), { minItems: 1 }), [[1]], [[]]],
    ['a list of at most 2 items', refined(list(count), { maxItems: 2 }), [[1, 2]], [[1, 2, 3]]],
    ['an object', dictionary(text), [{}, { a: 'b' }], [[], null, 'a']],
    ['an object with a and b', inline({ a: count, b: count }), [{ a: 1, b: 2 }], [[], null]],
  ])('accepts only %s', (rule, schema, valid, invalid) => {
    for (const value of valid) {
      expect(read(schema, value)).toEqual(value)
      expect(matches<unknown>(schema, value)).toBe(true)
    }
    for (const value of invalid) {
      expect(refusal(schema, value).detail).toBe(`body must be ${rule}`)
      expect(matches<unknown>(schema, value)).toBe(false)
    }
  })

  test('only an optional field may be absent, and only a nullable one may be null', () => {
    const schema = inline({
      a: count,
      b: optional(flag),
      c: optional(refined(flag, { nullable: true })),
    })
    expect(read(schema, { a: 1, c: null })).toStrictEqual({ a: 1 })
    expect(refusal(schema, {}).detail).toBe('a must be a whole number of at least 0')
    expect(refusal(schema, { a: 1, b: null }).detail).toBe('b must be true or false')
    expect(refusal(schema, { a: 1, c: 'true' }).detail).toBe('c must be true or false')
  })

  test('unknown fields are dropped at every depth, unless the object is closed', () => {
    const item = inline({ a: count })
    const given = { items: [{ a: 1, b: 2 }], c: 3 }
    expect(read(inline({ items: list(item) }), given)).toStrictEqual({ items: [{ a: 1 }] })
    expect(refusal(inline({ items: list(closed(item)) }), given).detail).toBe(
      'items.0 has no field "b"',
    )
  })

  test('ignoreInvalid drops an invalid field or item and keeps the rest', () => {
    const lenient = refined(count, { ignoreInvalid: true })
    const schema = inline({ a: optional(lenient), b: list(lenient) })
    expect(read(schema, { a: 'x', b: [1, 'x', 2] })).toStrictEqual({ b: [1, 2] })
  })
})

describe('an error', () => {
  const schema = inline({ a: optional(count), b: argument(dictionary(list(count))) })

  test('is QUORATE_INVALID_REQUEST and names the first invalid field', () => {
    expect(refusal(schema, { b: 1, a: -1 })).toMatchObject({
      code: 'QUORATE_INVALID_REQUEST',
      detail: 'a must be a whole number of at least 0',
    })
  })

  test('is QUORATE_INVALID_ARGUMENT at or below an argument, and gives the whole path', () => {
    expect(refusal(schema, { b: 1 }).code).toBe('QUORATE_INVALID_ARGUMENT')
    expect(refusal(schema, { b: { c: [0, -1] } })).toMatchObject({
      code: 'QUORATE_INVALID_ARGUMENT',
      detail: 'b.c.1 must be a whole number of at least 0',
    })
  })
})

describe('the spelling check of a request', () => {
  const fields = {
    dryRun: optional(flag),
    topicId: optional(count),
    from: optional(anyOf(oneOf('latest'), inline({ timeMs: count }))),
    recent: optional(refined(flag, { checkSpelling: false })),
  }
  const schema = request<object>(fields, 'Example')

  test('refuses a name that resembles a known one, also in a nested object', () => {
    expect(refusal(schema, { dryrun: true })).toMatchObject({
      code: 'QUORATE_INVALID_REQUEST',
      detail: 'body has no field "dryrun", but "dryRun"',
    })
    expect(refusal(schema, { from: { time: 1 } }).detail).toBe(
      'from has no field "time", but "timeMs"',
    )
  })

  test.each([
    ['a name that resembles no field', { color: 'red' }],
    ['`topic`, which the subject already gives', { topic: 'orders' }],
    ['a name that resembles an exempt field', { Recent: true }],
  ])('ignores %s', (_, body) => {
    expect(read(schema, body)).toStrictEqual({})
  })

  test('ignores a similar name if the right one is given too', () => {
    expect(read(schema, { dryrun: false, dryRun: true })).toStrictEqual({ dryRun: true })
  })

  test('does not apply to other objects', () => {
    expect(read(inline(fields), { dryrun: true })).toStrictEqual({})
  })
})

describe('a field named __proto__', () => {
  const given: unknown = JSON.parse('{"__proto__":{"a":1}}')
  const item = inline({ a: optional(count) })

  test('stays an ordinary entry of a dictionary', () => {
    const result = read(dictionary(item), given) as object
    expect(Object.entries(result)).toEqual([['__proto__', { a: 1 }]])
    expect(Object.getPrototypeOf(result)).toBe(Object.prototype)
  })

  test('is an unknown field of an object, and supplies no other field', () => {
    expect(read(item, given)).not.toHaveProperty('a')
    expect(refusal(closed(item), given).detail).toBe('body has no field "__proto__"')
  })
})

describe('deep and large input', () => {
  test('is read no deeper than the schema goes', () => {
    let deep = {}
    for (let depth = 0; depth < 100_000; depth++) deep = { from: deep }
    const schema = request<object>({ from: optional(inline({})) }, 'Example')
    expect(read(schema, { from: deep, other: deep })).toStrictEqual({ from: {} })
  })

  test('is refused by its length before any item is read', () => {
    const schema = refined(list(count), { maxItems: 10 })
    expect(refusal(schema, Array(100_000).fill('x')).detail).toBe(
      'body must be a list of at most 10 items',
    )
  })

  test('has only its first 100 names checked for spelling', () => {
    const schema = request<object>({ dryRun: optional(flag) }, 'Example')
    const afterOthers = (others: number): object => ({
      ...Object.fromEntries(Array.from({ length: others }, (_, index) => [`other${index}`, 0])),
      dryrun: true,
    })
    expect(refusal(schema, afterOthers(99)).detail).toContain('"dryrun"')
    expect(read(schema, afterOthers(100))).toStrictEqual({})
  })

  test('has a long field name cut to 100 characters in the error', () => {
    const given = { ['x'.repeat(100_000)]: 1 }
    expect(refusal(dictionary(text), given).detail).toBe(`${'x'.repeat(100)} must be a string`)
    expect(refusal(closed(inline({})), given).detail).toBe(`body has no field "${'x'.repeat(100)}"`)
  })
})

test('a tagged union names the invalid field of the option that the tag selects', () => {
  const step = tagged('kind', [
    strict({ kind: oneOf('stop', 'start') }),
    inline({ kind: oneOf('move'), to: tuple(text, count) }),
  ])
  expect(read(step, { kind: 'start' })).toEqual({ kind: 'start' })
  expect(refusal(step, { kind: 'move', to: ['a', 'b'] }).message).toContain('to.1 must be a whole')
  expect(refusal(step, { kind: 'stop', to: 1 }).message).toContain('body has no field "to"')
  expect(refusal(step, {}).message).toContain('kind must be "stop", "start" or "move"')
  expect(refusal(step, null).message).toContain('body must be an object with kind')
})

test('a default replaces an absent field, and the fields come in the order of the schema', () => {
  const pair = inline({ a: withDefault(count, 7), b: withDefault(flag, false) })
  expect(JSON.stringify(read(pair, { b: true }))).toBe('{"a":7,"b":true}')
  expect(read(pair, { a: 0 })).toEqual({ a: 0, b: false })
  expect(matches(pair, { a: null })).toBe(false)
})

test('a verbatim value is checked, and keeps its unknown fields and their order', () => {
  const row = inline({ kept: verbatim(inline({ a: count })) })
  expect(JSON.stringify(read(row, { kept: { b: 1, a: 2 }, c: 3 }))).toBe('{"kept":{"b":1,"a":2}}')
  expect(matches(row, { kept: { b: 1 } })).toBe(false)
})

test('readJson returns the value or the problem, and does not quote invalid text', () => {
  const file = inline({ ids: list(text) })
  expect(readJson(file, '{"ids":["a"],"more":1}')).toEqual({ ids: ['a'] })
  expect(readJson(file, '{"ids":[1]}')).toMatchObject({
    path: ['ids', 0],
    problem: 'must be a string',
  })
  expect(readJson(file, 'secret')).toStrictEqual(new Mismatch('is not valid JSON'))
})
