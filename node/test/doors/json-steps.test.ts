import fc from 'fast-check'
import { expect, test } from 'vitest'
import { JsonSyntaxError, namesOf, parseJson, type Verbatim } from '../../src/api/json-steps.ts'
import { finished } from '../../src/scheduling/steps.ts'

const parsed = (text: string, verbatim?: Verbatim): unknown => finished(parseJson(text, verbatim))
const values = fc.jsonValue({ maxDepth: 4 })

test('the parser returns what JSON.parse returns', () => {
  fc.assert(
    fc.property(values, fc.nat(2), (value, indent) => {
      const text = JSON.stringify(value, undefined, indent)
      expect(parsed(text)).toEqual(JSON.parse(text))
    }),
  )
  const odd = '{"__proto__":{"a":1},"b":1,"b":2,"__proto__":{"a":2}}'
  expect(JSON.stringify(parsed(odd))).toBe(JSON.stringify(JSON.parse(odd)))
})

test('the parser refuses exactly the texts that JSON.parse refuses', () => {
  const characters = fc.constantFrom('', ...'[]{}:,"\\ \n\u0000\u00a0-+.e01n')
  fc.assert(
    fc.property(values, fc.nat(), fc.nat(1), characters, (value, place, removed, inserted) => {
      const valid = JSON.stringify(value)
      const at = place % (valid.length + 1)
      const text = valid.slice(0, at) + inserted + valid.slice(at + removed)
      let expected: unknown
      try {
        expected = JSON.parse(text)
      } catch {
        expect(() => parsed(text)).toThrow(JsonSyntaxError)
        return
      }
      expect(parsed(text)).toEqual(expected)
    }),
    { numRuns: 500 },
  )
})

test('a verbatim member keeps its text, without the whitespace between tokens', () => {
  const verbatim = { name: 'raw', depth: 1 }
  fc.assert(
    fc.property(values, (raw) => {
      const text = JSON.stringify({ raw, inner: { raw: 1 } }, undefined, 2)
      expect(parsed(text, verbatim)).toEqual({ raw: JSON.stringify(raw), inner: { raw: 1 } })
    }),
  )
  const ids = Array(1000).fill('9007199254740993')
  expect(parsed(`{"raw": [ ${ids.join(' , ')} ] }`, verbatim)).toEqual({ raw: `[${ids}]` })
})

test('deep nesting is checked in many steps, and only its outer levels are built', () => {
  const text = '['.repeat(50_000) + ']'.repeat(50_000)
  expect([...parseJson(text)].length).toBeGreaterThan(20)
  expect(JSON.stringify(parsed(text))).toBe(`${'['.repeat(32)}null${']'.repeat(32)}`)
  expect(() => parsed(text.slice(0, -1))).toThrow(JsonSyntaxError)
})

test('a wide object keeps all of its members, although it enumerates only the first', () => {
  const names = Array.from({ length: 5000 }, (_unused, at) => `k${at}`)
  const object = parsed(`{${names.map((name) => `"${name}":1`)}}`) as Record<string, number>
  expect(Object.keys(object)).toHaveLength(4096)
  expect(namesOf(object)).toEqual(names)
  expect(object['k4999']).toBe(1)
})
