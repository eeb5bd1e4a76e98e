// The socket through which the `pg` package reaches a simulated PostgreSQL server. Only the socket is replaced, so the
// pool, the results and the errors are those of the user's own driver.
import { Duplex } from 'node:stream'
import type { Host } from '@quorate/actors'
import type { PostgresPeer, SimulatedPostgres } from './server.ts'
import {
  decodeMessages,
  encodeMessages,
  endsRequest,
  loginAnswer,
  type PostgresMessage,
} from './wire.ts'

/** Options for a `Pool` or a `Client` of the `pg` package. They turn off its timeouts, which would use real timers. */
export interface PoolOptions {
  readonly stream: () => Duplex
  readonly ssl: false
  readonly idleTimeoutMillis: 0
  readonly connectionTimeoutMillis: 0
}

/** The machine on which a pool runs. */
export interface PoolMachine {
  readonly name: string
  readonly host: Host
  /** Aborts when the process ends. From then on its sockets emit no events, so that its code never resumes. */
  readonly death?: AbortSignal
  track<Result>(what: string, promise: Promise<Result>): Promise<Result>
}

/** The virtual time that a request or an answer travels. */
const latencyMs = 1

export function poolOptions(server: SimulatedPostgres, machine: PoolMachine): PoolOptions {
  const stream = (): Duplex => new PostgresSocket(server, machine)
  return { stream, ssl: false, idleTimeoutMillis: 0, connectionTimeoutMillis: 0 }
}

class PostgresSocket extends Duplex {
  readonly #server: SimulatedPostgres
  readonly #machine: PoolMachine
  readonly #peer: PostgresPeer
  readonly #unsent: PostgresMessage[] = []
  /** Ends the wait for the request that is in flight. It is undefined if there is none. */
  #settle: ((answer: readonly PostgresMessage[]) => void) | undefined
  #isLoggedIn = false
  #isConnected = true

  constructor(server: SimulatedPostgres, machine: PoolMachine) {
    super()
    this.#server = server
    this.#machine = machine
    const terminate = (error: PostgresMessage): void => {
      this.#isConnected = false
      machine.host.setTimer(() => {
        this.#receive([error])
        this.destroy()
      }, latencyMs)
    }
    this.#peer = { id: server.newConnectionId(), machine: machine.name, terminate }
    machine.death?.addEventListener('abort', this.#disconnect)
  }

  // `pg` calls these methods of a TCP socket.
  connect(): void {
    queueMicrotask(() => this.emit('connect'))
  }
  setNoDelay(): void {}
  setKeepAlive(): void {}
  ref(): void {}
  unref(): void {}

  override emit(event: string | symbol, ...given: unknown[]): boolean {
    return !this.#machine.death?.aborted && super.emit(event, ...given)
  }

  override _read(): void {}

  /** `pg` writes whole messages, and the first is the startup message. */
  override _write(bytes: Buffer, _encoding: string, done: () => void): void {
    if (this.#isLoggedIn) this.#unsent.push(...decodeMessages(bytes))
    else queueMicrotask(() => this.#receive(loginAnswer))
    this.#isLoggedIn = true
    this.#sendNext()
    done()
  }

  override _final(done: () => void): void {
    done()
    this.destroy()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#disconnect()
    this.#settle?.([])
    done(error)
  }

  readonly #disconnect = (): void => {
    this.#isConnected = false
    this.#machine.death?.removeEventListener('abort', this.#disconnect)
    this.#server.disconnect(this.#peer)
  }

  #sendNext(): void {
    if (this.#settle !== undefined || this.destroyed) return
    const messages = this.#unsent.splice(0, this.#unsent.findIndex(endsRequest) + 1)
    if (messages.length === 0) return
    const { host, track } = this.#machine
    const answered = new Promise<readonly PostgresMessage[]>((resolve) => {
      this.#settle = resolve
      const respond = (answer: readonly PostgresMessage[]): void => {
        host.setTimer(() => resolve(answer), latencyMs)
      }
      host.setTimer(() => {
        if (this.#isConnected) this.#server.request(this.#peer, { messages, respond })
      }, latencyMs)
    })
    track('PostgreSQL', answered).then(
      (answer) => {
        this.#settle = undefined
        this.#receive(answer)
        this.#sendNext()
      },
      (error: Error) => this.destroy(error),
    )
  }

  #receive(answer: readonly PostgresMessage[]): void {
    if (!this.destroyed) this.push(encodeMessages(answer))
  }
}
