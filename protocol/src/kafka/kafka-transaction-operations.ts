// The operations behind the transaction APIs of the Kafka protocol. They are part of the table in operations.ts. Each
// operation of a producer needs the right on its transactional id, because anybody who can use an id can fence its owner.
import { nothing } from '../operations/changes.ts'
import { kafkaLevel } from '../operations/feature-levels.ts'
import { encoded, type Operation } from '../operations/operation.ts'
import { type Need, onGroup, perItem } from '../operations/rights.ts'

export interface KafkaProducerId {
  readonly producerId: number
  readonly producerEpoch: number
}

/** Identifies the sender of a request in a transaction. */
export interface KafkaProducer extends KafkaProducerId {
  readonly transactionalId: string
}

type WithId = Pick<KafkaProducer, 'transactionalId'>

function onId({ transactionalId }: WithId): Need {
  return { on: 'transactional-id', transactionalId }
}

function ofProducer(meaning: string): Operation<WithId, unknown> {
  return {
    meaning,
    request: encoded('internal'),
    reply: encoded('internal'),
    needs: ({ body }) => [onId(body)],
    changes: nothing,
    level: kafkaLevel,
    retry: 'unsafe',
    servedBy: 'leader',
  }
}

function withGroup(meaning: string): Operation<WithId, unknown> {
  return {
    ...ofProducer(meaning),
    names: ['group'],
    needs: ({ group, body }) => [onId(body), onGroup('consume', group)],
  }
}

function report(meaning: string): Operation<unknown, unknown> {
  return {
    meaning,
    request: encoded('internal'),
    reply: encoded('internal'),
    needs: perItem,
    changes: nothing,
    level: kafkaLevel,
    retry: 'safe',
    servedBy: 'leader',
  }
}

export const kafkaTransactionOperations = {
  'kafka-check-transactional-id': ofProducer('Checks that the caller may use a transactional id.'),
  'kafka-init-transactions': ofProducer(
    'Fences the earlier producers of a transactional id, and returns the next epoch.',
  ),
  'kafka-add-partitions': ofProducer(
    'Adds partitions to a transaction. Each topic also needs the right to produce to it.',
  ),
  'kafka-add-offsets': withGroup("Opens a transaction for a group's offsets."),
  'kafka-hold-offsets': withGroup(
    'Stores offsets that commit with a transaction. Each topic also needs the right to consume it.',
  ),
  'kafka-hold-batches': ofProducer(
    'Stores the record batches of a transaction. Each topic also needs the right to produce to it.',
  ),
  'kafka-end-transaction': ofProducer('Commits or aborts a transaction.'),
  'kafka-list-transactions': report(
    'Lists the transactional ids that the caller may use or monitor.',
  ),
  'kafka-describe-transaction': report(
    'Describes a transactional id that the caller may use or monitor.',
  ),
  'kafka-describe-producers': report(
    'Lists the producers of partitions. Each topic needs the right to consume it.',
  ),
}
