import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { temporaryFolder } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import { cost } from '../../../src/cost/cost.ts'
import { defaultFile, newReport, writeReport } from '../../../src/report.ts'

test('the cost benchmark counts at least what a replicated write must cost', async () => {
  const { tables } = await cost({
    rounds: 1,
    seconds: 0.3,
    warmUpSeconds: 0.1,
    parts: ['200'],
    dataFolder: temporaryFolder('cost'),
  })
  const costs = new Map(tables[0]!.rows.map(([row, cell]) => [row, +cell!.replaceAll(',', '')]))
  for (const [row, value] of costs) expect(value, row).toBeGreaterThanOrEqual(0)
  expect(costs.get('Bytes allocated on the heap')).toBeGreaterThan(100)
  for (const row of ['Actor messages', 'Thread wake-ups', 'CPU of the main threads, in µs']) {
    expect(costs.get(row), row).toBeGreaterThan(0)
  }
})

test('a wrong number is refused with its option and value', () => {
  const main = fileURLToPath(new URL('../../../src/main.ts', import.meta.url))
  const run = spawnSync(process.execPath, [main, 'cost', '--seconds', 'abc'], { encoding: 'utf8' })
  expect(run.stderr).toContain("--seconds must be a number above 0, but got 'abc'.")
  expect(run.status).toBe(2)
})

test('a second report of the same day does not replace the first', () => {
  const [what, now] = [`test-${process.pid}`, new Date()]
  const first = defaultFile(what, now)
  const paths = writeReport(newReport(what, now, { tables: [], raw: {} }), first)
  const second = defaultFile(what, now)
  for (const path of Object.values(paths)) rmSync(path)
  expect(second).toBe(`${first}-2`)
})

test('steady gets the path of its earlier report, so that it can resume', () => {
  const day = new Date(0)
  const first = defaultFile('steady', day)
  const paths = writeReport(newReport('steady', day, { tables: [], raw: {} }), first)
  const second = defaultFile('steady', day)
  for (const path of Object.values(paths)) rmSync(path)
  expect(second).toBe(first)
})
