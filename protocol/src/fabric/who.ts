// The answer to a request on the `who` subject, from which a client learns which cluster is on the fabric and what
// its nodes are called. Anybody on the fabric can send such an answer, so it is only a hint: TLS and the login inside
// the stream decide whom the client talks to.
import { readUtf8, utf8Bytes } from '../utf8.ts'

export interface WhoAnswer {
  readonly clusterId: string
  /** The advertised addresses of the cluster's nodes, beginning with the node that answers. */
  readonly addresses: readonly string[]
  /** The id of another cluster that answers on the same subjects, if the node has heard one. */
  readonly otherClusterId?: string
}

export function encodeWho(answer: WhoAnswer): Uint8Array {
  return utf8Bytes(JSON.stringify(answer))
}

/** Returns undefined if the payload is not such an answer. */
export function decodeWho(payload: Uint8Array): WhoAnswer | undefined {
  try {
    const { clusterId, addresses, otherClusterId } = JSON.parse(
      readUtf8(payload, 0, payload.byteLength),
    )
    if (!isName(clusterId) || !Array.isArray(addresses)) return undefined
    if (addresses.length === 0 || !addresses.every(isName)) return undefined
    return { clusterId, addresses, ...(isName(otherClusterId) && { otherClusterId }) }
  } catch {
    return undefined
  }
}

function isName(value: unknown): value is string {
  return typeof value === 'string' && /^[!-~]{1,300}$/.test(value)
}
