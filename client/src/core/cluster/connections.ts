// Manages the client's links to nodes. It opens a link to each address that is needed, tries to stay connected
// to `keptLinks` nodes, reopens lost links after a pause, and closes links that no longer answer. All requests
// pass through it. When a node announces a leader change, it forwards that event to routing.ts.
import type { TimerHandle } from '@quorate/actors'
import {
  type Chunks,
  type ErrorCode,
  joinChunks,
  type LeaderEvent,
  leaderEventSubject,
  type NodeAddress,
  QuorateError,
} from '@quorate/protocol'
import { BlockedLogin, TlsFailure, UndecidedLogin } from '../../transport/handshake.ts'
import { type Link, type Replied, takesChunks } from '../../transport/link.ts'
import { RetryBackoff } from '../base/backoff.ts'
import type { CoreEnvironment } from '../base/environment.ts'
import { NodeQuotas } from './node-quotas.ts'
import { isLeaderEvent, parseJson } from './reply.ts'

export interface ConnectionsListener {
  opened(address: string): void
  /** The link closed, or could not be opened. */
  lost(address: string, error: Error | undefined): void
  leaderEvent(event: LeaderEvent): void
  /** Called when no link is open and an address that belonged to this cluster now leads to a different cluster. */
  clusterLost(error: QuorateError): void
}

interface Peer {
  readonly address: string
  readonly backoff: RetryBackoff
  /** The state is `waiting` during the pause after a failure or a lost link. `timer` ends that pause. */
  state: 'closed' | 'opening' | 'open' | 'waiting'
  link: Link | undefined
  /** Cancels the connection attempt that is in progress. */
  giveUp: (() => void) | undefined
  timer: TimerHandle | undefined
  /** Increases with each connection attempt, so that the events of an abandoned attempt can be ignored. */
  generation: number
  /** Whether some part of the client needs a link to this address. It is reset when the link is lost. */
  wanted: boolean
  /** When the last message arrived from this peer. */
  heardMs: number
  /** Whether a request has gone unanswered for `silenceMs`, and nothing has arrived from this peer since. */
  silent: boolean
  lastError: Error | undefined
  /**
   * `wantedMs` is when `want` was last called for this peer, and `inVainSinceMs` is when the current series
   * of such calls began. They decide when to warn that the peer is unreachable.
   */
  wantedMs: number
  inVainSinceMs: number
  /** Whether the user has been warned that this peer is unreachable. It is cleared when a link opens. */
  isTold: boolean
  wasOpen: boolean
  /** Whether this address once led to a node of this cluster, but later to a node of a different cluster. */
  isTaken: boolean
}

export class Connections {
  readonly quotas: NodeQuotas
  readonly #environment: CoreEnvironment
  readonly #listener: ConnectionsListener
  readonly #seeds: readonly string[]
  readonly #peers = new Map<string, Peer>()
  readonly #nodes = new Map<string, string>()
  /** The first cluster id that a node reported. Links to any other cluster are refused. */
  #clusterId: string | undefined
  /** The cluster id in the greeting of the link that opened last. */
  #claimedClusterId: string | undefined
  #started: ((error?: QuorateError) => void) | undefined
  #startedMs = 0
  /** When the user was last warned of a refused login or a failure of TLS. */
  #warnedMs = Number.NEGATIVE_INFINITY
  #closed = false

  constructor(
    environment: CoreEnvironment,
    seeds: readonly string[],
    listener: ConnectionsListener,
  ) {
    this.#environment = environment
    this.quotas = new NodeQuotas(environment)
    this.#seeds = seeds
    this.#listener = listener
  }

  /**
   * Connects to all seeds, and calls `done` when the first link is open or all have failed. After
   * an error, it may be called again.
   */
  start(done: (error?: QuorateError) => void): void {
    this.#started = done
    this.#startedMs = this.#environment.host.monotonicMs()
    for (const address of this.#seeds) this.want(address)
  }

  isOpen(address: string): boolean {
    return this.#peers.get(address)?.state === 'open'
  }

  get openAddresses(): string[] {
    return [...this.#peers.values()].filter((peer) => peer.state === 'open').map((p) => p.address)
  }

  /** Returns why the latest login was refused or has to wait, unless a link is open. */
  get refusedLogin(): QuorateError | undefined {
    const peers = [...this.#peers.values()]
    if (peers.some(({ state }) => state === 'open')) return undefined
    const blocked = peers.filter(({ lastError }) => lastError instanceof BlockedLogin)
    return refusalAmong(peers) ?? (blocked.length > 0 ? connectionFailure(blocked) : undefined)
  }

  /** Returns the address at which clients reach a node, or undefined if no node has reported it yet. */
  addressOf(node: string): string | undefined {
    return this.#nodes.get(node)
  }

  learn(nodes: readonly NodeAddress[]): void {
    for (const { id, address } of nodes) this.#nodes.set(id, address)
    this.#keepEnough()
  }

  /** Requests a link to this address, and warns the user if the address stays unreachable for a long time. */
  want(address: string): void {
    if (!this.#closed) this.#tellInVain(this.#peer(address))
    this.keep(address)
  }

  /** Opens a link to this address if there is none. Unlike `want`, it never warns that the node is unreachable. */
  keep(address: string): void {
    if (this.#closed) return
    const peer = this.#peer(address)
    peer.wanted = true
    if (peer.state === 'closed') this.#open(peer)
  }

  /**
   * Opens a link to one more node. Call it when a node could not help, because a network partition may separate all
   * connected nodes from the quorum. If one zone has most of the nodes, that can happen even to a majority of them.
   */
  reachFurther(): void {
    const known = [...new Set(this.#nodes.values())]
    // In a small cluster, the links that `#keepEnough` opens already reach a member of every quorum.
    if (2 * this.#environment.limits.keptLinks > known.length) return
    const others = known.filter(
      (address) => (this.#peers.get(address)?.state ?? 'closed') === 'closed',
    )
    if (others.length === 0) return
    this.keep(others[this.#environment.random.integer('client/further-node', others.length)]!)
  }

  /** Describes why no link to the address has ever opened. Returns undefined if one has, or if none was tried. */
  neverReached(address: string): string | undefined {
    const peer = this.#peers.get(address)
    if (peer === undefined || peer.wasOpen) return undefined
    return `${address} cannot be reached from here: ${peer.lastError?.message ?? 'no answer'}`
  }

  #tellInVain(peer: Peer): void {
    const { host, limits, warn } = this.#environment
    const nowMs = host.monotonicMs()
    // A caller that is waiting for this peer calls `want` on every retry. After a long gap between calls,
    // restart the countdown to the warning.
    if (nowMs - peer.wantedMs > limits.inVainMs) peer.inVainSinceMs = nowMs
    peer.wantedMs = nowMs
    if (peer.state === 'open' || peer.isTold || nowMs - peer.inVainSinceMs < limits.inVainMs) return
    peer.isTold = true
    const problem = peer.lastError?.message ?? 'no answer'
    const text = `no connection to ${peer.address}, which leads a partition: ${problem}`
    const hint = peer.wasOpen
      ? ''
      : '. Check that the address which the node advertises is reachable from this machine.'
    warn?.('QUORATE_CONNECTION_FAILED', `${text}${hint}`)
  }

  /** Returns the address of a random open link other than `avoid`, preferring links that are not silent. */
  any(avoid?: string): string | undefined {
    const open = [...this.#peers.values()].filter(
      (peer) => peer.state === 'open' && peer.address !== avoid,
    )
    const answering = open.filter((peer) => !peer.silent)
    const choice = answering.length > 0 ? answering : open
    if (choice.length === 0) return undefined
    return choice[this.#environment.random.integer('client/any-node', choice.length)]!.address
  }

  /** Sends a request. `done` is called exactly once and never synchronously, as the link guarantees. */
  request(
    address: string,
    subject: string,
    payload: Chunks | Uint8Array,
    timeoutMs: number,
    done: Replied,
  ): void {
    const peer = this.#peers.get(address)
    if (peer?.link === undefined) {
      this.#environment.host.nextTurn(() => done('closed', undefined))
      return
    }
    const { host } = this.#environment
    const sentMs = host.monotonicMs()
    const { generation, link } = peer
    const replied: Replied = (failure, reply) => {
      if (failure === undefined || failure === 'no-responders') this.#heard(peer, generation)
      done(failure, reply)
      if (failure === 'timeout' && peer.generation === generation) this.#dropIfDead(peer, sentMs)
    }
    if (payload instanceof Uint8Array) link.request(subject, payload, timeoutMs, replied)
    else if (takesChunks(link)) link.request(subject, payload, timeoutMs, replied)
    else link.request(subject, joinChunks(payload), timeoutMs, replied)
  }

  /** Marks the peer as silent, unless it has sent something after `sinceMs`. */
  markSilent(address: string, sinceMs: number): void {
    const peer = this.#peers.get(address)
    if (peer !== undefined && peer.heardMs <= sinceMs) peer.silent = true
  }

  /** Closes the link, so that no further reply arrives on it. */
  drop(address: string, why: string): void {
    const peer = this.#peer(address)
    const { link } = peer
    if (link === undefined) return
    this.#lost(peer, new Error(why))
    link.close()
  }

  close(): void {
    this.#closed = true
    this.#started = undefined
    for (const peer of this.#peers.values()) {
      const { link, giveUp } = peer
      this.#reset(peer)
      giveUp?.()
      link?.close()
    }
  }

  /** Returns the peer to the state `closed`, and ignores any further events of its link. */
  #reset(peer: Peer): void {
    this.#clearTimer(peer)
    peer.generation += 1
    peer.state = 'closed'
    peer.link = undefined
    peer.giveUp = undefined
    peer.wanted = false
  }

  #peer(address: string): Peer {
    let peer = this.#peers.get(address)
    if (peer === undefined) {
      const { random, limits } = this.#environment
      peer = {
        address,
        backoff: new RetryBackoff(random, 'client/reopen', limits.reopenMs),
        state: 'closed',
        link: undefined,
        giveUp: undefined,
        timer: undefined,
        generation: 0,
        wanted: false,
        heardMs: 0,
        silent: false,
        lastError: undefined,
        wantedMs: Number.NEGATIVE_INFINITY,
        inVainSinceMs: 0,
        isTold: false,
        wasOpen: false,
        isTaken: false,
      }
      this.#peers.set(address, peer)
    }
    return peer
  }

  #open(peer: Peer): void {
    const { opener, host, limits } = this.#environment
    peer.state = 'opening'
    peer.generation += 1
    const { generation } = peer
    const current = () => peer.generation === generation && !this.#closed
    const failAfter = (timeoutMs: number, error: () => Error): void => {
      this.#clearTimer(peer)
      peer.timer = host.setTimer(() => {
        if (!current()) return
        const { giveUp } = peer
        this.#lost(peer, error())
        giveUp?.()
      }, timeoutMs)
    }
    const { openTimeoutMs, loginTimeoutMs } = limits
    failAfter(openTimeoutMs, () => new Error(`not connected after ${openTimeoutMs} ms`))
    opener.open(peer.address, {
      opening: (giveUp) => {
        peer.giveUp = giveUp
      },
      loggingIn: () => {
        const error = () => new UndecidedLogin(`not logged in after ${loginTimeoutMs} ms`)
        if (current()) failAfter(loginTimeoutMs, error)
      },
      informed: (info) => {
        if (!current()) return
        this.#heard(peer, generation)
        this.quotas.informed(peer.address, info, peer.link)
      },
      opened: (link) => {
        const foreign = current() ? this.#foreign(link) : undefined
        if (foreign !== undefined) {
          peer.isTaken = peer.wasOpen
          this.#lost(peer, foreign)
        } else if (current()) {
          this.#opened(peer, link)
          return
        }
        link.close()
      },
      failed: (error, claimedClusterId) => {
        if (!current()) return
        this.#warnIfReplaced(peer, error, claimedClusterId)
        this.#lost(peer, error)
      },
      closed: (error) => {
        if (current()) this.#lost(peer, error)
      },
    })
  }

  #foreign({ address, clusterId }: Link): QuorateError | undefined {
    this.#clusterId ??= clusterId
    if (clusterId === undefined || clusterId === this.#clusterId) return undefined
    const detail = `${address} is in cluster ${clusterId}, but this client first connected to ${this.#clusterId}`
    return new QuorateError('QUORATE_WRONG_CLUSTER', detail, { outcome: 'not-applied' })
  }

  /**
   * Explains a TLS handshake or a login that has failed because the cluster was replaced, as by a restore. The claim is
   * not proven, so it fails no calls: otherwise one forged greeting would stop every consumer.
   */
  #warnIfReplaced(peer: Peer, error: Error, claimedClusterId: string | undefined): void {
    const known = this.#claimedClusterId
    if (!peer.wasOpen || known === undefined) return
    if (claimedClusterId === undefined || claimedClusterId === known) return
    const claim = `${peer.address} claims to be in cluster ${JSON.stringify(claimedClusterId.slice(0, 64))}`
    const problem = `${claim}, but this client first connected to ${this.#clusterId} (${error.message})`
    this.#warnOfLogin(
      'QUORATE_WRONG_CLUSTER',
      `${problem}. If the cluster was restored, restart this program`,
    )
  }

  #opened(peer: Peer, link: Link): void {
    this.#clearTimer(peer)
    peer.giveUp = undefined
    peer.state = 'open'
    peer.wasOpen = true
    this.#claimedClusterId = link.claimedClusterId
    peer.isTold = false
    peer.wantedMs = Number.NEGATIVE_INFINITY
    peer.link = link
    peer.silent = false
    peer.heardMs = this.#environment.host.monotonicMs()
    peer.backoff.reset()
    for (const each of this.#peers.values()) each.isTaken = false
    const { generation } = peer
    link.subscribe(leaderEventSubject, (message) => {
      if (peer.generation !== generation || this.#closed) return
      this.#heard(peer, generation)
      const event = parseJson(message.payload)
      if (!isLeaderEvent(event)) return
      this.#nodes.set(event.node, event.address)
      this.#listener.leaderEvent(event)
    })
    const started = this.#started
    this.#started = undefined
    started?.()
    this.#listener.opened(peer.address)
    this.#keepEnough()
  }

  /** Closes a link that has received nothing for `deadLinkMs`, because its node hangs or is cut off. */
  #dropIfDead(peer: Peer, sentMs: number): void {
    const { host, limits } = this.#environment
    if (peer.heardMs > sentMs) return
    peer.silent = true
    if (host.monotonicMs() - peer.heardMs < limits.deadLinkMs) return
    this.drop(peer.address, 'the node does not answer')
  }

  #lost(peer: Peer, error: Error | undefined): void {
    const { host, limits } = this.#environment
    this.#reset(peer)
    peer.state = 'waiting'
    peer.lastError = error
    const { generation } = peer
    peer.timer = host.setTimer(() => {
      if (peer.generation !== generation || this.#closed) return
      peer.timer = undefined
      peer.state = 'closed'
      if (peer.wanted) this.#open(peer)
      else this.#keepEnough()
    }, peer.backoff.next())
    if (this.#started !== undefined) {
      const hasTime = host.monotonicMs() - this.#startedMs < limits.firstLoginMs
      peer.wanted = hasTime && error instanceof UndecidedLogin
      this.#startFailed()
      return
    }
    if (isRefusedLogin(error)) this.#warnOfLogin(error.code, error.message)
    else if (isExplained(error)) {
      this.#warnOfLogin(
        'QUORATE_CONNECTION_FAILED',
        `no connection to ${peer.address}: ${error.message}`,
      )
    }
    this.#listener.lost(peer.address, error)
    this.#keepEnough()
    this.#tellIfForeign()
  }

  #warnOfLogin(code: ErrorCode, problem: string): void {
    const { host, limits, warn } = this.#environment
    if (host.monotonicMs() - this.#warnedMs < limits.loginWarningMs) return
    this.#warnedMs = host.monotonicMs()
    warn?.(code, `${problem}. The client keeps trying.`)
  }

  /** Calls `clusterLost` if a known address now belongs to another cluster and no link is open or opening. */
  #tellIfForeign(): void {
    const peers = [...this.#peers.values()]
    if (peers.some(({ state }) => state === 'open' || state === 'opening')) return
    const taken = peers.find(({ isTaken }) => isTaken)?.lastError
    if (taken instanceof QuorateError && !isRefusedLogin(taken)) this.#listener.clusterLost(taken)
  }

  #startFailed(): void {
    const peers = [...this.#peers.values()]
    if (peers.some((peer) => peer.state !== 'waiting' && peer.state !== 'closed')) return
    const refused = refusalAmong(peers)
    if (refused === undefined && peers.some(({ wanted }) => wanted)) return
    const started = this.#started
    this.#started = undefined
    for (const peer of peers) this.#reset(peer)
    started?.(refused ?? connectionFailure(peers))
  }

  /**
   * Opens links until `keptLinks` nodes are connected. Seeds are used only when no link is open or opening.
   */
  #keepEnough(): void {
    if (this.#closed || this.#started !== undefined) return
    const known = [...new Set(this.#nodes.values())]
    const alive = (address: string) => {
      const state = this.#peers.get(address)?.state
      return state === 'open' || state === 'opening'
    }
    let missing = this.#environment.limits.keptLinks - known.filter(alive).length
    const nothingAlive = [...this.#peers.keys()].every((address) => !alive(address))
    const candidates = nothingAlive ? [...new Set([...known, ...this.#seeds])] : known
    const start = this.#environment.random.integer('client/kept-node', candidates.length + 1)
    for (let step = 0; step < candidates.length && missing > 0; step += 1) {
      const peer = this.#peer(candidates[(start + step) % candidates.length]!)
      if (peer.state !== 'closed') continue
      this.#open(peer)
      missing -= 1
    }
  }

  #heard(peer: Peer, generation: number): void {
    if (peer.generation !== generation) return
    peer.heardMs = this.#environment.host.monotonicMs()
    peer.silent = false
  }

  #clearTimer(peer: Peer): void {
    if (peer.timer !== undefined) this.#environment.host.clearTimer(peer.timer)
    peer.timer = undefined
  }
}

function isRefusedLogin(
  error: Error | undefined,
): error is QuorateError & { code: 'QUORATE_AUTHENTICATION' } {
  return error instanceof QuorateError && error.code === 'QUORATE_AUTHENTICATION'
}

function refusalAmong(peers: readonly Peer[]): QuorateError | undefined {
  return peers.map(({ lastError }) => lastError).find(isRefusedLogin)
}

/** Returns true for a failure whose text names a cause that the user may have to fix. */
function isExplained(error: Error | undefined): error is TlsFailure | BlockedLogin {
  return error instanceof TlsFailure || error instanceof BlockedLogin
}

function connectionFailure(peers: readonly Peer[]): QuorateError {
  const cause = peers[0]?.lastError
  return new QuorateError('QUORATE_CONNECTION_FAILED', failuresText(peers), { cause })
}

/** Lists the addresses with their errors. An explained failure has a long text, so addresses that share one are joined. */
function failuresText(peers: readonly Peer[]): string {
  const failures = new Map<string, { addresses: string[]; reason: string }>()
  for (const { address, lastError } of peers) {
    const reason = lastError?.message ?? 'closed'
    const key = isExplained(lastError) ? reason : address
    failures.set(key, { addresses: [...(failures.get(key)?.addresses ?? []), address], reason })
  }
  return [...failures.values()]
    .map(({ addresses, reason }) => `${addresses.join(' and ')} (${reason})`)
    .join(', ')
}
