// Limits how many partitions of a node campaign at the same time. If thousands did, each election would time out before
// its votes were counted, and the repeated attempts would keep the node overloaded for ever. A replica that waits here
// still votes, and still counts the answers to its previous attempt.
import type { Host } from '@quorate/actors'
import type { Role } from '@quorate/raft'
import type { NodeProbe } from '../observe/probes.ts'
import type { RaftTiming } from './raft-owner.ts'

export interface Campaigner {
  readonly role: Role
  /** True if the shard has had writes recently. It then goes before the idle ones. */
  readonly isActive: boolean
  /** Tells the replica that its turn has come. It must then call `mayCampaign` again, in a later turn. */
  invite(): void
}

export const campaignsMax = 384

export class ElectionQueue {
  readonly #host: Pick<Host, 'monotonicMs' | 'setTimer'>
  readonly #timing: RaftTiming
  readonly #probe: NodeProbe
  /** The replicas that campaign or are invited to, and since when. Invariant: there are at most `campaignsMax`. */
  readonly #running = new Map<
    Campaigner,
    { readonly sinceMs: number; readonly isInvited: boolean }
  >()
  /** The waiting replicas, oldest first. */
  readonly #active = new Set<Campaigner>()
  readonly #idle = new Set<Campaigner>()
  #hasTimer = false

  constructor(host: Pick<Host, 'monotonicMs' | 'setTimer'>, timing: RaftTiming, probe: NodeProbe) {
    this.#host = host
    this.#timing = timing
    this.#probe = probe
  }

  /** Returns true if the replica, whose election timeout has passed, may campaign now. Otherwise it is invited later. */
  mayCampaign(replica: Campaigner): boolean {
    if (this.#active.has(replica) || this.#idle.has(replica)) return false
    const isInvited = this.#running.get(replica)?.isInvited === true
    this.#running.delete(replica)
    const hasRoom = this.#running.size < campaignsMax && this.#active.size + this.#idle.size === 0
    if (isInvited || (hasRoom && !this.#probe.provoke('replica.election-waits'))) {
      this.#running.set(replica, { sinceMs: this.#host.monotonicMs(), isInvited: false })
      return true
    }
    const waiting = replica.isActive ? this.#active : this.#idle
    waiting.add(replica)
    this.#inviteNext()
    return false
  }

  /** Called when the replica knows a leader or has stopped. */
  leave(replica: Campaigner): void {
    this.#active.delete(replica)
    this.#idle.delete(replica)
    if (this.#running.delete(replica)) this.#inviteNext()
  }

  #inviteNext(): void {
    for (const waiting of [this.#active, this.#idle]) {
      for (const replica of waiting) {
        if (this.#running.size >= campaignsMax) {
          this.#expireLater()
          return
        }
        waiting.delete(replica)
        this.#running.set(replica, { sinceMs: this.#host.monotonicMs(), isInvited: true })
        replica.invite()
      }
    }
  }

  #expireLater(): void {
    if (this.#hasTimer) return
    this.#hasTimer = true
    this.#host.setTimer(() => this.#expire(), this.#timing.heartbeatMs)
  }

  /** Frees the places of failed attempts. A pre-vote has little time, so that shards without a quorum block no others. */
  #expire(): void {
    const { heartbeatMs, electionTimeoutMaxMs } = this.#timing
    const nowMs = this.#host.monotonicMs()
    this.#hasTimer = false
    for (const [replica, { sinceMs, isInvited }] of this.#running) {
      const allowedMs =
        isInvited || replica.role === 'candidate' ? electionTimeoutMaxMs : heartbeatMs
      if (nowMs - sinceMs >= allowedMs) this.#running.delete(replica)
    }
    this.#inviteNext()
  }
}
