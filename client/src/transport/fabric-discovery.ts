// Finds the cluster on a fabric, by asking the `who` subject. The answer replaces the server addresses that a client
// with direct connections is given.
import type { Host, TimerHandle } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import {
  decodeWho,
  type FabricEndpoint,
  type FabricError,
  type WhoAnswer,
} from '@quorate/protocol/private'

/** The time that each request waits for an answer. There is a second one because NATS may lose a message. */
const attemptsMs = [1_000, 3_000] as const
/** How long to wait after the first answer, so that a second cluster on the same subjects is noticed. */
const gatherMs = 50

export interface DiscoveryHandlers {
  found(cluster: WhoAnswer): void
  /** The code is QUORATE_WRONG_CLUSTER if no cluster can be chosen, and QUORATE_CONNECTION_FAILED if none answers. */
  failed(error: QuorateError): void
}

/**
 * Calls one of the handlers once, unless the returned function is called first.
 *
 * If `meantId` is given and that cluster answers, it is chosen whoever else answers. Another cluster is chosen only if it
 * is alone, because a restored cluster has a new id and still accepts the credentials of the old one.
 */
export function discoverCluster(
  endpoint: FabricEndpoint,
  host: Host,
  subject: string,
  handlers: DiscoveryHandlers,
  meantId?: string,
): () => void {
  let first: WhoAnswer | undefined
  /** The id of a cluster other than that of `first`, once an answer has named one. */
  let secondId: string | undefined
  let timer: TimerHandle | undefined
  let cancelRequest = (): void => {}
  const cancel = (): void => {
    cancelRequest()
    if (timer !== undefined) host.clearTimer(timer)
  }
  const decide = (answer: WhoAnswer): void => {
    cancel()
    if (secondId === undefined || answer.clusterId === meantId) handlers.found(answer)
    else handlers.failed(twoClusters(subject, answer.clusterId, secondId, meantId))
  }
  const answered = ({ payload }: { readonly payload: Uint8Array }): void => {
    const answer = decodeWho(payload)
    if (answer === undefined) return
    first ??= answer
    secondId ??= answer.clusterId === first.clusterId ? answer.otherClusterId : answer.clusterId
    if (answer.clusterId === meantId) decide(answer)
    else if (meantId !== undefined) return
    else if (secondId !== undefined) decide(first)
    else timer ??= host.setTimer(() => decide(answer), gatherMs)
  }
  const ask = (attempt: number): void => {
    const failed = (error: FabricError): void => {
      if (timer !== undefined) return
      const isAlone = first !== undefined && secondId === undefined
      const mayAskAgain = error.code === 'ETIMEDOUT' && attempt + 1 < attemptsMs.length
      if (mayAskAgain && !isAlone) ask(attempt + 1)
      else if (first !== undefined) decide(first)
      else handlers.failed(noCluster(subject, error))
    }
    const timeoutMs = attemptsMs[attempt]!
    cancelRequest = endpoint.request(subject, new Uint8Array(), timeoutMs, { answered, failed })
  }
  ask(0)
  return cancel
}

function twoClusters(
  subject: string,
  one: string,
  other: string,
  meantId: string | undefined,
): QuorateError {
  const detail =
    meantId === undefined
      ? `the clusters ${one} and ${other} both answer on ${subject}. Start the nodes of each with a --fabric-name of their own.`
      : `the credentials are for cluster ${meantId}, which does not answer on ${subject}, although cluster ${one} does. Check that its nodes run.`
  return new QuorateError('QUORATE_WRONG_CLUSTER', detail, { outcome: 'not-applied' })
}

function noCluster(subject: string, cause: FabricError): QuorateError {
  const checks = `no node answers on ${subject}. Check that the nodes run with --fabric in this NATS account, and that fabricName (--fabric-name) is the same as theirs.`
  const details: Partial<Record<FabricError['code'], string>> = {
    ECONNREFUSED: checks,
    ETIMEDOUT: `${checks} Their NATS user must be allowed to publish to this connection's inbox.`,
  }
  const detail = details[cause.code] ?? cause.message
  return new QuorateError('QUORATE_CONNECTION_FAILED', detail, { cause })
}
