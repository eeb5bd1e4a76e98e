// What a session keeps of its settlements once the node has answered them.
import { expect, test } from 'vitest'
import { EndedRuns } from '../src/core/group/ended-runs.ts'
import type { Lease } from '../src/core/group/lease.ts'
import { Settlements } from '../src/core/group/settlements.ts'

test('an answered request keeps no leases, and one that must be retried is sent again', () => {
  const run = { member: { unanswered: 0 } }
  const leases = [7, 8].map((offset) => ({ kind: 'ack', offset, run }) as unknown as Lease)
  const settlements = new Settlements(new EndedRuns())
  for (const lease of leases) settlements.add(lease)
  const request = settlements.take(0)
  expect(request).toEqual(leases)
  settlements.answered(request, { answers: 1, results: ['done', 'retry'] })
  expect(request).toEqual([])
  expect(settlements.take(0)).toEqual([leases[1]])
})
