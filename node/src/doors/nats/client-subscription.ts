// One subscription of a NATS client. A connection may have 100,000 of them, so a subscription has no closures of its own.

import { isOwnInbox } from '../../access/rights.ts'
import type { AccessTable } from '../../access/table.ts'
import type { CoreMessage, Subscription } from '../../core-messaging/subscription.ts'

/** What all subscriptions of one client share. */
export interface Subscriber {
  readonly clientId: number
  fill(): number
  hears(pattern: string, subject: string): boolean
  deliver(subscription: ClientSubscription, message: CoreMessage, isWide: boolean): void
}

export class ClientSubscription implements Subscription {
  readonly owner: number
  readonly pattern: string
  readonly queue: string | undefined
  readonly id: string
  delivered = 0
  /** True once the connection has dropped this subscription. The router may still match it for a while. */
  hasEnded = false
  /** The number of deliveries after which the subscription ends automatically. */
  deliveriesMax: number = Number.POSITIVE_INFINITY
  /** The last access table in which the client was found to have the right to this subscription. */
  allowedIn: AccessTable | undefined
  readonly #subscriber: Subscriber
  readonly #isOwnInbox: boolean

  constructor(subscriber: Subscriber, pattern: string, queue: string | undefined, id: string) {
    this.#subscriber = subscriber
    this.owner = subscriber.clientId
    this.pattern = pattern
    this.queue = queue
    this.id = id
    this.#isOwnInbox = isOwnInbox(pattern)
  }

  get fill(): number {
    return this.#subscriber.fill()
  }

  hears(subject: string): boolean {
    return this.#isOwnInbox || this.#subscriber.hears(this.pattern, subject)
  }

  deliver(message: CoreMessage, isWide = false): void {
    this.#subscriber.deliver(this, message, isWide)
  }
}
