// The Kafka group of a fault plan that uses the consumer protocol of KIP-848, as plain data. plan.ts validates it,
// consumer-plans.ts generates it, and kafka-traffic.ts runs its members. The section `kafka` has their timing.
import { type Shape, s } from '@quorate/protocol/private'

const members = s.between(0, 10)

/** The assignors that members can ask for. The first entry leaves the choice to the coordinator. */
export const serverAssignors = [null, 'uniform', 'range'] as const

export const consumerProtocolFields = {
  members: s.between(1, 10),
  /** This many members, counted from the first, have an instance id. */
  staticMembers: members,
  /** This many members, counted from the last, subscribe by a pattern. */
  patternMembers: members,
  /** This many members, counted from the first, commit in transactions. It needs `kafka.transactions` to take effect. */
  transactionalMembers: members,
  /** An index into `serverAssignors`. */
  assignor: s.between(0, serverAssignors.length - 1),
  /** The longest time for which a member keeps a partition after it was told to revoke it. */
  revokeMs: s.between(0, 60_000),
  /** With 1, the members begin with the classic protocol. */
  startsClassic: s.between(0, 1),
  /** The number of rolling deploys during the faults. Each moves the members to the other protocol, one by one. */
  deploys: s.between(0, 10),
  /** With 1, each node is limited to the feature level before the consumer protocol until it restarts. */
  upgrades: s.between(0, 1),
}

export interface PlanConsumerProtocol extends Shape<typeof consumerProtocolFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameConsumerProtocol: PlanConsumerProtocol = {
  members: 2,
  staticMembers: 0,
  patternMembers: 0,
  transactionalMembers: 0,
  assignor: 0,
  revokeMs: 0,
  startsClassic: 0,
  deploys: 0,
  upgrades: 0,
}
