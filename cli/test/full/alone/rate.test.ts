// Guarantee 60.
import { connect, topic, topics } from '@quorate/client'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { Bench } from '../../process/command-line.ts'

const bench = new Bench()
afterAll(() => bench.clear())

test('three real nodes give a pattern its rate, whether one partition is busy or all are', async () => {
  const { server } = await bench.dev(['--nodes', '3'])
  const client = await connect(server)
  onTestFinished(() => client.close({ signal: AbortSignal.abort() }))
  const mails = ['a', 'b', 'c', 'd'].map((name) => topic(`mail.${name}`, { codec: 'text' }))
  for (const each of mails) await client.admin.createTopic(each, { partitions: 6 })
  const producer = client.producer()
  const count = 200
  let handled = 0
  let allHandled = () => {}
  await client.consume(topics('mail.*', { codec: 'text' }), { group: 'mail', rate: '50/s' }, () => {
    handled += 1
    if (handled % count === 0) allHandled()
  })
  const secondsFor = async (send: (number: number) => Promise<unknown>): Promise<number> => {
    const sinceMs = performance.now()
    const done = new Promise<void>((resolve) => {
      allHandled = resolve
    })
    await Promise.all([done, ...Array.from({ length: count }, (_, number) => send(number))])
    return (performance.now() - sinceMs) / 1000
  }

  const one = await secondsFor((key) =>
    producer.send(mails[3]!, '', { key: `${key}`, partition: 4 }),
  )
  const all = await secondsFor((key) => producer.send(mails[key % 4]!, '', { key: `${key}` }))
  for (const seconds of [one, all]) {
    expect(seconds).toBeGreaterThan((count - 1) / 50 - 0.05)
    expect(seconds).toBeLessThan(2 + count / (0.95 * 50))
  }
})
