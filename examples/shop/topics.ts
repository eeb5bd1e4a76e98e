// The topics and settings that the shop's programs share.
import { type Duration, topic } from '@quorate/client'

export interface Order {
  readonly id: string
  readonly customer: string
  readonly product: string
  readonly quantity: number
  readonly status: 'placed' | 'paid' | 'cancelled'
}

export const payWithin = (process.env['PAY_WITHIN'] ?? '30m') as Duration

/** Names an event by the shop's own data, so that it is recognised when reconcile.ts sends it again. */
export const idempotencyKey = ({ id, status }: Order): string => `${id}/${status}`

/** Receives a record for each change of an order's status. */
export const orders = topic<Order>('orders', { key: (order) => order.id })
/** Receives a record when the time to pay for an order has run out. */
export const timeouts = topic<{ id: string }>('payment-timeouts')
/** Receives a record when a report is due. */
export const reports = topic<object>('reports')
