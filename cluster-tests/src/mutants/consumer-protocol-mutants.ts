// Bugs in the coordinator of groups that use the consumer protocol of KIP-848. Plans of the kind `sim-consumers` must
// find them.
import { inFile, type Mutant } from './mutant.ts'

const inConsumers = inFile('node/src/partition/kafka/consumer-group.ts')
const inGroup = inFile('node/src/partition/kafka/kafka-group.ts')
const inStoredGroups = inFile('node/src/partition/parts/kafka-groups.ts')

const twoOwners = /partition \d+ has two owners/

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'consumer-revocation-unconfirmed',
    harm: 'a Kafka consumer gets a partition that its previous owner still reads',
    patches: [inConsumers('owned?.has(key) ?? true', 'owned?.has(key) ?? false')],
    says: twoOwners,
  },
  {
    name: 'consumer-failover-ends-revocation',
    harm: 'a new coordinator gives away a partition that a Kafka consumer has yet to revoke',
    patches: [
      inConsumers(
        'for (const record of members) this.#add(record)',
        'for (const record of members) this.#add({ ...record, revoking: noPartitions })',
      ),
      // The broker's own assertion would stop the replica before the checker sees the second owner.
      inStoredGroups(
        'const held = new Set<string>()',
        'const held = { has: () => false, add() {} }',
      ),
    ],
    says: twoOwners,
  },
  {
    name: 'consumer-ignores-classic-members',
    harm: 'members of both group protocols read the same partition during a rolling deploy',
    patches: [
      inGroup(
        "hasClassicMembers: () => this.classic.state !== 'Empty'",
        'hasClassicMembers: () => false',
      ),
    ],
    says: twoOwners,
  },
  {
    name: 'consumer-failover-rebalances',
    harm: 'a failover of the coordinator starts a rebalance in a stable group of Kafka consumers',
    patches: [
      inConsumers(
        'this.#host = host\nthis.#head = head',
        'this.#host = host\nthis.#head = { ...head, epoch: head.epoch + 1, isAssigned: false }',
      ),
    ],
    says: /although no member has joined or left/,
  },
  {
    name: 'consumer-waits-for-free-partition',
    harm: 'a group of Kafka consumers never converges, because a member never gets the partitions that others have revoked',
    patches: [
      inConsumers(
        'free.length === 0 && revoking.size === 0',
        'record.epoch > 0 && revoking.size === 0',
      ),
    ],
    says: /does not converge/,
  },
]

export const consumerProtocolMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-consumers',
  budget: { plans: 60, cpuSeconds: 360 },
}))
