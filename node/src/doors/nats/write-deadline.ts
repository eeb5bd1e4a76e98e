// Tells whether a client takes what it is sent: what waits for it at one look must have left within
// the deadline, however much has come behind it. Pure; who looks is the conversation.
export class WriteDeadline {
  readonly #deadlineMs: number
  #writtenBytes = 0
  /** What had been written at the look that is waited for, and when that was. */
  #mark: { readonly bytes: number; readonly atMs: number } | undefined

  constructor(deadlineMs: number) {
    this.#deadlineMs = deadlineMs
  }

  wrote(bytes: number): void {
    this.#writtenBytes += bytes
  }

  /** `backlogBytes`: written and not yet taken by the operating system. */
  isOver(backlogBytes: number, nowMs: number): boolean {
    const takenBytes = this.#writtenBytes - backlogBytes
    if (this.#mark === undefined || takenBytes >= this.#mark.bytes) {
      this.#mark = backlogBytes > 0 ? { bytes: this.#writtenBytes, atMs: nowMs } : undefined
      return false
    }
    return nowMs - this.#mark.atMs >= this.#deadlineMs
  }
}
