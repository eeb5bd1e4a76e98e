import { expect, test } from 'vitest'
import {
  type DriverDependencies,
  MembershipDriver,
} from '../../src/replication/membership-driver.ts'

/** Returns the driver of a leader that waits for the learner 2 to catch up. */
function waitingDriver() {
  const world = { nowMs: 0, learnerMatch: 0, proposals: 0 }
  const dependencies = {
    host: {
      replicaId: 1,
      inspect: () => ({
        configuration: { voters: [1], learners: [2] },
        configurationIndex: 5,
        configurationCommitted: true,
        serving: true,
        transferring: 0,
        lastIndex: 5,
        progress: [{ id: 2, match: world.learnerMatch, session: 1, heardMs: world.nowMs }],
      }),
      proposeConfiguration: () => {
        world.proposals += 1
      },
    },
    nodes: { learn: () => {}, unknownIn: () => [], nodeOf: () => 'n2' },
    clock: { monotonicMs: () => world.nowMs },
    probe: { provoke: () => false },
    silenceMs: 1000,
    desired: () => ({ voters: [{ replicaId: 1 }, { replicaId: 2 }], learners: [], removing: [] }),
    event: () => {},
  }
  return { world, driver: new MembershipDriver(dependencies as unknown as DriverDependencies) }
}

test('a leader checks a change less often the longer it waits, and often again when the learner advances', () => {
  const { world, driver } = waitingDriver()
  const pausesMs = [0, 2_000, 8_000, 600_000].map((nowMs) => {
    world.nowMs = nowMs
    return driver.tick()
  })
  expect(pausesMs).toEqual([250, 250, 1_000, 5_000])
  world.learnerMatch = 1
  expect(driver.tick()).toBe(250)
  expect(world.proposals).toBe(0)

  world.nowMs += 600_000
  expect(driver.tick()).toBe(5_000)
  world.learnerMatch = 5
  expect(driver.tick()).toBe(250)
  expect(world.proposals).toBe(1)
})
