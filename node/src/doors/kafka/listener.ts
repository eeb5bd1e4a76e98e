// The Kafka door, which is the node's listener for Kafka clients. It creates a `KafkaConnection` for each accepted link
// (socket), and checks the deadlines of all connections once a second. A connection is not an actor: its link calls it
// directly. All connections share the context that is built here.

import type { QuorateError } from '@quorate/protocol'
import type { OpenConnection } from '../../api/open-connection.ts'
import {
  type LinkHandlers,
  type Listener,
  listenError,
  type Network,
  type NetworkLink,
} from '../../mesh/network.ts'
import { FairQueue } from '../../scheduling/fair-queue.ts'
import { FetchBuffers } from '../common/fetch-buffers.ts'
import { rationedLog } from '../common/rationed-log.ts'
import { FrameBudget } from './budget.ts'
import { KafkaConnection } from './connection.ts'
import type { CloseCause, KafkaDoorContext, KafkaDoorServices } from './door-context.ts'
import { KafkaRequestCounts } from './door-metrics.ts'
import { FetchThrottle } from './fetch-throttle.ts'
import { defaultKafkaDoorLimits, type KafkaDoorLimits } from './limits.ts'

export interface KafkaDoorOptions {
  /** The `host:port` to listen on. Port 0 picks a free port. */
  readonly listen: string
  /** The `host:port` that clients are told to use. The default is the address that the door is bound to. */
  readonly advertise?: string | undefined
  readonly limits?: Partial<KafkaDoorLimits>
}

const sweepMs = 1000
const dismissStepMs = 10
/** Client ids and `CloseCause.text` are truncated to this length in the log. A client can make both very long. */
const loggedLengthMax = 300

export class KafkaDoor {
  readonly requestCounts = new KafkaRequestCounts()
  readonly context: KafkaDoorContext
  readonly #options: KafkaDoorOptions
  readonly #connections = new Set<KafkaConnection>()
  /**
   * A rate-limited log for each close reason, so that one misconfigured client does not hide the problems of others.
   */
  readonly #logs = new Map<CloseCause['reason'], ReturnType<typeof rationedLog>>()
  #listener: Listener | undefined
  #isSweepDue = false

  constructor(services: KafkaDoorServices, options: KafkaDoorOptions) {
    this.#options = options
    const limits = { ...defaultKafkaDoorLimits, ...options.limits }
    const strangers = new FairQueue<() => void>(limits.loginsWaitingMax)
    this.context = {
      ...services,
      limits,
      strangers,
      budget: new FrameBudget(limits),
      fetchBuffers: new FetchBuffers(),
      fetchThrottle: new FetchThrottle(services.quotas, services.host),
      requestCounts: this.requestCounts,
      unsentBytes: 0,
      isOverfull: () => this.#connections.size - strangers.size > limits.connectionsMax,
      logClosed: (cause, { from, clientId }) => this.#logClosed(cause, from, clientId),
    }
    services.guard.current.whenChanged(() => {
      for (const connection of this.#connections) connection.review()
    })
  }

  /** Starts listening, and calls `done` once. The error is QUORATE_PORT_IN_USE or QUORATE_INVALID_ARGUMENT. */
  open(network: Network, done: (error: QuorateError | undefined) => void): void {
    const { listen } = this.#options
    network.listen(listen, this.accept, (error, listener) => {
      this.#listener = listener
      done(error && listenError(error, `cannot listen for Kafka on ${listen}`))
    })
  }

  /** The advertised `host:port`. */
  get address(): string | undefined {
    return this.#options.advertise ?? this.#listener?.address
  }

  get connections(): number {
    return this.#connections.size
  }

  /** The number of connections that are served without a login. */
  get anonymousClients(): number {
    return [...this.#connections].filter(({ isAnonymous }) => isAnonymous).length
  }

  openConnections(): OpenConnection[] {
    return [...this.#connections].flatMap((connection) => connection.describe() ?? [])
  }

  readonly accept = (link: NetworkLink): LinkHandlers => {
    const id = this.context.nextConnectionId()
    const gone = (): void => void this.#connections.delete(connection)
    const connection = new KafkaConnection(this.context, link, id, gone)
    this.#connections.add(connection)
    if (this.context.isOverfull()) connection.drop({ reason: 'connections-full' })
    else connection.review()
    this.#scheduleSweep()
    return connection
  }

  /**
   * Stops listening, and closes each connection once its requests are answered. Calls `done` when all are answered, or
   * after a timeout.
   */
  dismissClients(done: () => void): void {
    const { host, limits } = this.context
    const untilMs = host.monotonicMs() + limits.closeDeadlineMs
    this.#listener?.close()
    for (const connection of this.#connections) connection.close({ reason: 'shutdown' })
    const step = (): void => {
      const isBusy = [...this.#connections].some(({ isAnswering }) => isAnswering)
      if (isBusy && host.monotonicMs() < untilMs) host.setTimer(step, dismissStepMs)
      else done()
    }
    step()
  }

  /** Stops listening, and closes all connections at once. */
  close(): void {
    this.#listener?.close()
    for (const connection of this.#connections) connection.drop({ reason: 'shutdown' })
  }

  #scheduleSweep(): void {
    if (this.#isSweepDue || this.#connections.size === 0) return
    this.#isSweepDue = true
    const { host } = this.context
    host.setTimer(() => {
      this.#isSweepDue = false
      this.#scheduleSweep()
      for (const connection of this.#connections) connection.sweep(host.monotonicMs())
    }, sweepMs)
  }

  #logClosed({ reason, text }: CloseCause, from: string, clientId: string): void {
    if (reason === 'shutdown') return
    const { host } = this.context
    const log = this.#logs.get(reason) ?? rationedLog(this.context.log, () => host.monotonicMs())
    this.#logs.set(reason, log)
    const fields = {
      from,
      clientId: clientId.slice(0, loggedLengthMax),
      text: text?.slice(0, loggedLengthMax),
    }
    if (reason === 'idle') log.info('kafka.connection-idle', fields)
    else log.warn('kafka.connection-closed', { reason, ...fields })
  }
}
