// The books of the run of transfers: a transfer is two entries in one transaction, and each entry is posted
// once, together with its ack. Says what is wrong with them. Used by teller-main.ts and transfers.ts.
import { type Client, type Consumer, type Topic, topic } from '@quorate/client'

export interface BookEntry {
  readonly transfer: string
  readonly account: string
  readonly cents: number
}

const key = ({ account }: BookEntry): string => account
export const entries: Topic<BookEntry> = topic<BookEntry>('entries', { key })
export const postings: Topic<BookEntry> = topic<BookEntry>('postings', { key })

export function post(client: Client): Promise<Consumer> {
  const retry = { attempts: 'unlimited', backoff: 100 } as const
  return client.consume(entries, { group: 'posting', concurrency: 64, retry }, ({ value, send }) =>
    send(postings, value),
  )
}

/** Returns the problems in the books. `told` maps each transfer to the outcome its teller saw. */
export function audit(
  told: ReadonlyMap<string, string>,
  booked: readonly BookEntry[],
  posted: readonly BookEntry[],
): string[] {
  const problems: string[] = []
  const transfers = Map.groupBy(booked, ({ transfer }) => transfer)
  for (const [transfer, sides] of transfers) {
    const sum = sides.reduce((total, { cents }) => total + cents, 0)
    if (sides.length !== 2 || sum !== 0)
      problems.push(`${transfer}: ${sides.length} entries, sum ${sum}`)
  }
  for (const [transfer, outcome] of told) {
    if (outcome === 'applied' && !transfers.has(transfer)) problems.push(`${transfer}: lost`)
    if (outcome === 'not-applied' && transfers.has(transfer))
      problems.push(`${transfer}: refused, and stored`)
  }
  const [due, made] = [Map.groupBy(booked, key), Map.groupBy(posted, key)]
  for (const account of new Set([...due.keys(), ...made.keys()])) {
    if (JSON.stringify(due.get(account)) === JSON.stringify(made.get(account))) continue
    problems.push(`${account}: its postings are not its entries in their order`)
  }
  return problems
}
