// The single entry point to the handlers. For every request, from any door, the dispatcher checks the names, authorizes
// the request, shortens its deadline if there is no quorum (no-quorum.ts), waits for the feature level that it needs
// and calls its handler. It audits the outcome of a change. The table of operations in the protocol package says what
// each operation needs and changes.

import {
  isLetterTopic,
  QuorateError,
  topicNameRule,
  type Verb,
  validTopicName,
} from '@quorate/protocol'
import { kafkaTopicName, type Need, operationOf, ownerName } from '@quorate/protocol/private'
import type { Precheck } from '../api/precheck.ts'
import type { AnyRequest, ApiCall, ApiRequest } from '../api/request.ts'
import { invariant } from '../observe/invariants.ts'
import { runTask, type Task } from '../scheduling/task.ts'
import { readsDeadLetters, refusalOf } from './common/authorize.ts'
import type {
  DispatchWithHandler,
  Handlers,
  NodeContext,
  OperationHandler,
} from './common/context.ts'
import { earlyNeeds } from './common/early-needs.ts'
import { checkGroupName } from './common/group-protocol.ts'
import { reachLevel, synchronize } from './common/metadata.ts'
import { checkDeadLetterVerb } from './common/topic-lookup.ts'
import { handlers } from './modules.ts'
import { DeadlinePolicy } from './no-quorum.ts'
import type { RequestTimes } from './request-times.ts'

interface DispatchOptions {
  /** Reports a bug in quorate itself that showed up while a request was served. */
  defect(verb: Verb, error: unknown): void
  /** Records how long each authorized request takes. */
  readonly times?: RequestTimes
}

/** The handler of each operation, except those of the Kafka door, whose adapters pass theirs with each call. */
const usualHandlers: Partial<Handlers<Verb>> = handlers satisfies Handlers<
  Exclude<Verb, `kafka-${string}`>
>

export function createDispatch(
  context: NodeContext,
  { defect, times }: DispatchOptions,
): DispatchWithHandler {
  const deadlines = new DeadlinePolicy(context)
  return <Each extends Verb>(received: ApiCall<Each>, given?: OperationHandler<Each>): void => {
    const handler: OperationHandler<Each> | undefined = given ?? usualHandlers[received.verb]
    invariant(handler !== undefined, 'an operation has a handler')
    invariant(!received.isForwarded || received.caller.isTrustedPeer, 'only peers forward requests')
    checkNames(received)
    const laterNeeds = authorize(context, received)
    if (isLetterTopic(received.topic)) checkDeadLetterVerb(context, received.verb, received.topic)
    const call = deadlines.withDeadline(audited(context, times?.timed(received) ?? received))
    const abort = (error: unknown): void => {
      // The request may already have been passed on, so the outcome of an unexpected error is unknown.
      call.fail(error instanceof QuorateError ? error : new QuorateError('QUORATE_INTERNAL'))
      if (!(error instanceof QuorateError)) defect(call.verb, error)
    }
    const inShare = (work: () => void): void => context.shares.run(call.caller, work)
    const scope = { host: context.host, deadlineMs: call.deadlineMs, failed: abort, inShare }
    const request = { ...call, abort }
    try {
      const hasLevel = operationOf(call.verb).level !== undefined
      const mayWait = hasLevel || laterNeeds !== undefined || needsLatestTable(context, call)
      // The most frequent requests wait for nothing here and their handlers take callbacks, so they need no task.
      if (mayWait) runTask(scope, serve(context, request, handler, laterNeeds))
      else {
        const task = handler(context, request)
        if (task !== undefined) runTask(scope, task, request.respond)
      }
    } catch (error) {
      abort(error)
    }
  }
}

function* serve<Each extends Verb>(
  context: NodeContext,
  given: ApiRequest<Each>,
  handler: OperationHandler<Each>,
  laterNeeds: readonly Need[] | undefined,
): Task {
  const { level } = operationOf(given.verb)
  const needed = typeof level === 'function' ? level(given.body) : level
  if (needed !== undefined) yield* reachLevel(context, needed)
  if (needsLatestTable(context, given)) {
    yield* synchronize(context)
    // A node that is still not locked refuses nothing, and has already audited what is missing.
    if (context.guard.isLocked) authorize(context, given)
  }
  const request = laterNeeds ? yield* authorizeReader(context, given, laterNeeds) : given
  const task = handler(context, request)
  if (task !== undefined) request.respond(yield* task)
}

export function createPrecheck(context: NodeContext): Precheck {
  return (call) => {
    const { caller, verb } = call
    // A request that is served despite a missing right is audited by the dispatcher, and so is one without a login.
    if (!context.guard.enforcesRights(caller) || context.guard.userOf(caller) === undefined) return
    checkNames(call)
    const refusal = refusalOf(context, call, earlyNeeds(verb, call))
    if (refusal !== undefined) throw refusal
  }
}

/**
 * Throws unless the caller has every right that the request needs. It runs before anything is read, forwarded or
 * proposed. Requests from other nodes are not checked, because the node that holds the client's connection has already
 * authorized them. Returns the needs that must be judged again later, or undefined if there are none.
 */
function authorize<Each extends Verb>(
  context: NodeContext,
  call: ApiCall<Each>,
): Need[] | undefined {
  const { guard } = context
  const { caller, verb } = call
  const row = operationOf(verb)
  const isAlwaysEnforced = row.evenIfOpen === true && !caller.isTrustedPeer
  if (!isAlwaysEnforced && !guard.auditsRights(caller)) return undefined
  const isEnforced = isAlwaysEnforced || guard.enforcesRights(caller)
  const needs = row.needs(call)
  const withoutLogin =
    guard.userOf(caller) === undefined && !isAlwaysEnforced
      ? guard.refuse(caller, verb, 'a login', { shown: 'access to this cluster' })
      : undefined
  const refusal = withoutLogin ?? refusalOf(context, call, needs, isEnforced)
  if (refusal !== undefined) throw refusal
  const laterNeeds = needs.filter((need) =>
    isEnforced ? readsDeadLetters(context, need) : 'use' in need && need.use === 'consume',
  )
  return laterNeeds.length > 0 ? laterNeeds : undefined
}

/**
 * Returns true if the request is a change that must be judged with the latest access table. A node that was down or cut
 * off may still admit a removed user, whose change would wait there and take effect when the node reconnects. A request
 * that must work without a quorum cannot wait for that table.
 */
function needsLatestTable<Each extends Verb>({ guard }: NodeContext, call: ApiCall<Each>): boolean {
  // The owner's rights do not depend on the table.
  if (!guard.auditsRights(call.caller) || call.caller.login?.user === ownerName) return false
  const { changes, withoutQuorum } = operationOf(call.verb)
  return withoutQuorum !== true && changes(call) !== undefined
}

/**
 * Returns the request with a reply that checks the rights again, because a reader may lose them while it waits.
 * Either the cluster is not locked yet, or the request reads a dead-letter queue. What that needs depends on the topics
 * that the queue's group has joined, so it is also judged with the latest metadata before it is served.
 */
function* authorizeReader<Each extends Verb>(
  context: NodeContext,
  request: ApiRequest<Each>,
  needs: readonly Need[],
): Task<ApiRequest<Each>> {
  const { servedBy, changes } = operationOf(request.verb)
  const judge = (): QuorateError | undefined =>
    context.guard.isLocked ? refusalOf(context, request, needs) : undefined
  const respond: ApiRequest<Each>['respond'] = (reply) => {
    const refusal = changes(request) === undefined ? judge() : undefined
    if (refusal === undefined) request.respond(reply)
    else request.fail(refusal)
  }
  // The queue's leader sees by itself whether its metadata is too old for the records that it has.
  if (servedBy !== 'leader' && context.guard.isLocked) yield* synchronize(context)
  const refusal = judge()
  if (refusal !== undefined) throw refusal
  return { ...request, respond }
}

/** A continuous backup repeats these requests every few seconds. */
const continuedVerbs: ReadonlySet<Verb> = new Set(['backup-logs', 'backup-cut'])

/** Returns the call with a reply that writes the audit record, if the request is a change. */
function audited<Each extends Verb>({ guard }: NodeContext, call: ApiCall<Each>): ApiCall<Each> {
  const { caller, verb } = call
  const resource = caller.isTrustedPeer ? undefined : operationOf(verb).changes(call)
  if (resource === undefined) return call
  const wasChecked = guard.auditsRights(caller)
  let isAnswered = false
  const record = (outcome: string): void => {
    // The change may have added the first user or removed the last one. A refusal has its own record.
    const isAudited = (wasChecked || guard.auditsRights(caller)) && outcome !== 'QUORATE_PERMISSION'
    if (isAudited && !isAnswered) {
      if (continuedVerbs.has(verb)) guard.audit.continuedChange(caller, verb, resource, outcome)
      else guard.audit.change(caller, verb, resource, outcome)
    }
    isAnswered = true
  }
  return {
    ...call,
    respond: (reply) => {
      record('done')
      call.respond(reply)
    },
    fail: (error) => {
      record(error.code)
      call.fail(error)
    },
  }
}

function checkNames({ verb, topic, group }: Pick<AnyRequest, 'verb' | 'topic' | 'group'>): void {
  const { names } = operationOf(verb)
  const isInternal = isLetterTopic(topic) || (verb === 'move' && topic === kafkaTopicName)
  if (names?.includes('topic') && !validTopicName(topic) && !isInternal) {
    throw new QuorateError(
      'QUORATE_INVALID_TOPIC',
      `${JSON.stringify(topic)}; a topic name must have ${topicNameRule}`,
    )
  }
  if (names?.includes('group')) checkGroupName(verb, group)
}
