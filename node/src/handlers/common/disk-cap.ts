// Applies a user's disk quota to a request that stores records. The node that holds the client's connection decides, so
// a request from another node always passes.

import { QuorateError } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import type { Needs } from './context.ts'

type Context = Needs<'diskCaps'>

/** Returns the detail with which to refuse `bytes` of new records, or undefined if the caller may store them. */
export function diskCapRefusal(
  { diskCaps }: Context,
  { login }: Caller,
  bytes: number,
): Task<string | undefined> {
  return waitFor((resume) => diskCaps.admit(login?.user, bytes, resume))
}

/** Throws unless the caller may store `bytes` of new records. Use it for requests that are never duplicates. */
export function* checkDiskCap(context: Context, caller: Caller, bytes: number): Task {
  const refusal = yield* diskCapRefusal(context, caller, bytes)
  if (refusal !== undefined) throw new QuorateError('QUORATE_OVERLOADED', refusal)
}
