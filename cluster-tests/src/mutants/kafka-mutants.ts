// Bugs in the Kafka door and in the coordinator of Kafka groups. Plans of the kind `sim-kafka` must find them.
import { inFile, type Mutant } from './mutant.ts'

const inErrors = inFile('node/src/api/kafka-errors.ts')
const inProduce = inFile('node/src/handlers/kafka/produce.ts')
const inFetch = inFile('node/src/handlers/kafka/fetch.ts')
const inPositions = inFile('node/src/partition/reading/positions.ts')
const inGroup = inFile('node/src/partition/kafka/classic-group.ts')
const inMembers = inFile('node/src/partition/kafka/member-set.ts')
const inCoordinator = inFile('node/src/partition/kafka/coordinator-service.ts')
const inStoredGroups = inFile('node/src/partition/parts/kafka-groups.ts')

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'kafka-inexact-duplicate-acked',
    harm: 'records that reuse the sequence numbers of an abandoned batch are acknowledged but not stored',
    patches: [inProduce('error === undefined && isStored', 'error === undefined')],
    says: /was acked at \d+@-1 and is synced on 0 disks/,
  },
  {
    name: 'kafka-sequence-error-after-refusal',
    harm: 'a Kafka producer gets a fatal sequence error for the batch that follows a retriable error',
    patches: [inProduce('return earlier.result', 'return result')],
    says: /fatal error (OUT_OF_ORDER_SEQUENCE_NUMBER|UNKNOWN_PRODUCER_ID)/,
  },
  {
    name: 'kafka-unknown-outcome-not-leader',
    harm: 'a Kafka producer is told that a stored batch was not stored, and may reuse its sequence numbers',
    patches: [
      inErrors("? 'REQUEST_TIMED_OUT' : translations", "? 'NOT_LEADER_OR_FOLLOWER' : translations"),
    ],
    says: /aborted-read|is synced on 0 disks/,
  },
  {
    name: 'kafka-out-of-range-unconfirmed',
    harm: 'a deposed leader makes a Kafka consumer reset its position',
    patches: [
      inFetch(
        'yield* confirmedEnd(local)\n    if (end === undefined) return kafkaErrors.NOT_LEADER_OR_FOLLOWER',
        'log.endOffset\n    if (end === undefined) return kafkaErrors.NOT_LEADER_OR_FOLLOWER',
      ),
    ],
    says: /must reset its position/,
  },
  {
    name: 'kafka-generation-not-logged',
    harm: 'a failover of the coordinator evicts the members of a stable Kafka group',
    patches: [inGroup("this.#state = 'Stable'\n    this.#logCurrent()", "this.#state = 'Stable'")],
    says: /is evicted before its session|has two assignments/,
  },
  {
    name: 'kafka-coordinator-answers-early',
    harm: 'a failover of the coordinator loses an acknowledged commit',
    patches: [
      inCoordinator(
        'this.#proposed.push(turn)',
        'this.#proposed.push({ ...turn, index: 0 })\n    this.applied()',
      ),
    ],
    says: /an acknowledged commit is lost/,
  },
  {
    name: 'kafka-old-generation-commits',
    harm: 'a member of an old generation overwrites the offsets of its successor',
    patches: [
      inGroup(
        'return NONE\n    const member = this.#inGeneration(request)',
        'return NONE\n    const member = this.#members.identify(request)',
      ),
    ],
    says: /is fenced by generation/,
  },
  {
    name: 'kafka-replaced-instance-commits',
    harm: 'a static member that has been replaced overwrites the offsets of its successor',
    patches: [
      inMembers(
        `this.#byId.get(memberId) : this.ofInstance(groupInstanceId)
    if (member === undefined) return kafkaErrors.UNKNOWN_MEMBER_ID
    return member.record.memberId === memberId ? member : kafkaErrors.FENCED_INSTANCE_ID`,
        `this.#byId.get(memberId) : this.ofInstance(groupInstanceId)
    return member ?? kafkaErrors.UNKNOWN_MEMBER_ID`,
      ),
    ],
    says: /is fenced by a newer member/,
  },
  {
    name: 'kafka-restore-keeps-members',
    harm: 'a member that joined before a restore can still commit after it',
    patches: [inStoredGroups('if (step.restore === undefined) return', 'return')],
    says: /is valid after a restore/,
  },
  {
    name: 'kafka-gap-out-of-range',
    harm: 'a Kafka consumer that was ahead of a backup resets its position after the restore',
    patches: [
      inFetch(
        'const offset = log.gaps.after(asked.offset)',
        'const offset = log.gaps.around(asked.offset) ? -1 : log.gaps.after(asked.offset)',
      ),
    ],
    says: /after a restore, .* must reset its position/,
  },
  {
    name: 'kafka-watermark-after-gap',
    harm: 'a Kafka consumer never reaches the high watermark of a restored partition',
    patches: [inFetch('log.gaps.before(log.endOffset)', 'log.endOffset')],
    says: /after a restore, .* waits at .* for the end/,
  },
  {
    name: 'kafka-latest-after-gap',
    harm: 'a Kafka consumer never reaches the latest offset of a restored partition',
    patches: [inPositions('gaps.before(nextOffset)', 'nextOffset')],
    says: /after a restore, .* waits at .* for the end/,
  },
]

export const kafkaMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-kafka',
  budget: { plans: 60, cpuSeconds: 180 },
}))
