// Backs up, salvages and restores topics that have gained partitions.
import { expect, test } from 'vitest'
import { buildReport } from '../../src/replay/build-report.ts'
import { jobs, RestoredScene } from '../restored-scene.ts'

// Guarantee 75.
test('a partition that is added after a restore begins with a gap, and its group reads it', () =>
  RestoredScene.run(3, async (scene) => {
    await scene.client.admin.createTopic(jobs, { partitions: 1 })
    await scene.drain()
    await scene.client.admin.alterTopic(jobs, { partitions: 2 })
    await scene.client.producer().send(jobs, 'a', { partition: 1 })
    const backup = scene.backUp()
    await scene.client.admin.alterTopic(jobs, { partitions: 3 })
    expect((await scene.client.producer().send(jobs, 'x', { partition: 2 })).offset).toBe(0)

    await scene.restore(backup, 60_000)
    const { admin } = scene.client
    expect((await admin.alterTopic(jobs, { partitions: 3 })).partitionCounts).toEqual([1, 2, 3])
    const { offset } = await scene.client.producer().send(jobs, 'b', { partition: 2 })
    expect(offset).toBeGreaterThan(3_660_000_000)
    const added = (await admin.describeTopic(jobs)).partitionStates[2]!
    expect(added.term).toBeGreaterThan(100_000)
    expect(added.replicas[0]).toMatchObject({ gaps: [{ from: 0, to: offset }] })
    expect((await scene.group()).lag).toBe(2)
    expect([...(await scene.drain())].sort()).toEqual(['a', 'b'])

    await admin.createTopic('younger', { partitions: 1 })
    await admin.alterTopic('younger', { partitions: 2 })
    expect(await admin.offsets('younger', { at: 'latest' })).toEqual([
      { partition: 0, offset: 0 },
      { partition: 1, offset: 0 },
    ])
    await scene.restore(scene.backUp(), 60_000)
    expect([...(await scene.read())].sort()).toEqual(['a', 'b'])
  }))

// Guarantee 79.
test('a salvage reports a transaction as torn if the metadata has lost one of its partitions', () =>
  RestoredScene.run(1, async (scene) => {
    const { admin } = scene.client
    await admin.createTopic(jobs, { partitions: 1 })
    const older = scene.backUp()
    await admin.alterTopic(jobs, { partitions: 2 })
    await scene.client.producer().transaction((send) => {
      send(jobs, 'a', { partition: 0 })
      send(jobs, 'b', { partition: 1 })
    })
    const salvaged = scene.mix(scene.backUp(), older, (topicId) => topicId === 0)
    expect(buildReport(salvaged, () => ({ state: 'whole' })).transactions).toMatchObject([
      { lacking: [{ topic: 'jobs', partition: 1 }], having: [{ partition: 0 }] },
    ])
  }))
