// Lets a task call other nodes, and lets a peer method be served by a task.

import { QuorateError, type Verb } from '@quorate/protocol'
import type { ReplyOf } from '@quorate/protocol/private'
import type { PeerInvocation, PeerMethod, PeerOutcome } from '../../api/peers.ts'
import type { CallResult } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { invariant } from '../../observe/invariants.ts'
import type { Steps } from '../../scheduling/steps.ts'
import {
  all,
  runTask,
  type Task,
  type TaskScope,
  waitFor,
  waitInShare,
} from '../../scheduling/task.ts'
import type { Needs } from './context.ts'

type Method<Body, Reply> = PeerMethod<Body, Reply, never>

/** Calls a method on a node, which may be this one. */
export function callPeer<Body, Reply>(
  { peers }: Needs<'peers'>,
  node: string,
  method: Method<Body, Reply>,
  body: Body,
): Task<CallResult<Reply>> {
  return waitFor((resume) => peers.call(node, method, body, resume))
}

/** Lets a report skip a node that is frozen or cut off, instead of waiting for the timeout. A failure gives undefined. */
export function* callUnlessSilent<Body, Reply>(
  context: Needs<'cluster' | 'peers'>,
  node: string,
  method: Method<Body, Reply>,
  body: Body,
): Task<Reply | undefined> {
  if (context.cluster.isSilent(node)) return undefined
  const outcome = yield* callPeer(context, node, method, body)
  return 'value' in outcome ? outcome.value : undefined
}

/** Calls a method on these nodes concurrently, and returns the outcomes in the same order. */
export function callEach<Body, Reply>(
  context: Needs<'peers'>,
  nodes: readonly string[],
  method: Method<Body, Reply>,
  body: Body,
): Task<CallResult<Reply>[]> {
  return all(nodes.map((node) => callPeer(context, node, method, body)))
}

/** Calls a method on every node that is up, including this one. */
export function callAll<Body, Reply>(
  { peers }: Needs<'peers'>,
  method: Method<Body, Reply>,
  body: Body,
): Task<{ answers: Reply[]; failures: QuorateError[] }> {
  return waitInShare((resume) =>
    peers.callAll(method, body, (answers, failures) => resume({ answers, failures })),
  )
}

/** Runs an API operation on another node, which trusts this node to have authorized it. */
export function invokePeer<Each extends Verb>(
  { cluster, peers }: Needs<'cluster' | 'peers'>,
  node: string,
  request: PeerInvocation<Each>,
  timeoutMs: number = limits.plainRequestTimeoutMs,
): Task<PeerOutcome<ReplyOf<Each>>> {
  invariant(node !== cluster.self, 'a node does not forward a request to itself')
  return waitFor((resume) => peers.invoke(node, request, timeoutMs, resume))
}

/** Returns the scope of a task that serves no request. Every exception is logged, as that of a timer's callback is. */
export function inBackground({ host }: Needs<'host'>): TaskScope {
  const failed = (error: unknown): void => {
    host.after(0, () => {
      throw error
    })
  }
  return { host, failed }
}

/** Returns the `serve` of a peer method that replies with the result of a task, or with the error that it throws. */
export function servedBy<Body, Reply, Context extends Needs<'host'>>(
  task: (context: Context, body: Body) => Task<Reply>,
): PeerMethod<Body, Reply, Context>['serve'] {
  return (context, body, done) => {
    const background = inBackground(context)
    const failed = (error: unknown): void => {
      // Concurrent tasks may be refused one after the other. The first refusal is the reply, and the others are no defects.
      if (!(error instanceof QuorateError)) background.failed(error)
    }
    const scope = { host: context.host, failed }
    runTask(scope, caught(scope, task(context, body)), done)
  }
}

/**
 * Works like `servedBy` for a computation that visits many replicas, and must not block the event loop. Pass the
 * method's `timeoutMs` if it has a shorter one than usual.
 */
export function servedInSteps<Body, Reply, Context extends Needs<'host' | 'reports'>>(
  steps: (context: Context, body: Body) => Steps<Reply>,
  timeoutMs?: number,
): PeerMethod<Body, Reply, Context>['serve'] {
  const withinMs = timeoutMs === undefined ? undefined : timeoutMs / 4
  return servedBy((context, body) => context.reports.paced(steps(context, body), withinMs))
}

function* caught<Reply>(scope: TaskScope, task: Task<Reply>): Task<CallResult<Reply>> {
  try {
    return { value: yield* task }
  } catch (error) {
    if (error instanceof QuorateError) return { error }
    scope.failed(error)
    return { error: new QuorateError('QUORATE_INTERNAL') }
  }
}
