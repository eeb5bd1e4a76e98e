// Tests the checker of Kafka groups with fixed sequences of requests, and tests what plans of the kind `sim-kafka` contain.
import type { KafkaMembership } from '@quorate/protocol/private'
import { beforeEach, describe, expect, test } from 'vitest'
import { KafkaGroupLedger } from '../../src/self-test/checkers/kafka-ledger.ts'
import { planOfSeed } from '../../src/self-test/draw/plan-of-seed.ts'
import { parsePlan } from '../../src/simulator/plan/plan.ts'

describe('the ledger of a Kafka group', () => {
  const sessionMs = 1_000
  const lost = { memberId: 'lost', groupInstanceId: null, generationId: 7 }
  let nowMs: number
  let violations: string[]
  let ledger: KafkaGroupLedger
  let member: KafkaMembership

  function join(memberId: string, instance: string, generationId: number, assignment = 'first') {
    const joined = { memberId, groupInstanceId: instance, generationId }
    ledger.joining()('NONE', joined)
    ledger.synced(joined, { assignment, owner: instance, partitions: [] })
    return joined
  }
  const committed = (offset: number) => ({ offset, metadata: `commit ${offset}` })
  const commit = (offset: number, by = member) => ledger.committing(by, 0, committed(offset))
  const fetch = (offset: number) => ledger.fetching()(0, committed(offset))

  beforeEach(() => {
    nowMs = 0
    violations = []
    const report = (violation: string) => violations.push(violation)
    ledger = new KafkaGroupLedger(sessionMs, () => ++nowMs, report, [lost])
    member = join('a', 'one', 1)
    commit(1)('NONE')
  })

  test('lets a commit with an unknown outcome take effect late, but only once', () => {
    commit(2)('NOT_COORDINATOR')
    commit(3)('NONE')
    fetch(2)
    expect(violations).toEqual([])
    commit(4)('NONE')
    fetch(2)
    expect(violations).toEqual([expect.stringContaining('an acknowledged commit is lost')])
  })

  test('allows a commit that overlaps a rebalance, and an eviction after the session timeout', () => {
    const answer = commit(2)
    join('b', 'two', 2)
    answer('NONE')
    nowMs += sessionMs
    ledger.heartbeat(member, 'UNKNOWN_MEMBER_ID')
    expect(violations).toEqual([])
  })

  test.each<[string, () => unknown]>([
    ['an acknowledged commit is lost', () => fetch(-1)],
    ['which nobody has committed', () => fetch(9)],
    ['it was refused', () => [commit(2)('ILLEGAL_GENERATION'), fetch(2)]],
    ['fenced by generation 2', () => [join('b', 'two', 2), commit(2)('NONE')]],
    ['fenced by a newer member', () => [join('b', 'one', 1), commit(2)('NONE')]],
    ['fenced by a restore', () => commit(2, lost)('NONE')],
    ['is valid after a restore', () => ledger.heartbeat(lost, 'NONE')],
    ['has two assignments', () => join('b', 'two', 1, 'second')],
    ['gets the share of nobody', () => ledger.synced(member, undefined)],
    ['is evicted before', () => ledger.heartbeat(member, 'UNKNOWN_MEMBER_ID')],
    ['must rebalance although', () => ledger.heartbeat(member, 'REBALANCE_IN_PROGRESS')],
  ])('reports "%s"', (violation, history) => {
    history()
    expect(violations).toEqual([expect.stringContaining(violation)])
  })
})

test('plans of the kind sim-kafka combine Kafka clients with the native features, and can be saved as JSON', () => {
  const plans = Array.from({ length: 41 }, (_, at) => planOfSeed(at + 1, 'sim-kafka'))
  for (const plan of plans) expect(parsePlan(JSON.parse(JSON.stringify(plan)))).toEqual(plan)
  expect(plans.filter(({ kafka }) => kafka === undefined)).toEqual([])
  expect(plans.slice(8).flatMap(Object.keys)).toEqual(
    expect.arrayContaining([
      'damage',
      'groups',
      'held',
      'users',
      'backup',
      'combined',
      'timers',
      'zones',
    ]),
  )
})
