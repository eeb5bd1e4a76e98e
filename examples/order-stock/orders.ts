// All that the shop and the stock service know of each other.
import { topic } from '@quorate/client'

export interface Order {
  readonly product: string
  readonly count: number
}

export const orders = topic<Order>('orders', { key: (order) => order.product })
