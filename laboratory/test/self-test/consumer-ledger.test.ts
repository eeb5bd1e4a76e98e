// Tests the checkers of owners and of the consumer protocol with fixed sequences of requests.
import { beforeEach, describe, expect, test } from 'vitest'
import type { DescribedConsumers } from '../../src/self-test/checkers/consumer-ledger.ts'
import { KafkaGroupLedger } from '../../src/self-test/checkers/kafka-ledger.ts'

const sessionMs = 1_000
let nowMs: number
let violations: string[]
let ledger: KafkaGroupLedger

function pass(timeMs: number): void {
  nowMs += timeMs
}

/** Joins a member, and confirms its lease at `confirmer`. */
function join(memberId: string, partitions: number[], confirmer = 'n1'): void {
  ledger.consumers.beating(memberId, 0)('NONE', 1)
  ledger.owners.heard(memberId, 'n1', nowMs)
  ledger.owners.owns(memberId, partitions)
  ledger.owners.confirmed(memberId, confirmer)
}

function group(
  shares: Record<string, number[]>,
  groupEpoch = 1,
  groupState = 'Stable',
): DescribedConsumers {
  const members = Object.entries(shares).map(([memberId, partitions]) => {
    const assignment = { topicPartitions: [{ partitions }] }
    return { memberId, memberEpoch: 1, assignment, targetAssignment: assignment }
  })
  return { groupState, groupEpoch, members }
}

function commit(generationId: number, partition: number): void {
  const membership = {
    protocol: 'consumer',
    memberId: 'a',
    groupInstanceId: null,
    generationId,
  } as const
  ledger.committing(membership, partition, { offset: 1, metadata: 'commit' })('NONE')
}

const describeAt = (address: string, described: DescribedConsumers): boolean =>
  ledger.consumers.describing(address)(described)

beforeEach(() => {
  nowMs = 0
  violations = []
  ledger = new KafkaGroupLedger(
    sessionMs,
    () => nowMs,
    (violation) => violations.push(violation),
  )
  join('a', [0, 1])
  describeAt('n1', group({ a: [0, 1] }))
})

describe('the ledger', () => {
  test.each<[string, () => unknown]>([
    ['partition 1 has two owners', () => join('b', [1])],
    [
      'gets UNKNOWN_MEMBER_ID before',
      () => ledger.consumers.beating('a', 1)('UNKNOWN_MEMBER_ID', 0),
    ],
    [
      'gets FENCED_MEMBER_EPOCH before',
      () => ledger.consumers.beating('a', 1)('FENCED_MEMBER_EPOCH', 0),
    ],
    ['goes back from epoch 2 to 1', () => ledger.consumers.beating('a', 2)('NONE', 1)],
    ['rebalances from epoch 1 with [[0,1]] to 2', () => describeAt('n2', group({ a: [0, 1] }, 2))],
    ['to 1 with [[0]], although no member', () => describeAt('n2', group({ a: [0] }))],
    [
      'fenced by its revocation',
      () => [ledger.consumers.beating('a', 2, [1])('NONE', 3), commit(1, 1)],
    ],
    [
      'fenced by its departure',
      () => [ledger.consumers.beating('a', -1)('NONE', -1), commit(1, 0)],
    ],
  ])('reports "%s"', (violation, history) => {
    history()
    expect(violations).toEqual([expect.stringContaining(violation)])
  })

  test.each<[string, () => unknown]>([
    ['a new owner after a revocation', () => [ledger.owners.owns('a', [0]), join('b', [1])]],
    ['a new owner after a session may have ended', () => [pass(sessionMs), join('b', [1])]],
    ['an owner that only a deposed coordinator may have answered', () => join('b', [1], 'n2')],
    ['a new owner after a late JoinGroup', () => [ledger.owners.lostJoin('a'), join('b', [1])]],
    [
      'an old epoch for a kept partition',
      () => [ledger.consumers.beating('a', 2, [1])('NONE', 3), commit(1, 0)],
    ],
    [
      'a rebalance after an unanswered join',
      () => [
        ledger.consumers.beating('b', 0)('DISCONNECTED', 0),
        describeAt('n1', group({ a: [0, 1] })),
        describeAt('n2', group({ a: [0, 1] }, 3)),
      ],
    ],
  ])('allows %s', (_what, history) => {
    history()
    expect(violations).toEqual([])
  })
})

test('a group has converged only if it is stable and balanced, and its members read their assignments', () => {
  const reason = (described: DescribedConsumers, partitions = [0, 1]) =>
    ledger.consumers.unconverged(described, described.members.length, partitions)
  expect(reason(group({ a: [0, 1] }))).toBeUndefined()
  expect(reason(group({ a: [0, 1] }, 1, 'Reconciling'))).toContain('it is Reconciling')
  expect(reason(group({ a: [0] }))).toBe('a reads [0,1] instead of [0]')
  expect(reason(group({ a: [0, 1] }), [0, 1, 2])).toBe('its members read [[0,1]]')
  join('b', [])
  expect(reason(group({ a: [0, 1], b: [] }))).toBe('its members read [[0,1],[]]')
})
