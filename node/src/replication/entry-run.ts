// Builds batches of new log entries (`EntryRun`) on the leader, and verifies the entries that a follower receives. Each
// entry's hash is chained to the entry before it. partition-leader.ts or metadata-leader.ts fills a batch, and
// raft-host.ts proposes it.
import type { BatchHeader, Chunks } from '@quorate/protocol'
import { shortList } from '@quorate/protocol/private'
import type { Configuration, LogPoint } from '@quorate/raft'
import { sameChain } from '../storage/log/chain.ts'
import { encodeConfiguration, type NodeOf } from '../storage/log/configuration-entry.ts'
import { type EntryFields, makeEntry, verifyEntry } from '../storage/log/entry-format.ts'
import { EntryType, type LogEntry } from '../storage/log/log-entry.ts'
import type { ShardLog } from '../storage/storage.ts'

/** Consecutive entries that are proposed together. Each is chained to the previous one as it is added. */
export class EntryRun {
  readonly entries: LogEntry[] = shortList()
  readonly term: number
  /** The append time that all entries of this batch share. It is never earlier than that of the preceding log entry. */
  readonly appendTimeMs: number
  #previous: LogPoint

  constructor(previous: LogPoint, term: number, appendTimeMs: number) {
    this.#previous = previous
    this.term = term
    this.appendTimeMs = appendTimeMs
  }

  get nextIndex(): number {
    return this.#previous.index + 1
  }

  add(type: Exclude<EntryType, typeof EntryType.records>, payload: Chunks): LogEntry {
    const { appendTimeMs } = this
    return this.#push(makeEntry(this.#previous, { term: this.term, type, appendTimeMs, payload }))
  }

  /**
   * Adds an entry with a record batch. `payload` must already have its base offset and leader epoch, and
   * `recordsHeader` must agree with it.
   */
  addRecords(
    payload: Chunks,
    recordsHeader: Pick<BatchHeader, 'baseOffset' | 'lastOffsetDelta'>,
  ): LogEntry {
    const { appendTimeMs } = this
    const fields = {
      term: this.term,
      type: EntryType.records,
      appendTimeMs,
      payload,
      recordsHeader,
    }
    return this.#push(makeEntry(this.#previous, fields))
  }

  addCompound(payload: Chunks, recordsHeader: EntryFields['recordsHeader']): LogEntry {
    const { term, appendTimeMs } = this
    const type = EntryType.compound
    return this.#push(
      makeEntry(this.#previous, { term, type, appendTimeMs, payload, recordsHeader }),
    )
  }

  /** Adds a restore entry, after which the log continues at `offset`. */
  addRestore(payload: Chunks, offset: number): LogEntry {
    const { term, appendTimeMs } = this
    const recordsHeader = { baseOffset: offset, lastOffsetDelta: -1 }
    const type = EntryType.restore
    return this.#push(
      makeEntry(this.#previous, { term, type, appendTimeMs, payload, recordsHeader }),
    )
  }

  /** Adds a configuration entry. Throws unless `nodeOf` knows the node of every replica in it. */
  addConfiguration(configuration: Configuration, nodeOf: NodeOf): LogEntry {
    return this.add(EntryType.configuration, encodeConfiguration(configuration, nodeOf))
  }

  #push(entry: LogEntry): LogEntry {
    this.entries.push(entry)
    this.#previous = entry
    return entry
  }
}

/**
 * Verifies the hash chain and the payloads of entries. Returns what is wrong with the first damaged one, or undefined.
 * `held` tests whether the log already has an entry. Such entries were verified when they first arrived, and are
 * skipped.
 */
export function firstDamage(
  previous: LogPoint,
  entries: readonly LogEntry[],
  held: (entry: LogEntry) => boolean,
): string | undefined {
  let before = previous
  for (const entry of entries) {
    if (!held(entry)) {
      const reason = verifyEntry(before, entry)
      if (reason !== undefined) return reason
    }
    before = entry
  }
  return undefined
}

/** Returns a function that tests whether the log has an entry with the same index, term and hash. */
export function heldBy(log: Pick<ShardLog, 'lastIndex' | 'pointAt'>): (entry: LogEntry) => boolean {
  return (entry) => {
    if (entry.index > log.lastIndex) return false
    const point = log.pointAt(entry.index)
    return point?.term === entry.term && sameChain(point.chain, entry.chain)
  }
}
