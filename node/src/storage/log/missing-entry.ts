// Placeholders for entries that cannot be read. A placeholder has the entry's index and term, but
// no payload. Like any entry, it counts towards the log's length, and can be truncated or copied to
// a newer WAL file. Recovery creates placeholders, and so do reads that find damage.
import { emptyChunks } from '@quorate/protocol'
import type { Chain } from '@quorate/raft'
import { emptyChain } from './chain.ts'
import type { HoleEvidence } from './damage.ts'
import { EntryType, type LogEntry } from './log-entry.ts'

/** A lost byte range of a WAL file. The entries of one hole share the same object. */
export interface Loss {
  readonly evidence: HoleEvidence
  readonly fileNumber: number
  readonly from: number
  readonly to: number
  /** The damaged bytes, if the WAL only refers to them. This is for reports, and is not stored. */
  readonly referenced?: { readonly file: string; readonly from: number; readonly to: number }
}

export interface MissingEntry extends LogEntry {
  readonly missing: true
  readonly loss: Loss
}

/** Creates a placeholder for an unreadable log entry. Only the last entry of a damaged range needs a chain hash. */
export function missingEntry(
  index: number,
  term: number,
  loss: Loss,
  chain: Chain = emptyChain,
): MissingEntry {
  return {
    index,
    term,
    chain,
    sizeBytes: 0,
    type: EntryType.termStart,
    appendTimeMs: 0,
    payload: emptyChunks,
    payloadCrc: 0,
    baseOffset: -1,
    nextOffset: -1,
    missing: true,
    loss,
  }
}

export function isMissing(entry: LogEntry): entry is MissingEntry {
  return entry.missing === true
}

/**
 * Splits entries into consecutive groups. Each group is either all readable, or all placeholders
 * with the same `loss` and term.
 */
export function splitMissing(entries: readonly LogEntry[]): (readonly LogEntry[])[] {
  const runs: [LogEntry, ...LogEntry[]][] = []
  for (const entry of entries) {
    const run = runs.at(-1)
    if (run !== undefined && belongTogether(run[0], entry)) run.push(entry)
    else runs.push([entry])
  }
  return runs
}

function belongTogether(before: LogEntry, entry: LogEntry): boolean {
  if (!isMissing(before) || !isMissing(entry)) return isMissing(before) === isMissing(entry)
  return before.loss === entry.loss && before.term === entry.term
}

export function isChainKnown({ chain }: { readonly chain: Chain }): boolean {
  return chain.high !== 0 || chain.low !== 0
}
