// The rows of the schema table (messages.ts) for the messages that create, change and delete topics.

import { array, bool, int8, int16, int32, string, struct, structs, uuid } from './fields.ts'

const alteredConfigs = struct({
  throttleTimeMs: int32.or(0),
  responses: structs({
    errorCode: int16,
    errorMessage: string.orNull(),
    resourceType: int8,
    resourceName: string,
  }),
})

export const topicMessages = {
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
  AlterPartitionReassignments: {
    key: 45,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({
      timeoutMs: int32.or(60_000),
      topics: structs({
        name: string,
        partitions: structs({ partitionIndex: int32, replicas: array(int32).orNull() }),
      }),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16,
      errorMessage: string.orNull(),
      responses: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          errorCode: int16,
          errorMessage: string.orNull(),
        }),
      }),
    }),
  },
  ListPartitionReassignments: {
    key: 46,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({
      timeoutMs: int32.or(60_000),
      topics: structs({ name: string, partitionIndexes: array(int32) }).orNull(),
    }),
    response: struct({
      throttleTimeMs: int32.or(0),
      errorCode: int16,
      errorMessage: string.orNull(),
      topics: structs({
        name: string,
        partitions: structs({
          partitionIndex: int32,
          replicas: array(int32),
          addingReplicas: array(int32),
          removingReplicas: array(int32),
        }),
      }),
    }),
  },
}
