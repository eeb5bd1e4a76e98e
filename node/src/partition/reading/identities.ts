// Derives the identities of a log entry's records, which protocol/src/records/record-identity.ts defines. A compound entry
// already names each batch that it releases, so no identity is stored, and logs of earlier versions have them too.
import { readBatchHeader } from '@quorate/protocol'
import { tagOf, tickIdentity } from '@quorate/protocol/private'
import { batchesOf, type ReadableBatch } from '../../storage/log/compound-entry.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import { changesOf, isReadable } from '../parts/change-codec.ts'
import type { HeldChange } from '../parts/held-change.ts'

export interface IdentifiedBatch extends ReadableBatch {
  /** Returns the identity of the record at this offset, or undefined if it has none. */
  readonly identityAt?: ((offset: number) => string | undefined) | undefined
}

/** Returns an entry's readable batches. Its changes are decoded only when the first identity is needed. */
export function identifiedBatchesOf(entry: LogEntry): IdentifiedBatch[] {
  const batches = batchesOf(entry)
  if (entry.type !== EntryType.compound) return batches
  let identities: readonly (string | undefined)[] | undefined
  return batches.map((batch, position) => ({
    ...batch,
    identityAt: (offset) => {
      identities ??= changesOf(entry).filter(isReadable).map(identityOfBatch)
      const identity = identities[position]
      if (identity === undefined || identity === tickIdentity) return identity
      return `${identity}/${offset - batch.baseOffset}`
    },
  }))
}

function identityOfBatch(change: HeldChange): string | undefined {
  if (change.kind === 'tick') return tickIdentity
  const tag = 'batch' in change ? tagOf(readBatchHeader(change.batch.bytes)) : undefined
  if (tag !== undefined || change.kind !== 'release') return tag
  return change.id === '' ? `held/${change.number}` : `held/${change.id}/${change.number}`
}
