// Clusters of a test, ended with it also when it fails or runs out of time.

import { PlannedCluster, type PlannedOptions } from 'quorate/laboratory'
import { onTestFinished, type TestContext } from 'vitest'

/**
 * Node flags for tests that inject no fault and send each request only once. With the default timeouts, a busy machine can
 * cause an election, and a request that is in flight then has an unknown outcome.
 */
export const longElectionTimeouts = [
  '--election-timeout-min-ms=2000',
  '--election-timeout-max-ms=3000',
]

export async function plannedCluster(options: PlannedOptions = {}): Promise<PlannedCluster> {
  return stoppedAfterwards(await PlannedCluster.start(options))
}

/** `finished`: of the context, for tests that run side by side. */
export function stoppedAfterwards<Owned extends { stop(): Promise<void> }>(
  owned: Owned,
  finished: TestContext['onTestFinished'] = onTestFinished,
): Owned {
  finished(() => owned.stop(), 60_000)
  return owned
}
