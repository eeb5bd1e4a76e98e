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
  /** The code is QUORATE_WRONG_CLUSTER if several clusters answer, and QUORATE_CONNECTION_FAILED otherwise. */
  failed(error: QuorateError): void
}

/** Calls one of the handlers once, unless the returned function is called first. */
export function discoverCluster(
  endpoint: FabricEndpoint,
  host: Host,
  subject: string,
  handlers: DiscoveryHandlers,
): () => void {
  let first: WhoAnswer | undefined
  let timer: TimerHandle | undefined
  let cancelRequest = (): void => {}
  const cancel = (): void => {
    cancelRequest()
    if (timer !== undefined) host.clearTimer(timer)
  }
  const answered = ({ payload }: { readonly payload: Uint8Array }): void => {
    const answer = decodeWho(payload)
    if (answer === undefined) return
    first ??= answer
    const other = answer.clusterId === first.clusterId ? answer.otherClusterId : answer.clusterId
    if (other !== undefined) {
      cancel()
      handlers.failed(twoClusters(subject, first.clusterId, other))
      return
    }
    timer ??= host.setTimer(() => {
      cancel()
      handlers.found(answer)
    }, gatherMs)
  }
  const ask = (attempt: number): void => {
    const failed = (error: FabricError): void => {
      if (first !== undefined) return
      if (error.code === 'ETIMEDOUT' && attempt + 1 < attemptsMs.length) ask(attempt + 1)
      else handlers.failed(noCluster(subject, error))
    }
    const timeoutMs = attemptsMs[attempt]!
    cancelRequest = endpoint.request(subject, new Uint8Array(), timeoutMs, { answered, failed })
  }
  ask(0)
  return cancel
}

function twoClusters(subject: string, one: string, other: string): QuorateError {
  const detail = `the clusters ${one} and ${other} both answer on ${subject}. Start the nodes of each with a --fabric-name of their own.`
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
