// Checks what replies, errors and the audit log reveal. On the shared node, every name that contains `hidden` is of a
// topic or group that the user may not describe, and only readers may see the word `private`.
import { originHeader } from '@quorate/protocol'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { tokenVerifier } from '../../src/access/verifiers.ts'
import { limits } from '../../src/limits/limits.ts'
import { commitOf, Login, oneRecord, RightsRig, refused } from './rights-rig.ts'

describe('a locked node', () => {
  let rig: RightsRig
  let user: Login
  const monitor = () => rig.as(['monitor'])

  beforeAll(() => {
    rig = new RightsRig(1).lock()
    for (const topic of ['hidden-a', 'orders', 'hidden-b', 'returns']) {
      rig.create(topic)
      const headers = {
        card: 'private',
        [originHeader]: topic === 'orders' ? 'private' : 'hidden-a/0/0',
      }
      rig.owner.client.produce(topic, 'private', headers)
      for (const group of ['hidden-group', 'billing']) rig.join(group, topic)
      rig.owner.ask(`next.billing.${topic}`)
      rig.half([topic])
    }
    user = rig.as(['manage orders', 'manage returns', 'manage-group billing'])
  })
  afterAll(() => expect(rig.cluster.defects).toEqual([]))

  const reports: [string, object?][] = [
    ['list'],
    ['list', { pattern: '>' }],
    ['group-list'],
    ['group-describe.billing'],
    ['group-inflight.billing'],
    ['txn-list'],
    ['usage'],
    ['diagnose'],
    ['diagnose', { name: 'billing' }],
    ['diagnose', { name: 'orders' }],
    ['trace.orders', { partition: 0, offset: 0 }],
    ['trace.returns', { partition: 0, offset: 0 }],
    ['dlq-replay.billing', { topic: 'nowhere' }],
  ]

  test('leaves out what a user may not describe, and shows no values or headers without consume', () => {
    for (const [path, body] of reports) {
      expect(user.ask(path, body).text, path).toMatch(/orders|returns/)
      expect(user.ask(path, body).text, path).not.toMatch(/hidden|private/)
      expect(rig.as(['operator']).ask(path, body).text, path).toContain('hidden')
      expect(rig.as(['operator']).ask(path, body).text, path).not.toContain('private')
    }
  })

  test('offers the steps of a remedy only for what a user may describe', () => {
    for (const group of ['hidden-group', 'billing']) {
      rig.owner.call(`group-pause.${group}`)
      onTestFinished(() => void rig.owner.call(`group-resume.${group}`))
    }
    const steps = [{ route: 'resumeGroup', request: { group: 'billing' } }]
    expect(user.call('diagnose').diagnoses).toMatchObject([{ steps }, { steps }])
    expect(user.ask('diagnose').text).not.toContain('hidden')
    expect(monitor().ask('diagnose').text).toContain('"request":{"group":"hidden-group"}')
  })

  test("leaves the topics that a user may not describe out of a group's lag", () => {
    rig.cluster.pass(4000)
    for (const by of [user, monitor()]) {
      const { topics } = by.call('group-describe.billing')
      const lag = topics.reduce((sum: number, topic: { lag: number }) => sum + topic.lag, 0)
      expect(by.call('rates', { group: 'billing' }).lag.at(-1)).toBe(lag)
    }
  })

  test('answers alike for a hidden name and for one that does not exist', () => {
    const textFor = (name: string) =>
      [
        user.ask('diagnose', { name }),
        user.ask(`describe.${name}`),
        user.ask(`group-describe.${name}`),
      ].map(({ text }) => text.replaceAll(name, 'NAME'))
    for (const name of ['hidden-a', 'hidden-group'])
      expect(textFor(name)).toEqual(textFor('nothing'))
  })

  test('pages through lists without the hidden rows', () => {
    const { pageBytesMax } = limits
    Object.assign(limits, { pageBytesMax: 1 })
    onTestFinished(() => void Object.assign(limits, { pageBytesMax }))
    const lists = {
      list: 'topics',
      'group-list': 'groups',
      'group-describe.billing': 'topics',
      'txn-list': 'transactions',
      diagnose: 'diagnoses',
    }
    for (const [path, field] of Object.entries(lists)) {
      const body = path === 'list' ? { pattern: '>' } : {}
      const first = user.call(path, body)
      const second = user.call(path, { ...body, after: first.next })
      expect([first[field], second[field], second.next], path).toMatchObject([
        [{ topic: 'orders' }],
        [{ topic: 'returns' }],
        undefined,
      ])
    }
  })

  test('shows the sender of a record and the state of disks only to a monitor', () => {
    const place = { partition: 0, offset: 0 }
    expect(monitor().call('trace.orders', place)).toHaveProperty('sender')
    expect(user.call('trace.orders', place)).not.toHaveProperty('sender')
    expect(rig.as(['consume orders']).call('trace.orders', place).origin).toBe('private')
    rig.owner.client.produce('orders', 'recent')
    expect(monitor().ask('diagnose').text).toMatch(/diskMs|commitMs/)
    expect(user.ask('diagnose').text).not.toMatch(/diskMs|commitMs/)
  })

  test("leaves the errors and handlers of hidden topics out of a member's report", () => {
    const session = rig.session(rig.join('billing', 'orders'))
    const ids = ['orders/0/0', 'hidden-a/0/0']
    const errors = ids.map((id) => ({ id, error: 'failed', count: 1, timestampMs: 1 }))
    const running = ids.map((id) => ({ id, attempt: 1, runningMs: 1 }))
    session.renew(rig.owner, { reports: [{ name: session.id, errors, running }] })
    const reportOf = (by: Login) =>
      by
        .call('group-members.billing')
        .members.find(({ member }: { member: string }) => member === session.id)
    expect(reportOf(monitor())).toMatchObject({ errors, running })
    expect(reportOf(user)).toMatchObject({ errors: [errors[0]], running: [running[0]] })
  })

  test('does not tell a producer which group has filled the backlog', () => {
    const topicId = rig.create('full', { maxBacklog: 1 })
    rig.join('hidden-group', 'full')
    rig.owner.client.produce('full', 'value')
    const textsFor = (by: Login) => [
      by.ask('produce.full').text,
      by.client.write({ topicId, partition: 0, values: ['v'] })[0]!.detail,
      by.askTransact(topicId, commitOf(rig.newId(), [], undefined, oneRecord)).text,
    ]
    for (const text of textsFor(rig.owner))
      expect(text).toContain('group hidden-group has 1 unsettled')
    for (const text of textsFor(rig.as(['produce full'])))
      expect(text).toContain('a group has 1 unsettled')
  })

  test('does not tell a producer why the cluster is degraded', () => {
    rig.create('minor', { importance: 'low' })
    rig.owner.call('degrade', { below: 'normal' })
    expect(rig.owner.ask('produce.minor').text).toContain(
      'is degraded (quorate cluster degrade); retry',
    )
    expect(rig.as(['produce minor']).ask('produce.minor').text).toContain('is degraded; retry')
    rig.owner.call('degrade', { below: 'off' })
  })

  test('explains a right by the grants or the role that decide it', () => {
    const name = rig.addUser(['metrics', 'consume ord*', 'consume returns', 'group billing'])
    const explain = (right: string, on?: string, by = rig.owner) =>
      by.call('explain', { user: name, right, on })
    const says = (allowed: boolean, grants: string[], role?: string) => ({
      allowed,
      enforced: true,
      grants: grants.map((each) => ({ right: each.split(' ')[0], on: each.split(' ')[1] })),
      role,
    })
    expect(explain('describe', 'orders')).toEqual(says(true, ['consume ord*']))
    expect(explain('produce', 'orders')).toEqual(says(false, ['produce orders']))
    expect(explain('metrics')).toEqual(says(true, [], 'metrics'))
    expect(explain('operator')).toEqual(says(false, [], 'operator'))
    expect(explain('subscribe', '_INBOX.own.*')).toEqual(says(true, []))
    expect(explain('describe', '$dlq.billing')).toEqual(says(true, ['group billing']))
    expect(explain('consume', '$dlq.billing')).toEqual(
      says(false, ['consume hidden-a', 'consume hidden-b']),
    )
    expect(explain('consume', '$dlq.billing', rig.connect(name, 'n1'))).toEqual(says(false, []))
    expect(rig.owner.code('explain', { user: 'nobody', right: 'admin' })).toBe(
      'QUORATE_UNKNOWN_USER',
    )
    for (const body of [{ right: 'produce' }, { right: 'admin', on: 'orders' }])
      expect(rig.owner.code('explain', { user: name, ...body })).toBe('QUORATE_INVALID_ARGUMENT')
  })

  test('does not explain which topics a hidden group consumes', () => {
    const grantsFor = (on: string) =>
      user.call('explain', { user: user.name, right: 'consume', on }).grants
    expect(grantsFor('$dlq.hidden-group')).toEqual([{ right: 'group', on: 'hidden-group' }])
    expect(grantsFor('$dlq.billing')).toContainEqual({ right: 'consume', on: 'orders' })
  })

  test('does not name hidden groups when the cluster has too many', () => {
    const { groupsMax } = limits
    Object.assign(limits, { groupsMax: 1 })
    onTestFinished(() => void Object.assign(limits, { groupsMax }))
    const join = (by: Login) => by.ask('join.further', { topic: 'orders' })
    expect(join(rig.owner).text).toContain('hidden-group')
    const { error, text } = join(rig.as(['consume orders', 'group further']))
    expect(error).toBe('QUORATE_GROUPS_FULL')
    expect(text).not.toMatch(/hidden|billing/)
  })

  test('does not name hidden groups when retention has deleted a traced record', () => {
    rig.create('brief', { retentionMs: 1000, segmentMs: 250, unsettled: 'expire' })
    for (const group of ['hidden-group', 'billing']) rig.join(group, 'brief')
    const trace = (by: Login) => by.ask('trace.brief', { partition: 0, offset: 0 })
    do {
      rig.owner.client.produce('brief', 'value')
      rig.cluster.pass(1000)
    } while (trace(rig.owner).error === undefined)
    expect(trace(rig.owner).text).toContain('group hidden-group')
    const { text } = trace(rig.as(['consume brief', 'group billing']))
    expect(text).toContain('group billing')
    expect(text).not.toContain('hidden')
  })

  test("audits a join only if it registers the group or changes the group's settings", () => {
    const by = rig.as(['consume orders', 'group mail'])
    for (const rate of ['1/s', '1/s', '2/s']) by.call('join.mail', { topic: 'orders', rate })
    expect(rig.audit('change', by).map(({ resource }) => resource)).toEqual([
      'group mail, topic orders, register',
      'group mail, topic orders, settings',
    ])
  })
})

test('an open cluster refuses only the lock and the secret, and audits the rest once it has users', () => {
  const rig = new RightsRig(1, { autoCreateTopics: true })
  const anonymous = new Login('', 'n1', rig.cluster.client('n1'))
  const audit = (event: 'refused' | 'change') => rig.audit(event, { node: 'n1' })
  const expectLoginNeeded = () => {
    expect(anonymous.code('lock', { locked: true, force: true })).toBe(refused)
    expect(anonymous.code('secret', { round: 'prove', secret: '0'.repeat(64) })).toBe(refused)
  }
  const topicId = anonymous.client.create('orders')
  expectLoginNeeded()
  expect([audit('refused'), audit('change')]).toEqual([[], []])

  const grant = [{ right: 'produce', on: 'orders' }]
  anonymous.call('user-set', {
    name: 'shop',
    create: true,
    grant,
    credential: tokenVerifier('shop'),
  })
  const resource = 'user shop, create, add token, grant produce orders'
  expect(audit('change')).toEqual([
    { address: expect.any(String), door: 'nats', verb: 'user-set', resource, outcome: 'done' },
  ])
  expectLoginNeeded()

  const [shop, other] = [rig.connect('shop', 'n1'), rig.as([])]
  const session = rig.session(rig.join('billing', 'orders'))
  expect(session.renew(shop)).toBe('ok')
  expect(other.client.write({ topicId, partition: 0, values: ['v'] })).toMatchObject([
    { offset: 0 },
  ])
  expect(session.renew(other)).toBe('ok')
  expect(session.take(other)).toHaveLength(1)
  expect(other.code('route.created', { create: true })).toBe('ok')
  expect(other.call('list').topics).toHaveLength(2)
  expect(
    rig
      .audit('refused', other)
      .map(({ verb, resource, outcome }) => `${verb}: ${resource}: ${outcome}`),
  ).toEqual([
    'write: produce on topic orders: would-be-refused',
    "session: access to another user's session: would-be-refused",
    'session: consume on group billing: would-be-refused',
    'route: describe on topic created: would-be-refused',
    'route: manage on topic created: would-be-refused',
  ])
  expect(anonymous.code('clock')).toBe('ok')
  expect(audit('refused').at(-1)).toMatchObject({ verb: 'clock', resource: 'a login' })

  // A long poll that began without the right gets no records once the cluster is locked.
  const waiting = other.client.askFetch(topicId, 0, 1, { waitMs: 5000 })
  rig.lock().owner.client.produce('orders', 'private')
  expect(other.client.wait(waiting).error).toBe(refused)
})
