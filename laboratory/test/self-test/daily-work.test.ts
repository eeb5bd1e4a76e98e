import type { WorkName } from '@quorate/node/observe/background-work'
import { expect, test } from 'vitest'
import { checkWork } from '../../src/self-test/harness/quiet-day.ts'
import type { WorkCounts } from '../../src/simulator/cluster/simulated-probes.ts'

const everywhere = ['checkpoint', 'clock', 'disk-space', 'gossip', 'placement', 'repair'] as const
const counts = (times: number, ...more: readonly WorkName[]): WorkCounts =>
  new Map([...everywhere, 'scrub' as const, 'watch' as const, ...more].map((name) => [name, times]))
const n1 = { node: 'n1', before: counts(1, 'retention'), now: counts(3, 'retention') }
const n2 = { node: 'n2', before: counts(5), now: counts(9) }

test('nodes that have begun all their work again are well', () => {
  expect(checkWork([n1, n2])).toEqual([])
})

test('work that a node began at most once more is named, and work of leaders that nobody does', () => {
  const stuck = new Map(n2.now).set('scrub', 6)
  expect(checkWork([n2, { ...n2, node: 'n3', now: stuck }])).toEqual([
    'no node runs the retention task any more',
    'n3 no longer runs its scrub task',
  ])
})
