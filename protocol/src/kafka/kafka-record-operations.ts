// The operations with which the Kafka door writes and reads records. They are part of the table in operations.ts. Their
// handlers check the caller's rights for each topic.
import { nothing } from '../operations/changes.ts'
import { encoded, type Operation } from '../operations/operation.ts'
import { perItem } from '../operations/rights.ts'

function atLeaders(meaning: string, retry: 'safe' | 'unsafe'): Operation<unknown, unknown> {
  return {
    meaning,
    request: encoded('internal'),
    reply: encoded('internal'),
    needs: perItem,
    changes: nothing,
    retry,
    servedBy: 'leader',
  }
}

export const kafkaRecordOperations = {
  'kafka-produce': atLeaders("Appends a Kafka producer's record batches.", 'unsafe'),
  'kafka-fetch': atLeaders(
    'Reads record batches from several partitions, with a long poll.',
    'safe',
  ),
  'kafka-list-offsets': atLeaders(
    'Finds offsets by position or by the timestamps of records.',
    'safe',
  ),
}
