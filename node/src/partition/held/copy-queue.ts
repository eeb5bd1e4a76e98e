// Held batches that a leader is to write again, released or carried, in the order in which they were added.
// It reads a large round of them, since neighbours share their reads, and has few of them uncommitted at a
// time, so that a million that fall due together leave room for live sends. What has ended is left out.
import type { Chunks } from '@quorate/protocol'
import type { Leadership } from '../leader-service.ts'
import { delays } from '../parts/delays.ts'
import { holds } from '../parts/holds.ts'
import { changeBatch } from './change-codec.ts'
import type { CompoundDraft } from './compound-draft.ts'
import { DiskAllowance } from './disk-allowance.ts'
import type { BatchPlace, HeldName } from './held-change.ts'
import { readHeld } from './read-held.ts'

export const roundBatches = 2048
/** Uncommitted at a time, where no client waits for them. */
export const backgroundBatches = 128
/** A smaller batch takes as long as one of this size. */
const batchBytesMin = 1024
const retryMs = 200

interface Round {
  readonly names: readonly HeldName[]
  /** So many of them are through. */
  next: number
  /** Undefined while they are read. */
  batches: readonly (Chunks | undefined)[] | undefined
}

export class CopyQueue {
  readonly #leadership: Leadership
  readonly #kind: 'release' | 'carry'
  readonly #uncommittedBytesMax: number
  readonly #allowance: DiskAllowance
  /** The queue is `#front` from its end, then `#back`. */
  #front: HeldName[] = []
  #back: HeldName[] = []
  #round: Round | undefined
  #uncommitted: { readonly index: number; readonly byteLength: number }[] = []
  #pausedUntilMs = 0

  constructor(
    leadership: Leadership,
    kind: 'release' | 'carry',
    uncommittedBatches: number,
    fullDiskBytes = 0,
  ) {
    this.#allowance = new DiskAllowance(leadership.storage, fullDiskBytes)
    this.#uncommittedBytesMax = uncommittedBatches * batchBytesMin
    this.#leadership = leadership
    this.#kind = kind
  }

  get size(): number {
    const round = this.#round
    return this.#front.length + this.#back.length + (round ? round.names.length - round.next : 0)
  }

  add(name: HeldName): void {
    this.#back.push(name)
  }

  /** While it is not empty, to be called again after each commit and each `woken`. */
  propose(draft: CompoundDraft, batchesOfRound = roundBatches): void {
    if (this.size === 0 || !this.#mayGoOn()) return
    if (this.#round === undefined) this.#begin(draft, batchesOfRound * batchBytesMin)
    const round = this.#round
    if (round?.batches === undefined) return
    const { names, batches } = round
    let byteLength = 0
    for (; round.next < names.length && byteLength < this.#uncommittedBytesMax; round.next += 1) {
      const [name, bytes] = [names[round.next]!, batches[round.next]]
      if (placeIn(draft, name) === undefined) continue
      if (bytes === undefined) {
        this.#readAgainLater(round)
        break
      }
      draft.reserve(bytes.byteLength)
      draft.add({ kind: this.#kind, id: name.id, number: name.number, batch: changeBatch(bytes) })
      this.#allowance.spend(bytes.byteLength)
      byteLength += Math.max(bytes.byteLength, batchBytesMin)
    }
    if (round.next === names.length) this.#round = undefined
    if (byteLength > 0) this.#uncommitted.push({ index: draft.index, byteLength })
    else this.#leadership.proposeSoon()
  }

  #mayGoOn(): boolean {
    const { clock, machine } = this.#leadership
    // Carrying is what makes room on a full disk.
    const isFull = this.#kind === 'release' && this.#allowance.refusal() !== undefined
    if (isFull || clock.monotonicMs() < this.#pausedUntilMs) {
      this.#leadership.wakeAt(clock.monotonicMs() + retryMs)
      return false
    }
    this.#uncommitted = this.#uncommitted.filter(({ index }) => index > machine.applied.index)
    return (
      this.#uncommitted.reduce((sum, { byteLength }) => sum + byteLength, 0) <
      this.#uncommittedBytesMax
    )
  }

  /** Damage is mended by peers, or the batch was carried meanwhile and lies elsewhere. */
  #readAgainLater({ names, next }: Round): void {
    this.#front = this.#front.concat(names.slice(next).reverse())
    this.#round = undefined
    this.#pausedUntilMs = this.#leadership.clock.monotonicMs() + retryMs
    this.#leadership.wakeAt(this.#pausedUntilMs)
  }

  #begin(draft: CompoundDraft, roundBytes: number): void {
    const names: HeldName[] = []
    const places: BatchPlace[] = []
    let byteLength = 0
    while (this.size > 0 && byteLength < roundBytes) {
      if (this.#front.length === 0) [this.#front, this.#back] = [this.#back.reverse(), []]
      const place = placeIn(draft, this.#front.at(-1)!)
      // It is in the run that is being made.
      if (place !== undefined && place.index > this.#leadership.host.log.lastIndex) break
      const name = this.#front.pop()!
      if (place === undefined) continue
      names.push(name)
      places.push(place)
      byteLength += Math.max(place.byteLength, batchBytesMin)
    }
    if (names.length === 0) return
    const round: Round = { names, next: 0, batches: undefined }
    readHeld(this.#leadership, places, (batches) => {
      round.batches = batches
      if (this.#round === round) this.#leadership.proposeSoon()
    })
    this.#round = round
  }
}

function placeIn(draft: CompoundDraft, { id, number }: HeldName): BatchPlace | undefined {
  return id === '' ? draft.part(delays).get(number) : draft.part(holds).get(id)?.places[number]
}
