// The rows of the schema table (messages.ts) for the messages that consumer groups and their offsets use.

import { partitionErrors, unknownOperations } from './common-fields.ts'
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

const ownedPartitions = structs({ topicId: uuid, partitions: array(int32) })
const describedAssignment = struct({
  topicPartitions: structs({ topicId: uuid, topicName: string, partitions: array(int32) }),
})

export const groupMessages = {
  OffsetCommit: {
    key: 8,
    versions: { min: 2, max: 9, flexible: 8 },
    request: struct({
      groupId: string,
      // A member of the consumer protocol sends its member epoch here.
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
    versions: { min: 1, max: 9, flexible: 6 },
    request: struct({
      groupId: string.until(7),
      topics: askedOffsets.until(7),
      groups: structs({
        groupId: string,
        memberId: string.orNull().since(9),
        memberEpoch: int32.or(-1).since(9),
        topics: askedOffsets,
      }).since(8),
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
  DeleteGroups: {
    key: 42,
    versions: { min: 0, max: 2, flexible: 2 },
    request: struct({ groupNames: array(string) }),
    response: struct({
      throttleTimeMs: int32.or(0),
      results: structs({ groupId: string, errorCode: int16 }),
    }),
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
  ConsumerGroupHeartbeat: {
    key: 68,
    versions: { min: 0, max: 1, flexible: 0 },
    // A field that is null or -1 has not changed since the member's previous heartbeat.
    request: struct({
      groupId: string,
      memberId: string,
      memberEpoch: int32,
      instanceId: string.orNull(),
      rackId: string.orNull(),
      rebalanceTimeoutMs: int32.or(-1),
      subscribedTopicNames: array(string).orNull(),
      subscribedTopicRegex: string.orNull().since(1),
      serverAssignor: string.orNull(),
      topicPartitions: ownedPartitions.orNull(),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16,
      errorMessage: string.orNull(),
      memberId: string.orNull(),
      memberEpoch: int32.or(0),
      heartbeatIntervalMs: int32.or(0),
      assignment: struct({ topicPartitions: ownedPartitions }).orNull(),
    }),
  },
  ConsumerGroupDescribe: {
    key: 69,
    versions: { min: 0, max: 1, flexible: 0 },
    request: struct({ groupIds: array(string), includeAuthorizedOperations: bool.or(false) }),
    response: struct({
      throttleTimeMs: int32.or(0),
      groups: structs({
        errorCode: int16,
        errorMessage: string.orNull(),
        groupId: string,
        groupState: string.or(''),
        groupEpoch: int32.or(0),
        assignmentEpoch: int32.or(0),
        assignorName: string.or(''),
        members: structs({
          memberId: string,
          instanceId: string.orNull(),
          rackId: string.orNull(),
          memberEpoch: int32,
          clientId: string,
          clientHost: string,
          subscribedTopicNames: array(string),
          subscribedTopicRegex: string.orNull(),
          assignment: describedAssignment,
          targetAssignment: describedAssignment,
          memberType: int8.or(-1).since(1),
        }),
        authorizedOperations: unknownOperations,
      }),
    }),
  },
}
