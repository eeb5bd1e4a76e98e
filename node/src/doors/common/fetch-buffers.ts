// Reuses the buffers into which Fetch requests read the log. A consumer that catches up reads hundreds of megabytes each
// second, and new buffers for all of them would cause page faults and full garbage collections.
//
// A buffer comes back only as part of a response that has been sent. Any other buffer is left to the garbage collector, so
// a failed request or a closed connection needs no cleanup.

import { allocate, type Chunks } from '@quorate/protocol'

/** A consumer asks for 1 MiB of each partition by default, and the log reads a little more than that. */
const bufferBytes = 1028 * 1024
const freeBuffersMax = 8

export class FetchBuffers {
  readonly #free: ArrayBufferLike[] = []
  readonly #lent = new WeakSet<ArrayBufferLike>()

  /** Returns memory that has not been cleared. Its contents may be used only for a single response. */
  readonly allocate = (byteLength: number): Uint8Array => {
    if (byteLength < bufferBytes / 2 || byteLength > bufferBytes) return allocate(byteLength)
    const buffer = this.#free.pop() ?? Buffer.allocUnsafeSlow(bufferBytes).buffer
    this.#lent.add(buffer)
    return new Uint8Array(buffer, 0, byteLength)
  }

  /** Takes back the buffers of a response. Call it at most once, after the operating system has accepted every byte. */
  recycle(response: Chunks): void {
    for (const { buffer } of response.pieces)
      if (this.#lent.delete(buffer) && this.#free.length < freeBuffersMax) this.#free.push(buffer)
  }
}
