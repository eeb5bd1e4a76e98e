import { resolve } from 'node:path'
import { defineConfig } from 'vitest/config'

const pure = (name: string) => ({
  extends: true as const,
  test: {
    name,
    include: [`${name}/test/**/*.test.ts`],
    isolate: false,
    sequence: { groupOrder: 0 },
  },
})
const io = (name: string) => ({
  extends: true as const,
  test: {
    name,
    include: [`${name}/test/**/*.test.ts`],
    exclude: [`${name}/test/process/**`, `${name}/test/full/**`],
    pool: 'forks' as const,
    testTimeout: 30_000,
    sequence: { groupOrder: 0 },
  },
})

// Random plans fill both cores by themselves, for minutes.
const plans = {
  extends: true as const,
  test: {
    name: 'plans',
    include: ['*/test/full/plans/**/*.test.ts'],
    pool: 'forks' as const,
    sequence: { groupOrder: 1 },
  },
}

// Tests that start processes run after the rest. They mostly wait, for elections and restarts, so two
// files share the machine; their deadlines leave room for that.
const processes = {
  extends: true as const,
  test: {
    name: 'process',
    include: ['*/test/process/**/*.test.ts', '*/test/full/process/**/*.test.ts'],
    pool: 'forks' as const,
    testTimeout: 180_000,
    hookTimeout: 60_000,
    sequence: { groupOrder: 2 },
  },
}

export default defineConfig({
  test: {
    maxWorkers: 2,
    setupFiles: ['scripts/seed-properties.ts'],
    // Tests start hundreds of processes from the same sources.
    env: { NODE_COMPILE_CACHE: resolve(import.meta.dirname, 'node_modules/.cache/compile') },
    projects: [
      pure('protocol'),
      pure('raft'),
      pure('actors'),
      io('client'),
      io('node'),
      io('cluster-tests'),
      plans,
      processes,
    ],
  },
})
