// The rows of the schema table (messages.ts) for the heartbeats of share groups and streams groups, which quorate
// always refuses. They are advertised so that a client sends them, and the node can log why its consumer fails. The
// bodies of the requests are never read, and the lists of the responses are always empty.

import { array, int8, int16, int32, string, struct } from './fields.ts'

const refusal = { throttleTimeMs: int32.or(0), errorCode: int16, errorMessage: string.orNull() }
const emptyList = array(int8).or([])

export const refusedMessages = {
  ShareGroupHeartbeat: {
    key: 76,
    versions: { min: 0, max: 1, flexible: 0 },
    request: struct({}),
    response: struct({
      ...refusal,
      memberId: string.orNull(),
      memberEpoch: int32.or(0),
      heartbeatIntervalMs: int32.or(0),
      assignment: struct({}).orNull(),
    }),
  },
  StreamsGroupHeartbeat: {
    key: 88,
    versions: { min: 0, max: 0, flexible: 0 },
    request: struct({}),
    response: struct({
      ...refusal,
      memberId: string.or(''),
      memberEpoch: int32.or(0),
      heartbeatIntervalMs: int32.or(0),
      acceptableRecoveryLag: int32.or(0),
      taskOffsetIntervalMs: int32.or(0),
      status: emptyList,
      activeTasks: emptyList,
      standbyTasks: emptyList,
      warmupTasks: emptyList,
      endpointInformationEpoch: int32.or(0),
      partitionsByUserEndpoint: emptyList,
    }),
  },
}
