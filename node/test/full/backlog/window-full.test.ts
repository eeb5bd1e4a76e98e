// The limits that can stop a group in a partition. Doctor names each, and what it advises lets other records through.
import { expect, test } from 'vitest'
import { watch } from '../../backlog/support/clinic.ts'
import { type Job, never, range, type Scene, sceneOf } from '../../consuming/support/scene.ts'
import { changeLimits } from '../../node/per-test.ts'

const retry = { attempts: 'unlimited', backoff: '2s' } as const

function failBad({ value }: { value: Job }): void {
  if (value.key.startsWith('kbad')) throw new Error('no such customer')
}

async function diagnosisOf(scene: Scene) {
  return (await watch(scene, 4)).at(-1)!
}

async function expectDelivery(scene: Scene): Promise<void> {
  const before = scene.done.size
  await scene.send(100)
  await scene.handled(before + 100)
}

test('at the limit on failing records, parking them lets other records through', async () => {
  changeLimits({ failingRecordsMax: 10 })
  const scene = await sceneOf()
  await scene.member('a', { retry }, failBad)
  await scene.send(20, (number) => (number < 10 ? `bad${number}` : number))
  expect(await diagnosisOf(scene)).toMatchObject({
    cause: expect.stringContaining(
      '10 records have failed, and the limit is 10 (failingRecordsMax)',
    ),
    commands: ['quorate group park g --topic jobs --attempts 1 --yes'],
  })
  await scene.client.admin.parkGroup('g', { attempts: 1 })
  await expectDelivery(scene)
})

test('if more records of those keys are waiting, fewer attempts let other records through', async () => {
  changeLimits({ failingRecordsMax: 10 })
  const scene = await sceneOf()
  const member = await scene.member('a', { retry }, failBad)
  await scene.send(110, (number) => (number < 100 ? `bad${number % 10}` : number))
  expect(await diagnosisOf(scene)).toMatchObject({
    verdict: 'window-full',
    advice: expect.stringContaining('restart the consumers with fewer retry attempts'),
    remediable: false,
  })
  await member.close()
  await scene.member('b', { retry: { attempts: 1 } }, failBad)
  await expectDelivery(scene)
})

test('at the limit on scattered unsettled records, parking the older ones lets other records through', async () => {
  changeLimits({ partlySettledPagesMax: 1, scatteredPagesMax: 1 })
  const scene = await sceneOf()
  await scene.member('a', { retry }, failBad)
  await scene.send(100, (number) => (number % 10 === 0 ? 'bad' : number))
  const { cause, steps } = await diagnosisOf(scene)
  expect(cause).toContain('partlySettledPagesMax')
  expect(steps).toMatchObject([{ route: 'parkRecords' }])
  await scene.client.admin.parkGroup('g', { until: new Date(steps![0]!.request.untilMs!) })
  await expectDelivery(scene)
})

test('a window that running handlers fill is not blamed on a failing record', async () => {
  changeLimits({ windowRecordsMax: 64 })
  const scene = await sceneOf()
  await scene.member('a', { retry, concurrency: 100 }, (message) => {
    failBad(message)
    return message.value.number < 10 ? undefined : never()
  })
  await scene.send(200, (number) => (number === 0 ? 'bad' : 1 + (number % 20)))
  const { cause, advice, also } = await diagnosisOf(scene)
  expect([{ cause, advice }, ...also]).toContainEqual(
    expect.objectContaining({
      cause: expect.stringContaining('fill the window (the limit windowRecordsMax)'),
      advice: 'delivery continues when these records are settled',
    }),
  )
})

test('if the dead-letter queue is full, discarding its dead letters lets other records through', async () => {
  changeLimits({ failingRecordsMax: 10, deadLetterBytesMax: 500 })
  const scene = await sceneOf()
  await scene.member('a', { retry: { attempts: 1 } }, failBad)
  for (const _round of range(2)) {
    await scene.send(10, (number) => `bad${number}`)
    await scene.cluster.advance('1s')
  }
  await scene.send(10)
  expect(await diagnosisOf(scene)).toMatchObject({
    verdict: 'window-full',
    advice: expect.stringContaining('`quorate dlq rm g --all`'),
  })
  await scene.client.admin.deleteDeadLetters('g', {})
  await expectDelivery(scene)
})
