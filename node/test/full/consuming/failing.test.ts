// What follows when a handler throws or takes long.
import { RetryAfterError, TerminalError, topic } from '@quorate/client'
import { expect, test } from 'vitest'
import { z } from 'zod'
import {
  gapsOf,
  jobs,
  never,
  numbersOf,
  outOfOrder,
  printed,
  range,
  sceneOf,
} from '../../consuming/support/scene.ts'

test('a mail that fails is sent again, with its headers, and the failure is printed as text', async () => {
  const { client, cluster } = await sceneOf(3)
  const lines = printed()
  const signups = topic<{ email: string }>('signups')
  await client.admin.createTopic(signups)
  const sent: unknown[] = []
  await client.consume(signups, { group: 'mail' }, ({ value, attempt, headers, id }) => {
    if (attempt === 1) throw new Error('the mail server is \u001b[2J away')
    sent.push([id, value.email, headers])
  })
  const headers = { traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' }
  await client.producer().send(signups, { email: 'ada@example.org' }, { headers, partition: 2 })
  await cluster.until(() => sent.length === 1)
  expect(sent).toEqual([['signups/2/0', 'ada@example.org', headers]])
  expect(lines.join()).not.toContain('client/src')
  expect(lines.map((text) => text.split('\n').slice(0, 3))).toEqual([
    [
      'quorate: mail: attempt 1 of signups/2/0 failed; retrying in 1 s',
      '  Error: the mail server is \\u001b[2J away',
      expect.stringContaining('failing.test.ts'),
    ],
  ])
})

test('a handler that outlasts a session’s silence many times runs once (2 minutes)', async () => {
  const scene = await sceneOf()
  for (const name of ['a', 'b']) await scene.member(name, {}, () => scene.cluster.sleep('2m'))
  await scene.send(1)
  await scene.cluster.advance('121s')
  expect(scene.starts.map(({ attempt, message }) => [attempt, message.signal.aborted])).toEqual([
    [1, false],
  ])
  expect([(await scene.group()).lag, scene.warnings]).toEqual([0, []])
})

// Guarantee 41.
test('a record that always throws holds up its key only, until it is a dead letter', async () => {
  const scene = await sceneOf()
  await scene.send(1_000, (number) => number % 100)
  await scene.member('a', { retry: { attempts: 3, backoff: '100ms' } }, ({ value }) => {
    if (value.number === 7) throw new Error('no such country')
  })
  await scene.handled(999)
  expect(numbersOf(scene.starts.slice(-10))).toEqual(range(10).map((each) => 100 * each + 7))
  expect(scene.errors.map(({ next }) => next)).toEqual(['retry', 'retry', 'dead-letter'])
  expect(await scene.client.admin.listDeadLetters('g')).toMatchObject([
    { id: 'jobs/0/7', attempts: 3, error: expect.stringContaining('no such country') },
  ])
})

test('unlimited attempts follow the back-off (the first 50 s)', async () => {
  const scene = await sceneOf()
  await scene.send(101)
  await scene.member('a', { retry: { attempts: 'unlimited' } }, ({ value }) => {
    if (value.number === 0) throw new Error('refused')
  })
  await scene.handled(100, 100)
  await scene.cluster.advance('50s')
  const ratios = gapsOf(scene.startsOf(0)).map((ms, each) => ms / [1_000, 5_000, 30_000][each]!)
  expect(ratios.map((ratio) => ratio >= 1 && ratio < 1.21)).toEqual([true, true, true])
})

// Guarantee 40.
test('a failed record comes again before later ones of its key, also over a fail-over', async () => {
  const scene = await sceneOf(3, 3)
  await scene.send(1_000, (number) => number % 50)
  const early: number[] = []
  for (const name of ['a', 'b', 'c']) {
    await scene.member(
      name,
      { retry: { backoff: '100ms' } },
      async ({ value: { number }, attempt }) => {
        if (number >= 50 && !scene.done.has(number - 50)) early.push(number)
        await scene.cluster.sleep(3)
        if (attempt === 1 && (number + Math.floor(number / 50)) % 5 === 0) throw new Error('once')
      },
    )
  }
  await scene.handled(400)
  expect(outOfOrder(scene.starts)).toEqual([])
  await scene.cluster.crash(await scene.cluster.leader(jobs))
  await scene.settled()
  expect([early, scene.done.size]).toEqual([[], 1_000])
  const lastOfKeys = new Map(scene.starts.map(({ key, number }) => [key, number]))
  expect(Math.min(...lastOfKeys.values())).toBe(950)
})

test('a handler that takes too long is warned of, and fails by the name of the option (1 minute, twice)', async () => {
  const scene = await sceneOf()
  await scene.member('a', { timeout: '1m', retry: { attempts: 2 } }, never)
  await scene.send(1)
  await scene.cluster.advance('155s')
  const error = { code: 'QUORATE_HANDLER_TIMEOUT', message: expect.stringContaining('`timeout`') }
  expect(scene.errors).toMatchObject([
    { error, next: 'retry' },
    { error, next: 'dead-letter' },
  ])
  expect(scene.starts[0]!.message.signal.reason).toMatchObject(error)
  expect(Math.floor(gapsOf(scene.starts)[0]! / 1_000)).toBe(90)
  expect(scene.warnings).toEqual([
    expect.stringContaining('jobs/0/0 has used half of its 1m;'),
    expect.stringContaining('jobs/0/0 has not ended 30000 ms after its signal was aborted'),
  ])
  expect(await scene.client.admin.listDeadLetters('g')).toMatchObject([{ error: error.message }])
})

test('what failed together comes back spread over a fifth of its pause (500 keys, one pause of 30 s)', async () => {
  const scene = await sceneOf()
  await scene.send(500)
  await scene.member('a', { retry: { backoff: '30s' } }, ({ attempt, id }) => {
    if (attempt === 1) throw new Error(`no service for ${id}`)
  })
  await scene.cluster.advance('37s')
  const seconds = range(500).map((number) => Math.floor(gapsOf(scene.startsOf(number))[0]! / 1_000))
  const counts = range(6).map((each) => seconds.filter((second) => second === 30 + each).length)
  expect(Math.min(...counts)).toBeGreaterThan(50)
  expect([scene.done.size, (await scene.group()).deadLetters]).toEqual([500, 0])
})

test.each([300_000, -300_000])(
  'a Date to retry at counts by the member’s clock, %i ms off (6 s)',
  async (offMs) => {
    const scene = await sceneOf()
    await scene.member('a', {}, ({ attempt }) => {
      if (attempt === 1)
        throw new RetryAfterError('busy', new Date(scene.cluster.now() + offMs + 6_000))
    })
    await scene.cluster.skewClock('a', offMs)
    await scene.send(1)
    await scene.handled(1)
    expect(gapsOf(scene.starts)[0]! / 1_000).toBeCloseTo(6, 1)
  },
)

test('a batch that throws comes again one by one, and what cannot be decoded fails alone', async () => {
  const scene = await sceneOf()
  const { client } = scene
  const lines = printed()
  await client.producer().send(topic('jobs', { codec: 'text' }), 'x{')
  await scene.send(99)
  const calls: string[] = []
  await client.consume(
    jobs,
    { group: 'g', batch: 100, retry: { attempts: 3, backoff: 100 } },
    (messages) => {
      calls.push(`${messages.length} at ${messages[0]!.attempt}`)
      if (messages.some(({ value }) => value.number === 50)) throw new TerminalError('fifty')
    },
  )
  await scene.settled()
  expect(calls).toEqual(['99 at 1', ...range(99).map(() => '1 at 2')])
  expect(await client.admin.listDeadLetters('g')).toMatchObject([
    { value: 'x{', attempts: 3, error: expect.stringContaining('could not be decoded') },
    { offset: 51, attempts: 2, error: expect.stringContaining('TerminalError: fifty') },
  ])
  expect(lines).toHaveLength(5)
})

test('a batch has one message of each key', async () => {
  const scene = await sceneOf()
  await scene.send(9, (number) => number % 3)
  const calls: number[][] = []
  await scene.client.consume(jobs, { group: 'g', batch: 100 }, (messages) =>
    calls.push(messages.map(({ offset }) => offset)),
  )
  await scene.settled()
  expect(calls).toEqual([
    [0, 1, 2],
    [3, 4, 5],
    [6, 7, 8],
  ])
})

test('in a batch of one partition a failure takes back what follows, and may be awaited', async () => {
  const scene = await sceneOf()
  await scene.send(8)
  const calls: number[][] = []
  const options = { group: 'g', batch: 5, orderBy: 'partition', onError: () => {} } as const
  await scene.client.consume(jobs, options, async (messages) => {
    if (calls.length === 0) await messages[2]!.fail(new RetryAfterError('not yet', 10))
    calls.push(messages.map(({ offset, signal }) => (signal.aborted ? -offset : offset)))
  })
  await scene.settled()
  expect(calls).toEqual([[0, 1, 2, -3, -4], [2], [3], [4], [5, 6, 7]])
})

test('what an asynchronous schema refuses is a failed attempt, for handlers and for loops', async () => {
  const scene = await sceneOf()
  const lines = printed()
  const schema = z.object({ number: z.number().refine(async (number) => number !== 1, 'is one') })
  const checked = topic('jobs', { schema })
  await scene.send(3, () => 'same')
  const retry = { attempts: 1 }
  const seen: unknown[] = []
  await scene.client.consume(checked, { group: 'g', retry }, ({ value }) => seen.push(value))
  await scene.settled()
  for await (const { value, ack } of scene.client.stream(checked, {
    group: 'h',
    retry,
    until: 'end',
  })) {
    seen.push(value)
    await ack()
  }
  expect(seen).toEqual([0, 2, 0, 2].map((number) => ({ number })))
  expect(lines).toEqual(range(2).map(() => expect.stringMatching(/dead letter.*number: is one/s)))
})

test('a record that kills its process is the only dead letter, with neighbours from all nodes', async () => {
  const scene = await sceneOf(3, 3)
  const { cluster } = scene
  await scene.send(8)
  cluster.process(
    'worker',
    async ({ connect, sleep }) => {
      const client = await connect()
      await new Promise((_resolve, die) => {
        client
          .consume(jobs, { group: 'g', retry: { attempts: 3 } }, async ({ value }) => {
            await sleep(value.number === 3 ? 200 : 500)
            if (value.number === 3) die(new Error('out of memory'))
            await sleep(1)
          })
          .catch(die)
      })
    },
    { restartAfter: 100 },
  )
  await cluster.advance('10s')
  await scene.settled()
  expect(await scene.client.admin.listDeadLetters('g')).toMatchObject([{ key: 'k3', attempts: 3 }])
})

test('an ack behind an open message of its partition waits, is warned of, and is lost with it', async () => {
  const scene = await sceneOf()
  await scene.send(2)
  const refusals: unknown[] = []
  const options = { group: 'g', batch: 5, orderBy: 'partition', timeout: '12s' } as const
  await scene.client.consume(jobs, { ...options, onError: () => {} }, ([, second]) =>
    second?.ack().catch((error) => refusals.push(error)),
  )
  await scene.settled()
  expect(refusals).toMatchObject([{ code: 'QUORATE_LEASE_LOST' }])
  expect(scene.warnings).toEqual([expect.stringContaining('waiting for the messages before it')])
})

test('what a handler throws after it has acked its batch is printed', async () => {
  const scene = await sceneOf()
  const lines = printed()
  await scene.send(2)
  await scene.client.consume(jobs, { group: 'g', batch: 5 }, (messages) => {
    for (const { ack } of messages) void ack()
    throw new Error('no flush')
  })
  await scene.settled()
  expect(lines).toEqual([expect.stringMatching(/after it had settled jobs\/0\/0.*no flush/s)])
})
