import { expect, test } from 'vitest'
import { outOfOrder, range, sceneOf } from '../../consuming/support/scene.ts'

async function backlog(members: number, partitions: number, records: number, hotEvery: number) {
  const scene = await sceneOf(3, partitions)
  await scene.send(records, (number) => (number % hotEvery === 0 ? 'hot' : number))
  const work = () => scene.cluster.sleep(10)
  await Promise.all(
    range(members).map((each) => scene.member(`m${each}`, { concurrency: 1 }, work, scene.client)),
  )
  await scene.handled(records)
  expect(outOfOrder(scene.starts)).toEqual([])
  return scene.starts
}

test('a hot key has a handler of its own while a backlog keeps all members busy', async () => {
  const starts = await backlog(8, 4, 1200, 8)
  const tookMs = starts.findLast(({ key }) => key === 'khot')!.atMs - starts[0]!.atMs
  expect(tookMs).toBeLessThan((150 * 10) / 0.9)
})

test('a hot key does not take the only handler from the others', async () => {
  const starts = await backlog(1, 3, 200, 2)
  expect(starts.slice(0, 100).filter(({ key }) => key !== 'khot').length).toBeGreaterThanOrEqual(50)
})
