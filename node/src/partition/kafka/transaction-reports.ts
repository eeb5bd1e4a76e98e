// Describes Kafka transactions and producers for Kafka's tools and for the barrier (handlers/kafka/transaction-barrier.ts).
// These functions only read, and do no IO.

import type { KafkaProducerId } from '@quorate/protocol/private'
import type { PartitionMachine } from '../machine/machine.ts'
import { type Holds, holds } from '../parts/holds.ts'
import type { TransactionalIdRow } from '../parts/kafka-transactions.ts'
import { type ProducerSummary, producers } from '../parts/producers.ts'

/** Kafka's names for the states of a transactional id. Only those that `stateNameOf` returns occur here. */
export const stateNames: ReadonlySet<string> = new Set([
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
  'Dead',
  'PrepareEpochFence',
])

export function stateNameOf(
  { state, open }: TransactionalIdRow,
  isReleasing: (id: string) => boolean,
): string {
  if (open !== undefined) return 'Ongoing'
  if (state.outcome === 'none') return 'Empty'
  if (state.outcome === 'abort') return 'CompleteAbort'
  return state.releasing.some(isReleasing) ? 'PrepareCommit' : 'CompleteCommit'
}

/** What the coordinator says about a transaction whose batches a partition holds. */
export interface TransactionProgress {
  readonly id: string
  /** `offsets` means that the transaction is open and has offsets of a group. `ended` is aborted or long finished. */
  readonly stage: 'open' | 'offsets' | 'committed' | 'ended'
  /** The producer of an open transaction. */
  readonly producer?: KafkaProducerId | undefined
}

/** The producers that one replica of a partition knows. */
export interface ReplicaProducers {
  readonly producers: readonly ProducerSummary[]
  /** The Kafka transactions that have batches in the partition, with the log time of their first one. */
  readonly held: readonly { readonly id: string; readonly startedMs: number }[]
  readonly nextOffset: number
}

export function producersIn(machine: PartitionMachine): ReplicaProducers {
  return {
    producers: machine.part(producers).summaries(machine.lastAppendTimeMs),
    held: kafkaHoldsIn(machine.part(holds)),
    nextOffset: machine.nextOffset,
  }
}

export function kafkaHoldsIn(table: Holds): ReplicaProducers['held'] {
  return [...table.all()].filter(({ kafka }) => kafka !== undefined)
}
