// Defines the stages and steps of a rotation of the cluster secret. handlers/access/secret.ts takes all nodes through
// the steps, and duties/node-secrets.ts carries them out on one node.

import { QuorateError } from '@quorate/protocol'
import { signClaims } from './verifiers.ts'

/**
 * How far a node has come with one new secret. From `unknown` on, the stages follow each other in this order. `taken`
 * means that the node is rotating to a different secret.
 */
export const rotationStages = ['taken', 'unknown', 'accepted', 'proven', 'finished'] as const
export type RotationStage = (typeof rotationStages)[number]

export interface RotationReport {
  readonly stage: RotationStage
  /** The peers that the node has dialled beyond loopback without TLS. */
  readonly plainTo: readonly string[]
}

/** Only `accept` carries the secret. `renew` moves the node's outgoing links to the new secret. */
export type RotationStep =
  | { readonly step: 'accept'; readonly secret: string }
  | { readonly step: 'prove' | 'renew' | 'forget'; readonly id: string }

export interface SecretRotation {
  /** `id` is the `secretId` of the new secret. */
  report(id: string): RotationReport
  /** Takes a step, unless the node has already taken it. `done` is called once the result is on disk. */
  take(step: RotationStep, done: (error: QuorateError | undefined) => void): void
}

/** Returns a name for a secret, from which the secret cannot be computed. */
export function secretId(secret: string): string {
  return signClaims(secret, ['quorate secret id'])
}

/** Returns an error unless the node has reached the stage `needed`. */
export function stageProblem(
  node: string,
  stage: RotationStage,
  needed: RotationStage,
): QuorateError | undefined {
  if (rotationStages.indexOf(stage) >= rotationStages.indexOf(needed)) return undefined
  if (stage !== 'taken') {
    const detail = `the round is out of order, because ${node} has not ${needed} the new secret yet`
    return new QuorateError('QUORATE_INVALID_REQUEST', detail)
  }
  const detail = `${node} is already rotating to another secret; finish that rotation with the cluster plan that began it, or with one that quorate cluster rebuild-plan writes on ${node}`
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}
