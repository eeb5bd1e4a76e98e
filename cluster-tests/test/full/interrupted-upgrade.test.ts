import { runPlan, tameGroup } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { smallPlan } from '../support/small-plan.ts'

/** Runs a plan with dead letters in which a node fails as soon as groups are available, and one node stays down. */
function run(fault: 'kill' | 'lose-disk', formedAtLevel: number) {
  const { settings, workload } = smallPlan([])
  const plan = smallPlan([{ atMs: 0, fault, target: 'node:1', forMs: 5_000 }], {
    settings: { ...settings, formedAtLevel },
    workload: { ...workload, durationMs: 2_000, partitions: 1, producers: 1, everyMs: 200 },
    groups: [{ ...tameGroup, orderBy: 'key', terminalPerMille: 300 }],
    heal: 'majority',
  })
  let isCalledBack = false
  const { violations, groups } = runPlan(plan, (_atMs, event) => {
    isCalledBack ||= event === 'called-back'
  })
  expect(violations).toEqual([])
  expect(groups?.['copies']).toBeGreaterThan(0)
  return { isCalledBack }
}

test.each(['kill', 'lose-disk'] as const)(
  'if the fault %s stops an upgrade at feature level 3, dead letters move once the node is back',
  (fault) => expect(run(fault, 1)).toEqual({ isCalledBack: true }),
)

test('from feature level 4 on, dead letters move while a node stays down', () => {
  expect(run('lose-disk', 4)).toEqual({ isCalledBack: false })
})
