// Records that only a protected filter matches, in a simulated cluster: they are parked instead of
// filtered, and they neither hold retention back nor stop delivery.
import type { SendOptions } from '@quorate/client'
import { expect, test } from 'vitest'
import { jobs, numbersOf, range, type Scene, sceneOf } from '../consuming/support/scene.ts'
import { changeLimits } from '../node/per-test.ts'
import { countsOf, sendWith, statesOf } from './support/backlog.ts'

const [eu, us] = [{ filter: { region: 'eu' } }, { filter: { region: 'us' } }]
const regions = ['eu', 'us', 'asia']
const inTurn = (number: number): SendOptions => ({ headers: { region: regions[number % 3]! } })

async function disagreeing(): Promise<Scene> {
  const scene = await sceneOf()
  await scene.member('old', eu)
  await scene.member('new', us)
  return scene
}

// Guarantee 57. Guarantee 59.
// Guarantee 61.
test('a record that only a protected filter matches is parked, and a replay delivers it', async () => {
  const scene = await disagreeing()
  await sendWith(scene, range(6), inTurn)
  await scene.settled()
  expect(await statesOf(scene, range(3))).toEqual(['parked', 'settled', 'filtered'])
  expect([(await scene.group()).parked, await countsOf(scene)]).toEqual([2, { filtered: 2 }])
  expect(await scene.client.admin.replayParked('g')).toEqual({ count: 2 })
  await scene.settled()
  expect(numbersOf(scene.starts).sort()).toEqual([0, 1, 3, 4])
})

test('records that wait for a retry, or behind one, are parked when the filter changes', async () => {
  const scene = await sceneOf()
  await scene.member('old', { retry: { backoff: '1h' } }, ({ value }) => {
    if (value.number === 0) throw new Error('not yet')
  })
  await sendWith(scene, range(6), inTurn, () => 'one')
  await scene.cluster.advance('1s')
  await scene.member('new', us)
  await scene.settled(5000)
  expect([[...scene.done], (await scene.group()).parked]).toEqual([[1, 4], 4])
})

test('the backlog of a flooding key is parked once, and replayed in order', async () => {
  changeLimits({ windowRecordsMax: 24, keyRecordsMax: 3 })
  const scene = await sceneOf()
  await scene.member('old', { ...eu, retry: { backoff: '1h' } }, ({ value, attempt }) => {
    if (value.number === 0 && attempt === 1 && scene.done.size === 0) throw new Error('not yet')
  })
  const regionOf = (number: number): SendOptions => inTurn(number < 6 ? 0 : number)
  await sendWith(scene, [0], regionOf, () => 'one')
  await scene.cluster.advance('1s')
  await sendWith(scene, range(60).slice(1), regionOf, () => 'one')
  await scene.cluster.advance('1s')
  await scene.member('new', us)
  await scene.settled(5000)
  expect([(await scene.group()).parked, await countsOf(scene)]).toEqual([24, { filtered: 18 }])
  scene.starts.length = 0
  await scene.client.admin.replayParked('g')
  await scene.settled(5000)
  expect(numbersOf(scene.starts)).toEqual(range(60).filter((each) => each < 6 || each % 3 === 0))
})

// Guarantee 59.
test('retention takes such records although the topic keeps unsettled ones, and counts them', async () => {
  const scene = await disagreeing()
  await sendWith(scene, range(6), inTurn)
  await scene.settled()
  await scene.client.admin.alterTopic(jobs, { retention: '2s' })
  await scene.cluster.advance('20s')
  expect(await scene.group()).toMatchObject({ parked: 0, lost: 2, unhandled: { lost: 2 } })
})

// Guarantee 59.
test('at the limit of parking they are counted as lost, and delivery goes on', async () => {
  changeLimits({ scatteredPagesMax: 1 })
  const scene = await disagreeing()
  await sendWith(scene, [0], inTurn)
  await scene.settled()
  await sendWith(scene, [3, 4], inTurn)
  await scene.settled()
  expect(await statesOf(scene, range(3))).toEqual(['parked', 'lost', 'settled'])
  expect(await scene.group()).toMatchObject({ parked: 1, lost: 1, unhandled: { lost: 1 } })
})

// Guarantee 61.
test('unsettled records do not use up the room for parking them', async () => {
  changeLimits({ scatteredPagesMax: 1 })
  const scene = await sceneOf()
  for (const [name, settings] of Object.entries({ old: eu, new: us })) {
    await scene.member(name, { ...settings, retry: { backoff: '1h' } }, ({ value }) => {
      if (value.number === 1) throw new Error('not yet')
    })
  }
  await sendWith(scene, [1, 4], inTurn)
  await scene.cluster.advance('1s')
  await sendWith(scene, [0], inTurn)
  await scene.cluster.advance('1s')
  expect([[...scene.done], await countsOf(scene)]).toEqual([[4], {}])
  expect(await scene.group()).toMatchObject({ parked: 1, lost: 0 })
})

test('unsettled records do not use up the room for parking the failing ones', async () => {
  changeLimits({ scatteredPagesMax: 1 })
  const scene = await sceneOf()
  await scene.member('a', { retry: { backoff: '1h' } }, ({ value }) => {
    if (value.key === 'kbad') throw new Error('not yet')
  })
  await scene.send(200, (number) => (number % 2 === 1 ? 'bad' : number))
  await scene.handled(100)
  await scene.cluster.advance('1s')
  expect(await scene.client.admin.parkGroup('g', { attempts: 1 })).toEqual({ count: 1 })
})
