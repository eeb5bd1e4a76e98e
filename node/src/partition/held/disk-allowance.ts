// Lets a leader write a little into the reserve of a full disk, for what stands in the way of making room:
// a topic goes only when its commits are released, and a dead letter holds its log until it has moved.
// Used by held-service.ts and copy-queue.ts.
import type { Storage } from '../../storage/storage.ts'

export class DiskAllowance {
  readonly #storage: Storage
  readonly #bytesMax: number
  /** Since the disk is full. */
  #spentBytes = 0

  constructor(storage: Storage, bytesMax: number) {
    this.#storage = storage
    this.#bytesMax = bytesMax
  }

  /** As `writable` of storage. */
  refusal(): ReturnType<Storage['writable']> {
    const refusal = this.#storage.writable()
    if (refusal === 'QUORATE_DISK_FULL')
      return this.#spentBytes < this.#bytesMax ? undefined : refusal
    this.#spentBytes = 0
    return refusal
  }

  spend(byteLength: number): void {
    if (this.#storage.writable() === 'QUORATE_DISK_FULL') this.#spentBytes += byteLength
  }
}
