// The transfers of a run, and what the tables and the receipts must be after them. Knows nothing of kills.
// Used by accounts-run.ts and clerk-main.ts.
import { type Client, type Topic, topic } from '@quorate/client'
import type { Pool } from 'pg'

export type Way = 'store' | 'plain'

export interface ClerkSettings {
  readonly servers: readonly string[]
  readonly way: Way
}

export interface Transfer {
  readonly number: number
  readonly from: number
  readonly to: number
  readonly cents: number
}

interface Tally {
  readonly twice: number
  readonly lost: number
}

export interface BooksAudit {
  readonly bookings: Tally
  readonly receipts: Tally
  readonly wrongBalances: number
}

const accountCount = 200

export function topicsOf(way: Way): { transfers: Topic<Transfer>; receipts: Topic<number> } {
  return {
    transfers: topic<Transfer>(`transfers-${way}`, { key: ({ from }) => String(from) }),
    receipts: topic<number>(`receipts-${way}`),
  }
}

export function transferOf(number: number): Transfer {
  const from = number % accountCount
  return { number, from, to: (from + 1 + (number % 97)) % accountCount, cents: 1 + (number % 991) }
}

export async function openBooks(pool: Pool): Promise<void> {
  await pool.query(`drop table if exists accounts, bookings;
    create table accounts (id int primary key, cents int);
    create table bookings (number int, clerk int);
    insert into accounts select generate_series(0, ${accountCount - 1}), 0`)
}

export async function receiptsOf(client: Client, way: Way): Promise<number[]> {
  const numbers: number[] = []
  const records = client.stream(topicsOf(way).receipts, { from: 'earliest', until: 'end' })
  for await (const { value } of records) numbers.push(value)
  return numbers
}

export async function audit(pool: Pool, receipts: number[], sent: number): Promise<BooksAudit> {
  const column = async (sql: string): Promise<number[]> =>
    (await pool.query(sql)).rows.flatMap(Object.values)
  const tally = (numbers: number[]): Tally => {
    const { size } = new Set(numbers)
    return { twice: numbers.length - size, lost: sent - size }
  }
  const balances = await column('select cents from accounts order by id')
  for (let number = 0; number < sent; number += 1) {
    const { from, to, cents } = transferOf(number)
    balances[from]! += cents
    balances[to]! -= cents
  }
  return {
    bookings: tally(await column('select number from bookings')),
    receipts: tally(receipts),
    wrongBalances: balances.filter((cents) => cents !== 0).length,
  }
}
