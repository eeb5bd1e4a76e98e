// Members of one group that disagree on `rate`, `filter` or `retry`.
import { type GroupOptions, topic, topics } from '@quorate/client'
import { describe, expect, test } from 'vitest'
import { sendWith } from '../../backlog/support/backlog.ts'
import { jobs, range, type Scene, sceneOf } from '../../consuming/support/scene.ts'

const eu = { filter: { region: 'eu' } }
const us = { filter: { region: 'us' } }
const mails = topics('mail.*')

const mismatchesOf = (scene: Scene) =>
  scene.warnings.filter((text) => text.includes('QUORATE_GROUP_CONFIG_MISMATCH'))

async function ofPattern(scene: Scene, name: string, options: Partial<GroupOptions>) {
  const client = await scene.cluster.connect(name)
  return client.consume(mails, { group: 'g', ...options }, () => {})
}

async function groupAt(scene: Scene, topic: string) {
  return (await scene.client.admin.describeGroup('g')).find((each) => each.topic === topic)!
}

describe('at one topic', () => {
  test('a member without a rate does not remove the rate of another, neither while it runs nor after', async () => {
    const scene = await sceneOf(3)
    await scene.member('a', { rate: '1/s' })
    const second = await scene.member('b')
    expect((await scene.group()).rate).toBe('1/s')
    await second.close()
    await scene.send(20)
    await scene.cluster.advance('5s')
    expect((await scene.group()).rate).toBe('1/s')
    expect(scene.starts.length).toBeLessThanOrEqual(6)
  })

  test('the rate goes when the last member that asks for it has closed', async () => {
    const scene = await sceneOf()
    const first = await scene.member('a', { rate: '1/s' })
    await scene.member('b')
    await first.close()
    await scene.cluster.advance('1s')
    expect((await scene.group()).rate).toBeUndefined()
  })

  test('a new version that starts after the old one has closed sets everything, without a warning', async () => {
    const scene = await sceneOf(3)
    await (await scene.member('a', { ...eu, rate: '1/s' })).close()
    await scene.member('b', us)
    const { filter, rate, protectedFilters } = await scene.group()
    expect([filter, rate, protectedFilters]).toEqual([us.filter, undefined, [eu.filter]])
    expect(mismatchesOf(scene)).toEqual([])
  })

  // Guarantee 61.
  test('the settings of the newest remaining member return within a second of a clean close', async () => {
    const scene = await sceneOf(3)
    await scene.member('a', { retry: { attempts: 2 } })
    await scene.member('b', { ...eu, retry: { attempts: 3 } })
    await (await scene.member('c', us)).close()
    await scene.cluster.advance('1s')
    expect(await scene.group()).toMatchObject({ ...eu, retry: { attempts: 3 } })
  })

  test('after a member is lost, its settings stay for 30 s and its filter remains protected', async () => {
    const scene = await sceneOf(3)
    await scene.member('a', eu)
    scene.cluster.process('b', async ({ connect }) => {
      await (await connect()).consume(jobs, { group: 'g', ...us }, () => {})
    })
    await scene.cluster.advance('2s')
    await scene.cluster.crash('b')
    await scene.cluster.advance('30s')
    expect(await scene.group()).toMatchObject(us)
    await scene.cluster.advance('5s')
    expect(await scene.group()).toMatchObject({ ...eu, protectedFilters: [us.filter] })
  })

  test('settings stay while no member is left, and while their member is cut off from one node only', async () => {
    const scene = await sceneOf(3)
    const first = await scene.member('a', eu)
    const second = await scene.member('b', us)
    await scene.cluster.partition('b', await scene.cluster.leader(jobs))
    await scene.cluster.advance('70s')
    expect(await scene.group()).toMatchObject(us)
    await scene.cluster.heal()
    await first.close()
    await second.close()
    await scene.cluster.advance('35s')
    expect(await scene.group()).toMatchObject(us)
  })

  // Guarantee 61.
  test.each([
    ['first', [eu, us]],
    ['second', [us, eu]],
  ])(
    'no record of either filter is dropped when two members start together and the %s has the stored one',
    async (_, options) => {
      const scene = await sceneOf()
      await (await scene.member('before', eu)).close()
      await scene.cluster.advance('40s')
      await sendWith(scene, range(4), (number) => ({ headers: options[number % 2]!.filter }))
      await Promise.all(options.map((each) => scene.member('both', each, undefined, scene.client)))
      await scene.settled()
      expect([scene.done.size, (await scene.group()).parked]).toEqual([2, 2])
    },
  )

  test('a replaced filter is protected until ten minutes after its last member has left', async () => {
    const scene = await sceneOf()
    const first = await scene.member('a', eu)
    await scene.member('b', us)
    await first.close()
    await scene.cluster.advance('595s')
    expect((await scene.group()).protectedFilters).toEqual([eu.filter])
    await scene.cluster.advance('10s')
    expect((await scene.group()).protectedFilters).toBeUndefined()
  })

  test('both members get one warning for each change, and describe shows who asks for what', async () => {
    const scene = await sceneOf(3, 3)
    await scene.member('a', { ...eu, rate: '5/s' })
    const second = await scene.member('b', us)
    await scene.cluster.advance('10s')
    const warnings = mismatchesOf(scene)
    expect(warnings).toHaveLength(2)
    for (const text of warnings) {
      expect(text).toContain('filter {"region":"eu"} and rate 5/s')
      expect(text).toContain('filter {"region":"us"} and no rate')
      expect(text).toContain('The group uses filter {"region":"us"} and rate 5/s.')
    }
    const overruled = warnings.filter((text) => text.includes('that its own filter excludes'))
    expect(overruled).toEqual([
      expect.stringContaining('This consumer asks for filter {"region":"eu"}'),
    ])
    const asked = (await scene.group()).connected.map(({ settings }) => settings)
    expect(asked).toContainEqual(expect.objectContaining({ ...eu, rate: '5/s' }))
    expect(asked).toContainEqual(expect.objectContaining(us))
    await second.close()
    await scene.cluster.advance('5s')
    expect((await scene.group()).connected.map(({ settings }) => settings)).toEqual([undefined])
    await scene.member('c', us)
    await scene.cluster.advance('5s')
    expect(mismatchesOf(scene)).toHaveLength(4)
  })
})

describe('with a pattern', () => {
  test('a new topic gets the settings of the newest member, although an older one finds it', async () => {
    const scene = await sceneOf()
    await scene.client.admin.createTopic('mail.a')
    await ofPattern(scene, 'a', eu)
    await ofPattern(scene, 'b', us)
    await scene.cluster.partition('b')
    await scene.client.admin.createTopic('mail.b')
    await scene.cluster.advance('4s')
    expect(await groupAt(scene, 'mail.b')).toMatchObject({ ...us, protectedFilters: [eu.filter] })
    await scene.cluster.heal()
    await scene.cluster.advance('40s')
    expect(await groupAt(scene, 'mail.b')).toMatchObject({ ...us, protectedFilters: [eu.filter] })
    expect(mismatchesOf(scene)).toHaveLength(2)
  })

  test('a new topic does not get the settings of a member that has left', async () => {
    const scene = await sceneOf()
    await scene.client.admin.createTopic('mail.a')
    await ofPattern(scene, 'a', eu)
    await (await ofPattern(scene, 'b', us)).close()
    await scene.cluster.advance('1s')
    await scene.client.admin.createTopic('mail.b')
    await scene.cluster.advance('4s')
    const { filter, protectedFilters } = await groupAt(scene, 'mail.b')
    expect([filter, protectedFilters]).toEqual([eu.filter, [us.filter]])
  })

  test('members whose group was removed before it had a topic all set their settings again', async () => {
    const scene = await sceneOf()
    await ofPattern(scene, 'a', eu)
    await ofPattern(scene, 'b', us)
    await scene.client.admin.deleteGroup('g')
    await scene.cluster.advance('4s')
    await scene.client.admin.createTopic('mail.a')
    await scene.cluster.advance('4s')
    const { filter, protectedFilters = [] } = await groupAt(scene, 'mail.a')
    expect([filter, ...protectedFilters]).toEqual(expect.arrayContaining([eu.filter, us.filter]))
  })

  test('a member that names one topic sets its settings there alone, until it leaves', async () => {
    const scene = await sceneOf()
    for (const name of ['mail.a', 'mail.b']) await scene.client.admin.createTopic(name)
    await ofPattern(scene, 'a', eu)
    const client = await scene.cluster.connect('b')
    const second = await client.consume(topic('mail.b'), { group: 'g', ...us }, () => {})
    expect(await groupAt(scene, 'mail.a')).toMatchObject(eu)
    expect(await groupAt(scene, 'mail.b')).toMatchObject({ ...us, protectedFilters: [eu.filter] })
    await second.close()
    await scene.cluster.advance('1s')
    expect(await groupAt(scene, 'mail.b')).toMatchObject(eu)
  })
})
