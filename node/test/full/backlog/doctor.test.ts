// The verdicts of `admin.diagnose`, each for its fault in a simulated cluster. Slow disks and links, and the
// commands word for word: cluster-tests/src/doctor.
import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../../src/limits/limits.ts'
import { backlogOf } from '../../backlog/support/backlog.ts'
import { clinicOf } from '../../backlog/support/clinic.ts'
import { jobs, range } from '../../consuming/support/scene.ts'

const near = (value: number) =>
  expect.toSatisfy((found: number) => Math.abs(found / value - 1) < 0.15)

test('a group that keeps up is healthy, with its evidence and what it needs', async () => {
  const clinic = await clinicOf({ nodes: 3 })
  const member = {
    concurrency: 2,
    p50Ms: near(50),
    p99Ms: near(50),
    loopDelayMs: expect.any(Number),
  }
  expect(await clinic.second()).toMatchObject({
    ...{ group: 'g', topic: 'jobs', verdict: 'healthy', code: 'D00', commands: [], also: [] },
    evidence: {
      now: { arrival: near(20), settle: near(20), failure: 0 },
      usual: { arrival: near(20), settle: near(20), failure: 0 },
      handlerMs: near(50),
      members: [member, member],
      delayed: 0,
    },
    scale: { handlers: 4, neededHandlers: 2, members: 2, desiredMembers: 1, limitedBy: 'nothing' },
  })
})

test('after a rest the rates are known from the first record on', async () => {
  const clinic = await clinicOf()
  clinic.rate = 0
  await clinic.scene.cluster.advance('1m')
  clinic.rate = 20
  for (const _second of range(8)) expect((await clinic.second()).evidence.now).toBeDefined()
})

test('a burst stays one however long it lasts; when it is over, the time to drain is told', async () => {
  const clinic = await clinicOf()
  clinic.rate = 200
  expect(await clinic.verdict()).toMatchObject({ verdict: 'producer-burst' })
  expect(await clinic.after(40)).toMatchObject({
    verdict: 'producer-burst',
    advice: expect.stringMatching(
      /`quorate topic alter jobs --max-backlog \d{4} --when-full slow`$/,
    ),
    evidence: { now: { arrival: near(200) }, usual: { arrival: near(20) }, drainMs: 'never' },
    scale: { neededHandlers: near(14.5), limitedBy: 'members' },
  })
  clinic.rate = 20
  const { verdict, remediable, evidence } = await clinic.after(12)
  expect([verdict, remediable, evidence.drainMs]).toEqual([
    'producer-burst',
    false,
    near((1000 * evidence.lag!) / 58),
  ])
})

test('a handler that has become slow is told from a burst beside it by which is greater', async () => {
  const clinic = await clinicOf()
  clinic.handlerMs = 1000
  expect(await clinic.verdict()).toMatchObject({ verdict: 'slow-handler' })
  clinic.rate = 60
  expect(await clinic.after(25)).toMatchObject({
    verdict: 'slow-handler',
    also: [{ verdict: 'producer-burst' }],
    evidence: { handlerMs: near(1000), usualHandlerMs: near(50) },
  })
})

test('when a member goes there are too few, and when all go there is none', async () => {
  const clinic = await clinicOf()
  clinic.rate = 60
  await clinic.after(120)
  await clinic.members[0]!.close()
  expect(await clinic.verdict()).toMatchObject({
    verdict: 'too-few-members',
    advice: expect.stringMatching(/^run 3 members instead of 1;/),
    scale: { handlers: 2, neededHandlers: 5, desiredMembers: 3 },
  })
  await clinic.members[1]!.close()
  const none = await clinic.second()
  expect([none.verdict, none.scale, none.evidence.handlerMs]).toEqual([
    'no-member',
    undefined,
    undefined,
  ])
})

test('a rate that is too low is named as the limit', async () => {
  const clinic = await clinicOf({ options: { rate: '30/s' } })
  clinic.rate = 38
  expect(await clinic.after(60)).toMatchObject({
    verdict: 'producer-burst',
    scale: { limitedBy: 'rate' },
  })
})

test('a poison message is named with its error; when all fail, parking is not offered', async () => {
  const clinic = await clinicOf()
  await clinic.strike('poison', 1, { partition: 0 })
  await clinic.send(['poison', 'poison'], { partition: 0 })
  expect(await clinic.verdict()).toMatchObject({
    verdict: 'poison-message',
    cause: expect.stringMatching(
      /^jobs\/0\/\d+ has failed 3 times; 2 later records are blocked; Error: no such country$/,
    ),
    commands: ['quorate group park g --topic jobs --attempts 3 --yes'],
  })
  await Promise.all(range(60).map((each) => clinic.strike(`poison${each}`)))
  expect(await clinic.after(12)).toMatchObject({ verdict: 'handlers-fail', remediable: false })
})

test('an outage is named at first attempts, however long the backoff', async () => {
  const clinic = await clinicOf({ options: { retry: { backoff: '10m' } } })
  clinic.rate = 0
  await clinic.after(12)
  await Promise.all(range(30).map((each) => clinic.strike(`poison${each}`)))
  expect(await clinic.second()).toMatchObject({
    cause: expect.stringMatching(/^30 records are failing/),
  })
})

test('a handler that hangs is named by its step; once parked, what waits for it is not blamed', async () => {
  const clinic = await clinicOf()
  await clinic.members[1]!.close()
  await clinic.strike('hang')
  await clinic.send(['hang'])
  const { verdict, cause, commands } = await clinic.verdict()
  expect([verdict, cause]).toEqual([
    'stuck-handler',
    expect.stringContaining('in step "charge the card"; 1 later record is blocked'),
  ])
  await clinic.scene.client.admin.parkGroup('g', { ids: [/--id (\S+)/.exec(commands[0]!)![1]!] })
  for (const _second of range(35))
    expect((await clinic.second()).commands.join()).not.toContain('group park')
  expect(await clinic.after(25)).toMatchObject({ verdict: 'healthy' })
})

test('handlers that always take minutes are healthy once one has ended, while no record waits', async () => {
  const scene = await backlogOf(1)
  const { cluster, client } = scene
  await scene.member('a', {}, () => cluster.sleep('2m'))
  await cluster.advance('130s')
  await scene.send(2)
  await cluster.advance('80s')
  expect(await client.admin.diagnose()).toMatchObject([{ verdict: 'healthy' }])
  await scene.send(1, () => 1)
  expect(await client.admin.diagnose()).toMatchObject([{ verdict: 'unknown', remediable: false }])
})

test('the first call of a handler is not offered for parking: it may just be long', async () => {
  const scene = await backlogOf(1)
  await scene.member('a', {}, () => scene.cluster.sleep('45s'))
  await scene.cluster.advance('25s')
  expect(await scene.client.admin.diagnose()).toMatchObject([{ remediable: false }])
})

test('a hot key is named, and quoted for the shell', async () => {
  const clinic = await clinicOf()
  await clinic.strike("-o'clock", 1500)
  expect(await clinic.verdict()).toMatchObject({
    verdict: 'hot-key',
    commands: [`quorate group park g --topic jobs '--key=-o'\\''clock' --yes`],
    steps: [{ route: 'parkRecords', request: { group: 'g', topic: 'jobs', keys: ["-o'clock"] } }],
    scale: { limitedBy: 'keys' },
  })
})

test('in partition order a hot partition, and too few of them, get a new topic', async () => {
  const clinic = await clinicOf({ options: { orderBy: 'partition' } })
  await clinic.send(range(1000).map(String), { partition: 1 })
  const commands = [
    'quorate topic create jobs-x8 --partitions 8 --retention 7d --replicas 1 --if-not-exists',
    'quorate group forward g --topic jobs --to jobs-x8 --yes',
  ]
  expect(await clinic.verdict()).toMatchObject({ verdict: 'hot-partition' })
  expect(await clinic.after(12)).toMatchObject({ verdict: 'hot-partition', commands })
  await clinic.scene.client.admin.parkGroup('g')
  expect(await clinic.after(8)).toMatchObject({ verdict: 'healthy' })
  clinic.rate = 32
  clinic.handlerMs = 90
  expect(await clinic.after(40)).toMatchObject({
    verdict: 'too-few-members',
    commands: [expect.stringContaining('topic create'), expect.stringContaining('group forward')],
    scale: { limitedBy: 'partitions' },
  })
})

test('a full window is named before the records that fill it', async () => {
  const { failingRecordsMax } = limits
  Object.assign(limits, { failingRecordsMax: 30 })
  onTestFinished(() => void Object.assign(limits, { failingRecordsMax }))
  const clinic = await clinicOf()
  await Promise.all(range(100).map((each) => clinic.strike(`poison${each}`)))
  expect(await clinic.after(5)).toMatchObject({
    verdict: 'window-full',
    also: [{ verdict: 'handlers-fail' }],
  })
})

test('a pause of the group has a command; one of its members has none', async () => {
  const clinic = await clinicOf()
  await clinic.scene.client.admin.pauseGroup('g')
  expect(await clinic.after(20)).toMatchObject({
    verdict: 'paused',
    commands: ['quorate group resume g'],
    also: [],
  })
  await clinic.scene.client.admin.resumeGroup('g')
  for (const member of clinic.members) member.pause()
  expect(await clinic.second()).toMatchObject({ verdict: 'paused', remediable: false })
})

test('a process that stands still is named, also after its session has ended', async () => {
  const scene = await backlogOf(0)
  const { cluster } = scene
  cluster.process('worker', async ({ connect }) => {
    const client = await connect()
    await client.consume(jobs, { group: 'g' }, () => {})
    await new Promise(() => {})
  })
  await cluster.advance('5s')
  await cluster.pause('worker')
  await scene.send(50)
  for (const time of ['8s', '30s'] as const) {
    await cluster.advance(time)
    expect(await scene.client.admin.diagnose('g')).toMatchObject([
      { verdict: 'event-loop-blocked', also: [] },
    ])
  }
  await cluster.resume('worker')
  await cluster.advance('5s')
  expect(await scene.client.admin.diagnose('g')).toMatchObject([
    { cause: expect.stringContaining('was blocked for') },
  ])
  await cluster.advance('15s')
  expect(await scene.client.admin.diagnose('g')).toMatchObject([{ verdict: 'healthy' }])
})

test('records that wait for their time are no backlog, until they keep the log', async () => {
  const clinic = await clinicOf()
  await clinic.send(['a'], { delay: '20s' })
  expect(await clinic.verdict()).toMatchObject({
    verdict: 'scheduled-only',
    evidence: { delayed: 1 },
  })
  await clinic.send(['later', 'later'])
  expect(await clinic.after(25)).toMatchObject({
    cause:
      'the group has 1 record waiting for a retry and 1 later record blocked; RetryAfterError: closed',
    advice: expect.stringMatching(/the next attempt is in 59m/),
  })
  await clinic.scene.client.admin.alterTopic(jobs, { retention: '2s' })
  expect(await clinic.after(20)).toMatchObject({
    verdict: 'retention-held',
    commands: [
      expect.any(String),
      'quorate group forward g --topic jobs --to jobs-held --until=-2s --yes',
    ],
  })
})

test('without a quorum it still answers, and what nobody can tell is absent', async () => {
  const scene = await backlogOf(10, { nodes: 3 })
  for (const node of ['n2', 'n3']) await scene.cluster.crash(node)
  await scene.cluster.advance('3s')
  const [diagnosis] = await scene.client.admin.diagnose()
  expect(diagnosis).toMatchObject({
    verdict: 'replication-slow',
    cause: expect.stringMatching(
      /^no leader answers for partition 0; no quorum: n1 cannot reach n2, n3, and may itself/,
    ),
    advice: expect.stringMatching(/^ask another node/),
  })
  expect(Object.keys(diagnosis!.evidence).filter((name) => name !== 'diskMs')).toEqual(['members'])
})

test('after a change of leader what is usual is unknown', async () => {
  const clinic = await clinicOf({ nodes: 3 })
  await clinic.scene.cluster.crash(await clinic.scene.cluster.leader(jobs))
  const { evidence } = await clinic.after(3)
  expect([evidence.usual, evidence.now]).toEqual([undefined, expect.any(Object)])
})

test('a name means a topic or a group; all come worst first, also over pages', async () => {
  const { pageBytesMax } = limits
  Object.assign(limits, { pageBytesMax: 600 })
  onTestFinished(() => void Object.assign(limits, { pageBytesMax }))
  const scene = await backlogOf(5)
  const { admin } = scene.client
  await admin.createTopic('idle')
  await scene.member('a', { group: 'fine' })
  await scene.cluster.advance('1s')
  const told = async (name?: string) =>
    (await admin.diagnose(name)).map(({ topic, group, verdict }) => `${topic} ${group} ${verdict}`)
  expect(await told()).toEqual(['jobs g no-member', 'jobs fine healthy', 'idle undefined healthy'])
  expect(await told('jobs')).toEqual(['jobs g no-member', 'jobs fine healthy'])
  expect(await told('fine')).toEqual(['jobs fine healthy'])
  await expect(told('nope')).rejects.toThrow('nope, and no topic has this name either')
})
