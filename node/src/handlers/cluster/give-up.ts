// `node-give-up` lets an operator declare that a node's disk is permanently lost. It works without a metadata
// leader, because the metadata log may itself be waiting for that node. Every reachable node is first asked whether
// it is connected to the lost node. If none of them is, they all store the declaration on disk.
// duties/node-given-up.ts and the replicas then act on it.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { type Task, unwrap } from '../../scheduling/task.ts'
import { type GivenUpNode, givenUpFields } from '../../storage/folder/given-up-file.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { callEach } from '../common/peer-calls.ts'
import { reportRisk } from '../common/risk.ts'
import { checkGiveUp, type LossContext } from './loss-check.ts'

type Context = Needs<'cluster' | 'metadata' | 'peers' | 'givenUp'>

function* handleGiveUp(
  context: Context & LossContext & Needs<'log'>,
  request: ApiRequest<'node-give-up'>,
): ReplyTask<'node-give-up'> {
  const nodeId = request.body.node
  const member = context.cluster.members().nodes.find((each) => each.nodeId === nodeId)
  if (member === undefined) throw new QuorateError('QUORATE_UNKNOWN_NODE', nodeId)
  const { incarnation } = member
  const node = { nodeId, incarnation }
  // A late or repeated request must not give up the node that has replaced the lost one.
  const { incarnation: meant = incarnation } = request.body
  if (meant !== incarnation) {
    throw new QuorateError(
      'QUORATE_WRONG_NODE',
      `${nodeId} has incarnation ${incarnation}, not ${meant}`,
    )
  }
  const problem = context.givenUp.problem(node) ?? replaceable(context, nodeId)
  if (problem !== undefined) throw problem
  const all = context.cluster.nodeIds()
  const others = all.filter((each) => each !== context.cluster.self && each !== nodeId)
  const peers = others.filter((each) => context.cluster.isUp(each))
  if (2 * (peers.length + 1) <= all.length) {
    const detail = `${context.cluster.self} can reach only ${peers.length + 1} of ${all.length} nodes, including itself`
    throw new QuorateError('QUORATE_NO_QUORUM', detail)
  }
  yield* takeStep(context, peers, { ...node, only: 'ask' })
  const warning = yield* checkGiveUp(context, request)
  yield* takeStep(context, [context.cluster.self], { ...node, only: 'keep' })
  const risk = reportRisk(context, request, warning)
  yield* takeStep(context, peers, { ...node, only: 'keep' })
  const by = [context.cluster.self, ...peers].sort()
  const unreached = others.filter((each) => !peers.includes(each))
  return { node: nodeId, incarnation, by, unreached, ...risk }
}

/**
 * Returns an error if the operator should replace the node instead of giving it up. Replacing is possible whenever
 * the metadata log has a leader, and it also stops shards from waiting for the lost node.
 */
function replaceable(context: Context, nodeId: string): QuorateError | undefined {
  const { node: leader } = context.cluster.metadataLeader()
  const isLeaving = context.metadata().nodeById(nodeId)?.leaving === true
  if (isLeaving || leader === undefined || !context.cluster.isUp(leader)) return undefined
  const detail = `there is no need to give up ${nodeId}, because the metadata log has a leader (${leader}); replace ${nodeId} instead`
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}

type GiveUpStep = GivenUpNode & { readonly only: 'ask' | 'keep' }

/** Sends one step of the give-up to the nodes. Once all have answered, it throws the first error, if there is one. */
function* takeStep(context: Context, nodes: readonly string[], step: GiveUpStep): Task {
  for (const outcome of yield* callEach(context, nodes, giveUpMethod, step)) unwrap(outcome)
}

/**
 * The peer request for both steps of a give-up. With `only: 'ask'`, the receiver just checks that the lost node may
 * be given up. With `only: 'keep'`, it stores the declaration on disk.
 */
const giveUpMethod: PeerMethod<GiveUpStep, true, Context> = {
  name: 'give-up',
  request: s.inline({ ...givenUpFields, only: s.oneOf('ask', 'keep') }),
  reply: s.oneOf(true),
  serve: ({ givenUp }, { only, ...node }, done) => {
    const ended = (error: QuorateError | undefined): void =>
      done(error === undefined ? { value: true } : { error })
    if (only === 'ask') ended(givenUp.problem(node))
    else givenUp.giveUp(node, ended)
  },
}

export const giveUpModule = handlerModule({ 'node-give-up': handleGiveUp }, [giveUpMethod])
