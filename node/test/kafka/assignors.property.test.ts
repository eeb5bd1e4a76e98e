// The assignors of the consumer protocol.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { type Assignee, assignors } from '../../src/partition/kafka/assignors.ts'
import {
  keysPerTopic,
  partitionKey,
  topicOfKey,
} from '../../src/partition/parts/consumer-change.ts'
import { topicsOf } from './rig-consumer.ts'

function subscriber(
  memberId: string,
  counts: Record<number, number>,
  groupInstanceId: string | null = null,
): Assignee {
  return { memberId, groupInstanceId, topics: topicsOf(counts), target: new Set() }
}

function assign(name: string, members: readonly Assignee[]): Assignee[] {
  return assignors.get(name)!(members).map((target, at) => ({ ...members[at]!, target }))
}

const counts = fc.dictionary(fc.constantFrom('1', '2', '3', '4'), fc.integer({ min: 1, max: 12 }))
const keys = fc
  .tuple(fc.nat(4), fc.nat(13))
  .map(([topicId, partition]) => partitionKey(topicId, partition))
/** Members that disagree about the sizes of topics, and whose old targets overlap or are out of date. */
const groups = fc
  .array(fc.tuple(counts, fc.array(keys)), { minLength: 1, maxLength: 8 })
  .map((rows) =>
    rows.map(([topics, target], at) => ({
      ...subscriber(`m${at}`, topics),
      target: new Set(target),
    })),
  )

test.each([...assignors.keys()])(
  '%s gives each partition to one of its subscribers, and changes nothing when it runs again',
  (name) => {
    const property = fc.property(groups, (before) => {
      const members = assign(name, before)
      const wanted = members
        .flatMap(({ topics }) => [...topics.partitionCounts])
        .flatMap(([topicId, count]) =>
          Array.from({ length: count }, (_, at) => partitionKey(topicId, at)),
        )
      expect(members.flatMap(({ target }) => [...target]).sort()).toEqual(
        [...new Set(wanted)].sort(),
      )
      expect(
        members.every(({ target, topics }) =>
          [...target].every((key) => topics.partitionCounts.has(topicOfKey(key))),
        ),
      ).toBe(true)
      const listed = (all: Assignee[]) => all.map(({ target }) => [...target].sort()).join('|')
      expect(listed(assign(name, members.toReversed()).toReversed())).toBe(listed(members))
    })
    fc.assert(property)
  },
)

test('uniform leaves no partition with a member that has two more than another subscriber', () => {
  const property = fc.property(groups, (before) => {
    const members = assign('uniform', before)
    const couldGive = ({ target }: Assignee, other: Assignee) =>
      target.size > other.target.size + 1 &&
      [...target].some((key) => other.topics.partitionCounts.has(topicOfKey(key)))
    expect(members.some((donor) => members.some((other) => couldGive(donor, other)))).toBe(false)
  })
  fc.assert(property)
})

test('uniform moves only the partitions of a member that leaves, and only those that a new member needs', () => {
  const property = fc.property(
    counts,
    fc.array(fc.option(fc.nat(), { freq: 2 })),
    (topics, changes) => {
      let members = assign('uniform', [subscriber('first', topics)])
      const total = members[0]!.target.size
      for (const [at, leaver] of changes.entries()) {
        const joins = leaver === null || members.length === 1
        const before = joins
          ? [...members, subscriber(`m${at}`, topics)]
          : members.toSpliced(leaver % members.length, 1)
        members = assign('uniform', before)
        const taken = before.flatMap(({ target }, index) =>
          [...target].filter((key) => !members[index]!.target.has(key)),
        )
        expect(taken).toHaveLength(joins ? Math.floor(total / members.length) : 0)
      }
    },
  )
  fc.assert(property)
})

test('range divides equal topics alike, with static members first in the order of their instance ids', () => {
  const topics = { 1: 5, 2: 5 }
  const members = assign('range', [
    subscriber('a', topics),
    subscriber('b', topics, 'y'),
    subscriber('c', topics, 'x'),
  ])
  expect(members.map(({ target }) => [...target].map((key) => key % keysPerTopic))).toEqual([
    [4, 4],
    [2, 3, 2, 3],
    [0, 1, 0, 1],
  ])
})

test('uniform balances a group of the greatest size in one run, although half of its members subscribe to nothing', () => {
  const topics = Object.fromEntries(Array.from({ length: 20 }, (_, topicId) => [topicId, 1000]))
  const others = Array.from({ length: 999 }, (_, at) => subscriber(`m${at}`, at % 2 ? topics : {}))
  const members = assign('uniform', [
    ...assign('uniform', [subscriber('first', topics)]),
    ...others,
  ])
  expect(new Set(members.map(({ target }) => target.size))).toEqual(new Set([0, 40]))
})
