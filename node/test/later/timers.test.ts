// Named timers through the library: setting, replacing, looking up and cancelling them.
import { topic } from '@quorate/client'
import { partitionForKey } from '@quorate/protocol'
import { expect, test, vi } from 'vitest'
import { notes, range, refusalOf, sceneOf } from './support/scene.ts'

test('a timer is replaced, looked up and cancelled by its name, over a restart', async () => {
  const { cluster, client, producer, jump } = await sceneOf(1, { partitions: 3 })
  const { admin } = client
  const keyed = topic('notes', { codec: 'text', key: () => 'ignored' })
  const names = ['cart-17', '\ufeffcart-17', 'ü'.repeat(128), 'a/b *.>\n']
  for (const timer of names) await producer.send(keyed, 'old', { delay: '1m', timer })
  await producer.send(notes, 'unnamed', { delay: '1h', key: 'cart-17' })
  await cluster.restart('n1')
  for (const timer of names) {
    const { id, deliverAt } = await producer.send(notes, 'new', { delay: '2h', timer, key: timer })
    const partition = partitionForKey(Buffer.from(timer), 3)
    const pending = { id, timer, partition, deliverAtMs: deliverAt.getTime() }
    expect(await admin.listDelayed(notes, { timer })).toMatchObject([{ ...pending, value: 'new' }])
    expect(await admin.trace(notes, { timer })).toMatchObject([pending])
  }
  expect((await admin.listDelayed(notes)).map(({ timer }) => timer)).toEqual([undefined, ...names])
  const cancel = (timer: string) => producer.cancel(notes, { timer })
  expect([await cancel('cart-17'), await cancel('cart-18')]).toEqual([true, false])
  expect(await admin.trace(notes, { timer: 'cart-17' })).toEqual([])
  await cluster.crash('n1')
  await jump('58m')
  await cluster.restart('n1')
  expect(await producer.cancel('notes', { timer: 'cart-17' })).toBe(true)
  await cluster.crash('n1')
  await jump('2h')
  await cluster.restart('n1')
  await cluster.advance('3s')
  const read: string[] = []
  for await (const { keyBytes, value } of client.stream(notes, { until: 'end' }))
    read.push(`${value} ${Buffer.from(keyBytes!)}`)
  expect(read.sort()).toEqual(
    ['unnamed cart-17', ...names.slice(1).map((name) => `new ${name}`)].sort(),
  )
  expect([await cancel('cart-17'), await cancel(names[1]!)]).toEqual([false, false])

  await producer.send(notes, 'gone', { delay: '1h', timer: 'cart-17' })
  await admin.deleteTopic(notes)
  expect(await cancel('cart-17')).toBe(false)
  await admin.createTopic(notes)
  expect([await cancel('cart-17'), await admin.listDelayed(notes)]).toEqual([false, []])
})

test('a replacement or a cancel at the last moment either wins or loses, while the leader dies', async () => {
  const { cluster, producer, readable, killLeader, now } = await sceneOf(3)
  const races = range(120).map(async (each) => {
    const timer = `${each}`
    const { deliverAt } = await producer.send(notes, timer, { delay: 1000 + 8 * each, timer })
    await cluster.sleep(deliverAt.getTime() - now() + 2 * (each % 11) - 15)
    if (each % 2 === 0) return producer.cancel(notes, { timer })
    await producer.send(notes, `${timer} again`, { delay: '2s', timer })
    return undefined
  })
  await cluster.advance(1700)
  await killLeader()
  const answers = await Promise.all(races)
  await cluster.advance('3s')
  const read = await readable()
  expect(new Set(read).size).toBe(read.length)
  const wasRead = (each: number): boolean => read.includes(`${each}`)
  for (const [each, answer] of answers.entries()) {
    if (answer === undefined) expect(read).toContain(`${each} again`)
    else expect(answer).toBe(!wasRead(each))
  }
  for (const kind of [0, 1]) {
    const late = range(120).filter((each) => each % 2 === kind && wasRead(each)).length
    expect(Math.min(late, 60 - late)).toBeGreaterThan(4)
  }
})

test('a bad name or combination is refused with the reason, and a name without a delay is ignored', async () => {
  const { client, producer, readable } = await sceneOf()
  const send = (options: object) => producer.send(notes, 'x', { delay: '1h', ...options })
  const refuses = async (call: Promise<unknown>, reason: string): Promise<void> => {
    expect(await refusalOf(call)).toMatchObject({
      code: 'QUORATE_INVALID_ARGUMENT',
      message: expect.stringContaining(reason),
    })
  }
  for (const [timer, reason] of [
    ['', 'not a non-empty string'],
    [17, 'timer is 17'],
    ['€'.repeat(86), 'has 258 bytes'],
    ['\ud800', 'not valid Unicode'],
  ] as [string, string][]) {
    await refuses(send({ timer }), reason)
    await refuses(producer.cancel(notes, { timer }), reason)
    await refuses(client.admin.listDelayed(notes, { timer }), reason)
    await refuses(client.admin.trace(notes, { timer }), reason)
  }
  await refuses(send({ timer: 'a', partition: 0 }), 'combined with partition')
  await refuses(send({ timer: 'a', idempotencyKey: 'k' }), 'combined with idempotencyKey')
  await refuses(send({ timer: 'a', key: '' }), 'a different key')
  await refuses(producer.cancel(notes, { timer: undefined as never }), 'timer is undefined')
  await refuses(producer.cancel(notes, { timer: 'a', timeout: '1s' as never }), "'timeout'")
  await refuses(producer.cancel(notes as never), 'needs the name of a timer')
  await refuses(producer.cancel('cart-17'), 'give the topic and the option timer')
  await refuses(producer.cancel({ timer: 'a' } as never), 'give the topic and the option timer')
  await refuses(client.admin.listDelayed(notes, 'a' as never), '"a", not an object with id, timer')
  await refuses(producer.schedule(notes, 'x', undefined as never), 'not an object with timer, cron')

  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const { id } = await send({ timers: 'a', timer: null })
  await refuses(client.admin.listDelayed(notes, { id, timer: 'a' }), 'not both')
  await send({ timer: 'a', cron: '0 2 * * *' })
  await producer.send(notes, 'now', { timer: 'a', partition: 0 } as object)
  expect(warn.mock.calls.map(([warning]) => String(warning))).toEqual([
    expect.stringContaining("no option 'timers' and ignores it"),
    expect.stringContaining("'cron' and ignores it; to repeat a record, use producer.schedule"),
    expect.stringContaining("ignores the option 'timer' without 'delay'"),
  ])
  expect(await readable()).toEqual(['now'])
  expect(await client.admin.listDelayed(notes, { timer: 'a' })).toHaveLength(1)
})
