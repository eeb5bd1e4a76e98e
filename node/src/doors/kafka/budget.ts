// Limits the memory that the requests of all Kafka connections take together. A large frame reserves its whole length
// before it is read. If frames were counted as their bytes arrive, half-read ones could fill the budget and then wait
// for each other forever.

import { invariant } from '../../observe/invariants.ts'

export interface ByteReservation {
  readonly bytes: number
  state: 'waiting' | 'granted' | 'released'
}

export class FrameBudget {
  readonly #bytesMax: number
  /** The waiting reservations with their callbacks, oldest first. A connection has at most one. */
  readonly #waiting = new Map<ByteReservation, () => void>()
  #usedBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get usedBytes(): number {
    return this.#usedBytes
  }

  get isFull(): boolean {
    return this.#waiting.size > 0 || this.#usedBytes >= this.#bytesMax
  }

  /** Counts bytes that are already in memory, even if they exceed the budget. */
  charge(bytes: number): ByteReservation {
    this.#usedBytes += bytes
    return { bytes, state: 'granted' }
  }

  /** Reserves bytes after all earlier reservations. `granted` is called only if the reservation has had to wait. */
  reserve(bytes: number, granted: () => void): ByteReservation {
    invariant(bytes <= this.#bytesMax, 'every frame fits into the empty budget')
    if (this.#waiting.size === 0 && this.#fits(bytes)) return this.charge(bytes)
    const reservation: ByteReservation = { bytes, state: 'waiting' }
    this.#waiting.set(reservation, granted)
    return reservation
  }

  /** Frees the bytes, or gives up the wait for them. A second call has no effect. */
  release(reservation: ByteReservation): void {
    if (reservation.state === 'granted') this.#usedBytes -= reservation.bytes
    reservation.state = 'released'
    this.#waiting.delete(reservation)
    for (const [next, granted] of this.#waiting) {
      if (!this.#fits(next.bytes)) return
      this.#waiting.delete(next)
      this.#usedBytes += next.bytes
      next.state = 'granted'
      granted()
    }
  }

  #fits(bytes: number): boolean {
    return this.#usedBytes + bytes <= this.#bytesMax
  }
}
