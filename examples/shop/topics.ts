// The topics that the endpoint and the workers share.
import { topic } from '@quorate/client'

export interface Order {
  readonly id: string
  readonly customer: string
  readonly product: string
  readonly quantity: number
  readonly status: 'placed' | 'paid' | 'cancelled'
}

/** Receives a record for each change of an order's status. */
export const orders = topic<Order>('orders', { key: (order) => order.id })
/** Receives a record when the time to pay for an order has run out. */
export const timeouts = topic<{ id: string }>('payment-timeouts')
/** Receives a record when a report is due. */
export const reports = topic<object>('reports')
