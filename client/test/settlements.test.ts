// What a session keeps of its settlements once the node has answered them.
import { encodeSettleRequest } from '@quorate/protocol'
import { encodeSettleRanges } from '@quorate/protocol/private'
import { expect, test } from 'vitest'
import { EndedRuns } from '../src/core/group/ended-runs.ts'
import type { Lease } from '../src/core/group/lease.ts'
import { Settlements } from '../src/core/group/settlements.ts'

const head = { session: 's', sequence: 1, credits: [] }

/** Acknowledges records with consecutive tokens and offsets, except for the given changes. */
function settled(changes: readonly Partial<Lease>[]) {
  const member = { unanswered: 0, loseRun: () => {} }
  const ack = { kind: 'ack', member: 1, partition: 0, term: 1, run: { member } }
  const leases = changes.map(
    (change, at) => ({ ...ack, token: 20 + at, offset: 7 + at, ...change }) as Lease,
  )
  const ended = new EndedRuns()
  const settlements = new Settlements(ended)
  for (const lease of leases) settlements.add(lease)
  const request = settlements.take(0)
  expect(encodeSettleRanges(head, request)).toEqual(encodeSettleRequest(head, leases))
  return { member, leases, ended, settlements, request }
}

test('an answered request keeps nothing, and only the ack that must be retried is sent again', () => {
  const { member, leases, ended, settlements, request } = settled([{}, {}, {}])
  expect(request).toHaveLength(1)
  settlements.answered(request, { answers: 1, results: ['done', 'retry', 'lost'] })
  expect(request).toEqual([])
  expect([member.unanswered, settlements.unsent]).toEqual([1, 1])
  expect(leases.map((lease) => ended.has(lease))).toEqual([false, false, true])
  expect(encodeSettleRanges(head, settlements.take(0))).toEqual(
    encodeSettleRequest(head, [leases[1]!]),
  )
})

test.each<Partial<Lease>>([
  { token: 20 },
  { offset: 99 },
  { partition: 1 },
  { term: 2 },
  { kind: 'give-back' },
  { done: () => {} },
  { member: 2, run: { member: {} } as never },
])('a settlement with %o does not join the acks around it', (change) => {
  expect(settled([{}, change, {}]).request).toHaveLength(3)
})
