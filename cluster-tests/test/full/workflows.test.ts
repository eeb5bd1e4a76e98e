// Compares the jobs in .github/workflows with what their tests need. A test that lacks something is skipped, and a
// skipped test fails a run in CI, so a job with a missing step would always fail.
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, test } from 'vitest'
import { filesOfBothTiers } from '../../../scripts/testing/both-tiers.ts'
import { adviceFor, type Prerequisite } from '../support/needs.ts'

const repository = resolve(import.meta.dirname, '../../..')
const read = (path: string): string => readFileSync(join(repository, path), 'utf8')

/** Returns the text of a job. */
function jobOf(workflow: string, name: string): string {
  const jobs = read(`.github/workflows/${workflow}.yml`).split(/^ {2}(?=[\w-]+:\n)/m)
  return jobs.find((job) => job.startsWith(`${name}:`)) ?? ''
}

/** Returns the words that a job must contain in order to meet a prerequisite. */
function stepFor(name: Prerequisite): string {
  const advice = adviceFor(name)
  if (name === 'git-history') return 'fetch-depth: 0'
  if (advice.includes('as root')) return 'sudo env'
  return /\.ci\/install [\w-]+/.exec(advice)?.[0] ?? '.ci/install packages'
}

function prerequisitesIn(file: string): Prerequisite[] {
  const calls = read(file).match(/\bneeds\(\s*'[^)]*\)/g) ?? []
  return calls.flatMap((call) => call.match(/(?<=')[\w-]+(?=')/g) as Prerequisite[])
}

test.each([
  { workflow: 'test', name: 'quick', command: 'npm test', omitted: /\/(?:full|long)\// },
  { workflow: 'test', name: 'full', command: 'npm run test:full', omitted: /\/test\/(?!full\/)/ },
  {
    workflow: 'nightly',
    name: 'properties',
    command: 'vitest run --project quick --project full\n',
    omitted: /\/(?:process|alone|plans|long)\//,
  },
  {
    workflow: 'nightly',
    name: 'long',
    command: 'npm run test:long',
    omitted: /\/test\/(?!long\/)/,
  },
])('the job $name of the workflow $workflow provides all that its tests need', (row) => {
  const job = jobOf(row.workflow, row.name)
  expect(job).toContain(row.command)
  const files = globSync('*/test/**/*.test.ts', { cwd: repository })
  const run = files.filter((file) => !row.omitted.test(file))
  if (row.name === 'long') run.push(...filesOfBothTiers(repository))
  expect(run.length).toBeGreaterThan(10)
  const steps = new Set(run.flatMap(prerequisitesIn).map(stepFor))
  expect([...steps].filter((step) => !job.includes(step))).toEqual([])
})
