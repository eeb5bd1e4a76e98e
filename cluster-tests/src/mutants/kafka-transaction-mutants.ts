// Bugs in Kafka transactions. Plans of the kind `sim-streams` must find them.
import { inFile, type Mutant } from './mutant.ts'

const inDirectory = inFile('node/src/partition/kafka/transaction-directory.ts')
const inMarks = inFile('node/src/partition/kafka/connection-marks.ts')
const inLookup = inFile('node/src/handlers/kafka/transaction-lookup.ts')
const inBarrier = inFile('node/src/handlers/kafka/transaction-barrier.ts')
const inStoredIds = inFile('node/src/partition/parts/kafka-transactions.ts')
const inMismatch = inFile('backup/src/replay/mismatch.ts')

const wronglyCommitted = /are committed as one transaction|is committed (while|after|in two parts)/

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'kafka-deadline-keeps-epoch',
    harm: 'a Kafka producer commits the second half of a transaction whose first half has timed out',
    patches: [inDirectory('producerEpoch: producerEpoch + 1,', 'producerEpoch,')],
    says: /is committed, but|out of order|fatal error INVALID_TXN_STATE/,
  },
  {
    name: 'kafka-zombie-batch-held',
    harm: "the batch of a fenced Kafka producer commits with its successor's transaction",
    patches: [
      inLookup(
        'if (refusal !== kafkaErrors.NONE) return refusal',
        'if (refusal !== kafkaErrors.NONE && !(id && added.has(shardKey(shard)))) return refusal',
      ),
    ],
    says: wronglyCommitted,
  },
  {
    name: 'kafka-late-end-accepted',
    harm: 'a late EndTxn ends the next Kafka transaction',
    patches: [inDirectory('if (!isMarked) return { errorCode: tryAgain }', '')],
    says: /is committed while|is committed, but|out of order|fatal error INVALID_TXN_STATE/,
  },
  {
    name: 'kafka-abort-keeps-mark',
    harm: 'the late offsets of an aborted Kafka transaction commit with the next one',
    patches: [inMarks('this.#offsets = undefined', '')],
    says: wronglyCommitted,
  },
  {
    name: 'kafka-barrier-skipped',
    harm: 'Kafka Streams restores its state without the last transaction of its predecessor',
    patches: [inBarrier("return stage !== 'open' && stage !== 'ended'", 'return false')],
    says: /the barrier has reported the end/,
  },
  {
    name: 'kafka-restore-keeps-ids',
    harm: 'an epoch of a Kafka producer from before a restore is still valid after it',
    patches: [inStoredIds('if (step.restore === undefined) return', 'return')],
    says: /after a restore, .* still knows/,
  },
  {
    name: 'kafka-undecided-share-trusted',
    harm: 'salvage does not report a Kafka transaction that has lost some of its batches',
    patches: [
      inMismatch(
        "return { problem: 'unconfirmed', lacking: [...lacking, ...doubtful], isOfCut }",
        'return undefined',
      ),
    ],
    says: /after a restore, .* is not reported/,
  },
]

export const kafkaTransactionMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-streams',
  budget: { plans: 10, cpuSeconds: 120 },
}))
