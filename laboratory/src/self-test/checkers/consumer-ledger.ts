// Checks the members of one Kafka group that use the consumer protocol of KIP-848:
// - A member is neither removed nor fenced during its lease (see owner-ledger.ts), and its epoch never falls.
// - The targets of the members, and the epoch of a stable group, change only if members join or leave. A failover alone
//   therefore causes no rebalance.
// - After the faults, the group converges: it is stable and balanced, and every member reads what it is assigned.

import type { ReceivedKafkaResponse } from '@quorate/node/doors/kafka/wire/messages'
import type { KafkaMembership } from '@quorate/protocol/private'
import type { KafkaOwnerLedger } from './owner-ledger.ts'

type DescribedGroup = ReceivedKafkaResponse<'ConsumerGroupDescribe'>['groups'][number]
type DescribedMember = DescribedGroup['members'][number]

interface DescribedAssignment {
  readonly topicPartitions: readonly { readonly partitions: readonly number[] }[]
}

/** The fields of a response to ConsumerGroupDescribe that are checked. */
export interface DescribedConsumers extends Pick<DescribedGroup, 'groupState' | 'groupEpoch'> {
  readonly members: readonly (Pick<DescribedMember, 'memberId' | 'memberEpoch'> &
    Record<'assignment' | 'targetAssignment', DescribedAssignment>)[]
}

interface MemberFacts {
  /** The epoch in the latest successful heartbeat, or 0 before the first one. */
  epoch: number
  /** The latest epoch at which the member has given up each partition, by the partition. */
  readonly releaseEpochs: Map<number, number>
  hasLeft: boolean
}

/** What ConsumerGroupDescribe has returned, in a form that can be compared. */
interface Description extends Omit<DescribedConsumers, 'members'> {
  readonly address: string
  /** The value of `#changes` when the request was sent, or -1 if a join or a leave was unanswered then. */
  readonly changes: number
  readonly memberIds: string
  readonly targets: string
}

/** The errors after which a member has lost its partitions, and must join again. */
export const expulsions = [
  'UNKNOWN_MEMBER_ID',
  'FENCED_MEMBER_EPOCH',
  'FENCED_INSTANCE_ID',
] as const

export function isExpulsion(status: string): boolean {
  return expulsions.some((error) => error === status)
}

const ascending = (one: number, other: number): number => one - other

export function partitionsIn({ topicPartitions }: DescribedAssignment): number[] {
  return topicPartitions.flatMap(({ partitions }) => partitions).sort(ascending)
}

export class ConsumerProtocolLedger {
  readonly #owners: KafkaOwnerLedger
  readonly #report: (violation: string) => void
  readonly #members = new Map<string, MemberFacts>()
  /** The number of heartbeats that have asked to join or to leave. */
  #changes = 0
  /** The number of those heartbeats that have had no answer. Each may take effect at any time. */
  #openChanges = 0
  #described: Description | undefined

  constructor(owners: KafkaOwnerLedger, report: (violation: string) => void) {
    this.#owners = owners
    this.#report = report
  }

  /** True once a member has tried to join. */
  get isUsed(): boolean {
    return this.#changes > 0
  }

  /**
   * Returns why a membership can never commit for a partition again, or undefined if it may still do so. An old epoch
   * stays valid for the partitions that the member has kept (KIP-1251).
   */
  fenceOf({ memberId, generationId }: KafkaMembership, partition: number): string | undefined {
    const { hasLeft, releaseEpochs } = this.#factsOf(memberId)
    if (hasLeft) return 'its departure'
    const epoch = releaseEpochs.get(partition) ?? 0
    return epoch > generationId ? `its revocation in epoch ${epoch}` : undefined
  }

  /**
   * Records the start of a heartbeat, which confirms that the member has given up the partitions `revoked`. A `sentEpoch`
   * of 0 joins, and a negative one leaves. Returns the function that judges the response.
   */
  beating(
    memberId: string,
    sentEpoch: number,
    revoked: readonly number[] = [],
  ): (status: string, epoch: number) => void {
    const facts = this.#factsOf(memberId)
    const changes = sentEpoch > 0 ? 0 : 1
    this.#changes += changes
    this.#openChanges += changes
    return (status, epoch) => {
      if (status !== 'DISCONNECTED') this.#openChanges -= changes
      if (isExpulsion(status) && this.#owners.hasLease(memberId))
        this.#report(`${memberId} gets ${status} before its session can have ended`)
      if (status !== 'NONE') return
      if (sentEpoch < 0) facts.hasLeft = true
      if (epoch < sentEpoch)
        this.#report(`${memberId} goes back from epoch ${sentEpoch} to ${epoch}`)
      facts.epoch = epoch
      for (const partition of revoked) facts.releaseEpochs.set(partition, epoch)
    }
  }

  /**
   * Records the start of a ConsumerGroupDescribe. Returns the function that judges a successful response. That function
   * returns true if it has found a stable group unchanged at another coordinator.
   */
  describing(address: string): (group: DescribedConsumers) => boolean {
    const [changes, before] = [this.#openChanges === 0 ? this.#changes : -1, this.#described]
    return ({ groupState, groupEpoch, members }) => {
      const sorted = members.toSorted((one, other) => (one.memberId < other.memberId ? -1 : 1))
      const memberIds = sorted.map(({ memberId }) => memberId).join()
      const targets = JSON.stringify(sorted.map((each) => partitionsIn(each.targetAssignment)))
      this.#described = { address, changes, groupState, groupEpoch, memberIds, targets }
      if (before?.changes !== this.#changes || before.memberIds !== memberIds) return false
      if (before.groupState === 'Assigning') return false
      const wasStable = before.groupState === 'Stable'
      if (before.targets !== targets || (wasStable && before.groupEpoch !== groupEpoch)) {
        const change = `epoch ${before.groupEpoch} with ${before.targets} to ${groupEpoch} with ${targets}`
        this.#report(`it rebalances from ${change}, although no member has joined or left`)
      }
      return wasStable && before.address !== address
    }
  }

  /** Describes why a group that should have `size` members and read `partitions` has not converged. */
  unconverged(
    { groupState, members }: DescribedConsumers,
    size: number,
    partitions: readonly number[],
  ): string | undefined {
    if (groupState !== 'Stable' || members.length !== size)
      return `it is ${groupState} with ${members.length} of ${size} members`
    const shares = members.map(({ memberId }) => this.#owners.partitionsOf(memberId))
    for (const [at, { memberId, memberEpoch, assignment }] of members.entries()) {
      const { epoch } = this.#factsOf(memberId)
      if (epoch !== memberEpoch) return `${memberId} has epoch ${epoch} instead of ${memberEpoch}`
      if (`${shares[at]}` !== `${partitionsIn(assignment)}`)
        return `${memberId} reads [${shares[at]}] instead of [${partitionsIn(assignment)}]`
    }
    const sizes = shares.map(({ length }) => length)
    const isWhole = `${shares.flat().sort(ascending)}` === `${partitions}`
    if (isWhole && Math.max(...sizes) - Math.min(...sizes) <= 1) return undefined
    return `its members read ${JSON.stringify(shares)}`
  }

  #factsOf(memberId: string): MemberFacts {
    const facts = this.#members.get(memberId) ?? {
      epoch: 0,
      releaseEpochs: new Map(),
      hasLeft: false,
    }
    this.#members.set(memberId, facts)
    return facts
  }
}
