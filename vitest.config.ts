// The two tiers of tests. A test file below `<package>/test/full/` belongs to the full tier
// (`npm run test:full`), and every other test file below `<package>/test/` belongs to the quick tier
// (`npm test`). Within a tier, the projects differ only in how their files are run.
import { availableParallelism } from 'node:os'
import { resolve } from 'node:path'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { SkipReporter } from './scripts/testing/skip-reporter.ts'

type ProjectOptions = NonNullable<TestProjectInlineConfiguration['test']>

const cores = availableParallelism()

const full = '*/test/full/**'
const fullPlans = '*/test/full/plans/**'
const fullProcess = '*/test/full/process/**'
const quickProcess = '*/test/process/**'
const mocked = '*/test/**/*.mocked.test.ts'

/**
 * Files share their worker, so each worker loads and optimizes the sources only once. Node loads
 * the sources itself, as it does in production, which is faster than Vite's module runner.
 */
const sharedWorkers: ProjectOptions = {
  isolate: false,
  server: {
    deps: { external: [/\/(?:protocol|raft|actors|client|node|cluster-tests|bench)\/src\//] },
  },
}

/** For files that start a process for each core themselves, as those with many fault plans do. */
const oneFileAtATime: ProjectOptions = {
  ...sharedWorkers,
  maxWorkers: 1,
  maxConcurrency: cores,
  sequence: { groupOrder: 1 },
}

/** Tests with real processes run last, so that simulations do not starve their nodes of CPU. */
const realProcesses: ProjectOptions = {
  ...sharedWorkers,
  // Each file gets a new worker, which ends the processes that the file started when it exits.
  isolate: true,
  testTimeout: 180_000,
  hookTimeout: 60_000,
  sequence: { groupOrder: 2 },
}

function project(
  name: string,
  folder: string,
  test: ProjectOptions,
): TestProjectInlineConfiguration {
  return { extends: true, test: { name, include: [`${folder}/*.test.ts`], ...test } }
}

export default defineConfig({
  test: {
    // Each project needs its own Vite server, because the projects load the sources differently.
    sharedViteServer: false,
    maxWorkers: cores,
    testTimeout: 30_000,
    setupFiles: ['scripts/testing/seed-properties.ts', 'scripts/testing/restore-globals.ts'],
    reporters: ['default', new SkipReporter()],
    // Tests start hundreds of processes from the same sources.
    env: { NODE_COMPILE_CACHE: resolve(import.meta.dirname, 'node_modules/.cache/compile') },
    coverage: {
      include: ['{protocol,raft,actors,client,node}/src/**/*.ts'],
      reporter: ['text-summary', 'html', 'lcovonly'],
    },
    projects: [
      project('quick', '*/test/**', { ...sharedWorkers, exclude: [full, quickProcess, mocked] }),
      // `vi.mock` needs a worker of its own, and sources that are loaded by Vite's module runner.
      project('quick:mocked', '*/test/**', { include: [mocked], exclude: [full, quickProcess] }),
      project('quick:process', quickProcess, realProcesses),
      project('full', full, { ...sharedWorkers, exclude: [fullPlans, fullProcess] }),
      project('full:plans', fullPlans, oneFileAtATime),
      project('full:process', fullProcess, realProcesses),
    ],
  },
})
