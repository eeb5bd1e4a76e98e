// The three tiers of tests. A test file below `<package>/test/long/` belongs to the long tier
// (`npm run test:long`), and one below `<package>/test/full/` to the full tier (`npm run test:full`).
// Every other test file below `<package>/test/` belongs to the quick tier (`npm test`). Within a tier,
// the projects differ only in how their files are run. A file of the full tier can leave some of its
// cases to the long tier, which then runs that file too (scripts/testing/tier.ts).
import { availableParallelism } from 'node:os'
import { matchesGlob, resolve } from 'node:path'
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config'
import { simulatorFlags } from './laboratory/src/self-test/runs/simulator-flags.ts'
import { filesOfBothTiers } from './scripts/testing/both-tiers.ts'
import { commandBundle } from './scripts/testing/bundle-command.ts'
import { SkipReporter } from './scripts/testing/skip-reporter.ts'
import { SlowFirst } from './scripts/testing/slow-first.ts'

type ProjectOptions = NonNullable<TestProjectInlineConfiguration['test']>

const cores = availableParallelism()

const long = '*/test/long/**'
const longSimulations = '*/test/long/simulations/**'
const longProcess = '*/test/long/process/**'
const full = '*/test/full/**'
const fullPlans = '*/test/full/plans/**'
const fullProcess = '*/test/full/process/**'
const fullAlone = '*/test/full/alone/**'
const quickProcess = '*/test/process/**'
const mocked = '*/test/**/*.mocked.test.ts'

/**
 * Node loads the sources and the tests' helper files itself, as it does in production. That is
 * faster than Vite's module runner, which turns every use of an import into a call of a getter.
 */
const loadedByNode: ProjectOptions = {
  server: {
    deps: {
      external: [
        /\/(?:protocol|raft|actors|client|node|backup|laboratory|cli|quorate|cluster-tests|bench)\/(?:src\/|test\/(?!.*\.(?:test\.ts|json)$))/,
      ],
    },
  },
}

/** Files share their worker, so each worker loads and optimizes the sources only once. */
const sharedWorkers: ProjectOptions = {
  ...loadedByNode,
  isolate: false,
  execArgv: [...simulatorFlags],
  maxConcurrency: Math.ceil(cores / 2),
}

/** Tests with real processes run after the simulations, which would starve their nodes of CPU. */
const realProcesses: ProjectOptions = {
  ...loadedByNode,
  // Each file gets a new worker, which ends the processes that the file started when it exits.
  isolate: true,
  setupFiles: ['scripts/resolve-sources.ts'],
  testTimeout: 180_000,
  hookTimeout: 60_000,
  // By default, `expect.poll` gives up after a second. On a busy machine, a process may wait that long for a core.
  expect: { poll: { timeout: 15_000 } },
  sequence: { groupOrder: 1 },
}

/** Reuses a worker for many test files, because each new worker needs over a second to load the sources. */
const inSharedWorkers: ProjectOptions = {
  isolate: false,
  setupFiles: ['scripts/resolve-sources.ts', 'cluster-tests/test/support/kill-leftovers.ts'],
}

/**
 * The random fault plans run beside the tests with real processes, at a low priority. They take
 * the additional worker.
 */
const withBackgroundPlans: ProjectOptions = { ...realProcesses, maxWorkers: cores + 1 }

/** The `quorate` command runs from a bundle, which loads faster than the sources. */
const withBundledCommand: ProjectOptions = {
  ...inSharedWorkers,
  globalSetup: 'scripts/testing/bundle-command.ts',
  env: { CHECKOUT_BUNDLE: commandBundle },
}

/** For tests with a tight bound on real time, which a busy neighbour could otherwise make fail. */
const alone: ProjectOptions = { ...realProcesses, maxWorkers: 1, sequence: { groupOrder: 2 } }

function project(
  name: string,
  folder: string,
  test: ProjectOptions,
): TestProjectInlineConfiguration {
  return { extends: true, test: { name, include: [`${folder}/*.test.ts`], ...test } }
}

const inBothTiers = filesOfBothTiers(import.meta.dirname)

/** Returns a project of the long tier. It runs its own folder, and the remaining cases of the files in `fullFolders`. */
function longProject(
  name: string,
  folder: string,
  fullFolders: readonly string[],
  test: ProjectOptions,
): TestProjectInlineConfiguration {
  const shared = inBothTiers.filter((file) => fullFolders.some((each) => matchesGlob(file, each)))
  return project(name, folder, {
    ...test,
    include: [`${folder}/*.test.ts`, ...shared],
    env: { ...test.env, TEST_TIER: 'long' },
  })
}

export default defineConfig({
  test: {
    // Each project needs its own Vite server, because the projects load the sources differently.
    sharedViteServer: false,
    maxWorkers: cores,
    sequence: { sequencer: SlowFirst },
    testTimeout: 30_000,
    setupFiles: ['scripts/testing/seed-properties.ts', 'scripts/testing/restore-globals.ts'],
    reporters: ['default', new SkipReporter()],
    env: {
      // Tests start hundreds of processes from the same sources.
      NODE_COMPILE_CACHE: resolve(import.meta.dirname, 'node_modules/.cache/compile'),
      // A test that forgets to name its own S3 server fails at once, instead of reaching Amazon or a metadata service.
      AWS_ENDPOINT_URL: 'unset://127.0.0.1',
      AWS_EC2_METADATA_DISABLED: 'true',
    },
    coverage: {
      include: ['{protocol,raft,actors,client,node,backup,laboratory,cli}/src/**/*.ts'],
      reporter: ['text-summary', 'html', 'lcovonly'],
    },
    projects: [
      project('quick', '*/test/**', {
        ...sharedWorkers,
        exclude: [long, full, quickProcess, mocked],
      }),
      // `vi.mock` needs a worker of its own, and sources that are loaded by Vite's module runner.
      project('quick:mocked', '*/test/**', { include: [mocked], exclude: [full, quickProcess] }),
      // These files start when the last simulations end. Their bounds leave room for one neighbour.
      project('quick:process', quickProcess, { ...realProcesses, sequence: { groupOrder: 0 } }),
      project('full', full, { ...sharedWorkers, exclude: [fullPlans, fullProcess, fullAlone] }),
      project('full:plans', fullPlans, withBackgroundPlans),
      project('full:process', fullProcess, { ...withBackgroundPlans, ...withBundledCommand }),
      project('full:alone', fullAlone, { ...alone, ...inSharedWorkers }),
      longProject('long:simulations', longSimulations, [full], {
        ...sharedWorkers,
        exclude: [fullPlans, fullProcess, fullAlone],
      }),
      longProject('long:process', longProcess, [fullPlans, fullProcess], {
        ...withBackgroundPlans,
        ...withBundledCommand,
      }),
      longProject('long', long, [fullAlone], {
        ...alone,
        ...inSharedWorkers,
        exclude: [longSimulations, longProcess],
        testTimeout: 3_600_000,
      }),
    ],
  },
})
