// A user's disk quota holds for every way of storing records, and ends by itself when there is room again.
import { type Client, topic } from '@quorate/client'
import { byteLinkOpener, connectWith } from '@quorate/client/testing'
import { chunksOf, joinChunks } from '@quorate/protocol'
import { afterEach, beforeAll, expect, test, vi } from 'vitest'
import { kafkaErrors } from '../../../src/api/kafka-errors.ts'
import { topicSizesMethod } from '../../../src/handlers/activity/disk-meter.ts'
import { handlers } from '../../../src/handlers/modules.ts'
import { DiskCaps } from '../../../src/partition/intake/disk-caps.ts'
import { commitOf, type Login, oneRecord, partOf, RightsRig } from '../../access/rights-rig.ts'
import { KafkaTestClient } from '../../kafka/support.ts'
import { Brokers, TestProducer } from '../../kafka/transactions-rig.ts'
import { batchOf, writeResults } from '../../node/client.ts'

const [kib, mib] = [2 ** 10, 2 ** 20]
const capBytes = 64 * kib
const exceeded = 'QUORATE_DISK_QUOTA_EXCEEDED'
const overloaded = 'QUORATE_OVERLOADED'
let rig: RightsRig

beforeAll(() => {
  rig = new RightsRig(3, { kafka: true }).lock()
})
afterEach(() => expect(rig.cluster.defects).toEqual([]))

/** A user with a cap, and the first of its topics, whose names all begin with that of the first. */
class Tenant {
  readonly topic = `${rig.fresh('shop')}x`
  readonly topicId: number
  readonly user: string

  constructor(options: object = {}) {
    this.topicId = rig.create(this.topic, options)
    const rights = ['produce', 'consume', 'manage', 'group', 'manage-group', 'transactional-id']
    this.user = rig.addUser(rights.map((right) => `${right} ${this.topic}*`))
    this.cap(capBytes)
  }

  get leader(): string {
    return rig.leaderOf(this.topic)
  }

  get other(): string {
    return this.leader === 'n2' ? 'n3' : 'n2'
  }

  at(node = this.leader): Login {
    return rig.connect(this.user, node)
  }

  cap(maxDiskBytes: number | string): void {
    rig.owner.call('user-set', { name: this.user, quota: { maxDiskBytes } })
  }

  fill(name = this.topic): void {
    expect(this.at().client.produce(name, 'x'.repeat(capBytes)).error).toBeUndefined()
    rig.cluster.pass(1100)
  }

  /** Returns the code of the error, or `ok`. */
  send(node = this.leader, headers: Record<string, string> = {}, value = 'value'): string {
    const { client } = this.at(node)
    const pending = client.ask(`$Q.1.send.${this.topic}`, chunksOf(Buffer.from(value)), headers)
    return client.wait(pending).error ?? 'ok'
  }

  events(node: string): string[] {
    return rig.cluster
      .node(node)
      .records.filter(
        ({ event, fields }) => event.startsWith('quota.') && fields['user'] === this.user,
      )
      .map(({ event }) => event.replace('quota.disk-', ''))
  }

  library(): Promise<Client> {
    const { simulation, network } = rig.cluster
    const [host, { random }] = [simulation.host(this.user), simulation]
    const login = { name: 'a token', fields: () => ({ auth_token: this.user }) }
    const linkOpener = byteLinkOpener(network.host(this.user, host), host, random, {
      security: () => ({ tls: false, login }),
    })
    return run(connectWith({ servers: rig.cluster.node('n1').address, host, random, linkOpener }))
  }
}

async function pass(forMs: number): Promise<void> {
  for (let passedMs = 0; passedMs < forMs; passedMs += 20) {
    rig.cluster.pass(20)
    await new Promise(setImmediate)
  }
}

/** Lets simulated time pass until a call of the library has ended. */
async function run<Result>(call: Promise<Result>): Promise<Result> {
  let isOver = false
  const end = (): void => {
    isOver = true
  }
  call.then(end, end)
  while (!isOver) await pass(20)
  return call
}

function sizeOf(name: string): number {
  const { topics } = rig.owner.call('usage')
  return topics.find((each: { topic: string }) => each.topic === name).sizeBytes
}

test('nodes measure nothing until a user has a cap, and a default cap holds for all but the owner', () => {
  const measured = vi.spyOn(topicSizesMethod, 'serve')
  rig.create('common')
  const [plain, admin] = [rig.as(['produce common']), rig.as(['admin'])]
  const produce = ({ client }: Login) => client.wait(client.askProduce('common', 'x'.repeat(kib)))
  expect(produce(plain).error).toBeUndefined()
  rig.cluster.pass(2000)
  expect(measured).not.toHaveBeenCalled()

  rig.owner.call('default-quota', { quota: { maxDiskBytes: kib } })
  expect([plain, admin, rig.owner].map((by) => produce(by).error)).toEqual([
    overloaded,
    overloaded,
    undefined,
  ])
  expect(measured).toHaveBeenCalled()
  rig.owner.call('default-quota', { quota: { maxDiskBytes: 'default' } })
  expect(produce(plain).error).toBeUndefined()
  rig.cluster.pass(1100)
  measured.mockClear()
  rig.cluster.pass(2000)
  expect(measured).not.toHaveBeenCalled()
  measured.mockRestore()
})

// Guarantee 100.
test('every kind of send is refused at every node, also at one without a replica, until the cap is raised', () => {
  const shop = new Tenant({ replicas: 1 })
  shop.fill()
  const kinds = [{}, { 'q-delay': '1h' }, { 'q-timer': 't', 'q-every': '1d' }]
  for (const node of rig.cluster.names) {
    for (const headers of kinds) expect(shop.send(node, headers)).toBe(exceeded)
    expect(shop.at(node).client.produce(shop.topic, 'v').error).toMatchObject({
      code: overloaded,
      outcome: 'not-applied',
      message: expect.stringContaining(
        `${exceeded}: the topics of user ${shop.user} take 64KiB on one node, and its quota is 64KiB; shorten the retention of a topic or delete one (the largest is ${shop.topic}), or ask an admin to run: quorate user quota ${shop.user} --max-disk SIZE`,
      ),
    })
    expect(shop.events(node)).toEqual(['exceeded'])
  }
  expect(rig.endOf(shop.topic)).toBe(1)
  shop.cap(mib)
  for (const node of rig.cluster.names) expect(shop.send(node)).toBe('ok')
  rig.cluster.pass(1100)
  expect(shop.events('n1')).toEqual(['exceeded', 'available'])
})

test('the user cannot lift its cap, but it can read, acknowledge and delete, and other users go on', () => {
  const shop = new Tenant()
  const [second, third] = [`${shop.topic}-2`, `${shop.topic}-3`]
  const by = shop.at()
  by.client.create(second)
  shop.fill(second)
  by.client.create(third, { partitions: 2 })
  for (const name of [shop.topic, third])
    expect(by.client.produce(name, 'v').error.message).toContain(`the largest is ${second}`)
  const quota = { maxDiskBytes: 'unlimited' }
  expect(by.code('user-set', { name: shop.user, quota })).toBe('QUORATE_PERMISSION')
  expect(rig.as([`produce ${second}`]).client.produce(second, 'v').offset).toBe(1)

  const { reply } = by.ask(`next.${shop.topic}.${second}`)
  expect(by.send(reply!, chunksOf(Buffer.from('+ACK'))).error).toBeUndefined()
  by.call(`delete.${second}`)
  rig.cluster.pass(1100)
  expect(shop.send()).toBe('ok')
})

test('a resend of a stored batch succeeds, and a refused batch keeps its sequence number', () => {
  const shop = new Tenant()
  const { client } = shop.at()
  const { producerId } = client.call('producer', undefined)
  const write = (sequence: number) =>
    client.write({
      topicId: shop.topicId,
      partition: 0,
      values: ['v'],
      producerId,
      epoch: 0,
      sequence,
    })[0]!
  expect(write(0).offset).toBe(0)
  shop.fill()
  expect(write(0).offset).toBe(0)
  expect(write(1)).toMatchObject({ error: overloaded, detail: expect.stringContaining(exceeded) })
  shop.cap(mib)
  expect(write(1).offset).toBe(2)
})

test('a repeated send at the cap is a duplicate at the leader, and has an unknown outcome at another node', () => {
  const shop = new Tenant()
  const handle = handlers.send
  let producer: string | undefined
  // The NATS protocol cannot express a producer, so the request is changed on its way to the handler.
  const send = (node: string, numbering: { sequence: number; retry?: boolean }): unknown => {
    let result: unknown
    const spy = vi.spyOn(handlers, 'send').mockImplementationOnce(function* (context, request) {
      const asked = { ...request, verb: 'http-producer', body: undefined }
      producer ??= (yield* handlers['http-producer'](context, asked as never)!).producer
      const records = [{ ...request.body.records[0]!, producer, ...numbering }]
      const reply = yield* handle(context, { ...request, body: { records } })!
      result = reply.results[0]
      return reply
    })
    shop.send(node)
    spy.mockRestore()
    return result
  }
  expect(send(shop.other, { sequence: 0 })).toMatchObject({ offset: 0 })
  shop.fill()
  expect([
    send(shop.leader, { sequence: 0, retry: true }),
    send(shop.other, { sequence: 0, retry: true }),
    send(shop.other, { sequence: 1 }),
  ]).toMatchObject([
    { offset: 0, duplicate: true },
    { error: { code: exceeded, outcome: 'unknown' } },
    { error: { code: exceeded, outcome: 'not-applied' } },
  ])
})

test('new parts of transactions and half messages are refused without a log entry, and open ones can end', () => {
  const shop = new Tenant()
  const { topicId } = shop
  const by = shop.at()
  const home = { topicId, partition: 0 }
  const hold = (id: string) => ({ kind: 'hold', home, ...partOf(id) }) as const
  const owner = { producerGroup: 'p', sender: 's', keyHashes: [] }
  const half = (id: string) => ({ kind: 'half', ...partOf(id), ...owner }) as const
  const [open, released, dropped, done] = [rig.newId(), rig.newId(), rig.newId(), rig.newId()]
  const commit = commitOf(done, [], undefined, oneRecord)
  expect(by.transact(topicId, hold(open), half(released), half(dropped), commit)).toEqual([
    ...['open', 'open', 'open'],
    'committed',
  ])
  shop.fill()

  const sizeBytes = sizeOf(shop.topic)
  const fresh = [hold(rig.newId()), half(rig.newId()), { ...commit, id: rig.newId() }]
  expect(by.transact(topicId, ...fresh)).toEqual([overloaded, overloaded, overloaded])
  expect(sizeOf(shop.topic)).toBe(sizeBytes)
  expect(by.transact(topicId, hold(open), commit, fresh[0]!)).toEqual([
    'open',
    'committed',
    overloaded,
  ])
  // The verdict stays `open` until the metadata allows the topic to coordinate.
  while (by.transact(topicId, commitOf(open, [topicId]))[0] === 'open') rig.cluster.pass(50)
  expect(
    by.transact(topicId, { kind: 'release', id: released }, { kind: 'drop', id: dropped }),
  ).toEqual(['committed', 'aborted'])
  rig.cluster.pass(500)
  expect(rig.endOf(shop.topic)).toBe(4)
  expect(by.transact(topicId, half(released))).toEqual(['committed'])
})

test('a Kafka producer gets a retriable error, and can commit the transaction that it has begun', () => {
  const shop = new Tenant()
  const loggedIn = (node: string): KafkaTestClient => {
    const client = new KafkaTestClient(rig.cluster, node)
    expect(client.logIn(shop.user, shop.user)).toBe(0)
    return client
  }
  const brokers = new Brokers(rig.cluster, shop.topic)
  brokers.any = () => loggedIn('n1')
  brokers.coordinator = () =>
    loggedIn(brokers.any().findCoordinator({ key: shop.topic, keyType: 1 }, 3))
  brokers.leader = () => loggedIn(shop.leader)
  const producer = TestProducer.started(brokers, shop.topic)
  producer.send(0, 'first')
  shop.fill()
  expect(brokers.leader(0).produce(shop.topic, batchOf({ values: ['v'] }))).toMatchObject({
    errorCode: kafkaErrors.NOT_ENOUGH_REPLICAS,
    errorMessage: expect.stringContaining(`the topics of user ${shop.user}`),
  })
  expect(producer.produce(0, ['second'])).toBe('NOT_ENOUGH_REPLICAS')
  expect(producer.produce(0, ['first'], 0)).toBeTypeOf('number')
  expect(producer.end('commit')).toBe('NONE')
  rig.cluster.pass(500)
  expect(brokers.values(0, 1)).toEqual(['first'])
})

test('the library rejects sends, and a message whose handler sends waits without using up its attempts', async () => {
  const shop = new Tenant()
  const texts = topic(shop.topic, { codec: 'text' })
  const output = topic(`${shop.topic}-out`, { codec: 'text' })
  rig.create(output.name)
  const client = await shop.library()
  const producer = client.producer()
  await run(producer.send(texts, 'first'))
  shop.fill(output.name)
  const refusal = { code: exceeded, outcome: 'not-applied', retriable: true, retryAfterMs: 1000 }
  await expect(run(producer.send(texts, 'refused'))).rejects.toMatchObject(refusal)
  const transaction = producer.transaction((send) => send(texts, 'refused'))
  await expect(run(transaction)).rejects.toMatchObject(refusal)

  const attempts: number[] = []
  const consumer = client.consume(texts, { group: shop.topic }, (message) => {
    attempts.push(message.attempt)
    message.send(output, message.value)
  })
  await run(consumer)
  await pass(3000)
  expect([attempts, rig.endOf(output.name)]).toEqual([[1], 1])
  shop.cap(mib)
  await pass(6000)
  expect([attempts, rig.endOf(output.name)]).toEqual([[1], 2])
  expect(await run(producer.send(texts, 'second'))).toMatchObject({ offset: 1 })
  await run(client.close())
})

test("the user's schedules wait, those of others go on, and its delayed records are delivered", () => {
  const shop = new Tenant()
  const ticksOf = (value: string): number => {
    const { batches } = rig
      .as(['owner'], shop.leader)
      .client.fetch(shop.topicId, 0, 0, { maxBytes: mib / 2 })
    return Buffer.from(joinChunks(batches)).toString('latin1').split(value).length - 1
  }
  const every = (timer: string) => ({ 'q-timer': timer, 'q-every': '1s' })
  const { client } = rig.owner
  client.wait(client.ask(`$Q.1.send.${shop.topic}`, chunksOf(Buffer.from('FREE')), every('b')))
  expect(shop.send(shop.other, every('a'), 'CAPPED')).toBe('ok')
  expect(shop.send(shop.other, { 'q-delay': '3s' }, 'LATER')).toBe('ok')
  shop.fill()
  const [capped, free] = [ticksOf('CAPPED'), ticksOf('FREE')]
  rig.cluster.node(shop.leader).broker!.handOver()
  rig.cluster.pass(5000)
  expect([ticksOf('CAPPED'), ticksOf('LATER')]).toEqual([capped, 1])
  expect(ticksOf('FREE')).toBeGreaterThanOrEqual(free + 4)
  expect(shop.at().code(`fire.${shop.topic}`, { timer: 'b' })).toBe(exceeded)
  expect(rig.owner.code(`fire.${shop.topic}`, { timer: 'a' })).toBe(exceeded)
  shop.cap(mib)
  rig.cluster.pass(2000)
  expect(ticksOf('CAPPED')).toBeGreaterThan(capped)
  rig.owner.call(`delete.${shop.topic}`)
})

test('a forward is refused, and a dead letter still moves', () => {
  const shop = new Tenant()
  const to = `${shop.topic}-to`
  rig.create(to)
  rig.join(shop.topic, shop.topic)
  shop.fill()
  const forward = (more: object = {}) =>
    shop
      .at(shop.other)
      .ask(`group-forward.${shop.topic}.${shop.topic}`, { partition: 0, call: 'c', to, ...more })
  expect(forward().text).toContain(exceeded)
  expect(forward({ dryRun: true }).error).toBeUndefined()
  rig.bury(shop.topic, shop.topic)
  expect([rig.endOf(to), rig.endOf(`$dlq.${shop.topic}`)]).toEqual([0, 1])
})

test('retention ends the refusals, although the records are in the open segment', () => {
  const shop = new Tenant()
  shop.fill()
  expect(shop.send()).toBe(exceeded)
  shop.at().call(`alter.${shop.topic}`, { retentionMs: 4000 })
  rig.cluster.pass(16_000)
  expect([shop.send(), shop.events('n1')]).toEqual(['ok', ['exceeded', 'available']])
})

test('a delayed record counts twice, and retention frees its space if it is cancelled', () => {
  const shop = new Tenant({ retentionMs: 20_000 })
  const timer = { 'q-timer': 't', 'q-delay': '10s' }
  expect(shop.send('n1', timer, 'x'.repeat(0.6 * capBytes))).toBe('ok')
  rig.cluster.pass(1100)
  expect(shop.send()).toBe(exceeded)
  shop.at().call(`cancel.${shop.topic}`, { timer: 't' })
  shop.cap(capBytes / 2)
  rig.cluster.pass(1100)
  expect(shop.send()).toBe(exceeded)
  rig.cluster.pass(30_000)
  expect(shop.send()).toBe('ok')
})

test('a flood at all leaders is stored in order, and exceeds the cap by at most the allowances of the nodes', () => {
  const shop = new Tenant({ partitions: 3 })
  const [floodCapBytes, batchBytes] = [2 * mib, 32 * kib]
  shop.cap(floodCapBytes)
  const { partitions } = rig.owner.call(`route.${shop.topic}`)
  const clients = partitions.map(({ leader }: { leader: string }) => shop.at(leader).client)
  const values = ['x'.repeat(batchBytes)]
  const floods = [0, 1, 2].map((partition) =>
    Array.from({ length: 80 }, () =>
      clients[partition].askWrite([{ topicId: shop.topicId, partition, values }]),
    ),
  )
  for (const [partition, flood] of floods.entries()) {
    const offsets = flood.map((each) => writeResults(clients[partition].wait(each))[0]!.offset)
    const stored = offsets.indexOf(-1)
    expect(offsets).toEqual(offsets.map((_, at) => (at < stored ? at : -1)))
  }
  expect(sizeOf(shop.topic)).toBeGreaterThanOrEqual(floodCapBytes)
  expect(sizeOf(shop.topic)).toBeLessThan(floodCapBytes + 3 * (mib + batchBytes))
})

test('the cap outlasts a failover and a restart, and a dead node blocks no user that has room', () => {
  const [full, free] = [new Tenant(), new Tenant()]
  full.fill()
  const { cluster } = rig
  const victim = [full.leader, free.leader].find((node) => node !== 'n1') ?? 'n2'
  cluster.crash(victim)
  cluster.pass(3000)
  expect([full.send('n1'), free.send('n1')]).toEqual([exceeded, 'ok'])
  cluster.start(victim)
  cluster.untilReady()
  expect([full.send(victim), free.send(victim)]).toEqual([exceeded, 'ok'])
})

test('a frozen node lifts no cap, and blocks no user that has room', () => {
  const [full, free] = [new Tenant(), new Tenant()]
  full.fill()
  const frozen = ['n2', 'n3'].find((node) => node !== free.leader)!
  rig.cluster.node(frozen).pause()
  for (let second = 0; second < 5; second += 1) {
    expect([full.send('n1'), free.send('n1')]).toEqual([exceeded, 'ok'])
    rig.cluster.pass(1000)
  }
  rig.cluster.node(frozen).resume()
  rig.cluster.untilReady()
  expect([full.send(frozen), free.send(frozen)]).toEqual([exceeded, 'ok'])
})

test('doctor names a user that was refused at its cap for the topics of that user, but not to other users', () => {
  const [tenant, other] = [new Tenant(), new Tenant()]
  tenant.fill()
  const diagnose = (by: Login, name: string) => by.call('diagnose', { name }).diagnoses[0]
  expect(diagnose(rig.owner, tenant.topic).verdict).toBe('healthy')
  expect(tenant.send('n2')).toBe(exceeded)
  const refused = { verdict: 'sends-refused', cause: expect.stringContaining(tenant.user) }
  expect(diagnose(rig.owner, tenant.topic)).toMatchObject(refused)
  expect(diagnose(tenant.at(), tenant.topic)).toMatchObject(refused)
  expect(diagnose(rig.owner, other.topic).verdict).toBe('healthy')
  expect(diagnose(rig.as([`consume ${tenant.topic}`]), tenant.topic).verdict).toBe('healthy')
})

test('a cluster with many partitions measures rarely, unless a user is at its cap', () => {
  rig = new RightsRig(3).lock()
  rig.create('wide', { partitions: 1000, replicas: 1 })
  const tenant = new Tenant()
  const measurementsInSixSeconds = (): number => {
    using measured = vi.spyOn(topicSizesMethod, 'serve')
    rig.cluster.pass(6000)
    // Each of the three nodes asks all three.
    return measured.mock.calls.length / 9
  }
  expect(measurementsInSixSeconds()).toBeLessThanOrEqual(6)
  tenant.fill()
  expect(tenant.send()).toBe(exceeded)
  expect(measurementsInSixSeconds()).toBeGreaterThanOrEqual(10)
})

test('a schedule of a user that has not been measured yet requests a measurement', () => {
  const [caps, measureSoon] = [new DiskCaps(), vi.fn()]
  caps.follow({ capOf: () => mib, nodeCount: () => 3, monotonicMs: () => 0, measureSoon })
  expect(caps.tryAdmit('shop', 1)).toBe(false)
  expect(measureSoon).toHaveBeenCalledOnce()
})
