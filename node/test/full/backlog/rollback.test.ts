// A filter that is replaced after its members have closed, as in a rolled back deploy, is protected like any other.
import { type SendOptions, topic, topics } from '@quorate/client'
import { expect, test } from 'vitest'
import { countsOf, sendWith } from '../../backlog/support/backlog.ts'
import { range, type Scene, sceneOf } from '../../consuming/support/scene.ts'

const eu = { filter: { region: 'eu' } }
const both = { filter: { region: ['eu', 'us'] } }
const regions = ['eu', 'us', 'asia']
const inTurn = (number: number): SendOptions => ({ headers: { region: regions[number % 3]! } })

/** Expects that, of six records, those of `eu` were handled and those of `us` are parked until a replay. */
async function expectParked(scene: Scene): Promise<void> {
  await scene.settled()
  expect([...scene.done].sort()).toEqual([0, 3])
  expect([(await scene.group()).parked, await countsOf(scene)]).toEqual([2, { filtered: 2 }])
  expect(JSON.stringify(await scene.client.admin.diagnose('g'))).toContain(
    'a replay ignores filters',
  )
  await scene.client.admin.replayParked('g')
  await scene.settled()
  expect([...scene.done].sort()).toEqual([0, 1, 3, 4])
}

// Guarantee 61.
test.each([0, 900_000])(
  'a rollback %i ms after the new version has closed parks what only the new filter matches',
  async (pauseMs: number) => {
    const scene = await sceneOf()
    await (await scene.member('old', eu)).close()
    await (await scene.member('new', both)).close()
    await sendWith(scene, range(6), inTurn)
    await scene.cluster.advance(pauseMs)
    await scene.member('old-again', eu)
    await expectParked(scene)
  },
)

// Guarantee 61.
test('a canary that closes leaves its filter protected when the earlier settings return', async () => {
  const scene = await sceneOf(3)
  await scene.member('old', eu)
  const canary = await scene.member('canary', both)
  await scene.client.admin.pauseGroup('g')
  await sendWith(scene, range(6), inTurn)
  await canary.close()
  await scene.cluster.advance('2s')
  expect(await scene.group()).toMatchObject({ ...eu, protectedFilters: [both.filter] })
  await scene.client.admin.resumeGroup('g')
  await expectParked(scene)
})

// Guarantee 61.
test('the protection outlasts its ten minutes until the backlog of that time is settled', async () => {
  const scene = await sceneOf(1, 2)
  await (await scene.member('new', both)).close()
  await sendWith(scene, range(6), inTurn)
  await scene.client.admin.pauseGroup('g')
  await scene.member('old', eu)
  await scene.cluster.advance('12m')
  await scene.client.admin.resumeGroup('g')
  await expectParked(scene)
  // A backlog that began after the ten minutes does not prolong the protection.
  await scene.client.admin.pauseGroup('g')
  await sendWith(scene, [7], inTurn)
  await scene.cluster.advance('35s')
  expect(await scene.group()).toMatchObject({ lag: 1, parked: 0 })
  expect((await scene.group()).protectedFilters).toBeUndefined()
})

test('doctor points to the parked records if the whole backlog matches only the replaced filter', async () => {
  const scene = await sceneOf()
  await (await scene.member('new', both)).close()
  await sendWith(scene, range(60), () => inTurn(1))
  await scene.member('old', eu)
  await scene.settled()
  await scene.cluster.advance('5s')
  const [diagnosis] = await scene.client.admin.diagnose('g')
  expect(diagnosis?.cause).toContain('the filter matched none')
  expect(diagnosis?.advice).toMatch(/60 parked records.*quorate park replay g/)
})

test('a topic that appeared while no member of a pattern ran is protected too', async () => {
  const { client, cluster } = await sceneOf()
  const consume = (options: object) =>
    client.consume(topics('mail.*'), { group: 'g', ...options }, () => {})
  await client.admin.createTopic('mail.a')
  await (await consume(both)).close()
  await client.admin.createTopic('mail.b')
  await client.producer().send(topic('mail.b'), {}, inTurn(1))
  await cluster.advance('1m')
  await consume(eu)
  await cluster.advance('2s')
  const described = await client.admin.describeGroup('g')
  expect(described.map(({ parked }) => parked)).toEqual([0, 1])
})
