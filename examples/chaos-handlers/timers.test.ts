// Run with `node --test`. It lets a timer and a schedule fire without waiting for them.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { topic } from '@quorate/client'
import { testCluster } from 'quorate/testing'

const jobs = topic<string>('jobs')

test('an unpaid order is cancelled after 30 minutes, and a report runs every night', async () => {
  await using c = await testCluster({ seed: 1 })
  const client = await c.connect()
  await client.admin.createTopic(jobs)
  const done: string[] = []
  await client.consume(jobs, { group: 'worker' }, ({ value }) => void done.push(value))

  const producer = client.producer()
  await producer.send(jobs, 'cancel order 1', { delay: '30m', timer: 'order-1' })
  await producer.send(jobs, 'cancel order 2', { delay: '30m', timer: 'order-2' })
  await producer.schedule(jobs, 'report', { timer: 'report', cron: '30 2 * * *' })

  await c.fastForward('29m')
  await producer.cancel(jobs, { timer: 'order-1' }) // The first order is paid.
  await c.fastForward('2m')
  assert.deepEqual(done, ['cancel order 2'])

  await c.fastForward('2d')
  assert.deepEqual(done, ['cancel order 2', 'report', 'report'])
})
