// Which of the replicas that are to run here begin now. A thousand shards that begin all at once would
// time out and elect again and again before their first votes are counted; so the next ones begin when
// those before have a leader, or have had time enough: others may not be there to elect one. All nodes
// take them in the same order. Asked by partition-supervisor.ts, which carries out what comes of it.
import type { Assignment } from '../metadata/views.ts'
import type { HostedReplica } from '../partition/partition-directory.ts'

/** Replicas without a leader that begin together. */
const openMax = 128
/** After this time others begin too. */
const patienceMs = 500

export interface PacedStartOwner {
  begin(replica: HostedReplica, assignment: Assignment): void
  /** Asks for `more` after this time. */
  waitMore(delayMs: number): void
}

export class PacedStart {
  readonly #owner: PacedStartOwner
  #waiting: (readonly [HostedReplica, Assignment])[] = []
  /** Begun, and without a leader. */
  readonly #open = new Set<HostedReplica>()

  constructor(owner: PacedStartOwner) {
    this.#owner = owner
  }

  add(ordered: readonly (readonly [HostedReplica, Assignment])[]): void {
    if (ordered.length === 0) return
    this.#waiting = [...this.#waiting, ...ordered]
    this.#next()
  }

  isOpen(replica: HostedReplica): boolean {
    return this.#open.has(replica)
  }

  /** It knows a leader, or has none to wait for. */
  ended(replica: HostedReplica): void {
    if (this.#open.delete(replica) && this.#open.size <= openMax / 2) this.#next()
  }

  more(): void {
    this.#open.clear()
    this.#next()
  }

  #next(): void {
    if (this.#waiting.length === 0) return
    const room = Math.max(0, openMax - this.#open.size)
    const next = this.#waiting.slice(0, room)
    this.#waiting = this.#waiting.slice(room)
    for (const [replica] of next) this.#open.add(replica)
    if (this.#waiting.length > 0) this.#owner.waitMore(patienceMs)
    for (const [replica, assignment] of next) this.#owner.begin(replica, assignment)
  }
}
