// The rows of the schema table (messages.ts) for the messages that open a connection and describe the cluster.

import { unknownOperations } from './common-fields.ts'
import {
  array,
  bool,
  bytes,
  int8,
  int16,
  int32,
  int64,
  string,
  struct,
  structs,
  uuid,
} from './fields.ts'

/** The `endpointType` of DescribeCluster that asks for brokers, and not for Kafka's controllers. */
export const brokerEndpoints = 1

export const clusterMessages = {
  ListOffsets: {
    key: 2,
    versions: { min: 1, max: 11, flexible: 6 },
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
      timeoutMs: int32.since(10),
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
  DescribeLogDirs: {
    key: 35,
    versions: { min: 0, max: 4, flexible: 2 },
    request: struct({ topics: structs({ topic: string, partitions: array(int32) }).orNull() }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16.since(3),
      results: structs({
        errorCode: int16,
        logDir: string,
        topics: structs({
          name: string,
          partitions: structs({
            partitionIndex: int32,
            partitionSize: int64,
            offsetLag: int64.or(0),
            isFutureKey: bool.or(false),
          }),
        }),
        totalBytes: int64.or(-1).since(4),
        usableBytes: int64.or(-1).since(4),
      }),
    }),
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
  DescribeCluster: {
    key: 60,
    versions: { min: 0, max: 2, flexible: 0 },
    request: struct({
      includeClusterAuthorizedOperations: bool,
      endpointType: int8.or(brokerEndpoints).since(1),
      includeFencedBrokers: bool.since(2),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16,
      errorMessage: string.orNull(),
      endpointType: int8.or(brokerEndpoints).since(1),
      clusterId: string,
      controllerId: int32,
      brokers: structs({
        brokerId: int32,
        host: string,
        port: int32,
        rack: string.orNull(),
        isFenced: bool.since(2),
      }),
      clusterAuthorizedOperations: unknownOperations,
    }),
  },
}
