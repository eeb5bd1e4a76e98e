// Serves the rounds that rotate the cluster secret: all nodes accept the new secret, then prove it, and then forget
// the old one. A round begins only once every node has the previous one on disk, so any two nodes can connect at any
// moment, whatever crashes.
//
// The nodes take a step one after the other, in the order of their ids, and a node takes part in one rotation at a
// time. Of two rotations that begin at once, the first node therefore admits one, and the other changes nothing. That
// node also finishes last, so that no rotation begins before the previous one has ended everywhere.

import { QuorateError } from '@quorate/protocol'
import { invalid, s } from '@quorate/protocol/private'
import {
  type RotationReport,
  type RotationStep,
  rotationStages,
  secretId,
  stageProblem,
} from '../../access/rotation.ts'
import type { PeerMethod } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { unwrap } from '../../scheduling/task.ts'
import { handlerModule, type Needs, type ReplyTask } from '../common/context.ts'
import { synchronize } from '../common/metadata.ts'
import { callEach, callPeer } from '../common/peer-calls.ts'

type Context = Needs<'host' | 'cluster' | 'metadataLog' | 'peers' | 'givenUp' | 'secrets'>

/** The stage that all nodes must have reached before a round begins. */
const stageBefore = { accept: 'unknown', prove: 'accepted', forget: 'proven' } as const

function* handleSecret(context: Context, request: ApiRequest<'secret'>): ReplyTask<'secret'> {
  const { round, secret } = request.body
  const id = secretId(secret)
  // A node that was added a moment ago must not be left out, so the list of nodes has to be current.
  yield* synchronize(context)
  const nodes = participants(context)
  for (const [at, outcome] of (yield* callEach(context, nodes, reportMethod, { id })).entries()) {
    const report = unwrap(outcome)
    const problem = stageProblem(nodes[at]!, report.stage, stageBefore[round])
    if (problem !== undefined) throw problem
    checkEncrypted(nodes[at]!, report)
  }
  if (round === 'forget') {
    // Move all links to the new secret first. Forgetting the old one then closes no link that a node still uses.
    const renewals = yield* callEach(context, nodes, stepMethod, { step: 'renew', id })
    renewals.forEach(unwrap)
  }
  const step: RotationStep = round === 'accept' ? { step: round, secret } : { step: round, id }
  for (const node of round === 'forget' ? nodes.toReversed() : nodes) {
    // A link may have been dialled again since the check, and the secret must not travel unencrypted.
    checkEncrypted(context.cluster.self, context.secrets.report(id))
    unwrap(yield* callPeer(context, node, stepMethod, step))
  }
  return { nodes: nodes.length }
}

/** Returns the sorted ids of all nodes but those that were given up, which can never return. Throws if one is down. */
function participants({ cluster, givenUp }: Context): string[] {
  const members = cluster.members().nodes.filter((node) => !givenUp.includes(node))
  const nodes = members.map(({ nodeId }) => nodeId).sort()
  const down = nodes.filter((node) => !cluster.isUp(node))
  if (down.length === 0) return nodes
  const detail = `every node must be up to rotate the cluster secret, but ${cluster.self} cannot reach ${down.join(', ')}; start, replace or remove what is missing`
  throw new QuorateError('QUORATE_NOT_ENOUGH_NODES', detail)
}

function checkEncrypted(node: string, { plainTo }: RotationReport): void {
  if (plainTo.length === 0) return
  const detail = `the new secret must not travel unencrypted, but ${node} is connected to ${plainTo.join(', ')} without TLS; give every node a certificate with quorate cert issue`
  throw invalid(detail)
}

const hex = s.matching(/^[0-9a-f]{64}$/, '64 hexadecimal digits')

const reportMethod: PeerMethod<{ readonly id: string }, RotationReport, Context> = {
  name: 'secret-report',
  request: s.inline({ id: hex }),
  reply: s.inline({ stage: s.oneOf(...rotationStages), plainTo: s.list(s.text) }),
  serve: ({ secrets }, { id }, done) => done({ value: secrets.report(id) }),
}

const stepMethod: PeerMethod<RotationStep, true, Context> = {
  name: 'secret-step',
  request: s.anyOf(
    s.inline({ step: s.oneOf('accept'), secret: hex }),
    s.inline({ step: s.oneOf('prove', 'renew', 'forget'), id: hex }),
  ),
  reply: s.oneOf(true),
  // A step waits for the disk, or for new links.
  timeoutMs: 5_000,
  serve: ({ secrets }, step, done) =>
    secrets.take(step, (error) => done(error === undefined ? { value: true } : { error })),
}

export const secretModule = handlerModule({ secret: handleSecret }, [reportMethod, stepMethod])
