// The waits that the tasks of a leader's services have in common. These tasks run in `LeaderContext.scope`.

import { QuorateError } from '@quorate/protocol'
import type { CallResult } from '../../api/request.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { LeaderContext } from './leader-service.ts'

/** Waits until the partition actor has handled the messages that are already in its mailbox. */
export function yieldToMailbox({ runLater }: Pick<LeaderContext, 'runLater'>): Task {
  return waitFor((resume) => runLater(resume))
}

/** Waits for a callback that receives an error or nothing, and throws that error. */
export function* successOf(start: (done: (error?: QuorateError) => void) => void): Task {
  const error = yield* waitFor<QuorateError | undefined>(start)
  if (error !== undefined) throw error
}

/** Returns the result of a task, or the QuorateError that it throws. Any other exception is a defect, and is rethrown. */
export function* outcomeOf<Value>(task: Task<Value>): Task<CallResult<Value>> {
  try {
    return { value: yield* task }
  } catch (error) {
    if (error instanceof QuorateError) return { error }
    throw error
  }
}
