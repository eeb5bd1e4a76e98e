// Tries the ways in which a request reaches a topic or group that it does not name: through ids, sessions,
// transactions, checks of half messages and dead letters. The tests share one locked node, and each has its own
// topics and groups.
import {
  apiSubject,
  chunksOf,
  decodeChecksReply,
  encodeFetchRequest,
  type JoinedTopic,
  replayPartition,
  transactionId,
} from '@quorate/protocol'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { limits } from '../../src/limits/limits.ts'
import { jsonBytes } from '../handlers/fake-node.ts'
import { fetchReply } from '../node/client.ts'
import {
  checksOf,
  commitOf,
  type Login,
  oneRecord,
  partOf,
  RightsRig,
  refused,
} from './rights-rig.ts'

let rig: RightsRig
beforeAll(() => {
  rig = new RightsRig(1, { autoCreateTopics: true }).lock()
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

const lost = 'QUORATE_LEASE_LOST'

/** Creates a topic with one record and a group. */
function consumed() {
  const [topic, group] = [rig.fresh('topic-'), rig.fresh('group-')]
  const topicId = rig.create(topic)
  rig.owner.client.produce(topic, 'value')
  const rights = [`consume ${topic}`, `group ${group}`]
  return { topic, group, topicId, rights, joined: rig.join(group, topic) }
}

function newUser(rights: readonly string[]): Login {
  return rig.connect(rig.addUser(rights), 'n1')
}

function askFetch({ client }: Login, topicId: number, offset = 0, waitMs = 0) {
  const request = { topicId, partition: 0, offset, maxBytes: 1000, waitMs }
  return client.ask(apiSubject('fetch'), encodeFetchRequest(request))
}

function fetched(by: Login, topicId: number): string {
  const answer = by.client.wait(askFetch(by, topicId))
  return answer.error ?? fetchReply(answer).error ?? 'ok'
}

describe('a topic id', () => {
  test('is checked for each batch of a write, and the refusal does not reveal its name', () => {
    const [own, secret, readable] = [consumed(), consumed(), consumed()]
    const by = newUser([`produce ${own.topic}`, `consume ${readable.topic}`])
    const results = by.client.write(
      ...[secret, own, readable].map(({ topicId }) => ({ topicId, partition: 0, values: ['v'] })),
    )
    expect(results).toMatchObject([
      {
        error: refused,
        detail: `user ${by.name} lacks produce on a topic that the request uses; grant --produce TOPIC`,
      },
      { offset: 1 },
      {
        error: refused,
        detail: `user ${by.name} lacks produce on topic ${readable.topic}; grant --produce ${readable.topic}`,
      },
    ])
    expect(rig.endOf(secret.topic)).toBe(1)
    expect(rig.audit('refused', by)[0]).toMatchObject({
      verb: 'write',
      resource: `produce on topic ${secret.topic}`,
      outcome: 'refused',
    })
  })

  test('never passes without a name, even for an administrator', () => {
    const { topic, topicId } = consumed()
    rig.owner.call(`delete.${topic}`)
    expect(rig.create(topic)).not.toBe(topicId)
    for (const [id, code] of [
      [topicId, 'QUORATE_UNKNOWN_TOPIC'],
      [topicId + 1000, 'QUORATE_OVERLOADED'],
    ] as const) {
      expect(rig.owner.client.write({ topicId: id, partition: 0, values: ['v'] })[0]!.error).toBe(
        code,
      )
      expect(rig.owner.client.wait(askFetch(rig.owner, id)).error).toBe(code)
      expect(rig.owner.transact(id, { kind: 'drop', id: rig.newId() })).toEqual([code])
    }
  })

  test('that was allowed is refused once the grant is revoked', () => {
    const { topic, topicId, rights } = consumed()
    const by = newUser(rights)
    expect(fetched(by, topicId)).toBe('ok')
    rig.owner.call('user-set', { name: by.name, revoke: [{ right: 'consume', on: topic }] })
    expect(fetched(rig.connect(by.name, 'n1'), topicId)).toBe(refused)
  })
})

test('a missing right that the subject shows is refused before the body is parsed', () => {
  const { topic, group, rights } = consumed()
  const [subject, notJson] = [`$Q.1.next.${group}.${topic}`, chunksOf(Buffer.from('[[['))]
  expect(rig.as([]).send(subject, notJson).error).toBe(refused)
  expect(rig.as(rights).send(subject, notJson).error).toBe('QUORATE_INVALID_REQUEST')
})

test.each(['produce', 'route', 'join', 'next'])(
  '%s creates a missing topic only for a user who may manage it',
  (verb) => {
    const topic = rig.fresh('auto-')
    const path = { join: 'join.auto', next: `next.auto.${topic}` }[verb] ?? `${verb}.${topic}`
    const body = { join: { topic }, route: { create: true } }[verb]
    const rights = ['produce auto-*', 'consume auto-*', 'group auto']
    expect(rig.as(rights).code(path, body)).toBe('QUORATE_UNKNOWN_TOPIC')
    expect(rig.owner.code(`describe.${topic}`)).toBe('QUORATE_UNKNOWN_TOPIC')
    const manager = rig.as([...rights, 'manage auto-*'])
    manager.ask(path, body)
    expect(rig.owner.code(`describe.${topic}`)).toBe('ok')
    expect(rig.audit('change', manager)).toContainEqual(
      expect.objectContaining({ verb, resource: `topic ${topic}, create`, outcome: 'done' }),
    )
  },
)

describe('a session', () => {
  test('does not exist for another user, even one with the same rights', () => {
    const { joined, rights, topicId } = consumed()
    const [own, other] = [newUser(rights), newUser(rights)]
    const session = rig.session(joined)
    session.renew(own)
    const lease = session.lease(own)
    expect([session.renew(other), session.take(other), session.settle(other, lease)]).toEqual([
      lost,
      lost,
      lost,
    ])
    expect(other.transact(topicId, commitOf(rig.newId(), [], lease))).toEqual([lost])
    const again = rig.connect(own.name, 'n1')
    expect(session.settle(again, lease)).toBe('QUORATE_CONNECTION_FAILED')
    expect(session.renew(again)).toBe('ok')
    expect(again.transact(topicId, commitOf(rig.newId(), [], lease))).toEqual(['committed'])
  })

  test('refuses a member by its group id, whatever it claims, and serves the others', () => {
    const [own, secret] = [consumed(), consumed()]
    const by = newUser(own.rights)
    const session = rig.session(own.joined)
    const claims = {
      ...session.member,
      member: 2,
      groupId: secret.joined.groupId,
      revision: 2 ** 40,
    }
    const request = { session: session.id, sequence: 0, begins: true, received: 0, process: 'test' }
    const detail = `user ${by.name} lacks consume on the group that the request uses; grant --group GROUP`
    expect(by.call('session', { ...request, members: [claims, session.member] }).refused).toEqual([
      { member: 2, code: refused, detail },
    ])
    expect(session.take(by)).toMatchObject([{ member: 1 }])
    expect(rig.owner.call(`group-members.${secret.group}`).members).toEqual([])
  })

  test('that names a group before it exists is served only if its user may consume as that group', () => {
    const { topic, joined } = consumed()
    const [allowed, other] = [
      newUser([`consume ${topic}`, 'group later']),
      newUser([`consume ${topic}`, 'group other']),
    ]
    const unknown = rig.session(joined, { groupId: 2 ** 40, revision: 2 ** 40 })
    expect(unknown.renew(rig.as([`consume ${topic}`]))).toBe(refused)
    const groupId = rig.join('earlier', topic).groupId + 1
    const early = (by: Login) => {
      const session = rig.session(joined, { groupId, revision: groupId })
      expect(session.renew(by)).toBe('ok')
      return session
    }
    const [ofOther, ofAllowed] = [early(other), early(allowed)]
    expect(rig.join('later', topic).groupId).toBe(groupId)
    expect(ofOther.take(other)).toEqual([])
    expect(rig.owner.call('group-members.later').members).toMatchObject([{ member: ofAllowed.id }])
    expect(ofAllowed.take(allowed)).toHaveLength(1)
    expect(ofOther.renew(other)).toBe(refused)
  })

  test('that outlives its connection does not keep a right that its user has lost', () => {
    const { joined, rights, topicId, group, topic } = consumed()
    const by = newUser(rights)
    const session = rig.session(joined)
    session.renew(by)
    const lease = session.lease(by)
    rig.owner.call('user-set', { name: by.name, revoke: [{ right: 'group', on: group }] })
    const again = rig.connect(by.name, 'n1')
    expect(again.transact(topicId, commitOf(rig.newId(), [], lease))).toEqual([refused])
    expect(session.renew(again)).toBe(refused)
    expect(session.settle(again, lease)).toBe(lost)
    expect(rig.owner.ask(`next.${group}.${topic}`).text).toBe('value')
  })
})

test('a commit cannot release what another user holds in a topic that the caller may not produce to', () => {
  const [own, secret] = [consumed(), consumed()]
  const id = rig.newId()
  const home = { topicId: secret.topicId, partition: 0 }
  expect(rig.owner.transact(secret.topicId, { kind: 'hold', home, ...partOf(id) })).toEqual([
    'open',
  ])
  const by = newUser([`produce ${own.topic}`, `consume ${secret.topic}`])
  const alone = commitOf(rig.newId(), [], undefined, oneRecord)
  expect(by.transact(own.topicId, commitOf(id, [secret.topicId]), alone)).toEqual([
    refused,
    'committed',
  ])
  rig.cluster.pass(500)
  expect([rig.endOf(own.topic), rig.endOf(secret.topic)]).toEqual([2, 1])
})

describe('a consumer of the topic of a coordinator', () => {
  test('cannot abort a transaction with the id that it lists', () => {
    const [home, target] = [consumed(), consumed()]
    const id = rig.newId()
    const hold = { kind: 'hold', home: { topicId: home.topicId, partition: 0 } } as const
    rig.owner.transact(target.topicId, { ...hold, ...partOf(id) })
    const by = newUser(['operator', ...home.rights, `produce ${target.topic}`])
    const rowsFor = (asker: Login, body?: object) =>
      asker
        .call('txn-list', body)
        .transactions.filter(({ topic }: { topic: string }) => topic === target.topic)
    expect(rowsFor(rig.as(['admin']), { endsWith: id })).toMatchObject([{ id }])
    const [listed] = rowsFor(by)
    const session = rig.session(home.joined)
    session.renew(by)
    by.transact(home.topicId, commitOf(listed.id, [], session.lease(by)))
    const commit = () => rig.owner.transact(home.topicId, commitOf(id, [target.topicId]))[0]
    while (commit() === 'open') rig.cluster.pass(50)
    expect(rig.endOf(target.topic)).toBe(2)
  })

  test('cannot make future transactions expire by asking about them', () => {
    const { topic, topicId } = consumed()
    const { nowMs } = rig.owner.call('clock')
    const reachMs = limits.deadlineAheadMsMax + limits.commitMemoryMs
    // A partition keeps few spans of passed deadlines, and joins the closest ones when there are more.
    const asks = Array.from({ length: 12 }, (_none, at) => ({
      kind: 'ask' as const,
      id: transactionId(nowMs + reachMs + 10_000 * 2 ** at, () => 1),
    }))
    newUser([`consume ${topic}`]).transact(topicId, ...asks)
    const id = transactionId(nowMs + reachMs + 15_000, () => 2)
    // A commit with this deadline is too early to be accepted, but it must not be aborted already.
    expect(rig.owner.transact(topicId, commitOf(id, []))).toEqual(['QUORATE_INVALID_ARGUMENT'])
  })
})

describe('a half message', () => {
  const checksIn = (by: Login, request: object) =>
    decodeChecksReply(by.ask('checks', request).payload)!
  const isOpen = (id: string) =>
    rig.owner.call('txn-list', { endsWith: id }).transactions.length > 0

  test('is asked about and answered only by members that may produce to its topic', () => {
    const [own, secret] = [consumed(), consumed()]
    const [stranger, writer] = [
      newUser([`produce ${own.topic}`]),
      newUser([`produce ${secret.topic}`]),
    ]
    // The stranger even takes the name of the sender.
    const id = rig.half([secret.topic], 'shop', 'first')
    let sequence = 0
    for (
      const untilMs = rig.cluster.simulation.nowMs + limits.senderAwaitedMs;
      rig.cluster.simulation.nowMs <= untilMs;
    )
      expect(checksIn(stranger, checksOf('first', ++sequence))).toMatchObject({
        open: [],
        checks: [],
      })
    const [check] = checksIn(writer, checksOf('second', 1)).checks
    expect(check).toMatchObject({ id, attempt: 1 })
    const answers = [{ shard: check!.shard, id, attempt: 1, decision: 'commit' }]
    checksIn(stranger, checksOf('first', ++sequence, { answers, goodbye: true }))
    rig.cluster.pass(100)
    expect(isOpen(id)).toBe(true)
    expect(stranger.code('checks', checksOf('second', 9, { goodbye: true }))).toBe(refused)
    checksIn(writer, checksOf('second', 2, { answers, goodbye: true }))
    rig.cluster.pass(100)
    expect(rig.endOf(secret.topic)).toBe(2)
  })

  test('is neither checked nor decided in any topic unless the user has a right on all of them', () => {
    const [own, secret] = [consumed(), consumed()]
    const id = rig.half([own.topic, secret.topic], 'mail', 'sender')
    const by = newUser([`produce ${own.topic}`])
    rig.owner.client.askJson('checks', undefined, checksOf('sender', 1, { producerGroup: 'mail' }))
    rig.cluster.pass(50)
    const refusals = [by.ask('txn-check', { id }), by.ask('txn-decide', { id, decision: 'commit' })]
    expect(refusals).toMatchObject([{ error: refused }, { error: refused }])
    expect(refusals.map(({ text }) => text).join()).not.toContain(secret.topic)
    rig.cluster.pass(200)
    expect(rig.owner.call('txn-list', { endsWith: id }).transactions).toMatchObject([
      { checks: 0 },
      { checks: 0 },
    ])
  })

  test("does not take its decision from another user's topic", () => {
    const [own, secret] = [consumed(), consumed()]
    const id = rig.half([secret.topic])
    const by = newUser([`produce ${own.topic}`, `consume ${secret.topic}`])
    const [listed] = by.call('txn-list').transactions
    expect(by.call('txn-list', { endsWith: id.slice(-4) }).transactions).toEqual([])
    by.transact(own.topicId, { kind: 'drop', id: listed.id })
    for (const right of ['produce', 'manage'])
      expect(rig.as([`${right} ${secret.topic}`]).call('txn-list').transactions[0].id).toBe(id)
    expect(rig.owner.call('txn-decide', { id, decision: 'commit' })).toEqual({ decision: 'commit' })
  })

  test('is not searched for, nor audited as a change, for a user who may decide none', () => {
    const by = newUser(['monitor', 'consume >'])
    const id = rig.newId()
    expect(by.code('txn-check', { id })).toBe(refused)
    expect(by.code('txn-decide', { id, decision: 'commit' })).toBe(refused)
    expect(rig.audit('change', by)).toEqual([])
  })
})

describe('a dead-letter queue', () => {
  function withDeadLetter() {
    const own = consumed()
    return { ...own, queue: `$dlq.${own.group}`, queueId: rig.bury(own.group, own.topic) }
  }

  test('is closed to readers, even waiting ones, when its group joins a topic that they may not read', () => {
    const { group, rights, queue, queueId } = withDeadLetter()
    const by = newUser([...rights, 'group repair'])
    const joined: JoinedTopic = by.call('join.repair', { topic: queue, from: 'latest' }).topics[0]
    const session = rig.session(joined)
    expect([fetched(by, queueId), by.code(`dlq-list.${group}`), session.renew(by)]).toEqual([
      'ok',
      'ok',
      'ok',
    ])
    const secret = consumed()
    const waiting = askFetch(by, queueId, 1, 5000)
    const polls = [
      by.client.askJson('read', queue, { from: 'latest', waitMs: 5000 }),
      by.client.ask(`$Q.1.receive.repair.${queue}`, jsonBytes({ waitMs: 5000 })),
    ]
    const taken = session.take(by, () => {
      rig.join(group, secret.topic)
      rig.bury(group, secret.topic)
    })
    expect(taken).toEqual([])
    expect(polls.map((poll) => by.client.wait(poll).error)).toEqual([refused, refused])
    const { error, text } = by.client.wait(waiting)
    expect(error).toBe(refused)
    expect(text).toContain(`lacks consume on a source of ${queue}; grant --consume`)
    const codes = [by.code(`dlq-list.${group}`), by.code(`next.repair.${queue}`), session.renew(by)]
    expect(codes).toEqual([refused, refused, refused])
  })

  test('needs what the queues need that its group has joined, and an administrator once their group is gone', () => {
    const first = withDeadLetter()
    const second = rig.fresh('group-')
    rig.join(second, first.queue)
    rig.owner.call(`join.${first.group}`, { topic: 'logs.*' })
    const rights = [`group ${second}`, ...first.rights, 'consume logs.*']
    const list = (held: readonly string[]) => rig.as(held).code(`dlq-list.${second}`)
    expect(list(rights)).toBe('ok')
    for (const right of rights) expect(list(rights.filter((each) => each !== right))).toBe(refused)
    rig.cluster.pass(4000)
    rig.owner.call(`group-delete.${first.group}`)
    expect(list(rights)).toBe(refused)
    rig.join(first.group, first.topic)
    expect([list(rights), list(['admin'])]).toEqual([refused, 'ok'])
  })

  test('replays a record only to members that may consume the topic that it came from', () => {
    const [{ group, topic, rights }, secret] = [withDeadLetter(), consumed()]
    rig.bury(group, secret.topic)
    for (let page = rig.owner.call(`dlq-replay.${group}`); page.next;)
      page = rig.owner.call(`dlq-replay.${group}`, { after: page.next })
    rig.cluster.pass(100)
    const next = (by: Login, from: string) => by.code(`next.${group}.${from}`)
    const by = newUser(rights)
    // Each topic has one new record and one replayed record.
    expect([1, 2, 3].map(() => next(by, topic))).toEqual(['ok', 'ok', '404'])
    expect([1, 2, 3].map(() => next(rig.owner, secret.topic))).toEqual(['ok', 'ok', '404'])
  })

  test('commits the ack of a replayed record for a member that may not read the whole queue', () => {
    const { group, rights, joined, queueId, topic } = withDeadLetter()
    rig.owner.call(`group-reset.${group}.${topic}`, { to: 'earliest' })
    rig.bury(group, topic)
    rig.join(group, 'hidden.>')
    for (let page = rig.owner.call(`dlq-replay.${group}`); page.next;)
      page = rig.owner.call(`dlq-replay.${group}`, { after: page.next })
    const by = newUser(rights)
    const session = rig.session(joined, { replays: true })
    session.renew(by)
    let lease = session.lease(by)
    while (lease.partition !== replayPartition) {
      expect(session.settle(by, lease)).toBe('done')
      lease = session.lease(by)
    }
    expect(fetched(by, queueId)).toBe(refused)
    expect(by.transact(queueId, commitOf(rig.newId(), [], lease))).toEqual(['committed'])
  })
})

test('a request that needs fewer rights, or is not audited, does not continue the forward whose call it names', () => {
  const [{ topic, group, rights }, target] = [consumed(), consumed()]
  rig.owner.client.produce(topic, 'second')
  const call = { partition: 0, call: 'shared', limit: 1 }
  const forward = () =>
    rig.owner.ask(`group-forward.${group}.${topic}`, { ...call, to: target.topic })
  // The first attempt only marks the topic as a coordinator of transactions.
  expect(forward().error).toBe('QUORATE_TIMEOUT')
  rig.cluster.pass(500)
  expect(JSON.parse(forward().text)).toMatchObject({ count: 1, ended: false })
  expect(rig.as(rights).call(`park-list.${group}.${topic}`, call)).toMatchObject({ count: 0 })
  rig.as(['operator']).ask(`park-drop.${group}.${topic}`, call)
  rig.owner.ask(`group-forward.${group}.${topic}`, { ...call, to: target.topic, dryRun: true })
  rig.cluster.pass(500)
  expect(rig.endOf(target.topic)).toBe(2)
})

test('an operator does not continue a selection by headers', () => {
  const { topic, group } = consumed()
  for (const card of ['4', '4', '5']) rig.owner.client.produce(topic, 'value', { card })
  const [path, call] = [`group-park.${group}.${topic}`, { partition: 0, call: 'a', dryRun: true }]
  expect(rig.owner.call(path, { ...call, headers: { card: '4' }, limit: 1 }).count).toBe(1)
  expect(rig.as(['operator']).call(path, call).count).toBe(4)
})

test('names of properties of Object are ordinary names', () => {
  for (const name of ['__proto__', 'constructor']) {
    const topicId = rig.create(name)
    rig.join(name, name)
    const [own, other] = [rig.as([`consume ${name}`, `group ${name}`]), rig.as(['consume other'])]
    const codesOf = (by: Login) => [fetched(by, topicId), by.code(`dlq-list.${name}`)]
    expect([codesOf(own), codesOf(other)]).toEqual([
      ['ok', 'ok'],
      [refused, refused],
    ])
    expect(other.code('explain', { user: name, right: 'admin' })).toBe(refused)
  }
})
