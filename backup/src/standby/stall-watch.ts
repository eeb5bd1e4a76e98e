// Decides when a standby whose passes fail gives up, so that its supervisor notices.
//
// A pass that finds no new restore point has not failed. After the loss of the first site there are none, and the
// standby must stay ready.

export const stallMs: number = 5 * 60_000

export class StallWatch {
  #progressAtMs: number
  /** The fewest bytes that any pass has had left to copy, among those that have failed since the last success. */
  #leftBytesMin = Number.POSITIVE_INFINITY

  constructor(nowMs: number) {
    this.#progressAtMs = nowMs
  }

  succeeded(nowMs: number): void {
    this.#progressAtMs = nowMs
    this.#leftBytesMin = Number.POSITIVE_INFINITY
  }

  /**
   * Records a failed pass, and returns true if the standby should give up. The pass counts as progress if it has come
   * closer to its end than those before it, so a long first copy survives an unreliable network. `leftBytes` is
   * infinite if the pass has copied nothing.
   */
  failed(nowMs: number, leftBytes: number): boolean {
    if (leftBytes < this.#leftBytesMin) {
      this.#leftBytesMin = leftBytes
      this.#progressAtMs = nowMs
    }
    return nowMs - this.#progressAtMs >= stallMs
  }
}
