// Opens a node's three NATS connections, and keeps them connected for as long as the node runs. The official client
// reconnects by itself. This file takes over where it does not: when no server answers at the start, and when the
// client has given up. It also tries during a long outage, because the client does not say why its attempts fail.
import { setTimeout as sleep } from 'node:timers/promises'
import type { NatsConnection } from '@nats-io/transport-node'
import type { NatsBus } from '@quorate/client/private'
import type { QuorateError } from '@quorate/protocol'
import type { EventLog } from '../observe/log.ts'
import type { FabricBuses, FabricOptions } from './fabric-options.ts'
import { eachOnce, type FabricTarget } from './fabric-target.ts'
import { connectFabric, reconnectPauseMs } from './nats-connection.io.ts'
import { SocketBus } from './socket-bus.io.ts'
import { linkOfStream } from './stream-link.io.ts'

export interface FabricConnections extends Pick<FabricOptions, 'buses' | 'linkOf'> {
  /** Sends what has been published, unless that takes long, and closes the connections. */
  close(): Promise<void>
}

/** The time for which the client's own reconnecting is left alone. */
const ownAttemptsMs = 10_000
/** The interval at which the same reason for failing to connect is logged again. */
const repeatLogMs = 60_000
const flushMs = 1_000

/**
 * Makes one attempt for each connection, and resolves also if no server can be reached. Rejects if waiting cannot help:
 * for a wrong URL, an unusable file or refused credentials.
 */
export async function openFabricConnections(
  target: Omit<FabricTarget, 'skipped'>,
  log: EventLog,
): Promise<FabricConnections> {
  const failed = failureLog(log)
  const skipped = eachOnce((reason) => log.warn('tls.certificate-skipped', { reason }))
  const keep = (name: keyof FabricBuses, bus: NatsBus): KeptConnection =>
    new KeptConnection(bus, { ...target, skipped, name: `${target.name} ${name}` }, failed)
  const control = keep('control', new SocketBus())
  const bulk = keep('bulk', new SocketBus())
  const plain = keep('plain', new SocketBus({ isPaced: true }))
  const all = [control, bulk, plain]
  const close = async (): Promise<void> => void (await Promise.all(all.map((one) => one.close())))
  const errors = await Promise.all(all.map((one) => one.attempt()))
  const refusal = errors.find((error) => error?.retriable === false)
  if (refusal !== undefined) {
    await close()
    throw refusal
  }
  for (const error of errors) if (error !== undefined) failed(error)
  const buses = { control: control.bus, bulk: bulk.bus, plain: plain.bus }
  return { buses, linkOf: linkOfStream, close }
}

/** Returns a function that logs a failed attempt, but each code only once a minute. */
function failureLog(log: EventLog): (error: QuorateError) => void {
  const quietUntilMs = new Map<string, number>()
  return ({ code, detail }) => {
    const nowMs = performance.now()
    if (nowMs < (quietUntilMs.get(code) ?? 0)) return
    quietUntilMs.set(code, nowMs + repeatLogMs)
    log.warn('fabric.connect-failed', { code, reason: detail })
  }
}

class KeptConnection {
  readonly bus: NatsBus
  readonly #target: FabricTarget
  readonly #failed: (error: QuorateError) => void
  #connection: NatsConnection | undefined
  #downSinceMs = performance.now()
  #timer: NodeJS.Timeout | undefined
  #isAttempting = false
  #isClosed = false

  constructor(bus: NatsBus, target: FabricTarget, failed: (error: QuorateError) => void) {
    this.bus = bus
    this.#target = target
    this.#failed = failed
    this.bus.watch({
      up: () => this.#schedule(),
      down: () => {
        this.#downSinceMs = performance.now()
        this.#schedule()
      },
    })
  }

  /** Tries to connect, and resolves with the error if that fails. Further attempts follow by themselves. */
  async attempt(): Promise<QuorateError | undefined> {
    this.#isAttempting = true
    try {
      this.#adopt(await connectFabric(this.#target))
      return undefined
    } catch (error) {
      return error as QuorateError
    } finally {
      this.#isAttempting = false
      this.#schedule()
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    clearTimeout(this.#timer)
    if (this.bus.isUp) {
      const late = sleep(flushMs, undefined, { ref: false })
      await Promise.race([this.#connection?.flush().catch(() => {}), late])
    }
    this.bus.detach()
    discard(this.#connection)
  }

  #adopt(connection: NatsConnection): void {
    if (this.#isClosed || this.bus.isUp) {
      discard(connection)
      return
    }
    const old = this.#connection
    this.#connection = connection
    this.bus.attach(connection)
    discard(old)
    void connection.closed().then(() => this.#schedule())
  }

  /** Sets the timer for the next attempt, or clears it if none is needed. */
  #schedule(): void {
    clearTimeout(this.#timer)
    if (this.#isClosed || this.#isAttempting || this.bus.isUp) return
    const isClientTrying = this.#connection?.isClosed() === false
    const downForMs = performance.now() - this.#downSinceMs
    const retry = async (): Promise<void> => {
      const error = await this.attempt()
      if (error !== undefined && !this.#isClosed) this.#failed(error)
    }
    this.#timer = setTimeout(retry, isClientTrying ? ownAttemptsMs : reconnectPauseMs(downForMs))
  }
}

/** Closes a connection without waiting, because closing waits for a server that may be frozen. */
function discard(connection: NatsConnection | undefined): void {
  connection?.close().catch(() => {})
}
