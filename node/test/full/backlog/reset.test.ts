// What a reset does with dead letters and parked records: it delivers them again or keeps them, and loses none.
import { DatabaseSync } from 'node:sqlite'
import { type SendOptions, sqliteStore, TerminalError } from '@quorate/client'
import { expect, test, vi } from 'vitest'
import { limits } from '../../../src/limits/limits.ts'
import { Mover } from '../../../src/partition/dead-letters/mover.ts'
import { BatchReader } from '../../../src/partition/reading/log-reads.ts'
import { backlogOf, countsOf, sendWith, statesOf } from '../../backlog/support/backlog.ts'
import { jobs, numbersOf, range, type Scene, sceneOf } from '../../consuming/support/scene.ts'

const inRegion = (region: string): SendOptions => ({ headers: { region } })
const toOffset = (offset: number) => ({ to: { offsets: { 0: offset } } })

/** Makes dead letters of all unsettled records. */
async function bury(scene: Scene, name = 'broken'): Promise<void> {
  const member = await scene.member(name, {}, () => {
    throw new TerminalError('no')
  })
  await scene.settled()
  await member.close()
  await scene.cluster.advance('1s')
  scene.starts.length = 0
}

async function handledBy(scene: Scene, options: object = {}): Promise<number[]> {
  const member = await scene.member('fixed', options, undefined, scene.client)
  await scene.settled()
  await member.close()
  return numbersOf(scene.starts.splice(0)).sort()
}

async function restartAll({ cluster }: Scene): Promise<void> {
  for (const node of cluster.nodes) await cluster.stop(node)
  await Promise.all(cluster.nodes.map((node) => cluster.restart(node)))
  await cluster.advance('3s')
}

// Guarantee 57.
test.each(['have', 'have not'])(
  'a reset keeps the parked records and dead letters before its offset, if these %s moved yet',
  async (moved: string) => {
    const scene = await backlogOf(6, { nodes: 3 })
    const { admin } = scene.client
    const stalled = moved === 'have not' && vi.spyOn(Mover.prototype, 'add').mockReturnValue()
    for (const key of ['k1', 'k4']) await admin.parkGroup('g', { key })
    await bury(scene)
    await scene.send(1)
    const preview = await admin.resetGroup('g', jobs, { ...toOffset(3), dryRun: true })
    expect(preview).toMatchObject({
      partitions: [{ repeated: 3, skipped: 0 }],
      kept: { deadLetters: 2, parked: 1 },
    })
    expect(await admin.resetGroup('g', jobs, toOffset(3))).toEqual(preview)
    if (stalled) stalled.mockRestore()
    await restartAll(scene)
    expect(await scene.group()).toMatchObject({ lag: 4, deadLetters: 2, parked: 1 })
    expect(await statesOf(scene, range(3))).toEqual(['dead-letter', 'parked', 'dead-letter'])
    expect(await handledBy(scene)).toEqual([3, 4, 5, 6])
    expect(await admin.replayDeadLetters('g')).toEqual({ count: 2 })
    expect(await admin.replayParked('g')).toEqual({ count: 1 })
    expect([await handledBy(scene), await countsOf(scene)]).toEqual([[0, 1, 2], {}])
  },
)

test('a reset to the end skips only the unsettled records', async () => {
  const scene = await backlogOf(2)
  await scene.client.admin.parkGroup('g', { key: 'k0' })
  await bury(scene)
  await scene.send(3)
  expect(await scene.client.admin.resetGroup('g', jobs, { to: 'latest' })).toMatchObject({
    partitions: [{ repeated: 0, skipped: 3 }],
    kept: { deadLetters: 1, parked: 1 },
  })
  expect(await scene.group()).toMatchObject({ lag: 0, deadLetters: 1, parked: 1 })
  expect(await countsOf(scene)).toEqual({ skipped: 3 })
})

// Guarantee 57.
test('records that a reset cannot deliver, because of their ttl or the filter, stay replayable', async () => {
  const scene = await sceneOf()
  const { admin } = scene.client
  const eu = { filter: { region: 'eu' } }
  await (await scene.member('first')).close()
  // Records 0 to 2 are parked, and 3 to 5 become dead letters. In each kind, one expires and one is filtered out.
  const options = [{ ...inRegion('eu'), ttl: '1m' } as const, inRegion('us'), inRegion('eu')]
  await sendWith(scene, range(6), (number) => options[number % 3]!)
  await admin.parkGroup('g', { partition: 0, offsets: { last: 2 } })
  await bury(scene)
  await handledBy(scene, eu)
  await scene.cluster.advance(limits.filterProtectionMs + 5_000)
  expect((await scene.group()).protectedFilters).toBeUndefined()
  const { kept } = await admin.resetGroup('g', jobs, { to: 'earliest' })
  expect(kept).toEqual({ deadLetters: 2, parked: 0 })
  // The protection of the parked records survives a second reset and a restart.
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  await restartAll(scene)
  expect(await handledBy(scene, eu)).toEqual([2, 5])
  expect(await scene.group()).toMatchObject({ deadLetters: 2, parked: 2 })
  expect(await statesOf(scene, range(6))).toEqual([
    ...['parked', 'parked', 'settled'],
    ...['dead-letter', 'dead-letter', 'settled'],
  ])
  await admin.replayDeadLetters('g')
  await admin.replayParked('g')
  expect(await handledBy(scene, eu)).toEqual([0, 1, 3, 4])
})

// Guarantee 57.
test('a reset that has no time to read all dead letters keeps the unread ones', async () => {
  const scene = await sceneOf()
  const { admin } = scene.client
  await (await scene.member('first')).close()
  await sendWith(scene, range(8), (number) => (number % 2 === 0 ? { ttl: '1m' } : {}))
  await bury(scene)
  await scene.cluster.advance('2m')
  // Each read is so slow that a step of the reset judges only one dead letter.
  const { each } = BatchReader.prototype
  const slow = vi.spyOn(BatchReader.prototype, 'each').mockImplementation(function (
    this: BatchReader,
    ...given
  ) {
    void scene.cluster.advance('1s').then(() => each.apply(this, given))
  })
  const { kept } = await admin.resetGroup('g', jobs, { to: 'earliest' })
  slow.mockRestore()
  // The reset had time to check records 0 and 1. It discarded the dead letter of record 1, which has not expired.
  expect(kept).toEqual({ deadLetters: 7, parked: 0 })
  // The odd records fail again, so 3, 5 and 7 then have two dead letters each.
  await bury(scene, 'still-broken')
  expect(await admin.replayDeadLetters('g')).toEqual({ count: 11 })
  expect(await handledBy(scene)).toEqual([0, 1, 2, 3, 3, 4, 5, 5, 6, 7, 7])
})

test('a replayed record is still delivered in spite of its ttl after a reset', async () => {
  const scene = await backlogOf(0)
  const { admin } = scene.client
  await sendWith(scene, [0], () => ({ ttl: '5s' }))
  await admin.parkGroup('g')
  await scene.cluster.advance('10s')
  await admin.replayParked('g')
  await admin.resetGroup('g', jobs, { to: 'earliest' })
  expect(await handledBy(scene)).toEqual([0])
})

test('a reset that repeats the work of a store emits a warning, unless keepMarks is given', async () => {
  const scene = await backlogOf(1)
  const store = sqliteStore(new DatabaseSync(':memory:'))
  await scene.client.consume(jobs, { group: 'g', store }, () => {})
  const countAfter = async (options: object): Promise<number> => {
    await scene.settled()
    await scene.client.admin.resetGroup('g', jobs, { to: 'earliest', ...options })
    return scene.warnings.filter((text) => text.includes('repeat the database work')).length
  }
  const quiet = [{ dryRun: true }, { to: 'latest' }, { keepMarks: true }, { keepMarks: false }]
  for (const options of quiet) expect(await countAfter(options)).toBe(0)
  expect(await countAfter({})).toBe(1)
})

test('a reset warns of repeated work while no member is connected, but not if the members have no store', async () => {
  const scene = await backlogOf(1)
  const consumer = await scene.client.consume(jobs, { group: 'g' }, () => {})
  const reset = () => scene.client.admin.resetGroup('g', jobs, { to: 'earliest' })
  await scene.settled()
  await reset()
  await scene.settled()
  expect(scene.warnings).toEqual([])
  await consumer.close()
  await reset()
  expect(scene.warnings).toEqual([expect.stringContaining('If group g uses a store, resetGroup')])
})
