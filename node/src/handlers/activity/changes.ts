// `changes` returns the elections and other changes that this node has seen, and waits for the next one if there is
// none yet. It asks no other node.

import type { ApiRequest } from '../../api/request.ts'
import { waitFor } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'

/** How long a woken request waits for more changes, so that a failover does not cause one reply for each partition. */
const gatherMs = 25
/** How long before the caller's deadline a request without changes is answered. */
const marginMs = 100

function* handleChanges(
  { host, changes, longPolls }: Needs<'host' | 'changes' | 'longPolls'>,
  request: ApiRequest<'changes'>,
): ReplyTask<'changes'> {
  const page = changes.read(request.body.after)
  const leftMs = (request.deadlineMs ?? Number.POSITIVE_INFINITY) - host.monotonicMs() - marginMs
  const waitMs = Math.min(request.body.waitMs ?? 0, leftMs)
  if (page.changes.length > 0 || page.missed || waitMs <= 0) return page
  const watches: (() => void)[] = [longPolls.admit(1)]
  yield* waitFor((resume) => {
    watches.push(
      changes.whenChanged(() => host.after(gatherMs, resume)),
      request.caller.whenClosed(() => host.after(0, resume)),
    )
    host.after(waitMs, resume)
  })
  for (const stop of watches) stop()
  return changes.read(page.next)
}

export const changesModule = handlerModule({ changes: handleChanges })
