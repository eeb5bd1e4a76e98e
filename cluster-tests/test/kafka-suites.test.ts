// Tests how the outcomes of Kafka clients' suites are read and compared, and that the published exceptions are valid.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { compareOutcomes, readBaseline, readExceptions } from '../src/kafka/suites/comparison.ts'
import { goSuites, parseGoOutput } from '../src/kafka/suites/go-suites.ts'
import { toolsSuite } from '../src/kafka/suites/tools-suite.ts'

const read = (path: string): string => readFileSync(new URL(path, import.meta.url), 'utf8')

test.each([
  ['passed', false, []],
  ['failed', false, ['A/b failed.']],
  ['skipped', false, ['A/b was skipped.']],
  [undefined, false, ['A/b did not run.']],
  ['passed', true, ['A/b passed, so remove it from exceptions.json.']],
  ['failed', true, []],
  ['skipped', true, []],
  [undefined, true, ['A/b did not run.']],
] as const)('the outcome %s (excepted: %s) is reported as %j', (outcome, isExcepted, problems) => {
  const outcomes = new Map(outcome === undefined ? [] : [['A/b', outcome]])
  expect(compareOutcomes(['A/b'], isExcepted ? ['A/b'] : [], outcomes)).toEqual(problems)
})

test('an exception does not cover the subtests of its test', () => {
  expect(compareOutcomes(['A', 'A/b'], ['A'], new Map([['A', 'skipped']]))).toEqual([
    'A/b was skipped.',
  ])
})

test('a Go test has failed if it reported no result, or if its process failed afterwards', () => {
  const began = ['A', 'A/b', 'A/c', 'A/d'].map((name) => `=== RUN   ${name}\n`).join('')
  const output = `${began}--- PASS: A (1.00s)\n    --- PASS: A/b (1.00s)\n    --- SKIP: A/c (0.00s)\n`
  expect([...parseGoOutput(output, 0).values()]).toEqual(['passed', 'passed', 'skipped', 'failed'])
  expect(parseGoOutput(output, 2).get('A')).toBe('failed')
})

test('each exception names a difference in the manual, and only tests that pass on Kafka', () => {
  const manual = read('../../docs/reference/kafka.md')
  for (const { difference, tests } of readExceptions()) {
    expect(manual).toContain(`**${difference}**`)
    for (const [suite, names] of Object.entries(tests))
      expect(readBaseline(suite)).toEqual(expect.arrayContaining([...names]))
  }
})

test.each([...goSuites, toolsSuite])(
  'the published counts of $name match the lists',
  ({ name }) => {
    const total = readBaseline(name).length
    const excepted = readExceptions().flatMap(({ tests }) => tests[name] ?? []).length
    expect(read('../kafka/suites/README.md')).toContain(
      `| \`${name}\` | ${total} | ${total - excepted} | ${excepted} |`,
    )
  },
)
