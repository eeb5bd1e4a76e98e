// One end of a byte stream over NATS messages, which behaves like a TCP connection. Nothing is sent twice: a message
// that is lost, repeated or out of order resets the stream, and the layers above reconnect. The stream delivers a
// prefix of what the other end has written, and closes exactly once. Flow control by credit bounds the bytes that wait
// in NATS servers. endpoint.ts creates streams and passes their messages to them.
import { type Chunks, joinChunks } from '../bytes/chunks.ts'
import { type Bus, FabricError, type FabricHost } from './bus.ts'
import type { FabricLimits } from './limits.ts'
import {
  newStreamMessage,
  StreamKind,
  type StreamMessage,
  streamHeaderBytes,
} from './stream-message.ts'

export interface StreamHandlers {
  /** Delivers incoming bytes. The receiver may keep the chunk. */
  data(chunk: Uint8Array): void
  /** Called exactly once, and never from within a method of the stream. `error` is absent after a normal end. */
  closed(error?: Error): void
  /** Called when `backlogBytes` falls to zero. */
  drained?(): void
}

/** The number of bytes that the other end may send ahead. Several streams may share one, and it may change. */
export interface StreamWindow {
  readonly bytes: number
}

/** A probe follows `minMs` after any other message. The interval then doubles with each probe, up to `maxMs`. */
export interface ProbeIntervals {
  readonly minMs: number
  readonly maxMs: number
}

export interface FabricStreamOptions {
  readonly bus: Bus
  readonly host: FabricHost
  readonly limits: FabricLimits
  /** The subject of this end. */
  readonly subject: string
  /** The subject of the other end. */
  readonly peerSubject: string
  /** The limit that the other end has told in its first message. */
  readonly sendLimit: number
  /** The limit that this end has told, or is about to tell, in its first message. */
  readonly receiveLimit: number
  readonly probes: ProbeIntervals
  /** Called once, when the stream needs no more messages. */
  readonly released: () => void
}

/** A waiting chunk below this size is joined with the next one, because each chunk costs memory beyond its bytes. */
const smallChunkBytes = 4096
/** A timer can fire this much too early. A probe is then sent early, which saves a second timer. */
const timerSlackMs = 2

export class FabricStream {
  handlers: StreamHandlers | undefined
  window: StreamWindow
  readonly #options: FabricStreamOptions
  /**
   * `ending` sends the remaining bytes after a call of `end`. `ended` has received the other side's end, and waits
   * until the remaining bytes are delivered.
   */
  #state: 'open' | 'ending' | 'ended' | 'closed' = 'open'
  /** The written bytes that have not been sent. */
  #unsent: Uint8Array[] = []
  #unsentBytes = 0
  #sent = 0
  /** The offset up to which this end may send. It may fall below `#sent`. */
  #sendLimit: number
  #sentMs: number
  /** The time from `#sentMs` to the next probe. */
  #probeMs: number
  #lingerUntilMs = Number.POSITIVE_INFINITY
  /** The received bytes that wait while the stream is paused. */
  #undelivered: Uint8Array[] = []
  #received = 0
  #consumed = 0
  #toldLimit: number
  /** The highest limit that was ever told. Invariant: `#consumed <= #received <= #highestLimit`. */
  #highestLimit: number
  #isPaused = false
  #isTurnRequested = false
  #timer: unknown

  constructor(options: FabricStreamOptions, window: StreamWindow) {
    this.#options = options
    this.window = window
    this.#sendLimit = this.#clamped(options.sendLimit)
    this.#toldLimit = options.receiveLimit
    this.#highestLimit = options.receiveLimit
    this.#sentMs = options.host.monotonicMs()
    this.#probeMs = options.probes.minMs
    this.#timer = options.host.setTimer(this.#probe, this.#probeMs)
  }

  get subject(): string {
    return this.#options.subject
  }

  get peerSubject(): string {
    return this.#options.peerSubject
  }

  /** The number of written bytes that have not been sent, usually because the other end has not allowed it yet. */
  get backlogBytes(): number {
    return this.#unsentBytes
  }

  /** Queues bytes, which must not change afterwards. Everything that is written in one turn is sent together. */
  write(bytes: Chunks | Uint8Array): void {
    if (this.#state !== 'open' || bytes.byteLength === 0) return
    if (bytes instanceof Uint8Array) this.#queue(bytes)
    else for (const piece of bytes.pieces) this.#queue(piece)
    this.#requestTurn()
  }

  /**
   * Like `write`, but sends at once as much as the other end allows. It is for a caller that has already collected the
   * writes of a turn. `drained` follows only if `backlogBytes` is above zero afterwards.
   */
  writeNow(pieces: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    for (const piece of pieces) this.#queue(piece)
    this.#flush()
  }

  /** Stops delivering bytes and granting credit until `resume` is called. */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    if (!this.#isPaused) return
    this.#isPaused = false
    this.#requestTurn()
  }

  /** Sends the queued bytes, and then closes the stream in both directions. */
  end(): void {
    if (this.#state === 'ended') this.#close()
    if (this.#state !== 'open') return
    this.#state = 'ending'
    this.#lingerUntilMs = this.#options.host.monotonicMs() + this.#options.limits.lingerMs
    this.#flush()
  }

  /** Closes the stream immediately, discards the queued bytes, and resets the other end. */
  destroy(error?: Error): void {
    if (this.#isConnected) this.#send(this.#message(StreamKind.reset))
    this.#close(error)
  }

  /** Closes the stream without a message, because the other end is gone or cannot be reached. */
  abandon(error: Error): void {
    this.#close(error)
  }

  /** Tells the other end soon about a change of `window`, if the change matters to it. */
  windowChanged(): void {
    if (this.#isLimitStale) this.#requestTurn()
  }

  /** Handles a message from the other end. `rest` holds the pieces of its payload that follow `bytes`. */
  receive({ kind, offset, limit, bytes }: StreamMessage, rest: readonly Uint8Array[]): void {
    if (!this.#isConnected) return
    if (kind === StreamKind.reset) {
      this.#close(new FabricError('ECONNRESET', 'the other end has reset the stream'))
      return
    }
    if (offset !== this.#received || (kind !== StreamKind.data && kind !== StreamKind.end)) {
      this.#reset('NATS has lost, repeated or reordered a message of the stream')
      return
    }
    let end = offset + bytes.byteLength
    for (const piece of rest) end += piece.byteLength
    if (end > this.#highestLimit) {
      this.#reset('the other end has sent more than it was allowed to')
      return
    }
    this.#received = end
    this.#sendLimit = this.#clamped(limit)
    if (bytes.byteLength > 0) this.#enqueue(bytes)
    for (const piece of rest) this.#enqueue(piece)
    if (kind === StreamKind.end) this.#disconnect('ended')
    this.#deliver()
    if ((this.#unsentBytes > 0 && limit > this.#sent) || this.#isLimitStale) this.#requestTurn()
  }

  /** Lowers a limit to one full window beyond what was sent, because the bus takes any number of bytes. */
  #clamped(limit: number): number {
    return Math.min(limit, this.#sent + this.#options.limits.windowBytes)
  }

  #queue(piece: Uint8Array): void {
    if (piece.byteLength > 0) this.#unsent.push(piece)
    this.#unsentBytes += piece.byteLength
  }

  #enqueue(bytes: Uint8Array): void {
    const chunks = this.#undelivered
    const last = chunks.at(-1)
    if (!this.#isPaused || last === undefined || last.byteLength >= smallChunkBytes) {
      chunks.push(bytes)
      return
    }
    const byteLength = last.byteLength + bytes.byteLength
    chunks[chunks.length - 1] = joinChunks({ pieces: [last, bytes], byteLength })
  }

  get #isConnected(): boolean {
    return this.#state === 'open' || this.#state === 'ending'
  }

  /** Whether the limit has fallen, or has risen enough to be worth a message of its own. */
  get #isLimitStale(): boolean {
    const rise = this.#consumed + this.window.bytes - this.#toldLimit
    return rise < 0 || rise * 4 >= this.window.bytes
  }

  #requestTurn(): void {
    if (this.#isTurnRequested) return
    this.#isTurnRequested = true
    this.#options.host.nextTurn(this.#turn)
  }

  readonly #turn = (): void => {
    this.#isTurnRequested = false
    this.#deliver()
    const hadBacklog = this.#unsentBytes > 0
    this.#flush()
    if (hadBacklog && this.#unsentBytes === 0 && this.#state === 'open') this.handlers?.drained?.()
  }

  #deliver(): void {
    const chunks = this.#undelivered
    let count = 0
    try {
      while (count < chunks.length && !this.#isPaused && this.#state !== 'closed') {
        const chunk = chunks[count++]!
        this.#consumed += chunk.byteLength
        this.handlers?.data(chunk)
      }
    } finally {
      // A chunk counts as delivered even if the handler has thrown, so that it is never delivered twice.
      if (count > 0) chunks.splice(0, count)
    }
    if (this.#state === 'ended' && chunks.length === 0) this.#close()
  }

  #flush(): void {
    if (!this.#isConnected) return
    const { bus, limits } = this.#options
    const roomBytes = Math.min(limits.messageBytesMax, bus.payloadBytesMax) - streamHeaderBytes
    let taken = 0
    for (;;) {
      const sizeBytes = Math.min(this.#unsentBytes, this.#sendLimit - this.#sent, roomBytes)
      if (sizeBytes <= 0) break
      const pieces = [this.#message(StreamKind.data)]
      taken = this.#take(pieces, sizeBytes, taken)
      this.#sent += sizeBytes
      this.#unsentBytes -= sizeBytes
      this.#send({ pieces, byteLength: streamHeaderBytes + sizeBytes })
    }
    if (taken > 0) this.#unsent.splice(0, taken)
    if (this.#state === 'ending' && this.#unsentBytes === 0) {
      this.#send(this.#message(StreamKind.end))
      this.#close()
    } else if (this.#isLimitStale) this.#send(this.#message(StreamKind.data))
  }

  /** Moves `sizeBytes` unsent bytes to `pieces`, beginning with unsent piece `first`. Returns the next piece to use. */
  #take(pieces: Uint8Array[], sizeBytes: number, first: number): number {
    let index = first
    for (let roomBytes = sizeBytes; roomBytes > 0;) {
      const piece = this.#unsent[index]!
      if (piece.byteLength > roomBytes) {
        pieces.push(piece.subarray(0, roomBytes))
        this.#unsent[index] = piece.subarray(roomBytes)
        break
      }
      pieces.push(piece)
      roomBytes -= piece.byteLength
      index += 1
    }
    return index
  }

  /** Returns the header of the next message, which tells the current limit. The caller must send it. */
  #message(kind: StreamKind): Uint8Array {
    if (this.#consumed > this.#received || this.#received > this.#highestLimit) {
      throw new Error('assertion failed: a stream has consumed <= received <= its highest limit')
    }
    this.#toldLimit = this.#consumed + this.window.bytes
    this.#highestLimit = Math.max(this.#highestLimit, this.#toldLimit)
    return newStreamMessage(kind, this.#sent, this.#toldLimit)
  }

  /** Sends a message other than a probe. */
  #send(message: Chunks | Uint8Array): void {
    this.#publish(message)
    const { host, probes } = this.#options
    if (this.#probeMs === probes.minMs) return
    this.#probeMs = probes.minMs
    host.clearTimer(this.#timer)
    this.#timer = host.setTimer(this.#probe, probes.minMs)
  }

  #publish(message: Chunks | Uint8Array): void {
    const { bus, host, peerSubject, subject } = this.#options
    this.#sentMs = host.monotonicMs()
    bus.publish(peerSubject, subject, message)
  }

  /**
   * Sends an empty message after a time without any. Its offset reveals a lost last message, its limit replaces lost
   * credit, and the server answers it with "no responders" if the other process is gone.
   */
  readonly #probe = (): void => {
    const { host, probes } = this.#options
    const nowMs = host.monotonicMs()
    if (nowMs >= this.#lingerUntilMs) {
      this.destroy(new FabricError('ETIMEDOUT', 'the other end did not accept the last bytes'))
      return
    }
    let waitMs = Math.floor(this.#sentMs + this.#probeMs - nowMs)
    if (waitMs < timerSlackMs) {
      this.#publish(this.#message(StreamKind.data))
      this.#probeMs = Math.min(2 * this.#probeMs, probes.maxMs)
      waitMs = this.#probeMs
    }
    this.#timer = host.setTimer(this.#probe, waitMs)
  }

  #reset(reason: string): void {
    this.destroy(new FabricError('ECONNRESET', reason))
  }

  #disconnect(state: 'ended' | 'closed'): void {
    const wasConnected = this.#isConnected
    this.#state = state
    this.#unsent = []
    this.#unsentBytes = 0
    if (!wasConnected) return
    this.#options.host.clearTimer(this.#timer)
    this.#options.released()
  }

  #close(error?: Error): void {
    if (this.#state === 'closed') return
    this.#disconnect('closed')
    this.#undelivered = []
    this.#options.host.nextTurn(() => this.handlers?.closed(error))
  }
}
