// Copies a node's list of claims to one peer through node heartbeats. A message carries only the changes that the peer
// has not yet reported to have, so one election costs the same however many shards the nodes share.
import type { ClaimsUpdate, LeaderClaim, NodeHeartbeat } from '../mesh/node-heartbeat.ts'

/** The most claims in one message, so that it fits into a frame. Further shards keep their own heartbeats. */
const claimsMax = 16_384

/** Identifies the replica that a claim is about. A list has at most one claim for each key. */
export function claimKey({ shard, follower }: LeaderClaim): string {
  return `${shard.topicId}-${shard.partition}-${follower}`
}

/** The sender's list. */
export class OwnClaimList {
  readonly #nextVersion: () => number
  readonly #claims = new Map<string, LeaderClaim>()
  #version: number
  /** The version that the peer last reported to have, or 0. */
  #acknowledged = 0
  /** The latest change of each key that has changed after `#loggedAfter`, oldest first. */
  readonly #changes = new Map<string, { readonly version: number; readonly claim: LeaderClaim }>()
  #loggedAfter: number

  /** `nextVersion` must return a number above the versions of all earlier lists of this process. */
  constructor(nextVersion: () => number) {
    this.#nextVersion = nextVersion
    this.#version = nextVersion()
    this.#loggedAfter = this.#version
  }

  /** Changes whenever the list does. */
  get version(): number {
    return this.#version
  }

  set(key: string, claim: LeaderClaim): void {
    this.#claims.set(key, claim)
    this.#changed(key, claim)
  }

  delete(key: string): void {
    const claim = this.#claims.get(key)
    if (claim === undefined) return
    this.#claims.delete(key)
    this.#changed(key, { shard: claim.shard, follower: claim.follower, term: 0, session: 0 })
  }

  #changed(key: string, claim: LeaderClaim): void {
    this.#version = this.#nextVersion()
    this.#changes.delete(key)
    this.#changes.set(key, { version: this.#version, claim })
    if (this.#changes.size <= Math.min(this.#claims.size, claimsMax)) return
    // The whole list is shorter than its changes. This also bounds the memory while the peer is away.
    this.#changes.clear()
    this.#loggedAfter = this.#version
  }

  /** Records the version that the peer reports to have. It is 0 if the peer has no list of this process. */
  acknowledged(version: number): void {
    this.#acknowledged = version
    if (version <= this.#loggedAfter) return
    this.#loggedAfter = version
    for (const [key, change] of this.#changes) {
      if (change.version > version) break
      this.#changes.delete(key)
    }
  }

  /** Returns what the peer needs to get the current version, or undefined if it has reported to have it. */
  update(): ClaimsUpdate | undefined {
    if (this.#acknowledged === this.#version) return undefined
    if (this.#acknowledged < this.#loggedAfter)
      return { after: 0, claims: [...this.#claims.values()].slice(0, claimsMax) }
    const claims = Array.from(this.#changes.values(), ({ claim }) => claim)
    return { after: this.#acknowledged, claims }
  }
}

/** The receiver's copy of a list. */
export class PeerClaimList {
  /** The process that the list comes from. */
  bootId = 0
  /** The version of the list. It is 0, and the list is empty, while the version of the latest message is unknown. */
  version = 0
  readonly #claims = new Map<string, LeaderClaim>()

  get(key: string): LeaderClaim | undefined {
    return this.#claims.get(key)
  }

  /**
   * Brings the copy to the version of a message, which must be later than all earlier ones of its process. Returns the
   * keys whose claims may have changed.
   */
  follow(message: Pick<NodeHeartbeat, 'bootId' | 'version' | 'update'>): readonly string[] | 'all' {
    const { bootId, version, update } = message
    const before = bootId === this.bootId ? this.version : 0
    if (before === version) return []
    // Without the list of this version, any claim may have been withdrawn.
    const isUsable = update !== undefined && update.after <= before
    const isReplaced = !isUsable || update.after === 0
    this.bootId = bootId
    this.version = isUsable ? version : 0
    if (isReplaced) this.#claims.clear()
    const keys = isUsable ? update.claims.map((claim) => this.#change(claim)) : []
    return isReplaced ? 'all' : keys
  }

  #change(claim: LeaderClaim): string {
    const key = claimKey(claim)
    if (claim.term === 0) this.#claims.delete(key)
    else this.#claims.set(key, claim)
    return key
  }
}
