// What the payment service is asked, and what it tells the world.
import { topic } from '@quorate/client'

export interface Request {
  readonly order: string
  readonly trouble: 'none' | 'declined' | 'killed before COMMIT' | 'killed after COMMIT'
}

export const payments = topic<{ order: string }>('payments', { key: ({ order }) => order })
