// The schema table of the Kafka messages that quorate serves. A row has the API's key, the served versions, and the
// fields of its request and response. From the version `flexible` on, lengths are varints and every struct ends with
// tagged fields. The table lists no tagged field, because quorate needs none of them.

import {
  array,
  bool,
  bytes,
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

/** A set of authorized operations. Its default value says that they are unknown. */
const unknownOperations = int32.or(-(2 ** 31))
const askedOffsets = structs({ name: string, partitionIndexes: array(int32) }).orNull()
const committedOffsets = structs({
  name: string,
  partitions: structs({
    partitionIndex: int32,
    committedOffset: int64,
    committedLeaderEpoch: int32.or(-1).since(5),
    metadata: string.orNull(),
    errorCode: int16,
  }),
})
const partitionErrors = structs({
  name: string,
  partitions: structs({ partitionIndex: int32, errorCode: int16 }),
})
const transactionalProducer = { transactionalId: string, producerId: int64, producerEpoch: int16 }
const alteredConfigs = struct({
  throttleTimeMs: int32.or(0),
  responses: structs({
    errorCode: int16,
    errorMessage: string.orNull(),
    resourceType: int8,
    resourceName: string,
  }),
})

export const messages = {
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
  ListOffsets: {
    key: 2,
    versions: { min: 1, max: 7, flexible: 6 },
    request: struct({
      replicaId: int32.or(-1),
      isolationLevel: int8.since(2),
      topics: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          currentLeaderEpoch: int32.or(-1).since(4),
          timestamp: int64,
        }),
      }),
    }),
    response: struct({
      throttleTimeMs: int32.since(2),
      topics: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          errorCode: int16,
          timestamp: int64.or(-1),
          offset: int64.or(-1),
          leaderEpoch: int32.or(-1).since(4),
        }),
      }),
    }),
  },
  Metadata: {
    key: 3,
    versions: { min: 0, max: 12, flexible: 9 },
    request: struct({
      topics: structs({ topicId: uuid.since(10), name: string.orNull() }).orNull(),
      allowAutoTopicCreation: bool.or(true).since(4),
      includeClusterAuthorizedOperations: bool.since(8).until(10),
      includeTopicAuthorizedOperations: bool.since(8),
    }),
    response: struct({
      throttleTimeMs: int32.since(3),
      brokers: structs({
        nodeId: int32,
        host: string,
        port: int32,
        rack: string.orNull().since(1),
      }),
      clusterId: string.orNull().since(2),
      controllerId: int32.or(-1).since(1),
      topics: structs({
        errorCode: int16,
        name: string.orNull().or(''),
        topicId: uuid.since(10),
        isInternal: bool.since(1),
        partitions: structs({
          errorCode: int16,
          partitionIndex: int32,
          leaderId: int32,
          leaderEpoch: int32.or(-1).since(7),
          replicaNodes: array(int32),
          isrNodes: array(int32),
          offlineReplicas: array(int32).since(5),
        }),
        topicAuthorizedOperations: unknownOperations.since(8),
      }),
      clusterAuthorizedOperations: unknownOperations.since(8).until(10),
    }),
  },
  OffsetCommit: {
    key: 8,
    versions: { min: 2, max: 8, flexible: 8 },
    request: struct({
      groupId: string,
      generationId: int32.or(-1),
      memberId: string,
      groupInstanceId: string.orNull().since(7),
      retentionTimeMs: int64.or(-1).until(4),
      topics: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          committedOffset: int64,
          committedLeaderEpoch: int32.or(-1).since(6),
          committedMetadata: string.orNull(),
        }),
      }),
    }),
    response: struct({ throttleTimeMs: int32.since(3), topics: partitionErrors }),
  },
  OffsetFetch: {
    key: 9,
    versions: { min: 1, max: 8, flexible: 6 },
    request: struct({
      groupId: string.until(7),
      topics: askedOffsets.until(7),
      groups: structs({ groupId: string, topics: askedOffsets }).since(8),
      requireStable: bool.since(7),
    }),
    response: struct({
      throttleTimeMs: int32.since(3),
      topics: committedOffsets.until(7),
      errorCode: int16.since(2).until(7),
      groups: structs({ groupId: string, topics: committedOffsets, errorCode: int16 }).since(8),
    }),
  },
  FindCoordinator: {
    key: 10,
    versions: { min: 0, max: 4, flexible: 3 },
    request: struct({
      key: string.until(3),
      keyType: int8.since(1),
      coordinatorKeys: array(string).since(4),
    }),
    response: struct({
      throttleTimeMs: int32.since(1),
      errorCode: int16.until(3),
      errorMessage: string.orNull().since(1).until(3),
      nodeId: int32.until(3),
      host: string.until(3),
      port: int32.until(3),
      coordinators: structs({
        key: string,
        nodeId: int32,
        host: string,
        port: int32,
        errorCode: int16,
        errorMessage: string.orNull(),
      }).since(4),
    }),
  },
  JoinGroup: {
    key: 11,
    versions: { min: 0, max: 9, flexible: 6 },
    request: struct({
      groupId: string,
      sessionTimeoutMs: int32,
      rebalanceTimeoutMs: int32.or(-1).since(1),
      memberId: string,
      groupInstanceId: string.orNull().since(5),
      protocolType: string,
      protocols: structs({ name: string, metadata: bytes }),
      reason: string.orNull().since(8),
    }),
    response: struct({
      throttleTimeMs: int32.since(2),
      errorCode: int16,
      generationId: int32.or(-1),
      protocolType: string.orNull().since(7),
      protocolName: string.orNull().or(''),
      leader: string,
      skipAssignment: bool.since(9),
      memberId: string,
      members: structs({
        memberId: string,
        groupInstanceId: string.orNull().since(5),
        metadata: bytes,
      }),
    }),
  },
  Heartbeat: {
    key: 12,
    versions: { min: 0, max: 4, flexible: 4 },
    request: struct({
      groupId: string,
      generationId: int32,
      memberId: string,
      groupInstanceId: string.orNull().since(3),
    }),
    response: struct({ throttleTimeMs: int32.since(1), errorCode: int16 }),
  },
  LeaveGroup: {
    key: 13,
    versions: { min: 0, max: 5, flexible: 4 },
    request: struct({
      groupId: string,
      memberId: string.until(2),
      members: structs({
        memberId: string,
        groupInstanceId: string.orNull(),
        reason: string.orNull().since(5),
      }).since(3),
    }),
    response: struct({
      throttleTimeMs: int32.since(1),
      errorCode: int16,
      members: structs({
        memberId: string,
        groupInstanceId: string.orNull(),
        errorCode: int16,
      }).since(3),
    }),
  },
  SyncGroup: {
    key: 14,
    versions: { min: 0, max: 5, flexible: 4 },
    request: struct({
      groupId: string,
      generationId: int32,
      memberId: string,
      groupInstanceId: string.orNull().since(3),
      protocolType: string.orNull().since(5),
      protocolName: string.orNull().since(5),
      assignments: structs({ memberId: string, assignment: bytes }),
    }),
    response: struct({
      throttleTimeMs: int32.since(1),
      errorCode: int16,
      protocolType: string.orNull().since(5),
      protocolName: string.orNull().since(5),
      assignment: bytes,
    }),
  },
  DescribeGroups: {
    key: 15,
    versions: { min: 0, max: 5, flexible: 5 },
    request: struct({ groups: array(string), includeAuthorizedOperations: bool.since(3) }),
    response: struct({
      throttleTimeMs: int32.since(1),
      groups: structs({
        errorCode: int16,
        groupId: string,
        groupState: string,
        protocolType: string,
        protocolData: string,
        members: structs({
          memberId: string,
          groupInstanceId: string.orNull().since(4),
          clientId: string,
          clientHost: string,
          memberMetadata: bytes,
          memberAssignment: bytes,
        }),
        authorizedOperations: unknownOperations.since(3),
      }),
    }),
  },
  ListGroups: {
    key: 16,
    versions: { min: 0, max: 5, flexible: 3 },
    request: struct({ statesFilter: array(string).since(4), typesFilter: array(string).since(5) }),
    response: struct({
      throttleTimeMs: int32.since(1),
      errorCode: int16,
      groups: structs({
        groupId: string,
        protocolType: string,
        groupState: string.since(4),
        groupType: string.since(5),
      }),
    }),
  },
  SaslHandshake: {
    key: 17,
    versions: { min: 0, max: 1, flexible: Infinity },
    request: struct({ mechanism: string }),
    response: struct({ errorCode: int16, mechanisms: array(string) }),
  },
  ApiVersions: {
    key: 18,
    versions: { min: 0, max: 4, flexible: 3 },
    request: struct({
      clientSoftwareName: string.since(3),
      clientSoftwareVersion: string.since(3),
    }),
    response: struct({
      errorCode: int16,
      apiKeys: structs({ apiKey: int16, minVersion: int16, maxVersion: int16 }),
      throttleTimeMs: int32.since(1),
    }),
  },
  CreateTopics: {
    key: 19,
    versions: { min: 2, max: 7, flexible: 5 },
    request: struct({
      topics: structs({
        name: string,
        numPartitions: int32,
        replicationFactor: int16,
        assignments: structs({ partitionIndex: int32, brokerIds: array(int32) }),
        configs: structs({ name: string, value: string.orNull() }),
      }),
      timeoutMs: int32.or(60_000),
      validateOnly: bool,
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      topics: structs({
        name: string,
        topicId: uuid.since(7),
        errorCode: int16,
        errorMessage: string.orNull(),
        numPartitions: int32.or(-1).since(5),
        replicationFactor: int16.or(-1).since(5),
        configs: structs({
          name: string,
          value: string.orNull(),
          readOnly: bool,
          configSource: int8.or(-1),
          isSensitive: bool,
        })
          .orNull()
          .since(5),
      }),
    }),
  },
  DeleteTopics: {
    key: 20,
    versions: { min: 1, max: 6, flexible: 4 },
    request: struct({
      topics: structs({ name: string.orNull(), topicId: uuid }).since(6),
      topicNames: array(string).until(5),
      timeoutMs: int32,
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      responses: structs({
        name: string.orNull(),
        topicId: uuid.since(6),
        errorCode: int16,
        errorMessage: string.orNull().since(5),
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
  DescribeConfigs: {
    key: 32,
    versions: { min: 1, max: 4, flexible: 4 },
    request: struct({
      resources: structs({
        resourceType: int8,
        resourceName: string,
        configurationKeys: array(string).orNull(),
      }),
      includeSynonyms: bool,
      includeDocumentation: bool.since(3),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      results: structs({
        errorCode: int16,
        errorMessage: string.orNull(),
        resourceType: int8,
        resourceName: string,
        configs: structs({
          name: string,
          value: string.orNull(),
          readOnly: bool,
          configSource: int8.or(-1),
          isSensitive: bool,
          synonyms: structs({ name: string, value: string.orNull(), source: int8 }),
          configType: int8.since(3),
          documentation: string.orNull().since(3),
        }),
      }),
    }),
  },
  AlterConfigs: {
    key: 33,
    versions: { min: 0, max: 2, flexible: 2 },
    request: struct({
      resources: structs({
        resourceType: int8,
        resourceName: string,
        configs: structs({ name: string, value: string.orNull() }),
      }),
      validateOnly: bool,
    }),
    response: alteredConfigs,
  },
  SaslAuthenticate: {
    key: 36,
    versions: { min: 0, max: 2, flexible: 2 },
    request: struct({ authBytes: bytes }),
    response: struct({
      errorCode: int16,
      errorMessage: string.orNull(),
      authBytes: bytes,
      sessionLifetimeMs: int64.since(1),
    }),
  },
  CreatePartitions: {
    key: 37,
    versions: { min: 0, max: 3, flexible: 2 },
    request: struct({
      topics: structs({
        name: string,
        count: int32,
        assignments: structs({ brokerIds: array(int32) }).orNull(),
      }),
      timeoutMs: int32.or(60_000),
      validateOnly: bool,
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      results: structs({ name: string, errorCode: int16, errorMessage: string.orNull() }),
    }),
  },
  DeleteGroups: {
    key: 42,
    versions: { min: 0, max: 2, flexible: 2 },
    request: struct({ groupNames: array(string) }),
    response: struct({
      throttleTimeMs: int32.or(0),
      results: structs({ groupId: string, errorCode: int16 }),
    }),
  },
  IncrementalAlterConfigs: {
    key: 44,
    versions: { min: 0, max: 1, flexible: 1 },
    request: struct({
      resources: structs({
        resourceType: int8,
        resourceName: string,
        configs: structs({ name: string, configOperation: int8, value: string.orNull() }),
      }),
      validateOnly: bool,
    }),
    response: alteredConfigs,
  },
  OffsetDelete: {
    key: 47,
    versions: { min: 0, max: 0, flexible: Infinity },
    request: struct({
      groupId: string,
      topics: structs({ name: string, partitions: structs({ partitionIndex: int32 }) }),
    }),
    response: struct({ errorCode: int16, throttleTimeMs: int32.or(0), topics: partitionErrors }),
  },
  DescribeCluster: {
    key: 60,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({ includeClusterAuthorizedOperations: bool }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16,
      errorMessage: string.orNull(),
      clusterId: string,
      controllerId: int32,
      brokers: structs({ brokerId: int32, host: string, port: int32, rack: string.orNull() }),
      clusterAuthorizedOperations: unknownOperations,
    }),
  },
}

export type ApiName = keyof typeof messages
type Types<
  Api extends ApiName,
  Side extends 'request' | 'response',
> = (typeof messages)[Api][Side]['types']

/** A request as the node reads it. A field that its version lacks has the default value. */
export type KafkaRequest<Api extends ApiName> = Types<Api, 'request'>['read']
/** A response as the node writes it. A field that its version lacks is ignored. */
export type KafkaResponse<Api extends ApiName> = Types<Api, 'response'>['written']
/** A request as a client writes it. */
export type SentKafkaRequest<Api extends ApiName> = Types<Api, 'request'>['written']
/** A response as a client reads it. */
export type ReceivedKafkaResponse<Api extends ApiName> = Types<Api, 'response'>['read']

export const apiNames = Object.keys(messages) as readonly ApiName[]
export const apiByKey: ReadonlyMap<number, ApiName> = new Map(
  apiNames.map((api) => [messages[api].key, api]),
)

/** Says which message a frame holds. */
export interface MessageType<Api extends ApiName = ApiName> {
  readonly api: Api
  readonly version: number
}

export function isFlexible({ api, version }: MessageType): boolean {
  return version >= messages[api].versions.flexible
}

/**
 * Returns true if the response header has tagged fields. That of ApiVersions never has them, so that a client of any
 * version can read it.
 */
export function hasTaggedResponseHeader(type: MessageType): boolean {
  return isFlexible(type) && type.api !== 'ApiVersions'
}
