// The `Bus` of a node, which reads messages without headers directly from the socket of the official NATS client. It also
// writes them directly if they have a reply subject, as the messages of streams do.
// The client copies a payload up to three times, and creates several promises for each read and each write. It still
// does everything else: TLS, the login, pings, subscriptions, errors and reconnecting.
//
// This needs the client's internals, so only nodes use it, which have a pinned version of the client.
import type { Socket } from 'node:net'
import { type FabricConnection, NatsBus, SocketMessage } from '@quorate/client/private'
import { type Chunks, chunksOf } from '@quorate/protocol'
import { pacedListener } from '../scheduling/paced-reading.io.ts'
import { MessageReader } from './message-reader.io.ts'

/** The part of the client's `ProtocolHandler` that the bus uses. Each reconnection replaces `transport` and `parser`. */
interface ClientInternals {
  /** True from the end of the login until the socket has closed. */
  readonly connected: boolean
  /** `yields` holds the chunks that have been read, but not parsed. */
  readonly transport: { readonly socket?: Socket; readonly yields: readonly unknown[] }
  readonly parser: { readonly state: number; parse(bytes: Uint8Array): void }
  readonly subscriptions: {
    get(sid: number): { callback(error: null, message: SocketMessage): void } | undefined
  }
  /** Writes the operations that the client has buffered. */
  flushPending(): void
}

/** The state of the client's parser between two operations. */
const betweenOperations = 0
/** A piece below this size is copied, which costs less than a buffer of its own in a vectored write. */
const copyBelowBytes = 2048
/** Subjects with any other characters are left to the client, which validates and encodes them. */
const printableAscii = /^[!-~]+$/

export class SocketBus extends NatsBus {
  #client: ClientInternals | undefined
  /** The socket on which the client has logged in. It is undefined while the bus is down. */
  #socket: Socket | undefined

  /** `isPaced` limits the time for reading in each turn of the event loop. Use it if the senders have no flow control. */
  constructor({ isPaced = false }: { readonly isPaced?: boolean } = {}) {
    super()
    this.watch({
      up: () => {
        const client = this.#client
        const socket = client?.connected ? client.transport.socket : undefined
        if (client && socket && socket !== this.#socket) takeOverReading(client, socket, isPaced)
        this.#socket = socket
      },
      down: () => {
        this.#socket = undefined
      },
    })
  }

  override attach(connection: FabricConnection): void {
    this.#client = (connection as { readonly protocol?: ClientInternals }).protocol
    super.attach(connection)
  }

  override publish(
    subject: string,
    reply: string | undefined,
    payload: Chunks | Uint8Array,
    headers?: Uint8Array,
  ): void {
    const socket = this.#socket
    const isSimple =
      headers === undefined &&
      reply !== undefined &&
      printableAscii.test(subject) &&
      printableAscii.test(reply) &&
      payload.byteLength <= this.payloadBytesMax
    if (!isSimple || socket?.writable !== true) {
      super.publish(subject, reply, payload, headers)
      return
    }
    if (socket.writableCorked === 0) {
      socket.cork()
      process.nextTick(uncork, socket)
    }
    // The message must not overtake earlier ones, or the subscription to its reply subject.
    this.#client?.flushPending()
    const line = `PUB ${subject} ${reply} ${payload.byteLength}\r\n`
    writeMessage(socket, line, payload instanceof Uint8Array ? chunksOf(payload) : payload)
  }
}

function uncork(socket: Socket): void {
  socket.uncork()
}

/** Writes a whole operation at once, so that none of the client's own can get into the middle of it. */
function writeMessage(socket: Socket, line: string, { pieces }: Chunks): void {
  let copiedBytes = line.length + 2
  for (const { length } of pieces) if (length < copyBelowBytes) copiedBytes += length
  const copy = Buffer.allocUnsafe(copiedBytes)
  let written = 0
  let filled = copy.write(line, 'latin1')
  for (const piece of pieces) {
    if (piece.length < copyBelowBytes) {
      copy.set(piece, filled)
      filled += piece.length
      continue
    }
    if (filled > written) socket.write(copy.subarray(written, filled))
    written = filled
    socket.write(piece)
  }
  copy[filled] = 0x0d
  copy[filled + 1] = 0x0a
  socket.write(written === 0 ? copy : copy.subarray(written))
}

/** Replaces the client as the socket's reader, from the first chunk that begins with an operation. */
function takeOverReading(client: ClientInternals, socket: Socket, isPaced: boolean): void {
  const { transport, parser, subscriptions } = client
  const [readByClient] = socket.listeners('data') as ((chunk: Buffer) => void)[]
  const reader = new MessageReader({
    message: (sid, subject, reply, payload) =>
      subscriptions.get(sid)?.callback(null, new SocketMessage(subject, reply, payload)),
    other: (bytes) => parser.parse(bytes),
  })
  let isTakenOver = false
  const read = (chunk: Buffer): void => {
    isTakenOver ||= transport.yields.length === 0 && parser.state === betweenOperations
    try {
      if (isTakenOver) reader.push(chunk)
      else readByClient?.(chunk)
    } catch (error) {
      // The server has broken the protocol. The client reconnects when the socket has closed.
      socket.destroy(error as Error)
    }
  }
  socket.removeAllListeners('data').on('data', isPaced ? pacedListener(socket, read) : read)
}
