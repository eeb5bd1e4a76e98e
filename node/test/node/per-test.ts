// Setup that lasts for the current test, and is undone or checked when the test ends.
import { expect, onTestFinished } from 'vitest'
import { type LimitName, limits } from '../../src/limits/limits.ts'
import { TestCluster } from './cluster.ts'

/** Starts a cluster like `TestCluster.ready`. The test fails if the cluster has had a defect when the test ends. */
export function checkedCluster(...settings: Parameters<typeof TestCluster.ready>): TestCluster {
  const cluster = TestCluster.ready(...settings)
  onTestFinished(() => expect(cluster.defects).toEqual([]))
  return cluster
}

export function changeLimits(changes: { readonly [Name in LimitName]?: number }): void {
  const before = { ...limits }
  Object.assign(limits, changes)
  onTestFinished(() => void Object.assign(limits, before))
}
