// Holds back a request with the option `byTimestamp` until every node knows it. An older leader would ignore the option,
// and answer by the append time.

import { QuorateError } from '@quorate/protocol'
import { isByTimestamp } from '@quorate/protocol/private'
import { sizeLevel } from '../../limits/level.ts'
import type { Task } from '../../scheduling/task.ts'
import type { Needs } from './context.ts'
import { reachLevel } from './metadata.ts'

/** Waits for the feature level if the position or request has the option. The error names the option. */
export function* checkByTimestamp(context: Needs<'cluster'>, value: unknown): Task {
  if (!isByTimestamp(value)) return
  try {
    yield* reachLevel(context, sizeLevel)
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error
    throw new QuorateError(error.code, `byTimestamp: ${error.detail}`, { outcome: 'not-applied' })
  }
}
