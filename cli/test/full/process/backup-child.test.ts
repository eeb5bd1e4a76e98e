// The child process of `backup create --every`. The child is real, and only the timers of its parent are simulated.
import { once } from 'node:events'
import { join } from 'node:path'
import type { TakenOutcome } from '@quorate/backup/continuous/backup-schedule'
import { topic } from '@quorate/client'
import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { startChild } from '../../../src/backup/start-child.ts'
import { script } from '../../process/command-line.ts'

const minuteMs = 60_000
let cluster: PlannedCluster

beforeAll(async () => {
  cluster = await PlannedCluster.start({ nodes: 1 })
  const client = await cluster.connect()
  await client.admin.createTopic('orders')
  const [producer, orders] = [client.producer(), topic('orders', { codec: 'text' })]
  for (let sent = 0; sent < 10; sent += 1) await producer.send(orders, 'x'.repeat(500_000))
  await client.close()
})
afterAll(() => cluster.stop())

/** The parent allows no extra time for the rate, so the limit is an hour. */
function start(folder: string, rate: string) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  const { promise: outcome, resolve } = Promise.withResolvers<TakenOutcome>()
  const flags = ['--every', '1s', '--rate', rate, '--server', cluster.node('n1').address]
  const words = [script, 'backup', 'create', join(cluster.folder, folder), ...flags]
  const child = startChild(words, Number.POSITIVE_INFINITY, resolve)
  onTestFinished(() => {
    vi.useRealTimers()
    child.kill('SIGKILL')
  })
  return { child, outcome }
}

test('a child that hangs is killed after an hour, and the next one takes the backup', async () => {
  const { child, outcome } = start('hung', '1KiB')
  await once(child, 'message')
  child.kill('SIGSTOP')
  vi.advanceTimersByTime(60 * minuteMs)
  expect(await outcome).toMatchObject({
    error: { message: expect.stringContaining('had made no progress for an hour') },
  })
  expect(await start('hung', 'unlimited').outcome).toHaveProperty('value')
})

test('a slow child may take longer than an hour', async () => {
  const { child, outcome } = start('slow', '1MiB')
  let minutes = 0
  child.on('message', () => {
    vi.advanceTimersByTime(59 * minuteMs)
    minutes += 59
  })
  expect(await outcome).toHaveProperty('value')
  expect(minutes).toBeGreaterThan(200)
})
