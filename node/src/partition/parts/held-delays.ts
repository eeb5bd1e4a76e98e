// The part of the partition machine that remembers the delays of the records that undecided transactions hold. Its
// counts reserve room for those records, so that a commit cannot exceed a limit. holds.ts has their batches, and
// ../held/held-delay-rules.ts turns them into ordinary delayed records at the commit. The rows are big-endian:
//
//   delays = id count:uint16 *(part:uint8 due:uint64 order:uint64 named:uint8 [hash])
//   name   = hash holders:uint32 superseded:uint64

import { heldLimits } from '@quorate/protocol'
import { invariant, required } from '../../observe/invariants.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { HeldChange } from './held-change.ts'
import type { PartKind } from './part.ts'
import { type RowFormat, TabledPart } from './tabled-part.ts'

/** The delay of one batch of a transaction. */
export interface HeldDelay {
  readonly part: number
  readonly dueMs: number
  /** A number that rises with each delayed record that a transaction holds in this partition. */
  readonly order: number
  /** The hash of the timer's name, if the record has one. */
  readonly hash: string | undefined
}

interface NameRow {
  /** The number of held records with this name. Invariant: it is at least 1. */
  readonly holders: number
  /** The held records up to this `order` are superseded, because a later send has set the same name. */
  readonly supersededOrder: number
}

const delaysFormat: RowFormat<string, readonly HeldDelay[]> = {
  bytesOf: (delays) => delays.reduce((sum, { hash }) => sum + (hash ? 34 : 18), 18),
  write: (fields, id, delays) => {
    fields.hex128(id)
    fields.list(delays, (into, { part, dueMs, order, hash }) => {
      into.uint8(part)
      into.uint64(dueMs)
      into.uint64(order)
      into.uint8(hash ? 1 : 0)
      if (hash) into.hex128(hash)
    })
  },
  read: (fields) => [
    fields.hex128(),
    fields.list((from) => ({
      part: from.uint8(),
      dueMs: from.uint64(),
      order: from.uint64(),
      hash: from.uint8() === 0 ? undefined : from.hex128(),
    })),
  ],
}

const nameFormat: RowFormat<string, NameRow> = {
  bytesOf: () => 28,
  write: (fields, hash, { holders, supersededOrder }) => {
    fields.hex128(hash)
    fields.uint32(holders)
    fields.uint64(supersededOrder)
  },
  read: (fields) => [
    fields.hex128(),
    { holders: fields.uint32(), supersededOrder: fields.uint64() },
  ],
}

export const heldDelays: PartKind<HeldDelays> = {
  tag: 12,
  entryTypes: [EntryType.compound],
  rowBytesMax: 1 + 18 + 34 * heldLimits.parts,
  create: () => new HeldDelays(),
}

const none: readonly HeldDelay[] = []

class HeldDelays extends TabledPart<'lastOrder' | 'size'> {
  readonly #byId = this.table(delaysFormat)
  readonly #names = this.table(nameFormat)

  constructor(below?: HeldDelays) {
    super({ lastOrder: 0, size: 0 }, below)
  }

  layer(): HeldDelays {
    return new HeldDelays(this)
  }

  /** The number of delayed records that transactions hold. */
  get size(): number {
    return this.counters.size
  }
  /** The number of different timer names that transactions hold. */
  get nameCount(): number {
    return this.#names.size
  }
  get lastOrder(): number {
    return this.counters.lastOrder
  }

  /** Returns the delays of a transaction, in the order in which its batches arrived. */
  of(id: string): readonly HeldDelay[] {
    return this.#byId.get(id) ?? none
  }

  holdsName(hash: string): boolean {
    return this.#names.get(hash) !== undefined
  }

  /** Returns whether a send that arrived after this record has already set the same timer name. */
  isSuperseded({ hash, order }: HeldDelay): boolean {
    return hash !== undefined && order <= (this.#names.get(hash)?.supersededOrder ?? 0)
  }

  checkInvariants(): void {
    const holders = new Map<string, number>()
    let size = 0
    for (const delays of this.#byId.values()) {
      size += delays.length
      for (const { order, hash } of delays) {
        invariant(order <= this.lastOrder, 'the order of a held delay was given out')
        if (hash !== undefined) holders.set(hash, (holders.get(hash) ?? 0) + 1)
      }
    }
    invariant(size === this.size && holders.size === this.nameCount, 'the held delays add up')
    for (const [hash, count] of holders)
      invariant(this.#names.get(hash)?.holders === count, 'a held name counts its records')
  }

  change(change: HeldChange): string | undefined {
    switch (change.kind) {
      case 'hold-delay':
        return this.#add(change)
      case 'activate':
      case 'discard':
        return this.#end(change)
      case 'supersede':
        return this.#supersede(change.hash, change.order)
      case 'decide':
        if (!change.commits) for (const delay of this.of(change.id)) this.#remove(change.id, delay)
        return undefined
      case 'release':
        return this.#find(change.id, change.number) && `release of a delayed part of ${change.id}`
      default:
        return undefined
    }
  }

  #find(id: string, part: number): HeldDelay | undefined {
    return this.of(id).find((delay) => delay.part === part)
  }

  #add({ id, part, dueMs, hash }: HeldChange & { kind: 'hold-delay' }): string | undefined {
    if (this.#find(id, part) !== undefined) return `part ${part} of ${id} has two delays`
    this.counters.lastOrder += 1
    this.counters.size += 1
    this.#byId.set(id, [...this.of(id), { part, dueMs, order: this.lastOrder, hash }])
    if (hash === undefined) return undefined
    const { holders = 0, supersededOrder = 0 } = this.#names.get(hash) ?? {}
    this.#names.set(hash, { holders: holders + 1, supersededOrder })
    return undefined
  }

  #end({ kind, id, part }: HeldChange & { kind: 'activate' | 'discard' }): string | undefined {
    const delay = this.#find(id, part)
    if (delay === undefined) return `${kind} of part ${part} of ${id}, which has no delay`
    this.#remove(id, delay)
    return undefined
  }

  #supersede(hash: string, order: number): string | undefined {
    const name = this.#names.get(hash)
    if (name === undefined) return `supersede of timer ${hash}, which no transaction holds`
    this.#names.set(hash, { ...name, supersededOrder: Math.max(name.supersededOrder, order) })
    return undefined
  }

  #remove(id: string, { part, hash }: HeldDelay): void {
    const left = this.of(id).filter((delay) => delay.part !== part)
    if (left.length === 0) this.#byId.delete(id)
    else this.#byId.set(id, left)
    this.counters.size -= 1
    if (hash === undefined) return
    const name = required(this.#names.get(hash), 'the name of a held delay has a row')
    if (name.holders === 1) this.#names.delete(hash)
    else this.#names.set(hash, { ...name, holders: name.holders - 1 })
  }

  /** Rows never expire. They are removed when their transaction is decided. */
  hasExpired(): boolean {
    return false
  }

  protected sweep(): void {}
}
