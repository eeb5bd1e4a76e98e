// The verbs about groups at sizes and moments that a cluster reaches only at great cost. What the node
// leads is played by the test.
import { maxPayloadBytes, QuorateError, type Verb } from '@quorate/protocol'
import { describe, expect, test } from 'vitest'
import { apiHandlers } from '../../src/handlers/api-handlers.ts'
import { limits } from '../../src/limits.ts'
import { groupSettings } from '../../src/metadata/group-settings.ts'
import type { LedGroup, LocalGroups } from '../../src/partition/delivery/local-groups.ts'
import { FakeNode, TestRequest } from './fake-node.ts'

/** A node that leads every partition, and whose peers are down. */
function leading(
  partitions: number,
  more: (partition: number) => Partial<LedGroup> = () => ({}),
  membersOf: LocalGroups['membersOf'] = () => [],
): FakeNode {
  const ownNode = new FakeNode()
  ownNode.builder.raiseTo(3).create('orders', partitions)
  ownNode.builder.join('billing', 'orders')
  ownNode.down.add('n2').add('n3')
  const ledOf = (groupId: number) =>
    Array.from(
      { length: partitions },
      (_, partition): LedGroup => ({
        group: ownNode.metadata().groupById(groupId)!,
        ...{ partition, term: 2, seenMs: groupId, failures: 0, concern: 1, moved: 0, unmoved: 0 },
        state: () => ({
          partition,
          offset: 0,
          lag: 1,
          oldestTimestampMs: 5,
          deadLetters: 0,
          lost: 0,
        }),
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
  const allLed = () => [...ownNode.metadata().state.groups.records.keys()].flatMap(ledOf)
  const { plain, counts } = ownNode.groups
  const noLetters = { shelfOf: () => undefined, replaysOf: () => undefined }
  ownNode.groups = { ...ownNode.groups, ...noLetters, plain, counts, ledOf, allLed, membersOf }
  return ownNode
}

function call(ownNode: FakeNode, verb: Verb, body: object = {}, group = 'billing'): TestRequest {
  const request = new TestRequest(verb, verb === 'group-reset' ? 'orders' : undefined, body)
  apiHandlers(ownNode, () => 0)({ ...request, group, deadlineMs: ownNode.nowMs + 10_000 })
  while (ownNode.reads.length + ownNode.proposals.length > 0) {
    ownNode.reads.shift()?.({ value: 0 })
    for (const proposal of ownNode.proposals.splice(0)) {
      const { index, reply } = ownNode.builder.request(proposal.request)
      proposal.done({ value: { index, reply: reply! } })
    }
  }
  ownNode.pass(0)
  expect(ownNode.defects).toEqual([])
  return request
}

function pages(ownNode: FakeNode, verb: Verb, body: object = {}) {
  const all: TestRequest['json'][] = []
  do {
    const request = call(ownNode, verb, { ...body, after: all.at(-1)?.next })
    expect(request.replies[0]!.payload.byteLength).toBeLessThan(maxPayloadBytes - 4096)
    all.push(request.json)
  } while (all.at(-1).next !== undefined)
  return all
}

const member = { member: 'one', process: 'host/7', working: 0, concurrency: 8 }

test('case 44: 10,000 groups are listed in pages, and the next one is refused with the idle ones', () => {
  const isBilling = (id: number): boolean => ownNode.metadata().groupById(id)!.name === 'billing'
  const ownNode: FakeNode = leading(1, undefined, (id) => (isBilling(id) ? [member] : []))
  const names = Array.from({ length: 9998 }, (_, number) => `${number}`.padStart(64, 'g'))
  for (const name of names) ownNode.builder.join(name, 'orders')
  ownNode.builder.join('waiting', 'logs.*')
  const listed = pages(ownNode, 'group-list').flatMap(({ groups }) => groups)
  expect(listed.map(({ group }) => group)).toEqual(['billing', ...names])
  const { error } = call(ownNode, 'join', { topic: 'orders' }, 'last').json
  expect(error.code).toBe('QUORATE_GROUPS_FULL')
  expect(error.message).toContain(`idle for longest: ${names[0]}, ${names[1]}`)
  expect(error.message).toContain(
    'without a topic: waiting; remove one with: quorate group rm waiting',
  )
  expect(call(ownNode, 'join', { topic: 'orders', rate: '1/s' }).code).toBeUndefined()
  call(ownNode, 'group-delete', {}, 'waiting')
  expect(call(ownNode, 'join', { topic: 'orders' }, 'last').code).toBeUndefined()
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
    const ownNode = leading(
      1024,
      (partition) => ({ state: () => state(partition) }),
      () => members,
    )
    ownNode.builder.create('other', 1024)
    ownNode.builder.join('billing', 'other')
    const topics = pages(ownNode, 'group-describe').flatMap((page) => page.topics)
    expect(topics.map((each) => [each.topic, each.partitions.length, each.members])).toEqual([
      ['orders', 1024, 3000],
      ['other', 1024, 3000],
    ])
  })

  test('believes the higher term, and has no figures where only a deposed leader answers', () => {
    const ownNode = leading(2)
    ownNode.down.clear()
    ownNode.leads({ topicId: ownNode.metadata().topicByName('orders')!.id, partition: 1 }, 'n3', 3)
    const request = call(ownNode, 'group-describe')
    const led = [{ term: 3, state: { partition: 0, lag: 7 } }]
    ownNode.questions[0]!.answer({ answer: [{ led, members: 0, connected: [] }] })
    ownNode.questions[1]!.answer({ answer: 'nonsense' })
    const [described] = request.json.topics
    expect(described.partitions).toEqual([{ partition: 0, lag: 7 }, { partition: 1 }])
    expect(described).not.toHaveProperty('lag')
  })
})

describe('a join', () => {
  test('waits 3 s for a start that does not come; later, or without the nodes, not at all', () => {
    const ownNode = leading(1)
    const noLetters = { shelfOf: () => undefined, replaysOf: () => undefined }
    ownNode.groups = { ...ownNode.groups, ...noLetters, ledOf: () => [] }
    expect(call(ownNode, 'join', { topic: 'orders' }, 'alone').json.topics).toHaveLength(1)
    ownNode.down.clear()
    const request = call(ownNode, 'join', { topic: 'orders' }, 'new')
    ownNode.pass(limits.groupStartWaitMs - 1)
    expect(request.replies).toEqual([])
    ownNode.pass(1)
    const { index } = ownNode.metadata().applied
    ownNode.nowMs = ownNode.metadata().lastAppendTimeMs + limits.groupStartWaitMs
    expect(call(ownNode, 'join', { topic: 'orders' }, 'new').json).toEqual(request.json)
    expect(ownNode.metadata().applied.index, 'nothing is written').toBe(index)
  })

  test('of a pattern that is refused at one topic changes no other', () => {
    const ownNode = leading(1)
    ownNode.builder.create('alarms', 1)
    const { index } = ownNode.metadata().applied
    const { code } = call(ownNode, 'join', { topic: '*', orderBy: 'none' })
    expect([code, ownNode.metadata().applied.index]).toEqual([
      'QUORATE_GROUP_CONFIG_MISMATCH',
      index,
    ])
  })

  test('whose answer no payload could hold is refused', () => {
    const ownNode = leading(1)
    for (let number = 0; number < 260; number++) ownNode.builder.create(`logs.${number}`, 1)
    const settings = groupSettings({ filter: { a: 'x'.repeat(4000) } })
    const { error } = call(ownNode, 'join', { topic: 'logs.*', ...settings }).json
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
    const ownNode = leading(2, (partition) => ({
      reset: (_to, way, done) => {
        const dryRun = way === 'dry-run'
        if (!dryRun && resets.push(partition) === 2) done({ error: new QuorateError(code) })
        else done({ value: { partition, from: 1, to: 0, repeated: 1, skipped: 0 } })
      },
    }))
    const request = call(ownNode, 'group-reset', { to: 'earliest' })
    ownNode.pass(1000)
    expect([resets, request.json.error?.outcome]).toEqual([asked, outcome])
  },
)

test('a key is found behind more dead letters than one search reads, also among equal times', () => {
  const failed = { attempts: 1, failedTimestampMs: 9, error: 'no' }
  const ownNode = leading(2, () => ({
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
  const letters = pages(ownNode, 'dlq-list', { key: '0' }).flatMap(({ deadLetters }) => deadLetters)
  expect(letters.map(({ id }) => id)).toEqual([
    'orders/1/2000',
    'orders/1/0',
    'orders/0/2000',
    'orders/0/0',
  ])
})

test('a pause that a node does not confirm is done, and says so', () => {
  const ownNode = leading(1)
  ownNode.down.delete('n2')
  const request = call(ownNode, 'group-pause')
  ownNode.questions[0]!.answer({})
  expect(request.json.error).toMatchObject({
    outcome: 'applied',
    message: expect.stringContaining('is paused, but'),
  })
})

test('topics that match a pattern come in pages too', () => {
  const ownNode = leading(1)
  const names = Array.from({ length: 1600 }, (_, at) =>
    `logs.${'aB_-'[at % 4]}${at}`.padEnd(200, 'x'),
  )
  for (const name of names) ownNode.builder.create(name, 1, 1)
  const all = pages(ownNode, 'list', { pattern: 'logs.*' })
  expect(all).toHaveLength(2)
  expect(all.flatMap(({ topics }) => topics).map(({ topic }) => topic)).toEqual(names.sort())
})
