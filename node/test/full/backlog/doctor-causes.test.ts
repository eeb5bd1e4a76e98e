// Causes that look alike to `doctor`, in a simulated cluster: a bad record and an outage, a bad record and a bad
// member, a slow broker and slow handlers. Advice to park is checked in every diagnosis on the way.

import { trendText } from '@quorate/cli/group/doctor'
import type { Diagnosis } from '@quorate/client'
import { expect, onTestFinished, test } from 'vitest'
import { thresholds } from '../../../src/handlers/doctor/thresholds.ts'
import { backlogOf, sendWith } from '../../backlog/support/backlog.ts'
import { Clinic, clinicOf, watch } from '../../backlog/support/clinic.ts'
import { jobs, never, range, sceneOf } from '../../consuming/support/scene.ts'

async function each(clinic: Clinic, seconds: number): Promise<Diagnosis[]> {
  const all: Diagnosis[] = []
  for (const _second of range(seconds)) all.push(await clinic.second())
  return all
}

function parkCommands(all: readonly Diagnosis[]): string[] {
  const commands = all.flatMap((one) => [one, ...one.also]).flatMap((found) => found.commands)
  return commands.filter((line) => line.includes('group park'))
}

/** Makes every write count as slow. */
function slowBroker(): void {
  const { diskMs, commitMs } = thresholds
  Object.assign(thresholds, { diskMs: 0, commitMs: 0 })
  onTestFinished(() => void Object.assign(thresholds, { diskMs, commitMs }))
}

const backoff = ['1s', '1s', '1s', '40s'] as const

test('an outage is no poison message, and parking is offered neither during it nor after it', async () => {
  const clinic = await clinicOf({ options: { retry: { attempts: 'unlimited', backoff } } })
  const { handle } = clinic
  clinic.handle = () => Promise.reject(new Error('connect ECONNREFUSED'))
  const during = await each(clinic, 12)
  clinic.handle = handle
  const after = await each(clinic, 20)
  expect(during.at(-1)).toMatchObject({ verdict: 'handlers-fail' })
  expect(parkCommands([...during, ...after])).toEqual([])
  expect(after.at(-1)).toMatchObject({
    verdict: 'scheduled-only',
    advice: expect.stringMatching(/^no attempt has failed for \d+s .* wait for the retries/),
  })
})

test('a record that blocks its partition is offered for parking if other partitions succeed', async () => {
  const clinic = await clinicOf({ options: { orderBy: 'partition' } })
  await clinic.strike('poison', 1, { partition: 0 })
  expect(await clinic.after(10)).toMatchObject({ verdict: 'poison-message', remediable: true })
})

test('a failing record is not offered for parking while no other has succeeded', async () => {
  const scene = await backlogOf(1)
  await scene.member('a', { retry: { attempts: 'unlimited', backoff: '1s' } }, () =>
    Promise.reject(new Error('connect ECONNREFUSED')),
  )
  const all = await watch(scene, 8)
  expect([all.at(-1)!.verdict, parkCommands(all)]).toEqual(['poison-message', []])
})

test('one slow member is named, and its records are not offered for parking', async () => {
  const clinic = await clinicOf()
  await clinic.scene.member('slow', { concurrency: 16 }, () => clinic.scene.cluster.sleep('25s'))
  const all = await each(clinic, 45)
  expect(parkCommands(all)).toEqual([])
  expect(all[20]!.cause).toContain('the other members are not affected')
  expect(all.at(-1)).toMatchObject({
    verdict: 'slow-handler',
    cause: expect.stringMatching(/^the member in .* takes 2\ds per record, while the others/),
  })
})

test('a slow broker is only a remark for a group that keeps up, or whose backlog has another cause', async () => {
  const clinic = await clinicOf()
  slowBroker()
  const remarks = [{ verdict: 'disk-slow' }, { verdict: 'replication-slow' }]
  expect(await clinic.second()).toMatchObject({ verdict: 'healthy', also: remarks })
  await clinic.strike('poison')
  expect(await clinic.after(6)).toMatchObject({ verdict: 'poison-message', also: remarks })
})

test('a slow broker is the verdict for a backlog beside idle handlers', async () => {
  const clinic = await clinicOf()
  clinic.rate = 120
  slowBroker()
  expect(await clinic.after(15)).toMatchObject({ verdict: 'producer-burst' })
  const { busyShare } = thresholds
  // No handler can reach this share, so all count as idle.
  Object.assign(thresholds, { busyShare: 2 })
  onTestFinished(() => void Object.assign(thresholds, { busyShare }))
  expect(await clinic.second()).toMatchObject({ verdict: 'disk-slow' })
})

test.each([
  [
    'at one record',
    (number: number) => number === 10,
    'poison-message',
    /while handling jobs\/0\/10/,
  ],
  [
    'at any record',
    (number: number, attempt: number) => number % 20 === 10 && attempt === 1,
    'handlers-fail',
    /sessions ended/,
  ],
])('members that keep crashing %s are named', async (_name, isFatal, verdict, cause) => {
  const scene = await backlogOf(2000)
  const { cluster } = scene
  let isDying = false
  cluster.process('worker', async ({ connect }) => {
    const client = await connect()
    const options = { group: 'g', retry: { attempts: 'unlimited' } } as const
    await client.consume(jobs, options, ({ value, attempt }) => {
      if (!isFatal(value.number, attempt)) return cluster.sleep(100)
      isDying = true
      return never()
    })
    await never()
  })
  for (const crash of range(4)) {
    await cluster.until(() => isDying, { within: '1m' })
    await cluster.crash('worker')
    isDying = false
    await cluster.advance('20s')
    if (crash < 3) await cluster.restart('worker')
  }
  expect(await scene.client.admin.diagnose('g')).toMatchObject([
    { verdict, cause: expect.stringMatching(cause), also: [{ verdict: 'no-member' }] },
  ])
})

test('a filter that never matches is not healthy; after a match it is only pointed out', async () => {
  const scene = await sceneOf(1, 2)
  await scene.member('a', { filter: { region: 'EU' } })
  await sendWith(scene, range(100), () => ({ headers: { region: 'eu' } }))
  const advice = expect.stringMatching(/compare the filter .*"EU"/)
  expect((await watch(scene, 2)).at(-1)).toMatchObject({ verdict: 'unknown', advice })
  await sendWith(scene, [100], () => ({ headers: { region: 'EU' } }))
  await watch(scene, 15)
  await sendWith(scene, range(100), () => ({ headers: { region: 'eu' } }))
  expect((await watch(scene, 2)).at(-1)).toMatchObject({ verdict: 'healthy', advice })
})

test('attempts that end by their timeout get the advice to raise it', async () => {
  const scene = await backlogOf(200)
  await scene.member('a', { timeout: '2s', concurrency: 40 }, () => scene.cluster.sleep(2500))
  expect((await watch(scene, 10)).at(-1)).toMatchObject({
    verdict: 'handlers-fail',
    advice: expect.stringMatching(/^raise the timeout option/),
  })
})

test.each([{}, { timeout: '5s' } as const])(
  'a leaked pool is pointed at, and no timeout is promised to help (%o)',
  async (options) => {
    const scene = await backlogOf(200)
    await scene.member('a', options, ({ value }) =>
      value.number < 20 ? scene.cluster.sleep(50) : never(),
    )
    const { advice } = (await watch(scene, 20)).at(-1)!
    expect(advice).toContain('pool')
    expect(advice).not.toMatch(/timeout (ends|stops)|^raise/)
  },
)

test.each([500, 2000, 3500, 4500])(
  'a steady load that begins after %i ms is no burst',
  async (idleMs) => {
    const clinic = new Clinic(await sceneOf(1, 3))
    await clinic.scene.member('a', { concurrency: 4 }, () => clinic.scene.cluster.sleep(1200))
    await clinic.scene.cluster.advance(idleMs)
    clinic.rate = 10
    const verdicts = (await each(clinic, 40)).map(({ verdict }) => verdict)
    expect(verdicts).not.toContain('producer-burst')
    expect(verdicts.at(-1)).toBe('too-few-members')
  },
)

test('a group that is catching up says so, and gets no advice', async () => {
  const clinic = new Clinic(await backlogOf(2000))
  await clinic.scene.member('a', { concurrency: 4 }, () => clinic.scene.cluster.sleep(100))
  expect(await clinic.after(20)).toMatchObject({
    verdict: 'healthy',
    cause: expect.stringContaining('catching up'),
    advice: 'nothing to do',
  })
})

test('a lag that grows is called growing', () => {
  const trendAt = (settle: number): string =>
    trendText({ drainMs: 'never', now: { arrival: 10, settle, failure: 0 } })
  expect([trendAt(3), trendAt(9.9)]).toEqual([', growing by 7/s', ', not shrinking'])
})

const retentions = { age: { retention: '2s' }, size: { retentionBytes: 2 ** 16 } } as const

test.for(['age', 'size'] as const)(
  'parked records are blamed only if they keep the log past its %s',
  async (limit) => {
    const scene = await sceneOf()
    const { admin } = scene.client
    await admin.alterTopic(jobs, { ...retentions[limit], segmentBytes: 2 ** 14 })
    await scene.member('a', { retry: { backoff: '1h' } }, () => Promise.reject(new Error('later')))
    await scene.send(2)
    await scene.cluster.advance('1s')
    await admin.parkGroup('g', { ids: ['jobs/0/1'] })
    await admin.pauseGroup('g')
    for (const _batch of range(12)) {
      await scene.send(500)
      await scene.cluster.advance('1s')
    }
    const heldCause = async (): Promise<string | undefined> => {
      const last = (await watch(scene, 20)).at(-1)!
      return [last, ...last.also].find(({ verdict }) => verdict === 'retention-held')?.cause
    }
    expect(await heldCause()).toMatch(/^unsettled records keep/)
    await admin.parkGroup('g', { ids: ['jobs/0/0'] })
    expect(await heldCause()).toMatch(/^2 parked records keep/)
  },
)
