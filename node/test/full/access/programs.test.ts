// Runs the client library against a locked cluster, as users with no more grants than the manual asks for.
import { topic, topics } from '@quorate/client'
import { testCluster } from '@quorate/laboratory/testing/index'
import { expect, test } from 'vitest'

const [orders, invoices, secrets] = [
  topic<number>('shop.orders'),
  topic<number>('invoices'),
  topic<number>('secrets'),
]
const denied = { code: 'QUORATE_PERMISSION' }

test('a handler sends with its ack only where its user may produce, and a pattern must lie inside a grant', async () => {
  const users = {
    shop: { produce: ['shop.*'] },
    billing: { consume: ['shop.*'], group: ['billing'], produce: ['invoices'] },
  }
  await using cluster = await testCluster({ seed: 1, users })
  const { admin } = await cluster.connect()
  for (const each of [orders, invoices, secrets]) await admin.createTopic(each, { partitions: 1 })
  const [shop, billing] = [
    await cluster.connect({ user: 'shop' }),
    await cluster.connect({ user: 'billing' }),
  ]
  await shop.producer().send(orders, 1)
  await expect(shop.producer().send(invoices, 1)).rejects.toMatchObject(denied)
  await expect(billing.consume(topics('>'), { group: 'billing' }, () => {})).rejects.toMatchObject(
    denied,
  )

  const errors: unknown[] = []
  const options = {
    group: 'billing',
    retry: { attempts: 1 },
    onError: (error: unknown) => void errors.push(error),
  }
  const refused = await billing.consume(orders, options, ({ value, send }) => send(secrets, value))
  await cluster.advance('3s')
  await refused.close()
  expect(errors).toEqual([])

  let isBroken = true
  await billing.consume(topics<number>('shop.*'), options, ({ value, send }) => {
    if (isBroken) throw new Error('broken')
    send(invoices, value)
  })
  await cluster.until(() => errors.length > 0)

  // The replay is acknowledged in the dead-letter queue, on which the user has no grant.
  isBroken = false
  await cluster.advance('1s')
  await admin.replayDeadLetters('billing')
  await cluster.advance('3s')
  expect(errors).toHaveLength(1)
  const first = { partition: 0, offset: 0 }
  expect(await admin.trace(invoices, first)).toHaveLength(1)
  await expect(admin.trace(secrets, first)).rejects.toMatchObject({
    code: 'QUORATE_OFFSET_OUT_OF_RANGE',
  })
})
