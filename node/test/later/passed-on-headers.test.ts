// What a new record takes over when a program passes on the headers of a record that it has read.
import { type Client, type StreamRecord, TerminalError, type Topic, topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { type Job, jobs, processWarnings, sceneOf } from '../consuming/support/scene.ts'

const next = topic<string>('next')
const own = { trace: 'a' }

async function recordsOf<Value>(client: Client, from: Topic<never, Value>) {
  const records: StreamRecord<Value>[] = []
  for await (const record of client.stream(from, { until: 'end' })) records.push(record)
  return records
}

const headersIn = async (client: Client, from = next) =>
  (await recordsOf(client, from)).map(({ headers }) => headers)

/** The process remembers the expiries that it has read, so each test has a `ttl` of its own. */
async function sceneWithJob(ttl: number) {
  const scene = await sceneOf()
  await scene.client.admin.createTopic(next, { partitions: 1 })
  const producer = scene.client.producer()
  await producer.send(jobs, { key: 'k', number: 0 }, { headers: own, ttl })
  return { scene, client: scene.client, producer }
}

test('a reminder that is sent with the headers of an expiring message is delivered', async () => {
  const { scene, client, producer } = await sceneWithJob(3000)
  await scene.member('a', {}, ({ headers }) => producer.send(next, 'a', { headers, delay: '4s' }))
  await scene.settled()
  await scene.cluster.advance('5s')
  expect(await headersIn(client)).toEqual([own])
  expect(scene.starts[0]!.message.headers).toStrictEqual({
    ...own,
    'q-expires-at': expect.stringMatching(/^[1-9]\d+$/),
  })
})

test('no kind of send and no kind of copy passes on an expiry', async () => {
  const { scene, client, producer } = await sceneWithJob(61_001)
  const halves = await client.halfMessages(next, { producerGroup: 'shop', check: () => 'commit' })
  await scene.member('a', {}, async (message) => {
    for (const headers of [
      message.headers,
      { ...message.headers },
      JSON.parse(JSON.stringify(message.headers)),
      Object.fromEntries(message.rawHeaders.map(({ key, value }) => [key, value])),
    ]) {
      message.send(next, 'with the ack', { headers })
      await producer.send(next, 'plain', { headers })
      await producer.transaction((send) => send(next, 'in a transaction', { headers }))
      await halves.send('half', () => {}, { headers })
    }
  })
  await scene.settled()
  expect(await headersIn(client)).toEqual(Array(16).fill(own))
})

test('the record of a stream passes on neither its expiry nor its origin', async () => {
  const { scene, client, producer } = await sceneWithJob(72_002)
  const forwarded = topic<Job>('forwarded')
  await client.admin.createTopic(forwarded, { partitions: 1 })
  await (await scene.member('a', {}, () => Promise.reject(new Error('not now')))).close()
  await client.admin.forwardGroup('g', { to: forwarded })
  const [{ headers }] = (await recordsOf(client, forwarded)) as [StreamRecord<Job>]
  expect(Object.keys(headers)).toEqual(['trace', 'q-expires-at', 'q-origin'])
  await producer.send(next, 'a', { headers: { ...headers } })
  expect(await headersIn(client)).toEqual([own])
})

test('a parked record that is listed and sent again does not expire', async () => {
  const { client, producer } = await sceneWithJob(83_003)
  const idle = client.stream(jobs, { group: 'g' })
  await idle.ready()
  await idle.close()
  await client.admin.parkGroup('g', {})
  const [parked] = await client.admin.listParked('g')
  await producer.send(next, 'a', { headers: { ...parked!.headers } })
  expect(await headersIn(client)).toEqual([own])
})

test('a dead letter that is sent again has only the headers of the program', async () => {
  const { scene, client, producer } = await sceneWithJob(2004)
  await scene.member('a', {}, () => Promise.reject(new TerminalError('broken')))
  await scene.cluster.advance('5s')
  const [listed] = await client.admin.listDeadLetters('g')
  const [stored] = await recordsOf(client, topic('$dlq.g'))
  expect(stored!.headers).toMatchObject({ 'q-dead-cause': 'terminal' })
  await producer.send(next, 'a', { headers: { ...listed!.headers } })
  await producer.send(next, 'b', { headers: { ...stored!.headers } })
  expect(await headersIn(client)).toEqual([own, own])
})

test('a header that is set on purpose is stored, also after the program has read it back', async () => {
  const { client, producer } = await sceneWithJob(94_005)
  const [job] = await recordsOf(client, jobs)
  const meant = { 'q-expires-at': '8000000000001', 'q-origin': 'mine', 'q-dead-id': 'mine' }
  await producer.send(next, 'a', { headers: { ...job!.headers, ...meant } })
  const [first] = await recordsOf(client, next)
  await producer.send(next, 'b', { headers: { ...own, ...meant } })
  await producer.send(next, 'c', { headers: first!.headers })
  const stored = (await headersIn(client)).map((headers) => headers['q-expires-at'])
  expect(stored).toEqual(['8000000000001', '8000000000001', undefined])
  expect(first!.headers).toEqual({ ...own, ...meant })
})

test('the program is warned whenever only the value shows whether an expiry header is a copy', async () => {
  const { client, producer } = await sceneWithJob(116_007)
  const warnings = processWarnings()
  const target = topic<string>('guessed')
  await client.admin.createTopic(target, { partitions: 1 })
  const [job] = await recordsOf(client, jobs)
  const equal = { 'q-expires-at': job!.headers['q-expires-at']! }
  await producer.send(target, 'the object itself', { headers: job!.headers })
  await producer.send(target, 'replaced', { headers: equal, ttl: '1h' })
  expect(warnings).toEqual([])
  for (const headers of [equal, equal, { 'q-expires-at': '8000000000002' }])
    await producer.send(target, 'by value', { headers })
  expect(warnings).toEqual([
    expect.stringMatching(/^the header q-expires-at of a record for guessed is left out.*`ttl`/),
    expect.stringMatching(/^the header q-expires-at of a record for guessed is kept.*`ttl`/),
  ])
})

test('a topic gets one warning when records are sent that expire before they are due', async () => {
  const { scene, client, producer } = await sceneWithJob(105_006)
  const all = processWarnings()
  const warnings = () => all.filter((text) => text.includes('before it is due'))
  const [past, late] = [topic<string>('expired-at-once'), topic<string>('expired-when-due')]
  for (const each of [past, late]) await client.admin.createTopic(each, { partitions: 1 })
  const headers = { 'q-expires-at': '1006' }
  await producer.send(past, 'replaced', { headers, ttl: '1s' })
  expect(all).toEqual([])
  await producer.send(past, 'a', { headers })
  await producer.send(past, 'b', { headers })
  const [job] = await recordsOf(client, jobs)
  const soon = { 'q-expires-at': String(job!.timestamp.getTime() + 50_006) }
  await producer.send(late, 'in time', { headers: soon })
  expect(warnings()).toHaveLength(1)
  await producer.send(late, 'too late', { headers: soon, delay: '1m' })
  await scene.cluster.advance('2s')
  expect(await headersIn(client, past)).toEqual([])
  expect(warnings()).toEqual([
    expect.stringMatching(/^a record for expired-at-once expires before it is due.*1970.*`ttl`/),
    expect.stringContaining('expired-when-due'),
  ])
})
