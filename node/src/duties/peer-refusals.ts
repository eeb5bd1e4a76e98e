// Remembers why the latest handshake with each peer was refused, by either side. The status shows the reason, because a
// node that runs but is refused needs another remedy than one that is down.
import type { Clock } from '@quorate/actors'
import type { ErrorCode, QuorateError } from '@quorate/protocol'
import type { OwnStatus } from '../handlers/common/context.ts'

/** The codes with which a handshake is refused. Any other failure says that the peer cannot be reached. */
const refusalCodes: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_WRONG_NODE',
  'QUORATE_WRONG_CLUSTER',
  'QUORATE_PERMISSION',
  'QUORATE_UNSUPPORTED',
])
/** A refusal is forgotten after this time. While both nodes run, it is repeated about once a second. */
const rememberedMs = 5_000
/** Nothing proves the text of a peer's refusal, so its length is bounded. */
const reasonLengthMax = 600

export class PeerRefusals {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #isMember: (node: string) => boolean
  readonly #latest = new Map<string, { readonly reason: string; readonly atMs: number }>()

  constructor(clock: Pick<Clock, 'monotonicMs'>, isMember: (node: string) => boolean) {
    this.#clock = clock
    this.#isMember = isMember
  }

  failed(node: string, { code, detail, message }: QuorateError): void {
    if (!refusalCodes.has(code) || !this.#isMember(node)) return
    const reason = (code === 'QUORATE_WRONG_CLUSTER' ? message : (detail ?? message)).slice(
      0,
      reasonLengthMax,
    )
    this.#latest.set(node, { reason, atMs: this.#clock.monotonicMs() })
  }

  peerUp(node: string): void {
    this.#latest.delete(node)
  }

  /** Lists the recent refusals. One that concerns a peer which is up came from a stray process, or was transient. */
  status(peersUp: ReadonlySet<string>): Pick<OwnStatus, 'refusals'> {
    const nowMs = this.#clock.monotonicMs()
    const refusals = [...this.#latest]
      .filter(([node, { atMs }]) => nowMs - atMs < rememberedMs && !peersUp.has(node))
      .map(([node, { reason }]) => ({ node, reason }))
    return refusals.length === 0 ? {} : { refusals }
  }
}
