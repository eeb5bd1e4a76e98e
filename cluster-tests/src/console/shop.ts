// Fills a development cluster with the topics and groups of a small shop, so that every page of the console has
// something to show: a backlog, a message that keeps failing, dead letters, delayed records, schedules and a half message.
import { type Client, connect, TerminalError, topic } from '@quorate/client'
import { waitUntil } from 'quorate/laboratory'
import type { DevCluster } from './dev-cluster.ts'

interface Order {
  readonly id: string
  readonly customer: string
  readonly country: string
  readonly totalCents: number
}

export const orders = topic<Order>('orders', { key: (order) => order.customer })
const clicks = topic<{ customer: string; page: string }>('clicks', {
  key: ({ customer }) => customer,
})
const refunds = topic<{ order: string }>('refunds')
const reminders = topic<{ cart: string }>('reminders', { key: ({ cart }) => cart })

/** The numbers of orders that were stored 20 minutes ago and just now. */
export const orderCounts = { old: 30, recent: 120 } as const

export function orderOf(number: number, country = ['DE', 'FR', 'US', 'JP'][number % 4]!): Order {
  const totalCents = 990 + ((number * 7919) % 20_000)
  return { id: `order-${number}`, customer: `customer-${number % 50}`, country, totalCents }
}

export class Shop {
  readonly client: Client
  /** The ids of the orders that two groups have handled, and the pages of the customer whose first click fails. */
  readonly handled = {
    billing: [] as string[],
    shipping: [] as string[],
    analytics: [] as string[],
  }
  /** While this is false, the group `shipping` fails on countries that it does not know. */
  isShippingFixed = false

  #trickle: NodeJS.Timeout | undefined

  private constructor(client: Client) {
    this.client = client
  }

  /** Starts the cluster twice: first with slow clocks, so that some of its data is 20 minutes old. */
  static async open(dev: DevCluster): Promise<Shop> {
    await dev.start(20 * 60_000)
    await storeThePast(await connect(dev.servers))
    await dev.start()
    const shop = new Shop(await connect(dev.servers))
    await shop.#storeThePresent()
    return shop
  }

  close(): Promise<void> {
    clearInterval(this.#trickle)
    return this.client.close({ signal: AbortSignal.abort() })
  }

  async #storeThePresent(): Promise<void> {
    const { client, handled } = this
    const producer = client.producer()
    const countries = new Map([
      [41, 'Atlantis'],
      [77, 'Atlantis'],
      [98, ''],
    ])
    const numbers = Array.from(
      { length: orderCounts.recent },
      (_, index) => orderCounts.old + index,
    )
    const headers = {
      source: 'web-shop',
      traceparent: '00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01',
    }
    await Promise.all(
      numbers.map((number) =>
        producer.send(orders, orderOf(number, countries.get(number)), { headers }),
      ),
    )
    for (const hours of [1, 5, 24])
      await producer.send(reminders, { cart: `cart-${hours}` }, { delay: `${hours}h` })
    await producer.send(reminders, { cart: 'cart-17' }, { delay: '30h', timer: 'cart-17' })
    await producer.schedule(
      reminders,
      { cart: 'all' },
      { timer: 'new-year', cron: '0 9 1 1 *', timeZone: 'Europe/Berlin', ttl: '12h' },
    )
    await client.consume(
      orders,
      { group: 'billing' },
      ({ value }) => void handled.billing.push(value.id),
    )
    await client.consume(
      orders,
      { group: 'shipping', onError: () => {}, retry: { attempts: 3, backoff: ['10ms'] } },
      ({ value }) => {
        if (value.country === '') throw new TerminalError('the order has no address')
        if (value.country.length !== 2 && !this.isShippingFixed)
          throw new Error(`no such country: ${value.country}`)
        handled.shipping.push(value.id)
      },
    )
    await this.#analyseClicks()
    const total = orderCounts.old + orderCounts.recent
    await waitUntil(
      'the groups have handled the orders',
      async () => {
        // An election may repeat a delivery, so each order is counted once.
        const isDone =
          new Set(handled.billing).size === total && new Set(handled.shipping).size === total - 3
        return isDone && (await client.admin.listDeadLetters('shipping')).length === 3
      },
      { timeoutMs: 30_000 },
    )
  }

  /** Sends a steady trickle of clicks. The first one always fails, and blocks the later clicks of its customer. */
  async #analyseClicks(): Promise<void> {
    const producer = this.client.producer()
    for (const page of ['/broken', '/cart'])
      await producer.send(clicks, { customer: 'customer-7', page })
    const retry = { attempts: 'unlimited', backoff: ['500ms'] } as const
    await this.client.consume(
      clicks,
      { group: 'analytics', retry, onError: () => {} },
      ({ value }) => {
        if (value.page === '/broken') throw new RangeError('the page /broken has no category')
        if (value.customer === 'customer-7') this.handled.analytics.push(value.page)
      },
    )
    // Only the order of the failures and the successes matters, so a send may fail while a node is down.
    const send = (): void =>
      void producer.send(clicks, { customer: 'customer-8', page: '/' }).catch(() => {})
    this.#trickle = setInterval(send, 200)
  }
}

async function storeThePast(client: Client): Promise<void> {
  await client.admin.createTopic(orders, { partitions: 6 })
  for (const each of [clicks, refunds, reminders])
    await client.admin.createTopic(each, { partitions: 2 })
  const producer = client.producer()
  await Promise.all(
    Array.from({ length: orderCounts.old }, (_, number) => producer.send(orders, orderOf(number))),
  )
  const half = await client.halfMessages(refunds, {
    producerGroup: 'payments',
    check: () => 'unknown',
  })
  await half
    .send({ order: 'order-3' }, () => Promise.reject(new Error('the bank does not answer')))
    .catch((error: { code?: string }) =>
      error.code === 'QUORATE_UNDECIDED' ? undefined : Promise.reject(error),
    )
  await client.close()
}

/** The address of every view of the console in the shop's cluster, by a name for its screenshot. */
export const views: Readonly<Record<string, string>> = {
  overview: '#/',
  playground: '#/playground',
  cluster: '#/cluster',
  topics: '#/topics',
  topic: '#/topics/orders',
  records: '#/topics/orders/records',
  record: '#/topics/orders/records/0/0',
  'topic-partitions': '#/topics/orders/partitions',
  'topic-delayed': '#/topics/reminders/delayed',
  groups: '#/groups',
  group: '#/groups/analytics',
  members: '#/groups/analytics/members',
  'in-flight': '#/groups/analytics/in-flight',
  'group-dead-letters': '#/groups/shipping/dead-letters',
  parked: '#/groups/analytics/parked',
  'dead-letters': '#/dead-letters',
  delayed: '#/delayed',
  schedules: '#/schedules',
  transactions: '#/transactions',
  connections: '#/connections',
  users: '#/users',
}
