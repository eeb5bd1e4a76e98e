// Bounds the memory of the messages that wait for their users' produce rates on this node. It is separate from the limit on
// requests in progress, so that a user who is being slowed cannot make the node refuse the requests of other users.

const userBytesMax = 4 * 1024 * 1024
/** The most connections of one user that have closed while their messages wait. */
const lingeringMax = 64
const overrunFactor = 4

export class WaitingRoom {
  readonly #bytesMax: number
  /** What each user occupies. Invariant: a user that occupies nothing has no entry. */
  readonly #users = new Map<string, { bytes: number; lingering: number }>()
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get bytes(): number {
    return this.#bytes
  }

  /** True if what the connections keep beyond the room has grown so large that it endangers the node's memory. */
  get isOverrun(): boolean {
    return this.#bytes >= overrunFactor * this.#bytesMax
  }

  hasRoom(user: string): boolean {
    return this.#bytes < this.#bytesMax && (this.#users.get(user)?.bytes ?? 0) < userBytesMax
  }

  mayLinger(user: string): boolean {
    return (this.#users.get(user)?.lingering ?? 0) < lingeringMax
  }

  /** Adds bytes or closed connections to a user's share, or removes them if the numbers are negative. */
  change(user: string, bytes: number, lingering = 0): void {
    const share = this.#users.get(user) ?? { bytes: 0, lingering: 0 }
    share.bytes += bytes
    share.lingering += lingering
    this.#bytes += bytes
    if (share.bytes + share.lingering === 0) this.#users.delete(user)
    else this.#users.set(user, share)
  }
}
