// The records of the demo load, which are orders of an imaginary shop, and the handler that bills them. Some attempts
// fail on purpose, so that the console has failures and dead letters to show.

export interface DemoOrder {
  /** The number of the order, counted from 1 in each run of `quorate dev`. */
  readonly order: number
  readonly customer: string
  readonly item: string
  readonly quantity: number
  readonly totalCents: number
  readonly placedAt: string
}

const customers = 97
const items = [
  { item: 'espresso beans', cents: 1450 },
  { item: 'green tea', cents: 620 },
  { item: 'milk jug', cents: 1890 },
  { item: 'paper filters', cents: 375 },
  { item: 'hand grinder', cents: 5400 },
] as const

export function newOrder(order: number): DemoOrder {
  const { item, cents } = items[order % items.length]!
  const quantity = 1 + (order % 3)
  const customer = `customer-${1 + ((order * 31) % customers)}`
  const placedAt = new Date().toISOString()
  return { order, customer, item, quantity, totalCents: quantity * cents, placedAt }
}

/** One order in this many fails its first attempt. */
const slowEvery = 30
/** One order in this many fails every attempt. The first one comes early, so that nobody has to wait for it. */
const declinedEvery = 500
const firstDeclined = 25
/** The handler remembers this many of the handled orders, and as many dead letters. */
const rememberedMax = 10_000

/** Bills the orders, and counts what has happened to them. */
export class Billing {
  handled = 0
  redelivered = 0
  deadLettered = 0
  readonly #handled = new Set<number>()
  readonly #deadLetters = new Set<number>()

  /** Throws if the attempt fails. A dead letter succeeds when it is replayed. */
  bill({ order, customer }: DemoOrder, attempt: number): void {
    if (this.#handled.has(order)) {
      this.redelivered += 1
      return
    }
    if (this.#deadLetters.delete(order)) this.deadLettered -= 1
    else if (order % declinedEvery === firstDeclined) {
      throw new Error(`the card of ${customer} was declined`)
    } else if (order % slowEvery === 0 && attempt === 1) {
      throw new Error('the payment service did not answer in time')
    }
    this.handled += 1
    remember(this.#handled, order)
  }

  /** Notes that the last attempt for an order has failed. */
  giveUp({ order }: DemoOrder): void {
    if (this.#deadLetters.has(order) || this.#handled.has(order)) return
    this.deadLettered += 1
    remember(this.#deadLetters, order)
  }
}

function remember(orders: Set<number>, order: number): void {
  orders.add(order)
  if (orders.size > rememberedMax) orders.delete(orders.values().next().value!)
}
