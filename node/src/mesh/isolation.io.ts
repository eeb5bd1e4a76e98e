// A TCP network that can cut its node off from all peers, as a network partition does. Only nodes
// that `quorate dev` starts use it. While the node is isolated, nothing passes between it and its
// peers and neither side sees a connection close, so both have to rely on their timeouts. Clients
// are not affected. While the node is not isolated, this file only keeps a list of the links to
// peers: bytes go straight between network.io.ts and the mesh or the door.
import type { Duplex } from 'node:stream'
import { connectTimeoutError, networkOfNode, TcpLink } from './network.io.ts'
import { type LinkHandlers, type Network, type NetworkLink, tlsHandshakeByte } from './network.ts'

export class IsolatableNetwork implements Network {
  readonly #tcp: Network = networkOfNode()
  #isolated = false
  /** The open links to and from peers. Invariant: while the node is isolated, all are silenced. */
  readonly #peerLinks = new Set<TcpLink>()
  /** The sockets whose traffic is being discarded. They stay open until the peer gives up or `heal` is called. */
  readonly #silentSockets = new Set<Duplex>()
  /** Connection attempts made during the isolation that have not timed out yet. */
  readonly #heldDials = new Set<() => void>()

  isolate(): void {
    if (this.#isolated) return
    this.#isolated = true
    for (const link of this.#peerLinks) this.#silence(link)
  }

  /** Ends the isolation. The silenced links have lost bytes, so they are closed, and the mesh dials new ones. */
  heal(): void {
    if (!this.#isolated) return
    this.#isolated = false
    for (const socket of this.#silentSockets) socket.destroy()
    for (const link of this.#peerLinks) link.destroy()
    this.#peerLinks.clear()
    for (const dial of this.#heldDials) dial()
    this.#heldDials.clear()
  }

  /**
   * Listens, and tracks the incoming links that come from peers. Peers and clients share one port,
   * so the first bytes of a link show which of the two has connected.
   */
  listen(...[address, accept, done]: Parameters<Network['listen']>): void {
    const acceptAndClassify = (link: NetworkLink): LinkHandlers => {
      const handlers = this.#untrackedOnClose(accept(link), () => link)
      const { data } = handlers
      handlers.data = (firstChunk) => {
        // After a TLS handshake, the first decrypted bytes decide.
        if (firstChunk[0] !== tlsHandshakeByte) handlers.data = data
        const isPeer = isPeerGreeting(firstChunk)
        if (isPeer) this.#track(link)
        if (!isPeer || !this.#isolated) data(firstChunk)
      }
      return handlers
    }
    this.#tcp.listen(address, acceptAndClassify, done)
  }

  /** Opens a link and tracks it as a link to a peer, because a node dials nothing but its peers. */
  connect(...call: Parameters<Network['connect']>): void {
    if (this.#isolated) {
      this.#holdDial(...call)
      return
    }
    const [address, handlers, open, options] = call
    let opened: NetworkLink | undefined
    const openAndTrack = (link: NetworkLink): void => {
      opened = link
      this.#track(link)
      open(link)
    }
    const tracked = this.#untrackedOnClose(handlers, () => opened)
    this.#tcp.connect(address, tracked, openAndTrack, options)
  }

  /**
   * Suspends a connection attempt until it times out or the isolation ends. It must not be refused,
   * because the mesh takes a refusal to mean that the peer is dead.
   */
  #holdDial(...call: Parameters<Network['connect']>): void {
    const [address, handlers, , { timeoutMs } = {}] = call
    let timer: NodeJS.Timeout | undefined
    const dial = (): void => {
      clearTimeout(timer)
      this.connect(...call)
    }
    this.#heldDials.add(dial)
    if (timeoutMs === undefined) return
    timer = setTimeout(() => {
      this.#heldDials.delete(dial)
      handlers.closed(connectTimeoutError(address, timeoutMs))
    }, timeoutMs)
  }

  #untrackedOnClose(handlers: LinkHandlers, link: () => NetworkLink | undefined): LinkHandlers {
    return {
      data: handlers.data.bind(handlers),
      ...(handlers.drained && { drained: handlers.drained.bind(handlers) }),
      closed: (error) => {
        const closed = link()
        if (closed instanceof TcpLink) this.#peerLinks.delete(closed)
        handlers.closed(error)
      },
    }
  }

  #track(link: NetworkLink): void {
    if (!(link instanceof TcpLink)) throw new Error('only TCP links can be silenced')
    this.#peerLinks.add(link)
    if (this.#isolated) this.#silence(link)
  }

  #silence(link: TcpLink): void {
    const socket = link.silence()
    if (socket === undefined) return
    this.#silentSockets.add(socket)
    socket.once('close', () => this.#silentSockets.delete(socket))
  }
}

/**
 * Whether a link begins with the CONNECT line of link-opening.ts. A peer sends that line in one small
 * write, which the loopback interface delivers in one piece.
 */
function isPeerGreeting(chunk: Uint8Array): boolean {
  return /^CONNECT [^\n]*[{,]"quorate_mesh":/.test(new TextDecoder().decode(chunk))
}
