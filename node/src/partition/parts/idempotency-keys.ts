// The part of the partition machine that remembers idempotency keys, each with the receipt of its
// first send. The length of the window is stored in the log, and a delayed record's window begins
// at its release. held/bundle-admission.ts decides which sends are duplicates. The rows are
// big-endian:
//
//   stored, delayed = key-hash payload-hash time:uint64 offset:int64 number:uint64 due:uint64
//   key-of-delayed  = number:uint64 key-hash
import { EntryType } from '../../storage/log/log-entry.ts'
import type { HeldChange } from './held-change.ts'
import type { ChangeStep, PartKind } from './part.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

export interface KeyedSend {
  readonly payload: string
  /** When the key's idempotency window began, in log time without clock jumps (`steadyMs`). */
  readonly timeMs: number
  readonly offset: number
  readonly number: number
  readonly dueMs: number
}

const sendBytes = 64

export const idempotencyKeys: PartKind<IdempotencyKeys> = {
  tag: 5,
  entryTypes: [EntryType.compound],
  rowBytesMax: 1 + sendBytes,
  create: () => new IdempotencyKeys(),
}

const sendFormat: RowFormat<string, KeyedSend> = {
  bytesOf: () => sendBytes,
  write: (fields, key, send) => {
    fields.hex128(key)
    fields.hex128(send.payload)
    fields.uint64(send.timeMs)
    fields.int64(send.offset)
    fields.uint64(send.number)
    fields.uint64(send.dueMs)
  },
  read: (fields) => [
    fields.hex128(),
    {
      payload: fields.hex128(),
      timeMs: fields.uint64(),
      offset: fields.int64(),
      number: fields.uint64(),
      dueMs: fields.uint64(),
    },
  ],
}

const keyFormat: RowFormat<number, string> = {
  bytesOf: () => 24,
  write: (fields, number, key) => {
    fields.uint64(number)
    fields.hex128(key)
  },
  read: (fields) => [fields.uint64(), fields.hex128()],
}

export class IdempotencyKeys extends TabledPart<'windowMs'> {
  readonly #stored = this.table(sendFormat)
  readonly #delayed = this.table(sendFormat)
  readonly #keysOfDelayed = this.table(keyFormat)

  constructor(below?: IdempotencyKeys) {
    super({ windowMs: 0 }, below)
  }

  layer(): IdempotencyKeys {
    return new IdempotencyKeys(this)
  }

  get size(): number {
    return this.#stored.size + this.#delayed.size
  }
  get windowMs(): number {
    return this.counters.windowMs
  }

  find(key: string, logTimeMs: number): KeyedSend | undefined {
    const stored = this.#stored.get(key)
    return stored && !this.#isOver(stored, logTimeMs) ? stored : this.#delayed.get(key)
  }

  /** Returns true if `find` would find any key. */
  remembersAny(logTimeMs: number): boolean {
    for (const send of this.#stored.values()) if (!this.#isOver(send, logTimeMs)) return true
    return this.#delayed.size > 0
  }

  change(change: HeldChange, step: ChangeStep): string | undefined {
    const timeMs = this.steadyMs(step.appendTimeMs)
    if (change.kind === 'window') this.counters.windowMs = change.windowMs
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

  #add(key: string, send: KeyedSend): void {
    if (send.number === 0) this.#stored.set(key, send)
    else {
      this.#stored.delete(key)
      this.#delayed.set(key, send)
      this.#keysOfDelayed.set(send.number, key)
    }
  }

  #endDelay(number: number, released?: Pick<KeyedSend, 'timeMs' | 'offset'>): void {
    const key = this.#keysOfDelayed.get(number)
    if (key === undefined) return
    if (released !== undefined) this.#stored.set(key, { ...this.#delayed.get(key)!, ...released })
    this.#delayed.delete(key)
    this.#keysOfDelayed.delete(number)
  }

  #isOver({ timeMs }: KeyedSend, logTimeMs: number): boolean {
    return this.steadyMs(logTimeMs) - timeMs >= this.windowMs
  }

  hasExpired(logTimeMs: number): boolean {
    const oldest = this.#stored.oldest()
    return oldest !== undefined && this.#isOver(oldest.value, logTimeMs)
  }

  protected sweep(): void {
    this.#stored.delete(this.#stored.oldest()!.key)
  }
}
