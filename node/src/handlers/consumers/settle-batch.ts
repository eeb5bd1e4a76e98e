// `http-settle` acknowledges or gives back many leases of clients without the quorate library. It asks each node that has
// granted some of them once, and that node waits for one commit in each partition. Each lease has its own result.

import { type ErrorBody, errorBody, type QuorateError } from '@quorate/protocol'
import { type PlainLease, type PlainSettleKind, s, type ValueOf } from '@quorate/protocol/private'
import { type PeerMethod, type PeerOutcome, together } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { required } from '../../observe/invariants.ts'
import { groupOfLease } from '../../partition/delivery/plain-consumers.ts'
import { all, type Task, waitFor } from '../../scheduling/task.ts'
import { type Authorizing, refusalOf } from '../common/authorize.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { callPeer } from '../common/peer-calls.ts'
import { errorOfAck, unreachable } from './plain.ts'

type Context = Needs<'cluster' | 'peers'>
/** The error of one lease, or undefined if it was settled. */
type Outcome = QuorateError | undefined

/** Below feature level 8, each lease needs a request between nodes. At most this many go to one node at once. */
const singleRequestsMax = 100

const settleSchema = s.inline({ kind: s.oneOf('ack', 'give-back'), ids: s.list(s.text) })
const settledSchema = s.inline({ results: s.list(s.oneOf('done', 'lost', 'retry', 'unknown')) })

const settleMethod: PeerMethod<
  ValueOf<typeof settleSchema>,
  ValueOf<typeof settledSchema>,
  Needs<'groups'>
> = {
  name: 'settle-leases',
  request: settleSchema,
  reply: settledSchema,
  timeoutMs: limits.plainRequestTimeoutMs,
  serve: ({ groups }, { kind, ids }, done) =>
    groups.plain.settleAll(ids, { kind }, (results) => done({ value: { results } })),
}

function* handleSettle(
  context: Context & Authorizing,
  request: ApiRequest<'http-settle'>,
): ReplyTask<'http-settle'> {
  const { kind, leases } = request.body
  const refusalFor = memoized((groupId: number) =>
    refusalOf(context, { ...request, verb: 'ack' }, [{ on: 'lease', lease: String(groupId) }]),
  )
  const outcomes: Outcome[] = leases.map(({ id }) => refusalFor(groupOfLease(id)))
  const positionsByNode = new Map<string, number[]>()
  for (const [at, { node }] of leases.entries()) {
    if (outcomes[at] !== undefined) continue
    if (positionsByNode.get(node)?.push(at) === undefined) positionsByNode.set(node, [at])
  }
  function* settle([node, positions]: [string, number[]]): Task {
    const ids = positions.map((at) => leases[at]!.id)
    const settled = yield* settleAt(context, node, kind, ids)
    for (const [index, at] of positions.entries()) outcomes[at] = settled[index]
  }
  yield* all([...positionsByNode].map(settle))
  const resultOf = memoized((error: Outcome): { ok: true } | ErrorBody =>
    error === undefined ? { ok: true } : errorBody(error),
  )
  return { results: outcomes.map(resultOf) }
}

/** Settles leases that one node has granted, and returns their outcomes in the same order. */
export function* settleAt(
  context: Context,
  node: string,
  kind: PlainSettleKind,
  ids: readonly string[],
): Task<Outcome[]> {
  const { cluster } = context
  const errorOf = memoized(errorOfAck)
  if (node !== cluster.self) {
    if (!cluster.nodeIds().includes(node)) return ids.map(() => errorOf('lost'))
    if (!cluster.level.has(sizeLevel)) return yield* settleSingly(context, node, kind, ids)
  }
  const outcome = yield* callPeer(context, node, settleMethod, { kind, ids })
  if ('error' in outcome) return new Array(ids.length).fill(unreachable(node, outcome.error))
  const { results } = outcome.value
  return ids.map((_, at) => errorOf(required(results[at], 'each lease has a result')))
}

function* settleSingly(
  { peers }: Context,
  node: string,
  kind: PlainSettleKind,
  ids: readonly string[],
): Task<Outcome[]> {
  const outcomeOf = (outcome: PeerOutcome<unknown>): Outcome => {
    if ('value' in outcome) return undefined
    return outcome.isReply ? outcome.error : unreachable(node, outcome.error)
  }
  const settle = (id: string, done: (outcome: Outcome) => void): void => {
    const lease: PlainLease = { node, id }
    const request = { verb: 'ack', topic: '', group: '', body: { lease, kind } } as const
    peers.invoke(node, request, limits.plainRequestTimeoutMs, (each) => done(outcomeOf(each)))
  }
  const outcomes: Outcome[] = []
  while (outcomes.length < ids.length) {
    const some = ids.slice(outcomes.length, outcomes.length + singleRequestsMax)
    outcomes.push(...(yield* waitFor<Outcome[]>((resume) => together(some, settle, resume))))
  }
  return outcomes
}

function memoized<Key, Value>(compute: (key: Key) => Value): (key: Key) => Value {
  const known = new Map<Key, Value>()
  return (key) => {
    if (!known.has(key)) known.set(key, compute(key))
    return known.get(key) as Value
  }
}

export const settleBatchModule = handlerModule({ 'http-settle': handleSettle }, [settleMethod])
