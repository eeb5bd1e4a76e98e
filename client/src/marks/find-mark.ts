// Which mark stands for a message, and so whether its handler runs and what its ack sends. Only the message
// that made a mark sends what is kept there: it comes again until that is done. Knows nothing of how a
// store is asked. Previous stop: marked-attempt.ts.
import type { TransactionRecord } from '../core/transact/shares.ts'
import type { Mark, MarkNames } from './mark.ts'

export interface StoredMark extends Mark {
  readonly signature: string
}

export interface Marks {
  find(key: string): Promise<StoredMark | undefined>
  /** Runs the handler unless the key is there. */
  findOrMake(key: string): Promise<StoredMark>
}

export type Finding =
  | { readonly sends: readonly TransactionRecord[] }
  /** The id of a message with the same idempotency key and another value. */
  | { readonly otherValueAt: string }

/**
 * The mark of an idempotency key counts no resets, since its records may lie in partitions with different
 * counts. After a reset the message that made it is handled again, under a mark of its own.
 */
export async function findMark(marks: Marks, names: MarkNames): Promise<Finding> {
  const { maker, signature, ofMessage, ofKey } = names
  if (ofKey === undefined) return marks.findOrMake(ofMessage)
  // The mark of the key is the older one, and may have expired.
  const repeated = maker.resets > 0 ? await marks.find(ofMessage) : undefined
  if (repeated !== undefined) return repeated
  const first = await marks.findOrMake(ofKey)
  if (first.signature !== signature) return { otherValueAt: first.id }
  if (first.record !== maker.record || first.resets > maker.resets) return { sends: [] }
  return first.resets === maker.resets ? first : marks.findOrMake(ofMessage)
}
