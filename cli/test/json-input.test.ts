// JSON that people give to commands in another layout, with wrong types, or nested very deeply.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { planOfSeed } from '@quorate/laboratory/self-test/draw/plan-of-seed'
import { parseEvent, parseHeader } from '@quorate/laboratory/self-test/history/line'
import { readSlices } from '@quorate/laboratory/self-test/runs/slice'
import { parsePlan } from '@quorate/laboratory/simulator/plan/plan'
import { parseFaultPlan } from '@quorate/laboratory/testing/fault'
import { newPlan, parsePlan as parseClusterPlan } from '@quorate/node/storage/folder/plan'
import fc from 'fast-check'
import { afterAll, describe, expect, test } from 'vitest'
import { describeFailure } from '../src/failure.ts'
import { jsonField } from '../src/records/json-line.ts'
import { LineNotes, lines } from '../src/records/lines.ts'
import { lineReader } from '../src/records/record-line.ts'

const nested = (depth: number) => `${'['.repeat(depth)}${']'.repeat(depth)}`
const keyOf = (line: string) => jsonField(Buffer.from(line), 'id', 'line 1')
const recordOf = (line: string) => lineReader({ input: 'jsonl' })(Buffer.from(line), 'line 1')

function notesOn(line: string): string[] {
  const said: string[] = []
  new LineNotes((note) => said.push(note)).inspect(Buffer.from(line), 1)
  return said
}

describe('JSON that is not one object per line', () => {
  test.each([
    ['[{"id":1},{"id":2}]', "jq -c '.[]' FILE"],
    ['[', "jq -c '.[]' FILE"],
    [' [ {"id":1},', "jq -c '.[]' FILE"],
    ['[1, 2]', "jq -c '.[]' FILE"],
    ['{', 'jq -c . FILE'],
  ])('such as %s gets the command that converts it, with every kind of input', (line, command) => {
    expect(() => keyOf(line)).toThrow(command)
    expect(() => recordOf(line)).toThrow(command)
    expect(notesOn(line)).toEqual([expect.stringContaining(command)])
  })

  test('gets that command also when the line is too long', async () => {
    const input = Readable.from([Buffer.from('[{"id":1},'), Buffer.from('{"id":2}]')])
    await expect(lines(input, 12).next()).rejects.toThrow("jq -c '.[]' FILE")
  })

  test.each(['[INFO] started', '[2026-12-18] started', '{"id":1}'])('is not seen in %s', (line) => {
    expect(notesOn(line)).toEqual([])
  })
})

test('a line that is not JSON cannot steer the terminal through the error', () => {
  const printed = (line: string) => {
    try {
      return keyOf(line)
    } catch (error) {
      return describeFailure(error, { command: 'quorate produce', verbose: false }).text
    }
  }
  expect(printed('\u001b[2J')).toContain('\\u001b[2J')
})

describe('the depth of a key', () => {
  test('may be 10,000 levels', () => {
    expect(keyOf(`{"id":${nested(10_000)}}`)).toBe(nested(10_000))
  })

  test.each([10_001, 100_000])('of %i levels is refused with the limit', (depth) => {
    expect(() => keyOf(`{"id":${nested(depth)}}`)).toThrow('id is nested deeper than 10000 levels')
  })

  test('does not count other fields, even beside a number that would be rounded', () => {
    const id = '1871234567890123401'
    expect(keyOf(`{"a":"\\"1e9","id":${id},"b":${nested(20_000)}}`)).toBe(id)
  })
})

test('a key that is an array is written as JSON.stringify writes it', () => {
  fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const line = JSON.stringify({ id: [value], other: 1e300 }, null, 1)
      expect(keyOf(line)).toBe(JSON.stringify([value]))
    }),
  )
})

const folder = mkdtempSync(join(tmpdir(), 'quorate-json-input-'))
afterAll(() => rmSync(folder, { recursive: true, force: true }))

function readReport(text: string): unknown {
  writeFileSync(join(folder, 'report'), text)
  return readSlices(join(folder, 'report'))
}

const { version, seed, nodes, settings, workload } = planOfSeed(1)
const figures = {
  counted: 0,
  zeroAcks: 0,
  wallSeconds: 0,
  simulatedSeconds: 0,
  acked: 0,
  events: 0,
}
const formats: readonly [name: string, read: (text: string) => unknown, sample: object][] = [
  ['a record', recordOf, { value: 'a', key: 'k', headers: {}, timestamp: 0 }],
  [
    'a cluster plan',
    parseClusterPlan,
    newPlan([{ id: 'n1', address: 'a:1' }], (digits) => 'a'.repeat(digits)),
  ],
  [
    'a fault plan of the laboratory',
    (text) => parsePlan(JSON.parse(text)),
    { version, seed, nodes, settings, workload, steps: [] },
  ],
  [
    'a fault plan of a test',
    (text) => parseFaultPlan(JSON.parse(text)),
    { version: 1, seed: 0, nodes: 1, faults: [] },
  ],
  [
    'the header of a history',
    (text) => parseHeader(text, 1),
    { history: 1, source: 'a', idempotent: true, retention: true, topics: [] },
  ],
  [
    'an event of a history',
    (text) => parseEvent(text, 2),
    { index: 0, process: 'a', timeMs: 0, type: 'invoke', f: 'poll', value: {} },
  ],
  [
    'a report',
    readReport,
    {
      ...{ commit: 'a', kind: 'sim', firstSeed: 1, plans: 0, ...figures },
      ...{ faults: {}, coverage: {}, violations: [], hashes: '' },
    },
  ],
]

describe.each(formats)('%s', (_, read, sample) => {
  const deep = nested(6_000)
  const withField = (name: string, json: string) =>
    JSON.stringify({ ...sample, [name]: 'HERE' }).replace('"HERE"', json)

  test('is refused with the name of a field that is nested too deeply to be printed', () => {
    for (const name of Object.keys(sample)) {
      const field = name === 'nodes' ? 'node' : name
      // The message is short, apart from the list of the kinds of fault plans.
      const short = new RegExp(`^.{0,150}${field}(?: must be one of(?: sim[\\w-]*,)+)?.{0,200}$`)
      expect(() => read(withField(name, deep))).toThrow(short)
    }
  })

  test('may have such a field under an unknown name', () => {
    expect(() => read(withField('somethingElse', deep))).not.toThrow()
  })

  test('is refused as an array when it is one', () => {
    expect(() => read(deep)).toThrow('an array')
  })
})

test.each([
  ['{"formatVersion":"3"}', 'formatVersion: expected a number, but found the string "3"'],
  ['{"version":1}', 'the plan has no valid formatVersion: expected a number'],
  [`{"formatVersion":1,"clusterId":"${'a'.repeat(16)}","secret":"S"}`, /64 lowercase hex digits$/],
])('the cluster plan %s is refused with what was expected', (text, words) => {
  expect(() => parseClusterPlan(text)).toThrow(words)
})
