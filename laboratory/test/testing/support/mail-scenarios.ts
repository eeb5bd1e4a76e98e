// Scenarios in which a group sends one mail for each order, in many shapes of handler and workload. Each
// exists with a handler that is idempotent and with one that is not.
import { DatabaseSync } from 'node:sqlite'
import { type Client, type Duration, sqliteStore, topic } from '@quorate/client'
import type { Scenario } from 'quorate/testing'

const orders = topic<number>('orders')
const group = { group: 'mailer' }

type Mail = (order: number) => void
type Sleep = (time: Duration) => Promise<void>
type Member = (client: Client, mail: Mail, sleep: Sleep, database: DatabaseSync) => Promise<unknown>

async function closed(joining: ReturnType<Client['consume']>): Promise<void> {
  await (await joining).closed
}

const members = {
  async: (client, mail) => closed(client.consume(orders, group, async ({ value }) => mail(value))),
  sync: (client, mail) => closed(client.consume(orders, group, ({ value }) => mail(value))),
  slow: (client, mail, sleep) =>
    closed(client.consume(orders, group, ({ value }) => sleep('5s').then(() => mail(value)))),
  batch: (client, mail) =>
    closed(
      client.consume(orders, { ...group, batch: 4 }, async (messages) => {
        for (const { value } of messages) mail(value)
      }),
    ),
  store: (client, mail, _sleep, database) =>
    closed(
      client.consume(orders, { ...group, store: sqliteStore(database) }, async ({ value }) =>
        mail(value),
      ),
    ),
  loop: async (client, mail) => {
    for await (const { value, ack } of client.stream(orders, group)) {
      mail(value)
      await ack().catch(() => {})
    }
  },
} satisfies Record<string, Member>

export interface MailShape {
  readonly member: keyof typeof members
  /** How many processes consume. With 0, the test's own client does. Default 1. */
  readonly processes?: number
  /** Default 10. */
  readonly count?: number
  /** The pause after each send. Default 200. */
  readonly everyMs?: number
  /** Only this order is mailed without a check for an earlier mail. */
  readonly onlyOrder?: number
}

export const mailShapes: Readonly<Record<string, MailShape>> = {
  'an async handler': { member: 'async' },
  'a synchronous handler and a burst': { member: 'sync', count: 100, everyMs: 0 },
  'a single message': { member: 'async', count: 1, everyMs: 0 },
  'a slow handler': { member: 'slow', count: 3, everyMs: 0 },
  'a batch handler': { member: 'batch', everyMs: 20 },
  'a loop': { member: 'loop' },
  'an effect outside the transaction of a store': { member: 'store' },
  'two members': { member: 'async', processes: 2 },
  'a handler that is wrong for one order of ten': { member: 'async', onlyOrder: 7 },
  "a handler on the test's own client": { member: 'async', processes: 0 },
  "a loop on the test's own client": { member: 'loop', processes: 0 },
}

export function mailsOnce(shape: MailShape, isIdempotent: boolean): Scenario {
  const { processes = 1, count = 10, everyMs = 200, onlyOrder } = shape
  const member: Member = members[shape.member]
  return async (c, faults) => {
    using database = new DatabaseSync(':memory:')
    const mails: number[] = []
    const mail: Mail = (order) => {
      const isChecked = isIdempotent || (onlyOrder !== undefined && order !== onlyOrder)
      if (!isChecked || !mails.includes(order)) mails.push(order)
    }
    const client = await c.connect()
    await client.admin.createTopic(orders, { partitions: 2 })
    // The member rejects when the cluster is closed under it.
    if (processes === 0) member(client, mail, c.sleep, database).catch(() => {})
    for (let number = 0; number < processes; number += 1) {
      c.process(
        `mailer${number}`,
        async ({ connect, sleep }) => void (await member(await connect(), mail, sleep, database)),
        { restartAfter: '1s' },
      )
    }
    const producer = client.producer()
    await c.underFaults(faults, async () => {
      for (let order = 0; order < count; order += 1) {
        await producer.send(orders, order)
        await c.sleep(everyMs)
      }
    })
    await c.until(() => new Set(mails).size === count, { within: '2m' })
    await c.close()
    if (mails.length > count) throw new Error('an order was mailed twice')
  }
}
