// The verbs about groups at sizes and moments that a cluster reaches only at great cost. What the node
// leads is played by the test.

import { maxPayloadBytes, QuorateError, type Verb } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { limits } from '../../../src/limits/limits.ts'
import { groupSettings } from '../../../src/metadata/group-settings.ts'
import type { LedGroup, LocalGroups } from '../../../src/partition/delivery/local-groups.ts'
import { FakeNode, TestRequest } from '../../handlers/fake-node.ts'

/** A node that leads every partition, and whose peers are down. */
function leading(
  partitions: number,
  more: (partition: number) => Partial<LedGroup> = () => ({}),
  membersOf: LocalGroups['membersOf'] = () => [],
): FakeNode {
  const context = new FakeNode()
  context.builder.raiseTo(3).create('orders', partitions)
  context.builder.join('billing', 'orders')
  context.down.add('n2').add('n3')
  const ledOf = (groupId: number) =>
    Array.from(
      { length: partitions },
      (_, partition): LedGroup => ({
        group: context.metadata().groupById(groupId)!,
        ...{ partition, term: 2, seenMs: groupId, failures: 0, concern: 1, moved: 0, unmoved: 0 },
        state: () => ({
          partition,
          offset: 0,
          lag: 1,
          oldestTimestampMs: 5,
          deadLetters: 0,
          lost: 0,
        }),
        isAgeStale: true,
        describe(done) {
          done(this.state())
        },
        reset: () => {},
        select: () => {},
        inspect: () => expect.unreachable('no test here asks for it'),
        deadLetters: () => [],
        read: () => {},
        ...more(partition),
      }),
    )
  const allLed = () => [...context.metadata().state.groups.records.keys()].flatMap(ledOf)
  const { plain, counts } = context.groups
  const noLetters = { replaysOf: () => undefined }
  context.groups = {
    ...context.groups,
    ...noLetters,
    plain,
    counts,
    ledOf,
    allLed,
    membersOf,
    usesStore: () => undefined,
  }
  return context
}

function call(context: FakeNode, verb: Verb, body: object = {}, group = 'billing'): TestRequest {
  const request = new TestRequest(verb, verb === 'group-reset' ? 'orders' : undefined, body)
  context.handle({ ...request, group, deadlineMs: context.nowMs + 10_000 })
  while (context.reads.length + context.proposals.length > 0) {
    context.reads.shift()?.({ value: 0 })
    for (const proposal of context.proposals.splice(0)) {
      const { index, reply } = context.builder.request(proposal.request)
      proposal.done({ value: { index, reply: reply! } })
    }
  }
  context.pass(0)
  expect(context.defects).toEqual([])
  return request
}

function pages(context: FakeNode, verb: Verb, body: object = {}) {
  const all: TestRequest['json'][] = []
  do {
    const request = call(context, verb, { ...body, after: all.at(-1)?.next })
    expect(request.replies[0]!.payload.byteLength).toBeLessThan(maxPayloadBytes - 4096)
    all.push(request.json)
  } while (all.at(-1).next !== undefined)
  return all
}

const member = { member: 'one', process: 'host/7', working: 0, concurrency: 8 }

test('10,000 groups are listed in pages, and the next one is refused with the idle ones', () => {
  const isBilling = (id: number): boolean => context.metadata().groupById(id)!.name === 'billing'
  const context: FakeNode = leading(1, undefined, (id) => (isBilling(id) ? [member] : []))
  const names = Array.from({ length: 9998 }, (_, number) => `${number}`.padStart(64, 'g'))
  for (const name of names) context.builder.join(name, 'orders')
  context.builder.join('waiting', 'logs.*')
  const listed = pages(context, 'group-list').flatMap(({ groups }) => groups)
  expect(listed.map(({ group }) => group)).toEqual(['billing', ...names])
  const { error } = call(context, 'join', { topic: 'orders' }, 'last').json
  expect(error.code).toBe('QUORATE_GROUPS_FULL')
  expect(error.message).toContain(`longest idle groups: ${names[0]}, ${names[1]}`)
  expect(error.message).toContain(
    'without a topic: waiting; remove one with: quorate group rm waiting',
  )
  expect(call(context, 'join', { topic: 'orders', rate: '1/s' }).code).toBeUndefined()
  call(context, 'group-delete', {}, 'waiting')
  expect(call(context, 'join', { topic: 'orders' }, 'last').code).toBeUndefined()
})

describe('a description', () => {
  test('of 1,024 stopped partitions and 3,000 members at each topic fits its pages', () => {
    const odd = '\u0001'.repeat(120)
    const figures =
      'offset lag lagBytes oldestTimestampMs leased waiting blocked deadLetters lost heldBytes'
    const large = Object.fromEntries(figures.split(' ').map((name) => [name, 2 ** 50]))
    const members = Array.from({ length: 3000 }, (_, at) => ({
      ...member,
      member: `${at}`.padEnd(128),
    }))
    const state = (partition: number) => ({ partition, ...large, member: odd, stopped: odd })
    const context = leading(
      1024,
      (partition) => ({ state: () => state(partition) }),
      () => members,
    )
    context.builder.create('other', 1024)
    context.builder.join('billing', 'other')
    const topics = pages(context, 'group-describe').flatMap((page) => page.topics)
    expect(topics.map((each) => [each.topic, each.partitions.length, each.members])).toEqual([
      ['orders', 1024, 3000],
      ['other', 1024, 3000],
    ])
  })

  test('believes the higher term, and has no figures where only a deposed leader answers', () => {
    const context = leading(2)
    context.down.clear()
    context.leads({ topicId: context.metadata().topicByName('orders')!.id, partition: 1 }, 'n3', 3)
    const request = call(context, 'group-describe')
    const led = [{ term: 3, state: { partition: 0, lag: 7 } }]
    context.questions[0]!.answer({ answer: [{ led, members: 0, connected: [] }] })
    context.questions[1]!.answer({ answer: 'nonsense' })
    const [described] = request.json.topics
    expect(described.partitions).toEqual([{ partition: 0, lag: 7 }, { partition: 1 }])
    expect(described).not.toHaveProperty('lag')
  })
})

describe('a join', () => {
  test('waits 3 s for a start that does not come; later, or without the nodes, not at all', () => {
    const context = leading(1)
    const noLetters = { replaysOf: () => undefined }
    context.groups = {
      ...context.groups,
      ...noLetters,
      ledOf: () => [],
      usesStore: () => undefined,
    }
    expect(call(context, 'join', { topic: 'orders' }, 'alone').json.topics).toHaveLength(1)
    context.down.clear()
    const request = call(context, 'join', { topic: 'orders' }, 'new')
    context.pass(limits.groupStartWaitMs - 1)
    expect(request.replies).toEqual([])
    context.pass(1)
    const { index } = context.metadata().applied
    context.nowMs = context.metadata().lastAppendTimeMs + limits.groupStartWaitMs
    expect(call(context, 'join', { topic: 'orders' }, 'new').json).toEqual(request.json)
    expect(context.metadata().applied.index, 'nothing is written').toBe(index)
  })

  test('of a pattern that is refused at one topic changes no other', () => {
    const context = leading(1)
    context.builder.create('alarms', 1)
    const { index } = context.metadata().applied
    const { code } = call(context, 'join', { topic: '*', orderBy: 'none' })
    expect([code, context.metadata().applied.index]).toEqual([
      'QUORATE_GROUP_CONFIG_MISMATCH',
      index,
    ])
  })

  test('whose answer no payload could hold is refused', () => {
    const context = leading(1)
    for (let number = 0; number < 260; number++) context.builder.create(`logs.${number}`, 1)
    const settings = groupSettings({ filter: { a: 'x'.repeat(4000) } })
    const { error } = call(context, 'join', { topic: 'logs.*', ...settings }).json
    expect(error.message).toContain('logs.* matches 260 topics')
  })
})

test.each([
  ['QUORATE_NOT_LEADER', [0, 1, 1], undefined],
  ['QUORATE_UNKNOWN_OUTCOME', [0, 1], 'unknown'],
] as const)(
  'a reset that meets %s is repeated only where it was surely not done',
  (code, asked, outcome) => {
    const resets: number[] = []
    const setAside = { deadLetters: 0, parked: 0 }
    const context = leading(2, (partition) => ({
      reset: (_to, way, done) => {
        const dryRun = way === 'dry-run'
        if (!dryRun && resets.push(partition) === 2) done({ error: new QuorateError(code) })
        else done({ value: { partition, from: 1, to: 0, repeated: 1, skipped: 0, setAside } })
      },
    }))
    const request = call(context, 'group-reset', { to: 'earliest' })
    context.pass(1000)
    expect([resets, request.json.error?.outcome]).toEqual([asked, outcome])
  },
)

test('a key is found behind more dead letters than one search reads, also among equal times', () => {
  const failed = { attempts: 1, failedTimestampMs: 9, error: 'no' }
  const context = leading(2, () => ({
    deadLetters: () => Array.from({ length: 3000 }, (_, offset) => ({ ...failed, offset })),
    read: (offset, done) =>
      done(undefined, {
        offset,
        timestampMs: 1,
        key: Buffer.from(`${offset % 2000}`),
        value: null,
        headers: [],
      }),
  }))
  const letters = pages(context, 'dlq-list', { key: '0' }).flatMap(({ deadLetters }) => deadLetters)
  expect(letters.map(({ id }) => id)).toEqual([
    'orders/1/2000',
    'orders/1/0',
    'orders/0/2000',
    'orders/0/0',
  ])
})

test('a pause that a node does not confirm is done, and says so', () => {
  const context = leading(1)
  context.down.delete('n2')
  const request = call(context, 'group-pause')
  context.questions[0]!.answer({})
  expect(request.json.error).toMatchObject({
    outcome: 'applied',
    message: expect.stringContaining('is paused, but'),
  })
})

test('topics that match a pattern come in pages too', () => {
  const context = leading(1)
  const names = Array.from({ length: 1600 }, (_, at) =>
    `logs.${'aB_-'[at % 4]}${at}`.padEnd(200, 'x'),
  )
  for (const name of names) context.builder.create(name, 1, 1)
  const all = pages(context, 'list', { pattern: 'logs.*' })
  expect(all).toHaveLength(2)
  expect(all.flatMap(({ topics }) => topics).map(({ topic }) => topic)).toEqual(names.sort())
})
