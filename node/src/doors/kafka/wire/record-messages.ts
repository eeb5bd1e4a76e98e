// The rows of the schema table (messages.ts) for the messages that write and read records.

import {
  array,
  int8,
  int16,
  int32,
  int64,
  records,
  string,
  struct,
  structs,
  uuid,
} from './fields.ts'

export const recordMessages = {
  Produce: {
    key: 0,
    versions: { min: 3, max: 9, flexible: 9 },
    request: struct({
      transactionalId: string.orNull(),
      acks: int16,
      timeoutMs: int32,
      topicData: structs({
        name: string,
        partitionData: structs({ index: int32, records: records.orNull() }),
      }),
    }),
    response: struct({
      responses: structs({
        name: string,
        partitionResponses: structs({
          index: int32,
          errorCode: int16,
          baseOffset: int64,
          logAppendTimeMs: int64.or(-1),
          logStartOffset: int64.or(-1).since(5),
          recordErrors: structs({
            batchIndex: int32,
            batchIndexErrorMessage: string.orNull(),
          }).since(8),
          errorMessage: string.orNull().since(8),
        }),
      }),
      throttleTimeMs: int32.or(0),
    }),
  },
  Fetch: {
    key: 1,
    versions: { min: 4, max: 13, flexible: 12 },
    request: struct({
      replicaId: int32.or(-1),
      maxWaitMs: int32,
      minBytes: int32,
      maxBytes: int32.or(0x7fffffff),
      isolationLevel: int8.or(0),
      sessionId: int32.since(7),
      sessionEpoch: int32.or(-1).since(7),
      topics: structs({
        topic: string.until(12),
        topicId: uuid.since(13),
        partitions: structs({
          partition: int32,
          currentLeaderEpoch: int32.or(-1).since(9),
          fetchOffset: int64,
          lastFetchedEpoch: int32.or(-1).since(12),
          logStartOffset: int64.or(-1).since(5),
          partitionMaxBytes: int32,
        }),
      }),
      forgottenTopicsData: structs({
        topic: string.until(12),
        topicId: uuid.since(13),
        partitions: array(int32),
      }).since(7),
      rackId: string.since(11),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16.since(7),
      sessionId: int32.since(7),
      responses: structs({
        topic: string.until(12),
        topicId: uuid.since(13),
        partitions: structs({
          partitionIndex: int32,
          errorCode: int16,
          highWatermark: int64,
          lastStableOffset: int64.or(-1),
          logStartOffset: int64.or(-1).since(5),
          abortedTransactions: structs({ producerId: int64, firstOffset: int64 }).orNull(),
          preferredReadReplica: int32.or(-1).since(11),
          records: records.orNull(),
        }),
      }),
    }),
  },
  OffsetForLeaderEpoch: {
    key: 23,
    versions: { min: 2, max: 4, flexible: 4 },
    request: struct({
      replicaId: int32.or(-2).since(3),
      topics: structs({
        topic: string,
        partitions: structs({
          partition: int32,
          currentLeaderEpoch: int32.or(-1),
          leaderEpoch: int32,
        }),
      }),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      topics: structs({
        topic: string,
        partitions: structs({
          errorCode: int16,
          partition: int32,
          leaderEpoch: int32.or(-1),
          endOffset: int64.or(-1),
        }),
      }),
    }),
  },
  DeleteRecords: {
    key: 21,
    versions: { min: 0, max: 2, flexible: 2 },
    request: struct({
      topics: structs({
        name: string,
        partitions: structs({ partitionIndex: int32, offset: int64 }),
      }),
      timeoutMs: int32,
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      topics: structs({
        name: string,
        partitions: structs({ partitionIndex: int32, lowWatermark: int64, errorCode: int16 }),
      }),
    }),
  },
}
