import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parsePlan, planOfSeed, quorate, temporaryFolder } from 'quorate/laboratory'
import { afterAll, expect, test } from 'vitest'
import { mutantOf } from '../../../src/mutants/table.ts'
import { broken } from '../../support/break-sources.ts'
import { reportText } from '../../support/report-text.ts'
import { smallPlan } from '../../support/small-plan.ts'

const folder = temporaryFolder('chaos')
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const timeoutMs = 120_000
const chaos = (line: string, environment: Readonly<Record<string, string>> = {}) =>
  quorate(['chaos', ...line.split(' ')], { folder, environment, timeoutMs })

test('the report is the same whatever the number of workers', {
  timeout: timeoutMs,
}, async () => {
  const [one, two] = [
    await chaos('sim --first-seed 6 --seeds 2 --workers 1 -o json'),
    await chaos('sim --first-seed 6 --seeds 2 --workers 2 -o json --report pages/passed.html'),
  ]
  expect([one.exitCode, two.exitCode]).toEqual([0, 0])
  const report = JSON.parse(one.stdout)
  expect(report).toMatchObject({ firstSeed: 6, lastSeed: 7, plans: 2, counted: 2, violations: [] })
  expect({ ...JSON.parse(two.stdout), wallSeconds: report.wallSeconds }).toEqual(report)
  const page = reportText(join(folder, 'pages/passed.html'))
  expect(page).toContain('2 fault plans ran and none failed. This page shows the last one.')
  expect(page).toContain('quorate chaos replay 7 --kind sim')
  // The page comes from a traced run, and the hashes from runs without a trace.
  expect(page).toContain(`Hash of the run ${report.hashes[1]}`)
})

test('the first violation ends it, is made smaller, written down and found again', {
  timeout: timeoutMs,
}, async () => {
  const bug = broken(...mutantOf('ack-before-sync').patches)
  const found = await chaos('sim --seeds 100 -o json --report failed.html', bug)
  expect(found.exitCode).toBe(1)
  const { violations, plans, plan } = JSON.parse(found.stdout)
  expect(violations).toHaveLength(1)
  const { seed } = violations[0]
  expect(plans).toBe(seed)
  expect(plan).toBe(`failing-plan-sim-${seed}.json`)
  expect(found.stderr).toContain(`plan ${seed}: ${violations[0].texts[0]}`)
  const smallest = parsePlan(JSON.parse(readFileSync(join(folder, plan), 'utf8')))
  expect(smallest.steps.length).toBeLessThan(planOfSeed(seed).steps.length)
  const page = reportText(join(folder, 'failed.html'))
  expect(page).toContain(`the first one that failed, shrunk to ${smallest.steps.length} of its`)
  expect(page).toMatch(/Violation at [\d.]+ s <p\d+-\d+> was acked at/)
  expect(page).toContain(`quorate chaos replay ${plan}`)
  expect((await chaos(`replay ${plan}`, bug)).exitCode).toBe(1)
  expect((await chaos(`replay ${plan}`)).exitCode).toBe(0)
})

test('a process that ends instead of answering is a violation of its seed, and others go on', {
  timeout: timeoutMs,
}, async () => {
  const bug = broken({
    file: 'laboratory/src/self-test/draw/plan-of-seed.ts',
    find: '  const drawn = draw(',
    replace: '  if (seed === 1 && process.send) process.exit(7)\n  const drawn = draw(',
  })
  const { exitCode, stdout } = await chaos('sim --seeds 2 --keep-going -o json', bug)
  expect(exitCode).toBe(1)
  const report = JSON.parse(stdout)
  expect(report.plans).toBe(2)
  expect(report.violations).toEqual([{ seed: 1, texts: ['the process ended: exit code 7'] }])
  expect(report.hashes.map((hash: string) => Number(`0x${hash}`) === 0)).toEqual([true, false])
})

test('the page of a replay shows each fault in the lane of its target, and counts every send', async () => {
  const plan = smallPlan([
    { fault: 'kill', target: 'node:0', forMs: 400 },
    { fault: 'crash-client', target: 'client:1', atMs: 1_100, forMs: 300 },
    { fault: 'pause', target: 'node:1', atMs: 3_500, forMs: 9_000 },
  ])
  writeFileSync(join(folder, 'small.json'), JSON.stringify(plan))
  const { stdout, stderr } = await chaos('replay small.json --report small.html -o json')
  expect(stderr).toBe('report: small.html\n')
  const { acked, notApplied, unknown } = JSON.parse(stdout)
  const page = reportText(join(folder, 'small.html'))
  expect(page).toContain(`sends ${acked} Failed sends ${notApplied} Unknown sends ${unknown} `)
  expect(page).toContain('400 ms n1 Crash killed')
  expect(page).toContain('300 ms c2 Crash killed')
  // The final healing ends the pause early.
  expect(page).toContain('500 ms n2 Fault pause')
  expect(page).toMatch(/n\d Leader leads chaos\/1/)
})

test('a file with lines of results is not overwritten by a page, whatever its name', async () => {
  writeFileSync(join(folder, 'lines.html'), '{}\n')
  expect((await chaos('sim --seeds 1 --report lines.html')).stderr).toContain('lines.html:1: kind')
})

test.each([
  ['sim --kind rain', '--kind must be one of sim'],
  ['sim --seeds none', '--seeds must be a whole number'],
  ['replay nowhere.json', 'there is no file nowhere.json'],
  ['sim --report /dev/null/page.html', 'cannot be written'],
  ['shrink 6', 'plan 6 violates no guarantee'],
])('chaos %s is called wrongly', async (line, words) => {
  const { exitCode, stderr, stdout } = await chaos(line)
  expect({ exitCode, stdout }).toEqual({ exitCode: 2, stdout: '' })
  expect(stderr).toContain(words)
})
