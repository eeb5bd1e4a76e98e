// Keeps the cluster secrets that this node proves and accepts, and carries out this node's part of a rotation, which
// handlers/access/secret.ts coordinates. A change takes effect only once it is on disk. Every step can be repeated,
// and none is ever undone, so a late or repeated request does no harm.

import { QuorateError } from '@quorate/protocol'
import type { ClusterSecrets } from '../access/owner.ts'
import {
  type RotationReport,
  type RotationStep,
  type SecretRotation,
  secretId,
  stageProblem,
} from '../access/rotation.ts'
import { acceptedSecrets, type StoredSecrets, saveSecrets } from '../storage/folder/secret.ts'
import { isLoopback, parseAddress } from '../text/address.ts'
import type { NodeParts } from './node-parts.ts'

type SecretParts = Pick<NodeParts, 'nodeId' | 'opened' | 'open' | 'environment' | 'options'>
type Done = (error: QuorateError | undefined) => void

/** How often, and for how long, a node checks whether its links have moved to the new secret. */
const renewCheckMs = 50
const renewChecksMax = 80

export class NodeSecrets implements ClusterSecrets, SecretRotation {
  readonly #parts: SecretParts
  #stored: StoredSecrets
  /** True while the secrets are being written to disk. */
  #saving = false

  constructor(parts: SecretParts) {
    this.#parts = parts
    this.#stored = parts.opened.secrets
  }

  proven(): string {
    const { secret, next } = this.#stored
    return next?.isProven ? next.secret : secret
  }

  accepted(): readonly string[] {
    return acceptedSecrets(this.#stored)
  }

  report(id: string): RotationReport {
    const exposed = this.#parts.open
      .mesh()
      .connections()
      .filter(({ isEncrypted }) => !isEncrypted)
      .filter(
        ({ isOverFabric, address }) => isOverFabric || !isLoopback(parseAddress(address).host),
      )
    return { stage: this.#stage(id), plainTo: [...new Set(exposed.map(({ node }) => node))] }
  }

  take(step: RotationStep, done: Done): void {
    const { nodeId } = this.#parts
    const stage = this.#stage(step.step === 'accept' ? secretId(step.secret) : step.id)
    const needed = {
      accept: 'unknown',
      prove: 'accepted',
      renew: 'proven',
      forget: 'proven',
    } as const
    const problem = stageProblem(nodeId, stage, needed[step.step])
    const { secret, next } = this.#stored
    if (problem !== undefined) done(problem)
    else if (step.step === 'renew') this.#renewLinks(renewChecksMax, done)
    else if (step.step === 'accept' && stage === 'unknown') {
      this.#save({ secret, next: { secret: step.secret, isProven: false } }, 'accept', done)
    } else if (step.step === 'prove' && stage === 'accepted' && next !== undefined) {
      this.#save({ secret, next: { ...next, isProven: true } }, 'prove', done)
    } else if (step.step === 'forget' && stage === 'proven' && next !== undefined) {
      this.#save({ secret: next.secret }, 'forget', done)
    } else done(undefined)
  }

  #stage(id: string): RotationReport['stage'] {
    const { secret, next } = this.#stored
    if (secretId(secret) === id) return 'finished'
    if (next === undefined) return 'unknown'
    if (secretId(next.secret) !== id) return 'taken'
    return next.isProven ? 'proven' : 'accepted'
  }

  #save(stored: StoredSecrets, round: string, done: Done): void {
    const { nodeId, environment, options, open } = this.#parts
    if (this.#saving) {
      done(new QuorateError('QUORATE_OVERLOADED', `${nodeId} is writing its secrets; try again`))
      return
    }
    this.#saving = true
    saveSecrets(environment.disk, options.folder, stored, (error) => {
      this.#saving = false
      if (error !== undefined) {
        const detail = `${nodeId} cannot write its secrets: ${error.message}`
        done(new QuorateError('QUORATE_STORAGE_FAILED', detail))
        return
      }
      this.#stored = stored
      environment.log.info('secret.rotating', { round })
      open.mesh().secretsChanged()
      open.door().reviewLogins()
      done(undefined)
    })
  }

  /** Calls `done` once none of this node's outgoing links depends on a secret other than the one that it proves. */
  #renewLinks(checksLeft: number, done: Done): void {
    const { nodeId, open } = this.#parts
    const stale = open
      .mesh()
      .connections()
      .filter(({ secret }) => secret !== this.proven())
    if (stale.length === 0) done(undefined)
    else if (checksLeft === 0) {
      const peers = [...new Set(stale.map(({ node }) => node))].join(', ')
      done(
        new QuorateError(
          'QUORATE_TIMEOUT',
          `${nodeId} could not connect to ${peers} with the new secret`,
        ),
      )
    } else {
      open.mesh().renew(stale)
      open.context().host.after(renewCheckMs, () => this.#renewLinks(checksLeft - 1, done))
    }
  }
}
