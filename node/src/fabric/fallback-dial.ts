// Dials a peer for a node that has both its own port and a fabric. The direct link is preferred, because it costs far
// less. The fabric is dialled as soon as the direct attempt has failed, or has taken too long, and the first link to
// succeed is used. A direct attempt succeeds only when the peer's greeting arrives, because a proxy may accept a
// connection for a port on which no node listens any more.
import type { FabricHost } from '@quorate/protocol/private'
import type { LinkHandlers, Network, NetworkLink } from '../mesh/network.ts'

export interface DialWays {
  readonly direct: Pick<Network, 'connect'>
  readonly fabric: Pick<Network, 'connect'>
  readonly host: FabricHost
}

type Way = 'direct' | 'fabric'

/** The time for which a direct attempt runs alone. It allows for two round trips between continents. */
const headStartMs = 400

/** Opens a link like `Network.connect`. The error has the code ECONNREFUSED only if both attempts were refused. */
export function dialWithFallback(
  { direct, fabric, host }: DialWays,
  ...[address, handlers, open, options]: Parameters<Network['connect']>
): void {
  const failures: Partial<Record<Way, Error>> = {}
  let winner: Way | undefined
  /** The direct link, from when it is connected until its greeting arrives or it is given up. */
  let silentLink: NetworkLink | undefined
  let isFabricDialled = false

  const win = (way: Way, link: NetworkLink): void => {
    winner = way
    host.clearTimer(headStart)
    host.clearTimer(greetingDeadline)
    if (way === 'fabric') silentLink?.destroy()
    open(link)
  }
  const fail = (way: Way, error: Error): void => {
    if (winner !== undefined || failures[way] !== undefined) return
    failures[way] = error
    if (way === 'direct') host.clearTimer(greetingDeadline)
    if (failures.direct === undefined) return
    if (failures.fabric === undefined) dialFabric()
    else handlers.closed(bothFailed(failures.direct, failures.fabric))
  }
  const handlersOf = (way: Way): LinkHandlers => ({
    data: (chunk) => {
      if (winner === undefined && silentLink !== undefined) win('direct', silentLink)
      if (winner === way) handlers.data(chunk)
    },
    drained: () => {
      if (winner === way) handlers.drained?.()
    },
    closed: (error) => {
      if (winner === way) handlers.closed(error)
      else fail(way, error ?? codedError('ECONNRESET', `${address} closed the connection`))
    },
  })
  const dialFabric = (): void => {
    if (isFabricDialled) return
    isFabricDialled = true
    host.clearTimer(headStart)
    const opened = (link: NetworkLink): void =>
      winner === undefined ? win('fabric', link) : link.destroy()
    fabric.connect(address, handlersOf('fabric'), opened, options)
  }
  const giveUpDirect = (): void => {
    silentLink?.destroy()
    silentLink = undefined
    fail('direct', codedError('ETIMEDOUT', `no answer from ${address} in ${timeoutMs} ms`))
  }
  const connected = (link: NetworkLink): void => {
    if (winner === undefined && failures.direct === undefined) silentLink = link
    else link.destroy()
  }

  const timeoutMs = options?.timeoutMs ?? 10 * headStartMs
  const headStart = host.setTimer(dialFabric, headStartMs)
  const greetingDeadline = host.setTimer(giveUpDirect, timeoutMs)
  direct.connect(address, handlersOf('direct'), connected, options)
}

function bothFailed(direct: Error, fabric: Error): Error {
  const codes = [fabric, direct].map((error) => (error as { code?: string }).code ?? 'EIO')
  const code = codes.find((each) => each !== 'ECONNREFUSED') ?? 'ECONNREFUSED'
  return codedError(code, `directly: ${direct.message}; over the fabric: ${fabric.message}`)
}

function codedError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code })
}
