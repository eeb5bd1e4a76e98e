// The part of the partition machine that remembers idempotency keys, each with the receipt of its
// first send. The length of the window is stored in the log, and a delayed record's window begins
// at its release. held/bundle-admission.ts decides which sends are duplicates. A node can hold
// millions of keys, so they are kept outside the heap, in tables/key-table.ts. The rows of a
// checkpoint are framed like those of tabled-part.ts, and are big-endian:
//
//   row             = 0:uint8 counters | 1:uint8 stored | 2:uint8 delayed | 3:uint8 key-of-delayed
//   counters        = jumps:uint64 window:uint64
//   stored, delayed = key-hash payload-hash time:uint64 offset:int64 number:uint64 due:uint64
//   key-of-delayed  = number:uint64 key-hash
import { type FieldReader, type FieldWriter, QuorateError } from '@quorate/protocol'
import { EntryType } from '../../storage/log/log-entry.ts'
import { type KeyedSend, LooseRow } from '../tables/key-page.ts'
import { KeyLayer, KeyTable, keyRowBytes } from '../tables/key-table.ts'
import type { HeldChange } from './held-change.ts'
import type { ChangeStep, Part, PartKind, PartStep, Section } from './part.ts'
import { sweptRowsMax } from './tabled-part.ts'

export const idempotencyKeys: PartKind<IdempotencyKeys> = {
  tag: 5,
  entryTypes: [EntryType.compound],
  rowBytesMax: keyRowBytes,
  create: () => new IdempotencyKeys(),
}

const RowKind = { counters: 0, stored: 1, delayed: 2, keyOfDelayed: 3 } as const
const countersBytes = 17
const keyOfDelayedBytes = 25
/** The size of each kind of row in a checkpoint. */
const rowBytes = [countersBytes, keyRowBytes, keyRowBytes, keyOfDelayedBytes] as const

/** A row of the checkpoint. Only the counters have no `row`. */
type SectionRow = readonly [kind: (typeof RowKind)[keyof typeof RowKind], row?: LooseRow]

const restored = new LooseRow()

export class IdempotencyKeys implements Part<void> {
  /** The tables as applied. A layer shares them with the part below it, and does not change them. */
  readonly #tables: { readonly stored: KeyTable; readonly delayed: KeyTable }
  /** The keys whose window has begun, oldest first. */
  readonly #stored: KeyTable | KeyLayer
  /** The keys of delayed records that are not released yet. */
  readonly #delayed: KeyTable | KeyLayer
  /** In a layer, the keys of the delayed records that the applied table may not have yet, by rising number. */
  readonly #delayedAhead: Map<number, string> | undefined
  /** The sum of the wall clock's jumps. */
  #jumpsMs = 0
  #windowMs = 0

  /** If `below` is given, this part is a copy-on-write overlay of it. */
  constructor(below?: IdempotencyKeys) {
    if (below === undefined) {
      this.#tables = { stored: new KeyTable('arrival'), delayed: new KeyTable('number') }
      this.#stored = this.#tables.stored
      this.#delayed = this.#tables.delayed
      return
    }
    this.#tables = below.#tables
    this.#stored = new KeyLayer(this.#tables.stored)
    this.#delayed = new KeyLayer(this.#tables.delayed)
    this.#delayedAhead = new Map()
    this.#jumpsMs = below.#jumpsMs
    this.#windowMs = below.#windowMs
  }

  layer(): IdempotencyKeys {
    return new IdempotencyKeys(this)
  }

  /** The number of keys in memory, including expired ones that no log entry has removed yet. */
  get size(): number {
    return this.#stored.size + this.#delayed.size
  }
  get windowMs(): number {
    return this.#windowMs
  }
  /** The size of the rows in a checkpoint. It decides where segments end, so it must be the same in every version. */
  get byteLength(): number {
    return this.size * keyRowBytes + this.#delayed.size * keyOfDelayedBytes
  }

  find(key: string, logTimeMs: number): KeyedSend | undefined {
    const stored = this.#stored.get(key)
    return stored && !this.#isOver(stored.timeMs, logTimeMs) ? stored : this.#delayed.get(key)
  }

  /** Returns true if `find` would find any key. It considers only applied entries. */
  remembersAny(logTimeMs: number): boolean {
    const { newestTimeMs } = this.#tables.stored
    if (newestTimeMs !== undefined && !this.#isOver(newestTimeMs, logTimeMs)) return true
    return this.#tables.delayed.size > 0
  }

  /** Returns true if a log entry with this time would remove a key. */
  hasExpired(logTimeMs: number): boolean {
    return this.#isOver(this.#stored.oldestTimeMs, logTimeMs)
  }

  /** Returns true if more keys have expired than one log entry can remove. It considers only applied entries. */
  hasExpiredInBulk(logTimeMs: number): boolean {
    return this.#isOver(this.#tables.stored.timeMsAfter(sweptRowsMax), logTimeMs)
  }

  /** Frees the memory of all keys. The machine must not apply an entry or be checkpointed afterwards. */
  discard(): void {
    this.#tables.stored.clear()
    this.#tables.delayed.clear()
  }

  objection(): undefined {
    return undefined
  }

  change(change: HeldChange, step: ChangeStep): string | undefined {
    const timeMs = step.appendTimeMs - this.#jumpsMs
    if (change.kind === 'window') this.#windowMs = change.windowMs
    else if (change.kind === 'cancel') this.#endDelay(change.number)
    else if (change.kind === 'release' && change.id === '')
      this.#endDelay(change.number, { timeMs, offset: step.offset })
    else if (change.kind === 'key') {
      const { key, payload } = change.hashes
      const { offset, number, dueMs } = change.receipt
      if (this.find(key, step.appendTimeMs) !== undefined)
        return `idempotency key ${key} is already stored`
      this.#add(key, { payload, timeMs, offset, number, dueMs })
    }
    return undefined
  }

  apply({ entry: { appendTimeMs }, clockJumpMs }: PartStep): void {
    if (this.size === 0) return
    this.#jumpsMs += clockJumpMs
    this.#stored.deleteOldest(sweptRowsMax, this.#overThroughMs(appendTimeMs))
  }

  #add(key: string, send: KeyedSend): void {
    if (send.number === 0) {
      this.#stored.set(key, send)
      return
    }
    this.#stored.delete(key)
    this.#delayed.set(key, send)
    if (this.#delayedAhead === undefined) return
    for (const number of this.#delayedAhead.keys()) {
      if (number > this.#tables.delayed.lastOrder) break
      this.#delayedAhead.delete(number)
    }
    this.#delayedAhead.set(send.number, key)
  }

  #endDelay(number: number, released?: Pick<KeyedSend, 'timeMs' | 'offset'>): void {
    const key = this.#delayedAhead?.get(number) ?? this.#tables.delayed.firstFrom(number)?.key
    const send = key === undefined ? undefined : this.#delayed.get(key)
    if (key === undefined || send?.number !== number) return
    if (released !== undefined) this.#stored.set(key, { ...send, ...released })
    this.#delayed.delete(key)
  }

  /** Returns the latest start of a window that is over at this log time. A jump of the wall clock ends no window. */
  #overThroughMs(logTimeMs: number): number {
    return logTimeMs - this.#jumpsMs - this.#windowMs
  }

  #isOver(timeMs: number | undefined, logTimeMs: number): boolean {
    return timeMs !== undefined && timeMs <= this.#overThroughMs(logTimeMs)
  }

  freeze(): Section<SectionRow> {
    const [stored, delayed] = [this.#tables.stored.freeze(), this.#tables.delayed.freeze()]
    const counters = [this.#jumpsMs, this.#windowMs]
    const hasCounters = counters.some((value) => value !== 0)
    function* rows(): Generator<SectionRow> {
      if (hasCounters) yield [RowKind.counters]
      for (const row of stored) yield [RowKind.stored, row]
      for (const row of delayed) yield [RowKind.delayed, row]
      for (const row of delayed) yield [RowKind.keyOfDelayed, row]
    }
    return {
      count: this.size + this.#delayed.size + (hasCounters ? 1 : 0),
      byteLength: this.byteLength + (hasCounters ? countersBytes : 0),
      rows: { [Symbol.iterator]: rows },
      bytesOf: ([kind]) => rowBytes[kind],
      write: (fields: FieldWriter, [kind, row]) => {
        fields.uint8(kind)
        if (row === undefined) for (const value of counters) fields.uint64(value)
        else if (kind !== RowKind.keyOfDelayed) row.write(fields)
        else {
          fields.uint64(row.number)
          fields.hex128(row.key)
        }
      },
    }
  }

  restore(fields: FieldReader): void {
    const kind = fields.uint8()
    if (kind === RowKind.counters) {
      this.#jumpsMs = fields.uint64()
      this.#windowMs = fields.uint64()
    } else if (kind === RowKind.stored || kind === RowKind.delayed) {
      const table = kind === RowKind.stored ? this.#tables.stored : this.#tables.delayed
      restored.read(fields)
      if (!table.accepts(restored)) throw damaged('an idempotency key has an impossible receipt')
      table.append(restored)
    }
    // These rows only repeat the delayed ones. They are written because older versions need them.
    else if (kind === RowKind.keyOfDelayed) fields.bytes(keyOfDelayedBytes - 1)
    else throw damaged(`unknown table ${kind}`)
  }
}

function damaged(detail: string): QuorateError {
  return new QuorateError('QUORATE_STORAGE_DAMAGED', `checkpoint: ${detail}`)
}
