// One end of a simulated TCP connection. While the link is up, bytes may be delayed but are never
// lost or reordered. When it breaks, a random suffix of the bytes in flight is lost. Everything
// written at the same instant forms one segment, and receivers get copies in chunks of at most 64
// KiB, as from a socket. simulated-network.ts creates the ends, and network-faults.ts holds the
// faults.
import type { Random } from '@quorate/actors'
import {
  eventClass,
  type SimulatedEvent,
  type SimulatedHost,
  type Simulation,
} from '@quorate/actors/testing'
import type { LinkHandlers, NetworkLink, TlsSession } from '@quorate/node/mesh/network'
import { allocate, type Chunks, crc32c } from '@quorate/protocol'
import type { FaultEpisode, NetworkFaults, NetworkPath } from './network-faults.ts'
import {
  type ClientTlsSettings,
  clientSide,
  receivedBy,
  SimulatedTls,
  type SimulatedTlsSide,
} from './simulated-tls.ts'

/** The part of a `Simulation` that a simulated network uses. */
export type NetworkScheduler = Pick<Simulation, 'nowMs' | 'at' | 'note' | 'noteEffect'>

export interface SimulatedNetworkOptions {
  /** The lower bound of the one-way latency. Defaults to 0.2. */
  readonly latencyMinMs: number
  /** The upper bound of the one-way latency. Defaults to 1. */
  readonly latencyMaxMs: number
  /** The bandwidth of a path, which all its links share. By default, there is no limit. */
  readonly bandwidthBytesPerMs: number
  /** The bytes that the operating system buffers before `backlogBytes` rises. Defaults to 256 KiB. */
  readonly sendBufferBytes: number
  /** A link breaks when a cut has blocked its bytes for this long. Defaults to 15,000. */
  readonly breakAfterMs: number
  /** The timeout of `connect` if the caller gives none. Defaults to 10,000. */
  readonly connectTimeoutMs: number
}

/** The state that all links of one network share. */
export interface LinkWorld {
  readonly scheduler: NetworkScheduler
  readonly random: Random
  readonly faults: NetworkFaults
  readonly options: SimulatedNetworkOptions
  /** Returns the time at which a segment of this size arrives if it is sent now. */
  arrivalMs(path: NetworkPath, sizeBytes: number): number
  /** Removes a link from the network once both of its ends are closed. */
  forget(end: SimulatedLink): void
  /** The number of times that an end has started a TLS handshake. */
  tlsStarts: number
}

/** One process on the network. `alive` becomes false when its host crashes. */
export interface HostIncarnation {
  readonly host: string
  readonly owner: SimulatedHost | undefined
  alive: boolean
  /** True if the whole machine is down, so that peers get no answer, not even a reset. */
  silent: boolean
}

const kinds = ['open', 'data', 'end', 'reset'] as const

interface Segment {
  readonly kind: (typeof kinds)[number]
  /** The segment's own copy of the payload. It is empty unless the kind is `data`. */
  readonly bytes: Uint8Array
  arriveAtMs: number
  breakArmed: boolean
}

/**
 * A marker that distinguishes a segment's arrival from its departure in `Simulation.hash`. It is
 * passed instead of a length, and no real segment is this long.
 */
const arrived = 0xffff_ffff

const noBytes = new Uint8Array(0)

const chunkBytesMax = 64 * 1024

export class SimulatedLink implements NetworkLink {
  readonly peer: string
  readonly incarnation: HostIncarnation
  /** The opposite end, which the network sets right after it has created both. */
  other!: SimulatedLink
  handlers: LinkHandlers | undefined
  /** Called when the other end's `open` segment arrives, to give this end its handlers. */
  accepted: (() => void) | undefined
  readonly #world: LinkWorld
  readonly #departs: () => void
  readonly #arrives: () => void
  /** The bytes written at the current instant, which will leave as one segment. */
  #gathered: Uint8Array[] = []
  #gatheredBytes = 0
  /** The segments in flight to the other end, oldest first. Invariant: arrival times never decrease. */
  readonly #underWay: Segment[] = []
  #underWayBytes = 0
  #planned: SimulatedEvent | undefined
  #paused = false
  /** The path to the other end. */
  #path: NetworkPath | undefined
  #wasBacklogged = false
  /** The TLS handshake that is in progress. It receives all incoming bytes until it is complete. */
  #handshake: { readonly tls: SimulatedTls; secured(session: TlsSession): void } | undefined
  /**
   * The state of this end. When `ended`, it still reads but no longer writes. When `closed`, the
   * call of `handlers.closed` has been made or scheduled, unless the process has died.
   */
  #state: 'open' | 'ended' | 'closed' = 'open'

  constructor(world: LinkWorld, incarnation: HostIncarnation, peer: string) {
    this.#world = world
    this.incarnation = incarnation
    this.peer = peer
    this.#departs = () => this.#depart()
    this.#arrives = () => {
      this.#planned = undefined
      this.#arrive()
    }
  }

  get closed(): boolean {
    return this.#state === 'closed'
  }

  get backlogBytes(): number {
    const waiting = this.#gatheredBytes + this.#underWayBytes
    return Math.max(0, waiting - this.#world.options.sendBufferBytes)
  }

  write(bytes: Chunks | Uint8Array): void {
    if (this.#state !== 'open' || !this.incarnation.alive || bytes.byteLength === 0) return
    if (this.#gatheredBytes === 0) {
      const { scheduler } = this.#world
      scheduler.at(scheduler.nowMs, eventClass.network, this.#departs)
    }
    if (bytes instanceof Uint8Array) this.#gathered.push(bytes)
    else for (const piece of bytes.pieces) this.#gathered.push(piece)
    this.#gatheredBytes += bytes.byteLength
    if (this.backlogBytes > 0) this.#wasBacklogged = true
  }

  startTls(side: SimulatedTlsSide, secured: (session: TlsSession) => void): void {
    if (!this.#reads()) return
    this.#world.tlsStarts += 1
    const tls = new SimulatedTls(side, this.#world.tlsStarts, (each) => this.write(each))
    this.#handshake = { tls, secured }
    const received = receivedBy(side)
    if (received !== undefined) this.#pass(received)
    this.resume()
  }

  /** Starts TLS as a client does. */
  secure(settings: ClientTlsSettings, secured: (exporter: () => string) => void): void {
    this.startTls(clientSide(settings), ({ exporter }) => secured(() => exporter))
  }

  pause(): void {
    this.#paused = true
  }

  resume(): void {
    this.#paused = false
    this.other.planArrival()
  }

  end(): void {
    if (this.#state !== 'open' || !this.incarnation.alive) return
    this.#depart()
    this.#state = 'ended'
    this.#send('end')
  }

  destroy(): void {
    if (this.#state === 'closed' || !this.incarnation.alive) return
    this.#dropGathered()
    this.#close(undefined)
    this.#send('end')
  }

  /** Sends the `open` segment, which makes the listener at the other end accept the connection. */
  sendOpen(): void {
    this.#send('open')
  }

  /** Breaks the link. Each end receives a part of the bytes in flight, and then a reset. */
  reset(): void {
    for (const end of [this, this.other]) {
      end.#depart()
      end.#cutShort()
      end.sendReset()
    }
  }

  /** Closes this end because its process died. The incarnation must already be marked as dead. */
  die(): void {
    this.#dropGathered()
    this.#cutShort()
    this.#state = 'closed'
    if (!this.incarnation.silent) this.sendReset()
    if (this.other.closed) this.#world.forget(this)
  }

  /** Sends a reset, as a machine does for a connection that it does not know. */
  sendReset(): void {
    this.#send('reset')
  }

  /** Schedules the next arrival. Call this when the path may be free again or the receiver resumes. */
  planArrival(): void {
    const next = this.#underWay[0]
    if (next === undefined || this.#planned !== undefined) return
    const { scheduler } = this.#world
    // Events of a crashed process never run. If the receiver has crashed, schedule the arrival
    // without an owner, so that it still runs and the sender can time out.
    const { owner, alive } = this.other.incarnation
    const { arriveAtMs } = next
    const owning = alive ? owner : undefined
    this.#planned = scheduler.at(arriveAtMs, eventClass.network, this.#arrives, owning)
  }

  /** Reschedules the segments in flight so that none is due later than `latestMs`. */
  hasten(latestMs: number): void {
    for (const segment of this.#underWay) {
      segment.arriveAtMs = Math.min(segment.arriveAtMs, latestMs)
    }
    if (this.#planned === undefined) return
    this.#planned.run = undefined
    this.#planned = undefined
    this.planArrival()
  }

  #depart(): void {
    if (this.#gatheredBytes === 0) return
    // The bytes are copied, so that later changes by the sender cannot affect the receiver.
    const bytes = allocate(this.#gatheredBytes)
    let position = 0
    for (const piece of this.#gathered) {
      bytes.set(piece, position)
      position += piece.byteLength
    }
    this.#dropGathered()
    this.#send('data', bytes)
  }

  #dropGathered(): void {
    this.#gathered = []
    this.#gatheredBytes = 0
  }

  #send(kind: Segment['kind'], bytes: Uint8Array = noBytes): void {
    const path = this.#ownPath()
    const { scheduler, arrivalMs } = this.#world
    scheduler.noteEffect(path.hash, kinds.indexOf(kind), bytes.byteLength, crc32c(bytes))
    const arrival = arrivalMs(path, bytes.byteLength)
    const arriveAtMs = Math.max(arrival, this.#underWay.at(-1)?.arriveAtMs ?? 0)
    this.#underWay.push({ kind, bytes, arriveAtMs, breakArmed: false })
    this.#underWayBytes += bytes.byteLength
    this.planArrival()
  }

  #arrive(): void {
    const { scheduler } = this.#world
    const segment = this.#underWay[0]
    if (segment === undefined) return
    if (segment.arriveAtMs > scheduler.nowMs) this.planArrival()
    else if (!this.#held(segment)) {
      this.#underWay.shift()
      this.#deliver(segment)
      this.planArrival()
    }
  }

  /** Returns true if the segment is blocked. Whoever unblocks it must call `planArrival`. */
  #held(segment: Segment): boolean {
    const { faults } = this.#world
    const { incarnation } = this.other
    const fault = this.#holding()
    if (fault !== undefined) faults.tookEffect(fault)
    if (incarnation.silent || (fault !== undefined && fault.kind !== 'stall'))
      this.#armBreak(segment)
    return (
      incarnation.silent || fault !== undefined || (segment.kind === 'data' && this.other.#paused)
    )
  }

  #deliver({ kind, bytes }: Segment): void {
    const { other } = this
    const { scheduler } = this.#world
    scheduler.noteEffect(this.#ownPath().hash, kinds.indexOf(kind), arrived, bytes.byteLength)
    this.#underWayBytes -= bytes.byteLength
    switch (kind) {
      case 'open':
        other.accepted?.()
        break
      case 'data':
        other.#receive(bytes)
        this.#noteDrained()
        break
      case 'end':
        if (other.#state === 'open') other.end()
        other.#close(undefined)
        break
      case 'reset':
        other.#close(connectionError('ECONNRESET', other.peer))
        break
    }
  }

  #receive(bytes: Uint8Array): void {
    let start = 0
    while (start < bytes.byteLength && this.#reads()) {
      const end = start + this.#pieceBytes(bytes.byteLength - start)
      this.#pass(end - start === bytes.length ? bytes : bytes.subarray(start, end))
      start = end
    }
  }

  /** Passes incoming bytes to the TLS handshake if one is in progress, and otherwise to the handlers. */
  #pass(chunk: Uint8Array): void {
    const handshake = this.#handshake
    if (handshake === undefined) {
      this.handlers?.data(chunk)
      return
    }
    const result = handshake.tls.push(chunk)
    if (result === 'failed') {
      this.#close(connectionError('ERR_SSL_WRONG_VERSION_NUMBER', this.peer))
      this.sendReset()
    } else if (result !== undefined) {
      this.#handshake = undefined
      handshake.secured(result.session)
      if (result.rest.byteLength > 0 && this.#reads()) this.handlers?.data(result.rest)
    }
  }

  #reads(): boolean {
    return this.incarnation.alive && this.#state !== 'closed'
  }

  #pieceBytes(remaining: number): number {
    const { faults, random } = this.#world
    const { split, purpose, splitPurpose } = this.other.#ownPath()
    const most = Math.min(remaining, chunkBytesMax)
    if (split === undefined || most < 2) return most
    if (random.integer(splitPurpose, 1000) >= split.perMille) return most
    faults.tookEffect(split.episode)
    return 1 + random.integer(`${purpose}/piece`, most - 1)
  }

  #ownPath(): NetworkPath {
    this.#path ??= this.#world.faults.path(this.incarnation.host, this.other.incarnation.host)
    return this.#path
  }

  #holding(): FaultEpisode | undefined {
    return this.#world.faults.holding(this.#ownPath())
  }

  /**
   * Closes this end and schedules one call of `closed`. Bytes in flight to the other end still
   * arrive.
   */
  #close(error: Error | undefined): void {
    if (this.#state === 'closed') return
    this.#state = 'closed'
    const { scheduler } = this.#world
    const run = (): void => {
      if (this.incarnation.alive) this.handlers?.closed(error)
    }
    scheduler.at(scheduler.nowMs, eventClass.network, run, this.incarnation.owner)
    if (this.other.closed) this.#world.forget(this)
  }

  /** Drops a random suffix of the bytes in flight. */
  #cutShort(): void {
    const { random, faults } = this.#world
    const total = this.#underWayBytes
    if (total === 0) return
    faults.count('half-sent')
    const purpose = `${this.#ownPath().purpose}/half-sent`
    let keepBytes = random.integer(purpose, total)
    this.#underWayBytes = keepBytes
    for (const segment of this.#underWay.splice(0)) {
      const bytes = segment.bytes.subarray(0, keepBytes)
      keepBytes -= bytes.byteLength
      if (segment.kind !== 'data' || bytes.byteLength > 0)
        this.#underWay.push({ ...segment, bytes })
    }
  }

  #armBreak(segment: Segment): void {
    if (segment.breakArmed) return
    segment.breakArmed = true
    const { scheduler, faults, options } = this.#world
    const check = (): void => {
      if (this.#underWay[0] !== segment || this.closed) return
      if (this.#holding() === undefined && !this.other.incarnation.silent) return
      faults.count('broken')
      this.#underWay.splice(0)
      this.#underWayBytes = 0
      this.#close(connectionError('ETIMEDOUT', this.peer))
      // The other end gets the reset when the path is free again.
      this.sendReset()
    }
    scheduler.at(scheduler.nowMs + options.breakAfterMs, eventClass.network, check)
  }

  #noteDrained(): void {
    if (!this.#wasBacklogged || this.backlogBytes > 0) return
    this.#wasBacklogged = false
    const { scheduler } = this.#world
    const run = (): void => {
      if (this.incarnation.alive && this.#state !== 'closed') this.handlers?.drained?.()
    }
    if (this.handlers?.drained !== undefined) {
      scheduler.at(scheduler.nowMs, eventClass.network, run, this.incarnation.owner)
    }
  }
}

export function connectionError(code: string, address: string): Error {
  return Object.assign(new Error(`${code} ${address} (simulated)`), { code })
}
