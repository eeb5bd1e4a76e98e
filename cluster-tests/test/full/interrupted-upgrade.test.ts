import { NeededNodes } from '@quorate/laboratory/self-test/faults/needed-nodes'
import { runPlan, tameGroup } from 'quorate/laboratory'
import { expect, onTestFinished, test, vi } from 'vitest'
import { smallPlan } from '../support/small-plan.ts'

/** Returns a plan with dead letters in which a node fails as soon as groups are available, and one node stays down. */
function planOf(fault: 'kill' | 'lose-disk', formedAtLevel: number) {
  const { settings, workload } = smallPlan([])
  return smallPlan([{ atMs: 0, fault, target: 'node:1', forMs: 5_000 }], {
    settings: { ...settings, formedAtLevel },
    workload: { ...workload, durationMs: 2_000, partitions: 1, producers: 1, everyMs: 200 },
    groups: [{ ...tameGroup, orderBy: 'key', terminalPerMille: 300 }],
    heal: 'majority',
  })
}

function run(fault: 'kill' | 'lose-disk', formedAtLevel: number) {
  const causes: string[] = []
  const { violations, groups } = runPlan(planOf(fault, formedAtLevel), (_atMs, event, fields) => {
    if (event === 'called-back') causes.push(...(fields as { waiting: string[] }).waiting)
  })
  expect(violations).toEqual([])
  expect(groups?.['copies']).toBeGreaterThan(0)
  return { causes }
}

test.each(['kill', 'lose-disk'] as const)(
  'if the fault %s stops an upgrade at feature level 3, dead letters move once the node is back',
  (fault) => expect(run(fault, 1)).toEqual({ causes: ['the feature level'] }),
)

test('at feature level 3, dead letters do not move while the node stays down', () => {
  const spy = vi.spyOn(NeededNodes.prototype, 'isBelowLevel').mockReturnValue(false)
  onTestFinished(() => spy.mockRestore())
  expect(runPlan(planOf('kill', 1)).violations).toContainEqual(
    expect.stringContaining('is never settled or moved'),
  )
})

test('from feature level 4 on, dead letters move while a node stays down', () => {
  expect(run('lose-disk', 4)).toEqual({ causes: [] })
})
