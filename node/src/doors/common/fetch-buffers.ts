// Reuses the buffers into which a door's requests read the log. A consumer that catches up, or a backup, reads hundreds of
// megabytes each second, and new buffers for all of them would cause page faults and full garbage collections.
//
// A buffer comes back only as part of a response that has been sent. Any other buffer is left to the garbage collector, so
// a failed request or a closed connection needs no cleanup.

import { allocate, type Chunks } from '@quorate/protocol'

/** A consumer asks for 1 MiB of each partition by default, and the log reads a little more than that. */
const bufferBytes = 1028 * 1024
const freeBuffersMax = 8
/** The number of unsent responses whose buffers are waited for. The buffers of older ones are given up. */
const unsentMax = 8

interface UnsentResponse {
  readonly buffers: readonly ArrayBufferLike[]
  readonly isSent: () => boolean
}

export class FetchBuffers {
  readonly #free: ArrayBufferLike[] = []
  readonly #lent = new WeakSet<ArrayBufferLike>()
  #unsent: UnsentResponse[] = []

  /** Returns memory that has not been cleared. Its contents may be used only for a single response. */
  readonly allocate = (byteLength: number): Uint8Array => {
    if (byteLength < bufferBytes / 2 || byteLength > bufferBytes) return allocate(byteLength)
    this.#collectSent()
    // The buffer that was used last is the most likely to be in the processor's cache.
    const buffer = this.#free.pop() ?? Buffer.allocUnsafeSlow(bufferBytes).buffer
    this.#lent.add(buffer)
    return new Uint8Array(buffer, 0, byteLength)
  }

  /** Returns true if a part of the response is in one of these buffers. A small response is not searched. */
  hasLentTo({ pieces, byteLength }: Chunks): boolean {
    return byteLength >= bufferBytes / 4 && pieces.some(({ buffer }) => this.#lent.has(buffer))
  }

  /** Takes back the buffers of a response. Call it at most once, after the operating system has accepted every byte. */
  recycle(response: Chunks): void {
    this.#release(this.#takeBuffersOf(response))
  }

  /** Like `recycle`, for a response that is still queued. Its buffers are reused once `isSent` has returned true. */
  recycleWhen(response: Chunks, isSent: () => boolean): void {
    const unsent = { buffers: this.#takeBuffersOf(response), isSent }
    if (this.#unsent.push(unsent) > unsentMax) this.#unsent.shift()
  }

  #takeBuffersOf({ pieces }: Chunks): ArrayBufferLike[] {
    const buffers: ArrayBufferLike[] = []
    for (const { buffer } of pieces)
      if (buffer !== buffers.at(-1) && this.#lent.delete(buffer)) buffers.push(buffer)
    return buffers
  }

  #collectSent(): void {
    if (this.#unsent.length === 0) return
    const unsent = this.#unsent
    this.#unsent = []
    for (const response of unsent) {
      if (response.isSent()) this.#release(response.buffers)
      else this.#unsent.push(response)
    }
  }

  #release(buffers: readonly ArrayBufferLike[]): void {
    for (const buffer of buffers) if (this.#free.length < freeBuffersMax) this.#free.push(buffer)
  }
}
