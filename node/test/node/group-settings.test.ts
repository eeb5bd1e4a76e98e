// Settings of groups whose members are plain NATS clients, or libraries that do not name their settings.
import { chunksOf, emptyChunks } from '@quorate/protocol'
import { afterEach, expect, test } from 'vitest'
import { groupSettingsLevel, sizeLevel } from '../../src/limits/level.ts'
import type { TestClient } from './client.ts'
import { TestCluster } from './cluster.ts'

let cluster: TestCluster
let client: TestClient

afterEach(() => expect(cluster.defects).toEqual([]))

const eu = { filter: { region: 'eu' } }
const us = { filter: { region: 'us' } }

function start(...topics: string[]): void {
  cluster = TestCluster.ready('settings', 1)
  client = cluster.client('n1')
  for (const topic of topics) client.create(topic, { partitions: 1 })
}

function ask(subject: string, body: object) {
  const { error, text } = client.wait(
    client.ask(subject, chunksOf(Buffer.from(JSON.stringify(body)))),
  )
  expect(error).toBeUndefined()
  return JSON.parse(text)
}

const next = (topic: string) => client.wait(client.ask(`$Q.1.next.g.${topic}`, emptyChunks))
const groupAt = (name: string) =>
  ask('$Q.1.group-describe.g', {}).topics.find(({ topic }: { topic: string }) => topic === name)

/** Joins and keeps a session by hand. Without `reversible` it sends what release 0.2.0 sends. */
function member(name: string, request: object) {
  const { topics, settingsId } = ask('$Q.1.join.g', request)
  const known = new Map()
  let sequence = 0
  const tell = (members: object[]) => {
    sequence += 1
    ask('$Q.1.session', {
      session: name,
      sequence,
      begins: true,
      received: 0,
      process: name,
      members,
    })
  }
  const renew = (found = ask('$Q.1.join.g', { ...request, keepSettings: true }).topics) => {
    for (const { topicId, groupId, revision, orderBy } of found) {
      if (known.has(topicId)) continue
      const own = { name, member: known.size + 1, concurrency: 1, working: 0 }
      const named = 'reversible' in request && { settingsId }
      known.set(topicId, { ...own, topicId, groupId, revision, orderBy, ...named })
    }
    tell([...known.values()])
  }
  renew(topics)
  return { renew, close: () => tell([]) }
}

function pass(seconds: number, ...everyTenSeconds: (() => unknown)[]): void {
  for (let passed = 0; passed < seconds; passed += 10) {
    for (const each of everyTenSeconds) each()
    cluster.pass(10_000)
  }
}

test('the settings of an older library apply in full and stay when it leaves', () => {
  start('jobs')
  const first = member('a', { topic: 'jobs', ...eu, rate: '1/s', reversible: true })
  member('b', { topic: 'jobs', ...us }).close()
  pass(40, first.renew)
  expect(groupAt('jobs')).toMatchObject({ ...us, protectedFilters: [eu.filter] })
  expect(groupAt('jobs').rate).toBeUndefined()
})

test('the settings of an older library return, also at a topic that it found later', () => {
  start('mail.a')
  const old = member('a', { topic: 'mail.*', ...eu, rate: '1/s' })
  const newer = member('b', { topic: 'mail.*', ...us, reversible: true })
  client.create('mail.b', { partitions: 1 })
  pass(40, old.renew, newer.renew)
  expect(groupAt('mail.b')).toMatchObject({ ...us, rate: '1/s', protectedFilters: [eu.filter] })
  newer.close()
  cluster.pass(1500)
  for (const topic of ['mail.a', 'mail.b']) expect(groupAt(topic)).toMatchObject(eu)
})

test('a topic that `next` finds first inherits the settings and the order of the pattern', () => {
  start()
  ask('$Q.1.join.g', { topic: 'mail.*', ...eu, rate: '5/s', orderBy: 'none' })
  client.create('mail.a', { partitions: 1 })
  next('mail.a')
  expect(groupAt('mail.a')).toMatchObject({ ...eu, rate: '5/s', orderBy: 'none' })
})

test('callers of `next` are members of settings that a plain join wrote', () => {
  start('jobs')
  ask('$Q.1.join.g', { topic: 'jobs', ...eu })
  pass(40, () => next('jobs'))
  const library = member('b', { topic: 'jobs', ...us, reversible: true })
  expect(groupAt('jobs')).toMatchObject({ ...us, protectedFilters: [eu.filter] })
  library.close()
  cluster.pass(1000)
  expect(groupAt('jobs')).toMatchObject(eu)
})

test('callers of `next` are not members of the default settings that `next` registered', () => {
  start('jobs')
  pass(40, () => next('jobs'))
  member('b', { topic: 'jobs', ...us, reversible: true }).close()
  pass(10, () => next('jobs'))
  expect(groupAt('jobs')).toMatchObject(us)
})

test('a filter is protected if its member has joined but has not opened its session yet', () => {
  start('jobs')
  pass(40)
  ask('$Q.1.join.g', { topic: 'jobs', ...eu, reversible: true })
  member('b', { topic: 'jobs', ...us, reversible: true })
  expect(groupAt('jobs').protectedFilters).toEqual([eu.filter])
})

test("a pattern's filter is protected at a new topic that its member has not found yet", () => {
  start('mail.a')
  const first = member('a', { topic: 'mail.*', ...eu, reversible: true })
  pass(40, first.renew)
  client.create('mail.b', { partitions: 1 })
  next('mail.b')
  member('b', { topic: 'mail.b', ...us, reversible: true })
  expect(groupAt('mail.b').protectedFilters).toEqual([eu.filter])
})

test('the filter of a member that comes back after a long silence is protected again', () => {
  start('jobs')
  const first = member('a', { topic: 'jobs', ...eu, reversible: true })
  pass(70)
  const second = member('b', { topic: 'jobs', ...us, reversible: true })
  pass(610, second.renew)
  expect(groupAt('jobs').protectedFilters).toBeUndefined()
  pass(10, first.renew, second.renew)
  expect(groupAt('jobs').protectedFilters).toEqual([eu.filter])
})

test('a filter is protected if the only node has just restarted and its members have not come back yet', () => {
  start('jobs')
  const first = member('a', { topic: 'jobs', ...eu, reversible: true })
  pass(40, first.renew)
  cluster.crash('n1')
  cluster.start('n1')
  cluster.untilReady()
  client = cluster.client('n1')
  member('b', { topic: 'jobs', ...us, reversible: true })
  expect(groupAt('jobs').protectedFilters).toEqual([eu.filter])
})

test('below feature level 8, a join protects only a filter that has members, as older nodes do', () => {
  cluster = TestCluster.ready('settings', 1, { level: sizeLevel - 1, levelMax: sizeLevel - 1 })
  client = cluster.client('n1')
  client.create('jobs', { partitions: 1 })
  member('a', { topic: 'jobs', ...eu, reversible: true }).close()
  member('b', { topic: 'jobs', ...us, reversible: true })
  expect(groupAt('jobs').protectedFilters).toBeUndefined()
})

test('the topics of a running pattern consumer come under one rate limit when the cluster reaches the level', () => {
  const old = groupSettingsLevel - 1
  cluster = TestCluster.ready('settings', 1, { level: old, levelMax: old })
  client = cluster.client('n1')
  for (const topic of ['mail.a', 'mail.b']) client.create(topic, { partitions: 1 })
  const request = { topic: 'mail.*', rate: '2/s' }
  ask('$Q.1.join.g', request)
  cluster.stop('n1')
  cluster.start('n1', { levelMax: groupSettingsLevel })
  cluster.untilReady()
  client = cluster.client('n1')
  pass(10)
  // This is the request with which a running member looks for new topics every three seconds.
  ask('$Q.1.join.g', { ...request, keepSettings: true })
  for (let count = 0; count < 30; count += 1) {
    for (const topic of ['mail.a', 'mail.b']) client.produce(topic, 'hello')
  }
  const endMs = cluster.simulation.nowMs + 10_000
  let delivered = 0
  while (cluster.simulation.nowMs < endMs) {
    const requests = ['a', 'b'].map((name) => client.ask(`$Q.1.next.g.mail.${name}`, emptyChunks))
    delivered += requests.filter((each) => client.wait(each).error === undefined).length
  }
  expect(delivered).toBeGreaterThanOrEqual(15)
  expect(delivered).toBeLessThanOrEqual(22)
})
