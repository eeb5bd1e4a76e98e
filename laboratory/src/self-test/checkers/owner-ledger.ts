// Checks that no partition has two owners in a Kafka group, whichever protocol its members use.
//
// A member *owns* a partition from the moment when it begins to read it until it stops. A coordinator may take the
// partitions of a silent member without its consent, so an owner counts only during its *lease*: the time in which
// neither its session nor its rebalance timeout can have ended.

interface Owner {
  partitions: readonly number[]
  leaseEndMs: number
  /** The latest successful heartbeat at which the member had no partition to revoke. */
  heartbeat: { readonly address: string; readonly sentMs: number } | undefined
  /** True if a JoinGroup of the member may still arrive, which would give up its partitions without its knowledge. */
  hasLateJoin: boolean
}

export class KafkaOwnerLedger {
  readonly #leaseMs: number
  readonly #nowMs: () => number
  readonly #report: (violation: string) => void
  readonly #owners = new Map<string, Owner>()

  /** `leaseMs` is the time for which both a session and a rebalance timeout are certain to last. */
  constructor(leaseMs: number, nowMs: () => number, report: (violation: string) => void) {
    this.#leaseMs = leaseMs
    this.#nowMs = nowMs
    this.#report = report
  }

  partitionsOf(memberId: string): readonly number[] {
    return this.#ownerOf(memberId).partitions
  }

  hasLease(memberId: string): boolean {
    return this.#nowMs() < this.#ownerOf(memberId).leaseEndMs
  }

  /** Records which partitions a member reads from now on. */
  owns(memberId: string, partitions: readonly number[]): void {
    this.#ownerOf(memberId).partitions = partitions
    this.#check(memberId)
  }

  /** Records a successful heartbeat. It renews no lease yet, because a deposed coordinator may have answered it. */
  heard(memberId: string, address: string, sentMs: number): void {
    this.#ownerOf(memberId).heartbeat = { address, sentMs }
  }

  /**
   * Records that a coordinator has accepted the membership in an answer that a quorum has confirmed. If the same node
   * has answered the latest heartbeat, no later coordinator can count the session from before that heartbeat.
   */
  confirmed(memberId: string, address: string): void {
    const owner = this.#ownerOf(memberId)
    if (owner.heartbeat?.address !== address) return
    owner.leaseEndMs = owner.heartbeat.sentMs + this.#leaseMs
    this.#check(memberId)
  }

  /** Records that a member leaves, or knows that it has been removed. */
  ended(memberId: string): void {
    Object.assign(this.#ownerOf(memberId), { partitions: [], leaseEndMs: 0, heartbeat: undefined })
  }

  /** Records that a JoinGroup of the classic protocol has had no answer. */
  lostJoin(memberId: string): void {
    this.#ownerOf(memberId).hasLateJoin = true
  }

  #check(memberId: string): void {
    const own = this.#certain(memberId)
    for (const other of own.length > 0 ? this.#owners.keys() : []) {
      const shared =
        other === memberId ? [] : this.#certain(other).filter((each) => own.includes(each))
      if (shared.length > 0)
        this.#report(`partition ${shared[0]} has two owners, ${other} and ${memberId}`)
    }
  }

  /** Returns the partitions that the coordinator must not give to another member at present. */
  #certain(memberId: string): readonly number[] {
    const { partitions, hasLateJoin } = this.#ownerOf(memberId)
    return this.hasLease(memberId) && !hasLateJoin ? partitions : []
  }

  #ownerOf(memberId: string): Owner {
    const known = this.#owners.get(memberId)
    const owner = known ?? {
      partitions: [],
      leaseEndMs: 0,
      heartbeat: undefined,
      hasLateJoin: false,
    }
    if (known === undefined) this.#owners.set(memberId, owner)
    return owner
  }
}
