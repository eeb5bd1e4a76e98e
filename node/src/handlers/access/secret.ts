// Serves the rounds that rotate the cluster secret: all nodes accept the new secret, then prove it, and then forget
// the old one. A round begins only once every node has the previous one on disk, so any two nodes can connect at any
// moment, whatever crashes.
//
// The nodes take a step one after the other, in the order of their ids, and a node takes part in one rotation at a
// time. Of two rotations that begin at once, the first node therefore admits one, and the other changes nothing. That
// node also finishes last, so that no rotation begins before the previous one has ended everywhere.

import { QuorateError } from '@quorate/protocol'
import { s } from '@quorate/protocol/private'
import {
  type RotationReport,
  type RotationStep,
  rotationStages,
  secretId,
  stageProblem,
} from '../../access/rotation.ts'
import { type PeerMethod, together } from '../../api/peers.ts'
import type { ApiRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { handlerModule, type Needs } from '../common/context.ts'

type Context = Needs<'host' | 'cluster' | 'metadataLog' | 'peers' | 'givenUp' | 'secrets'>
type Request = ApiRequest<'secret'>
type Done = (error: QuorateError | undefined) => void

/** The stage that all nodes must have reached before a round begins. */
const stageBefore = { accept: 'unknown', prove: 'accepted', forget: 'proven' } as const

function handleSecret(context: Context, request: Request): void {
  const deadlineMs = request.deadlineMs ?? context.host.monotonicMs() + limits.adminTimeoutMs
  // A node that was added a moment ago must not be left out, so the list of nodes has to be current.
  context.metadataLog.synchronize(
    deadlineMs,
    request.guard((outcome) => {
      if ('error' in outcome) throw outcome.error
      runRound(context, request, participants(context))
    }),
  )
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

function runRound(context: Context, request: Request, nodes: readonly string[]): void {
  const { round, secret } = request.body
  const id = secretId(secret)
  const then = (next: () => void): Done =>
    request.guard((error) => {
      if (error !== undefined) throw error
      next()
    })
  const inTurn = ([node, ...rest]: readonly string[], step: RotationStep): void => {
    if (node === undefined) {
      request.respond({ nodes: nodes.length })
      return
    }
    // A link may have been dialled again since the check, and the secret must not travel unencrypted.
    const exposed = plainProblem(context.cluster.self, context.secrets.report(id))
    if (exposed !== undefined) throw exposed
    take(
      context,
      node,
      step,
      then(() => inTurn(rest, step)),
    )
  }
  const check = (node: string, done: Done): void =>
    context.peers.call(node, reportMethod, { id }, (outcome) => {
      if ('error' in outcome) done(outcome.error)
      else
        done(
          stageProblem(node, outcome.value.stage, stageBefore[round]) ??
            plainProblem(node, outcome.value),
        )
    })
  const begin = (): void => {
    if (round === 'accept') inTurn(nodes, { step: round, secret })
    else if (round === 'prove') inTurn(nodes, { step: round, id })
    else {
      // Move all links to the new secret first. Forgetting the old one then closes no link that a node still uses.
      const renew = (node: string, done: Done): void =>
        take(context, node, { step: 'renew', id }, done)
      atAll(
        nodes,
        renew,
        then(() => inTurn(nodes.toReversed(), { step: round, id })),
      )
    }
  }
  atAll(nodes, check, then(begin))
}

/** Runs `begin` for all nodes concurrently, and then calls `done` with the first error, if there is one. */
function atAll(
  nodes: readonly string[],
  begin: (node: string, done: Done) => void,
  done: Done,
): void {
  together(nodes, begin, (errors) => done(errors.find((error) => error !== undefined)))
}

function take({ peers }: Context, node: string, step: RotationStep, done: Done): void {
  peers.call(node, stepMethod, step, (outcome) =>
    done('error' in outcome ? outcome.error : undefined),
  )
}

function plainProblem(node: string, { plainTo }: RotationReport): QuorateError | undefined {
  if (plainTo.length === 0) return undefined
  const detail = `the new secret must not travel unencrypted, but ${node} is connected to ${plainTo.join(', ')} without TLS; give every node a certificate with quorate cert issue`
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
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
