// Tries the indirect paths that differ when the client's node does not lead the partition. The leader then trusts
// the request, so the client's node must authorize it and must take the hidden names out of the leader's answer.
import { emptyChunks, leaderEventSubject } from '@quorate/protocol'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { type Login, RightsRig, refused } from './rights-rig.ts'

let rig: RightsRig
beforeAll(() => {
  rig = new RightsRig(3).lock()
})
afterAll(() => expect(rig.cluster.defects).toEqual([]))

/** Returns a connection to a node that leads none of the topics. */
function awayFrom(topics: readonly string[], rights: readonly string[]): Login {
  const leaders = topics.map((topic) => rig.leaderOf(topic))
  return rig.as(rights, rig.cluster.names.find((name) => !leaders.includes(name))!)
}

test('a forwarded send does not learn which group has filled the backlog', () => {
  rig.create('full', { maxBacklog: 1 })
  rig.join('hidden-group', 'full')
  rig.owner.client.produce('full', 'value')
  const textFor = (right: string) => awayFrom(['full'], [right]).ask('produce.full').text
  expect(textFor('admin')).toContain('group hidden-group has 1 unsettled')
  expect(textFor('produce full')).toContain('a group has 1 unsettled')
})

test('an ack is forwarded only for the group that its lease belongs to', () => {
  rig.create('jobs')
  const { groupId } = rig.join('own', 'jobs')
  const subject = rig.plainLease('workers', 'jobs')
  const ack = (group: string, to: string) =>
    awayFrom(['jobs'], ['consume jobs', `group ${group}`]).send(to, emptyChunks).error
  expect(ack('own', subject)).toBe(refused)
  expect(ack('own', subject.replace(/\.\d+-(?=[\d-]+$)/, `.${groupId}-`))).toBe(
    'QUORATE_LEASE_LOST',
  )
  expect(ack('workers', subject)).toBeUndefined()
})

test('a dead-letter queue is closed at every node as soon as its group has joined a hidden topic', () => {
  for (const topic of ['orders', 'hidden-source']) rig.create(topic)
  rig.bury('billing', 'orders')
  const rights = ['consume orders', 'group billing', 'group repair']
  const readers = rig.cluster.names.map((node) => rig.as(rights, node))
  const codes = () =>
    readers.flatMap((by) => [by.code('dlq-list.billing'), by.code('next.repair.$dlq.billing')])
  expect(new Set(codes())).toEqual(new Set(['ok', '404']))
  rig.join('billing', 'hidden-source')
  expect(new Set(codes())).toEqual(new Set([refused]))
})

test('a half message at other nodes is listed, checked and decided by the rights on its topics', () => {
  const topics = ['mail', 'hidden-mail']
  for (const topic of topics) rig.create(topic)
  const id = rig.half(topics)
  const rowsFor = (right: string) => awayFrom(topics, [right]).call('txn-list').transactions
  expect(rowsFor('produce mail')).toMatchObject([{ id, topic: 'mail' }])
  expect(rowsFor('consume mail')).toMatchObject([{ id: id.slice(0, 12).padEnd(32, '0') }])
  const by = awayFrom(topics, ['produce mail'])
  const answers = [by.ask('txn-check', { id }), by.ask('txn-decide', { id, decision: 'commit' })]
  for (const { error, text } of answers) {
    expect(error).toBe(refused)
    expect(text).not.toContain('hidden')
  }
  expect(rowsFor('admin')).toMatchObject([{ checks: 0 }, { checks: 0 }])
})

test('leader events need only a login, name no topic and cannot be forged', () => {
  const [listener, admin] = [rig.as([], 'n2').client, rig.as(['admin'], 'n2').client]
  listener.subscribe(leaderEventSubject)
  listener.call('clock', undefined)
  admin.publish(leaderEventSubject, '{"forged":true}')
  const topicId = rig.create('hidden-new')
  rig.cluster.until('an event', () =>
    listener.heard.some(({ text }) => text.includes(`${topicId}`)),
  )
  expect(JSON.stringify(listener.heard)).not.toMatch(/hidden|forged|-ERR/)
})

// This test stops a node, so it must be the last one.
test('a missing leader is reported without hidden topics and without the state of the nodes', () => {
  const lone = ['lone-a', 'lone-b', 'lone-c']
  for (const topic of lone) rig.create(topic, { replicas: 1 })
  const topic = lone.find((each) => rig.leaderOf(each) !== 'n1')!
  const node = rig.leaderOf(topic)
  rig.join('stalled', topic)
  const [monitor, manager, reader] = [
    rig.as(['operator']),
    rig.as(['manage-group stalled']),
    rig.as([`consume ${topic}`, 'group stalled']),
  ]
  rig.cluster.crash(node)
  rig.cluster.pass(5000)
  for (const path of ['txn-list', 'dlq-replay.stalled']) {
    expect(monitor.ask(path).text, path).toContain(topic)
    const { error, text } = manager.ask(path)
    expect(error, path).toBe('QUORATE_NO_LEADER')
    expect(text, path).toContain('a hidden topic')
    expect(text, path).not.toContain('lone')
  }
  const diagnosisFor = (by: Login) => by.ask('diagnose', { name: topic }).text
  expect(diagnosisFor(monitor)).toContain(`cannot reach ${node}`)
  expect(diagnosisFor(reader)).toContain('replication-slow')
  expect(diagnosisFor(reader)).not.toContain(node)
})
