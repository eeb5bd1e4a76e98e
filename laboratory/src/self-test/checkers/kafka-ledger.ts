// Checks one Kafka group in one cluster, using only the requests and responses of its clients:
// - OffsetFetch returns no commit that was refused, and none that an acknowledged commit has replaced.
// - A member that is known to be fenced never commits.
// - All members of a generation get their shares of the same assignment.
// - No membership from before a restore is valid after it.
// - A failover neither evicts a member nor starts a rebalance.
// owner-ledger.ts and consumer-ledger.ts have the rules for owners and for the consumer protocol.
// A request without a definite answer may take effect at any later time, or never. Each method that is called at the
// start of a request returns the function that judges the response.

import type { KafkaMembership } from '@quorate/protocol/private'
import { ConsumerProtocolLedger } from './consumer-ledger.ts'
import { KafkaOwnerLedger } from './owner-ledger.ts'

/** A membership in either protocol. In the consumer protocol, `generationId` is the member's epoch. */
export interface SimulatedMembership extends KafkaMembership {
  readonly protocol?: 'consumer'
}

/** What the leader of a generation assigns to one member. */
export interface KafkaShare {
  /** A unique id of the leader's whole assignment. All shares of one assignment have the same id. */
  readonly assignment: string
  /** The instance id of a static member, and otherwise the member id. */
  readonly owner: string
  readonly partitions: readonly number[]
}

/**
 * A committed offset, or -1 for none. Each commit has a unique `metadata` string, by which the ledger identifies it.
 */
export interface KafkaCommitted {
  readonly offset: number
  readonly metadata: string
}

interface Commit {
  readonly offset: number
  readonly sentMs: number
  /** The time at which the commit was first acknowledged or fetched. */
  confirmedMs: number
  /** Why the commit must not take effect, if there is a reason. */
  objection: string | undefined
}

/** The errors that tell a member to join its group again. */
export const membershipErrors = [
  'ILLEGAL_GENERATION',
  'UNKNOWN_MEMBER_ID',
  'FENCED_INSTANCE_ID',
  'REBALANCE_IN_PROGRESS',
] as const

export function isMembershipError(status: string): boolean {
  return membershipErrors.some((error) => error === status)
}

/** The outcomes, apart from `membershipErrors`, after which a commit must not take effect. */
const refusals: readonly string[] = ['STALE_MEMBER_EPOCH', 'an abort']

/** A coordinator's clock may run fast, so a session is only certain to last for this fraction of its timeout. */
const certainFraction = 0.8

const nameOf = ({ memberId, generationId }: KafkaMembership): string =>
  `${memberId} of generation ${generationId}`

export class KafkaGroupLedger {
  /** The memberships that SyncGroup or ConsumerGroupHeartbeat has confirmed, oldest first. */
  readonly memberships: SimulatedMembership[] = []
  readonly owners: KafkaOwnerLedger
  readonly consumers: ConsumerProtocolLedger
  /** The memberships from before a restore. The restored cluster must refuse all of them. */
  lost: readonly SimulatedMembership[]
  readonly #nowMs: () => number
  readonly #report: (violation: string) => void
  readonly #sessionMs: number
  /** The commits by partition and metadata. */
  readonly #commits = new Map<string, Commit>()
  /**
   * For each partition, the latest time at which a confirmed commit was sent. Commits that were confirmed before that
   * time have been overwritten, so OffsetFetch must not return them.
   */
  readonly #floorsMs = new Map<number, number>()
  /** The id of each generation's assignment. */
  readonly #assignments = new Map<number, string>()
  /** For each member id, when its first successful JoinGroup was sent and answered. */
  readonly #joins = new Map<string, { readonly sentMs: number; readonly answeredMs: number }>()
  /** For each instance id, the latest time at which a JoinGroup was sent that got a new member id. */
  readonly #replacedMs = new Map<string | null, number>()
  /**
   * The number of LeaveGroup requests, plus the JoinGroup requests that are unanswered or have failed. Each of them
   * could explain a rebalance.
   */
  #rebalanceCauses = 0
  #latestGeneration = 0
  #firstJoinMs = Infinity

  constructor(
    sessionMs: number,
    nowMs: () => number,
    report: (violation: string) => void,
    lost: readonly SimulatedMembership[] = [],
  ) {
    this.#sessionMs = certainFraction * sessionMs
    this.#nowMs = nowMs
    this.#report = report
    this.lost = lost
    this.owners = new KafkaOwnerLedger(this.#sessionMs, nowMs, report)
    this.consumers = new ConsumerProtocolLedger(this.owners, report)
  }

  /**
   * True once a commit is confirmed. Members must not join earlier, because the coordinator may forget a group without
   * offsets, and would then reuse its generation numbers.
   */
  get hasOffsets(): boolean {
    return this.#floorsMs.size > 0
  }

  /** Returns why a membership can never commit for a partition again, or undefined if it may still do so. */
  fenceOf(membership: SimulatedMembership, partition: number): string | undefined {
    const { memberId, groupInstanceId, generationId } = membership
    if (generationId < 0) return undefined
    if (this.#isLost(membership)) return 'a restore'
    if (membership.protocol === 'consumer') return this.consumers.fenceOf(membership, partition)
    const latest = Math.max(...this.#assignments.keys())
    if (latest > generationId) return `generation ${latest}`
    const joinedMs = this.#joins.get(memberId)?.answeredMs ?? Infinity
    const isReplaced = (this.#replacedMs.get(groupInstanceId) ?? 0) > joinedMs
    return isReplaced ? 'a newer member with its instance id' : undefined
  }

  joining(): (status: string, joined: KafkaMembership) => void {
    const sentMs = this.#nowMs()
    this.#rebalanceCauses += 1
    this.#firstJoinMs = Math.min(this.#firstJoinMs, sentMs)
    return (status, { memberId, groupInstanceId, generationId }) => {
      if (status === 'NONE' || status === 'MEMBER_ID_REQUIRED') this.#rebalanceCauses -= 1
      if (status !== 'NONE') return
      this.#latestGeneration = Math.max(this.#latestGeneration, generationId)
      if (this.#joins.has(memberId)) return
      this.#joins.set(memberId, { sentMs, answeredMs: this.#nowMs() })
      if (groupInstanceId !== null) this.#replacedMs.set(groupInstanceId, sentMs)
    }
  }

  leaving(): void {
    this.#rebalanceCauses += 1
  }

  synced(membership: KafkaMembership, share: KafkaShare | undefined): void {
    const { memberId, groupInstanceId, generationId } = membership
    this.memberships.push(membership)
    // A member waits with an empty assignment while members of the consumer protocol have the partitions.
    if (share === undefined && this.consumers.isUsed) return
    if (share?.owner !== (groupInstanceId ?? memberId)) {
      this.#report(`${nameOf(membership)} gets the share of ${share?.owner ?? 'nobody'}`)
      return
    }
    if ((this.#assignments.get(generationId) ?? share.assignment) !== share.assignment)
      this.#report(`generation ${generationId} has two assignments`)
    this.#assignments.set(generationId, share.assignment)
  }

  /** Records that a member of the consumer protocol has joined, or has been given another epoch. */
  gotEpoch(membership: SimulatedMembership): void {
    this.memberships.push(membership)
    // The member keeps its id when it joins a restored cluster, so it may pass through the same epochs again.
    this.lost = this.lost.filter(({ memberId }) => memberId !== membership.memberId)
  }

  /** Checks the response to a heartbeat of either protocol, if the membership is from before a restore. */
  heartbeatAfterRestore(membership: KafkaMembership, status: string): void {
    if (this.#isLost(membership) && (status === 'NONE' || status === 'REBALANCE_IN_PROGRESS'))
      this.#report(`${nameOf(membership)} is valid after a restore`)
  }

  /** Checks the response to a classic heartbeat. The member must have completed SyncGroup, and must not have left. */
  heartbeat(membership: KafkaMembership, status: string): void {
    const name = nameOf(membership)
    const isRebalancing = status === 'REBALANCE_IN_PROGRESS'
    this.heartbeatAfterRestore(membership, status)
    if (this.#isLost(membership)) return
    const sessionStartMs = this.#nowMs() - this.#sessionMs
    const joinedMs = this.#joins.get(membership.memberId)?.sentMs ?? 0
    if (status === 'UNKNOWN_MEMBER_ID' && joinedMs > sessionStartMs)
      this.#report(`${name} is evicted before its session can have ended`)
    const isSettled =
      this.#rebalanceCauses === 0 &&
      !this.consumers.isUsed &&
      this.#latestGeneration === membership.generationId
    if (isRebalancing && isSettled && this.#firstJoinMs > sessionStartMs)
      this.#report(`${name} must rebalance although no member has joined or left`)
  }

  committing(
    membership: SimulatedMembership,
    partition: number,
    { offset, metadata }: KafkaCommitted,
  ): (status: string) => void {
    const fence = this.fenceOf(membership, partition)
    const objection = fence && `${nameOf(membership)} is fenced by ${fence}`
    const commit = { offset, sentMs: this.#nowMs(), confirmedMs: Infinity, objection }
    this.#commits.set(`${partition} ${metadata}`, commit)
    return (status) => {
      if (isMembershipError(status) || refusals.includes(status))
        commit.objection ??= `it was refused with ${status}`
      if (status === 'NONE' || commit.confirmedMs < Infinity) this.#confirm(partition, commit)
    }
  }

  /** Records a committed offset that the cluster has restored from a backup. */
  restored(partition: number, { offset, metadata }: KafkaCommitted): void {
    const commit = { offset, sentMs: 0, confirmedMs: 0, objection: undefined }
    this.#commits.set(`${partition} ${metadata}`, commit)
    this.#confirm(partition, commit)
  }

  fetching(): (partition: number, fetched: KafkaCommitted) => void {
    const floorsMs = new Map(this.#floorsMs)
    return (partition, { offset, metadata }) => {
      const commit = this.#commits.get(`${partition} ${metadata}`)
      const returns = `OffsetFetch returns ${partition}@${offset} (${metadata})`
      if (offset !== (commit?.offset ?? -1)) this.#report(`${returns}, which nobody has committed`)
      else if ((commit?.confirmedMs ?? -1) < (floorsMs.get(partition) ?? -1))
        this.#report(`${returns}, so an acknowledged commit is lost`)
      else if (commit !== undefined) this.#confirm(partition, commit)
    }
  }

  #confirm(partition: number, commit: Commit): void {
    const { offset, objection, sentMs } = commit
    if (objection) this.#report(`${partition}@${offset} is committed although ${objection}`)
    commit.confirmedMs = Math.min(commit.confirmedMs, this.#nowMs())
    this.#floorsMs.set(partition, Math.max(sentMs, this.#floorsMs.get(partition) ?? 0))
  }

  #isLost(membership: KafkaMembership): boolean {
    return this.lost.some((each) => nameOf(each) === nameOf(membership))
  }
}
