// What members report, the records in flight, and traces, in a simulated cluster.
import { TerminalError, topic } from '@quorate/client'
import { reportLimits } from '@quorate/protocol'
import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../../src/limits/limits.ts'
import { memberShareOf, teamOf } from '../../../src/partition/delivery/scale.ts'
import { backlogOf } from '../../backlog/support/backlog.ts'
import { jobs, never, range, sceneOf } from '../../consuming/support/scene.ts'

test('a member reports its times, its last 20 distinct errors, and a step that was just taken', async () => {
  const scene = await sceneOf(3)
  await scene.member('a', { retry: { attempts: 2, backoff: 1 } }, async ({ value, step }) => {
    if (value.number < 30) throw new Error(`${value.number} ${'x'.repeat(5000)}`)
    step(`charge ${'y'.repeat(5000)}`)
    await (value.number === 130 ? never() : scene.cluster.sleep(value.number < 128 ? 20 : 900))
  })
  await scene.send(130)
  await scene.settled()
  await scene.send(1)
  await scene.started(161)
  const [member] = await scene.client.admin.describeMembers('g')
  expect(member).toMatchObject({
    working: 1,
    handler: { p50Ms: 20, recordsPerCall: 1 },
    running: [{ id: 'jobs/0/130', attempt: 1, step: expect.stringMatching(/^charge y{193}$/) }],
  })
  expect(member!.handler!.p99Ms).toBeGreaterThan(820)
  expect(member!.errors!.map(({ error }) => error.length)).toEqual(range(20).map(() => 512))
  const { id, error } = member!.errors![0]!
  expect([id, error]).toEqual([
    scene.starts.findLast(({ number }) => number < 30)!.message.id,
    expect.stringContaining(`Error: ${id.split('/')[2]} x`),
  ])
})

test('many members with many errors stay within a request, and come in pages', async () => {
  const scene = await sceneOf()
  const fail = ({ id }: { id: string }) => Promise.reject(new Error(id.repeat(100)))
  for (const each of range(60))
    await scene.member(`${each}`, { retry: { attempts: 1 } }, fail, scene.client)
  await scene.send(2500)
  await scene.settled()
  const { pageBytesMax } = limits
  Object.assign(limits, { pageBytesMax: 30_000 })
  onTestFinished(() => void Object.assign(limits, { pageBytesMax }))
  const members = await scene.client.admin.describeMembers('g')
  expect(new Set(members.filter(({ handler }) => handler).map(({ member }) => member)).size).toBe(
    60,
  )
  const errorBytes = JSON.stringify(members.map(({ errors }) => errors)).length
  expect(errorBytes).toBeLessThan(reportLimits.bytes)
  expect(errorBytes).toBeGreaterThan(reportLimits.bytes / 2)
})

test('records in flight are listed by attempts or by age, with key, member and error', async () => {
  const scene = await sceneOf(3, 3)
  const { admin } = scene.client
  await scene.member(
    'a',
    { retry: { attempts: 'unlimited', backoff: [10, 10, '1h'] } },
    ({ value }) => {
      if (value.number === 1) throw new Error('no such country')
      return value.number === 0 ? never() : undefined
    },
  )
  await scene.send(1)
  await scene.cluster.advance('5s')
  await scene.send(20)
  await scene.cluster.advance('2s')
  const { member } = (await scene.group()).connected[0]!
  const hung = { key: 'k0', state: 'leased', attempt: 1, member, ageMs: expect.closeTo(7000, -3) }
  const error = expect.stringContaining('no such country')
  const failing = {
    key: 'k1',
    state: 'waiting',
    attempt: 3,
    member,
    error,
    ageMs: expect.closeTo(2000, -3),
  }
  expect(await admin.listInFlight('g')).toMatchObject([failing, hung])
  expect(await admin.listInFlight('g', { sort: 'age', limit: 1 })).toMatchObject([hung])
})

test('a trace tells the sender, and the state in each group', async () => {
  const scene = await backlogOf(0, { nodes: 3 })
  const { admin } = scene.client
  const fail = () => Promise.reject(new Error('no such country'))
  await scene.member('a', { group: 'done' })
  await scene.member('b', { group: 'hangs' }, never)
  await scene.member('c', { group: 'fails', retry: { backoff: [10, '1h'] } }, fail)
  await scene.member('d', { group: 'picky', filter: { a: 'b' } })
  await (await scene.member('e', { group: 'parks' })).close()
  await scene.send(2, () => 0)
  await admin.parkGroup('parks')
  await scene.cluster.advance('1s')
  const [first] = await admin.trace(jobs, { partition: 0, offset: 0 })
  const failure = { process: expect.any(String), error: expect.stringContaining('no such country') }
  expect(first).toMatchObject({
    id: 'jobs/0/0',
    key: 'k0',
    producerId: expect.any(Number),
    sender: { node: await scene.cluster.leader(jobs), connection: expect.any(Number) },
    groups: [
      { group: 'g', state: 'ready' },
      { group: 'done', state: 'settled', failures: [] },
      { group: 'hangs', state: 'leased', member: expect.any(String) },
      {
        group: 'fails',
        state: 'waiting',
        attempts: 2,
        failures: [1, 2].map((attempt) => ({ attempt, ...failure })),
      },
      { group: 'picky', state: 'filtered' },
      { group: 'parks', state: 'parked' },
    ],
  })
  const [second] = await admin.trace(jobs, { key: 'k0', limit: 1 })
  expect(second!.groups.map(({ state }) => state)).toEqual([
    'ready',
    'settled',
    'blocked',
    'blocked',
    'filtered',
    'parked',
  ])
  await scene.cluster.crash(first!.sender!.node)
  const [later] = await admin.trace(jobs, { partition: 0, offset: 0 })
  expect([later!.sender, later!.producerId]).toEqual([undefined, first!.producerId])
  await expect(admin.trace(jobs, { partition: 0, offset: 2 })).rejects.toThrow(
    'holds offsets 0 to 1',
  )
})

test('a trace follows a record into the dead letters and through its replay', async () => {
  const scene = await sceneOf(3)
  const { admin } = scene.client
  const member = await scene.member('a', {}, ({ value }) => {
    if (value.number > 0) throw new TerminalError('never')
  })
  await scene.send(3)
  await scene.settled()
  await member.close()
  await admin.replayDeadLetters('g', { dryRun: true })
  const stateOf = async (offset: number) =>
    (await admin.trace(jobs, { partition: 0, offset }))[0]!.groups[0]
  const error = expect.stringContaining('never')
  expect(await stateOf(0)).toEqual({ group: 'g', state: 'settled', failures: [] })
  expect(await stateOf(2)).toMatchObject({
    state: 'dead-letter',
    deadLetter: '$dlq.g/0/1',
    attempts: 1,
    error,
  })
  await admin.replayDeadLetters('g')
  expect(await stateOf(2)).toMatchObject({ state: 'ready', deadLetter: '$dlq.g/0/1' })
  await scene.member('b')
  await scene.settled()
  expect(await stateOf(2)).toMatchObject({ state: 'settled', failures: [{ error }] })
})

test('records are found by key far back, and by idempotency key; each has its own sender', async () => {
  const scene = await backlogOf(0, { partitions: 2 })
  const { admin } = scene.client
  const [one, other] = [scene.client.producer(), (await scene.cluster.connect('other')).producer()]
  const job = { key: 'rare', number: 0 }
  const first = await one.send(jobs, job, { idempotencyKey: 'first' })
  await scene.send(12_000)
  await other.send(jobs, job, { idempotencyKey: 'second' })
  await other.transaction((send) => send(jobs, job))
  const traces = await admin.trace(jobs, { key: 'rare' })
  expect(traces.at(-1)).toMatchObject({ partition: first.partition, offset: first.offset })
  const connections = traces.map(({ sender }) => sender?.connection)
  expect([connections[0], new Set(connections).size]).toEqual([undefined, 3])
  expect(await admin.trace(jobs, { idempotencyKey: 'first' })).toEqual([traces.at(-1)])
  const { id } = await one.send(jobs, job, { idempotencyKey: 'later', delay: '1h' })
  expect(await admin.trace(jobs, { idempotencyKey: 'later' })).toMatchObject([{ id, groups: [] }])
  expect([
    await admin.trace(jobs, { idempotencyKey: 'no' }),
    await admin.trace(jobs, { key: 'no' }),
  ]).toEqual([[], []])
  await admin.createTopic('copy', { partitions: 1 })
  await admin.forwardGroup('g', { to: 'copy', key: 'rare' })
  expect(await admin.trace(topic('copy'), { partition: 0, offset: 0 })).toMatchObject([
    { origin: traces.at(-1)!.id },
  ])
  await expect(admin.trace(jobs, { key: 'a', offset: 1 })).rejects.toThrow('takes exactly one of')
})

test('without a leader, members and records in flight are unknown, not none', async () => {
  const scene = await sceneOf(3)
  const { cluster, client } = scene
  const lone = topic('lone')
  await client.admin.createTopic(lone, { partitions: 1, replicas: 1 })
  await client.consume(lone, { group: 'h' }, () => {})
  await cluster.crash(await cluster.leader(lone))
  await cluster.advance('3s')
  await expect(client.admin.listInFlight('h')).rejects.toThrow('no leader answers')
  await expect(client.admin.describeMembers('h')).rejects.toThrow('no leader answers')
})

test('the share of members is unknown until one has told a time; without any, work asks for one', () => {
  const led = { group: {}, partition: 0, inspect: () => ({ flow: () => ({ work: 70 }) }) } as never
  const member = { concurrency: 2 }
  const timed = { ...member, handler: { p50Ms: 100, recordsPerCall: 1 } }
  const shares = [[], [member], [timed]].map((all) =>
    memberShareOf(led, 0, teamOf(all as never), 1),
  )
  expect(shares).toEqual([0.25, undefined, 5])
})

test('errors of a member that differ only in the record they name are counted together', async () => {
  const scene = await sceneOf()
  await scene.member('a', { retry: { attempts: 1 } }, ({ id, offset }) => {
    throw new Error(`${id} at offset ${offset}: status ${offset < 20 ? 404 : 500}`)
  })
  await scene.send(30)
  await scene.settled()
  await scene.cluster.advance('5s')
  const [member] = await scene.client.admin.describeMembers('g')
  expect(member!.errors!.map(({ count }) => count)).toEqual([10, 20])
})
