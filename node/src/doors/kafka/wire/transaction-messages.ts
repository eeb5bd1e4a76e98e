// The rows of the schema table (messages.ts) for the messages that idempotent and transactional producers use.

import { partitionErrors } from './common-fields.ts'
import { array, bool, int16, int32, int64, string, struct, structs } from './fields.ts'

const transactionalProducer = { transactionalId: string, producerId: int64, producerEpoch: int16 }

export const transactionMessages = {
  InitProducerId: {
    key: 22,
    versions: { min: 0, max: 4, flexible: 2 },
    request: struct({
      transactionalId: string.orNull(),
      transactionTimeoutMs: int32,
      producerId: int64.or(-1).since(3),
      producerEpoch: int16.or(-1).since(3),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16,
      producerId: int64.or(-1),
      producerEpoch: int16,
    }),
  },
  AddPartitionsToTxn: {
    key: 24,
    versions: { min: 0, max: 3, flexible: 3 },
    request: struct({
      ...transactionalProducer,
      topics: structs({ name: string, partitions: array(int32) }),
    }),
    response: struct({ throttleTimeMs: int32.or(0), results: partitionErrors }),
  },
  AddOffsetsToTxn: {
    key: 25,
    versions: { min: 0, max: 3, flexible: 3 },
    request: struct({ ...transactionalProducer, groupId: string }),
    response: struct({ throttleTimeMs: int32.or(0), errorCode: int16 }),
  },
  EndTxn: {
    key: 26,
    versions: { min: 0, max: 3, flexible: 3 },
    request: struct({ ...transactionalProducer, committed: bool }),
    response: struct({ throttleTimeMs: int32.or(0), errorCode: int16 }),
  },
  TxnOffsetCommit: {
    key: 28,
    versions: { min: 0, max: 3, flexible: 3 },
    request: struct({
      transactionalId: string,
      groupId: string,
      producerId: int64,
      producerEpoch: int16,
      generationId: int32.or(-1).since(3),
      memberId: string.since(3),
      groupInstanceId: string.orNull().since(3),
      topics: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          committedOffset: int64,
          committedLeaderEpoch: int32.or(-1).since(2),
          committedMetadata: string.orNull(),
        }),
      }),
    }),
    response: struct({ throttleTimeMs: int32.or(0), topics: partitionErrors }),
  },
  DescribeProducers: {
    key: 61,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({ topics: structs({ name: string, partitionIndexes: array(int32) }) }),
    response: struct({
      throttleTimeMs: int32.or(0),
      topics: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          errorCode: int16,
          errorMessage: string.orNull(),
          activeProducers: structs({
            producerId: int64,
            producerEpoch: int32,
            lastSequence: int32.or(-1),
            lastTimestamp: int64,
            coordinatorEpoch: int32.or(-1),
            currentTxnStartOffset: int64.or(-1),
          }),
        }),
      }),
    }),
  },
  DescribeTransactions: {
    key: 65,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({ transactionalIds: array(string) }),
    response: struct({
      throttleTimeMs: int32.or(0),
      transactionStates: structs({
        errorCode: int16,
        transactionalId: string,
        transactionState: string,
        transactionTimeoutMs: int32.or(0),
        transactionStartTimeMs: int64.or(-1),
        producerId: int64.or(-1),
        producerEpoch: int16.or(-1),
        topics: structs({ topic: string, partitions: array(int32) }),
      }),
    }),
  },
  ListTransactions: {
    key: 66,
    versions: { min: 0, max: 2, flexible: 0 },
    request: struct({
      stateFilters: array(string),
      producerIdFilters: array(int64),
      durationFilter: int64.or(-1).since(1),
      transactionalIdPattern: string.orNull().since(2),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16,
      unknownStateFilters: array(string),
      transactionStates: structs({
        transactionalId: string,
        producerId: int64,
        transactionState: string,
      }),
    }),
  },
}
