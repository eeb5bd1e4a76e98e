// Answers the subject `who`, from which clients learn the cluster's id and addresses. The node also asks that subject
// itself, to notice a second cluster that uses the same subjects. The node then marks its answer, so that a client
// refuses to connect unless its credentials say which cluster is meant.
import {
  type Bus,
  type BusMessage,
  decodeWho,
  encodeWho,
  type FabricEndpoint,
  type FabricHost,
  type FabricSubjects,
} from '@quorate/protocol/private'
import type { EventLog } from '../observe/log.ts'

export interface DiscoveryOptions {
  readonly bus: Bus
  /** The endpoint on `bus`, which receives the answers. */
  readonly endpoint: FabricEndpoint
  readonly subjects: FabricSubjects
  readonly host: FabricHost
  readonly log: Pick<EventLog, 'warn'>
  readonly clusterId: string
  /** Returns the advertised addresses of all nodes, beginning with this one. */
  readonly addresses: () => readonly string[]
}

const askEveryMs = 30_000
/** The time for which answers are collected. */
const answersMs = 2_000

export class Discovery {
  readonly #options: DiscoveryOptions
  readonly #unsubscribe: () => void
  readonly #unwatch: () => void
  #otherClusterId: string | undefined
  #cancelRequest: (() => void) | undefined
  #timer: unknown

  constructor(options: DiscoveryOptions) {
    const { bus, subjects } = options
    this.#options = options
    this.#unsubscribe = bus.subscribe(subjects.who, (message) => this.#answer(message))
    this.#unwatch = bus.watch({ up: () => this.#ask() })
    this.#ask()
  }

  /** The id of another cluster that has answered the latest request, if there is one. */
  get otherClusterId(): string | undefined {
    return this.#otherClusterId
  }

  close(): void {
    this.#unsubscribe()
    this.#unwatch()
    this.#stopAsking()
  }

  #answer({ reply }: BusMessage): void {
    const { bus, subjects, clusterId, addresses } = this.#options
    if (!subjects.mayAnswer(reply)) return
    const otherClusterId = this.#otherClusterId
    const mark = otherClusterId === undefined ? {} : { otherClusterId }
    bus.publish(reply, undefined, encodeWho({ clusterId, addresses: addresses(), ...mark }))
  }

  #ask(): void {
    const { endpoint, subjects, host, log, clusterId } = this.#options
    this.#stopAsking()
    this.#timer = host.setTimer(() => this.#ask(), askEveryMs)
    let hasHeardOther = false
    this.#cancelRequest = endpoint.request(subjects.who, new Uint8Array(), answersMs, {
      answered: ({ payload }) => {
        const otherClusterId = decodeWho(payload)?.clusterId ?? clusterId
        if (otherClusterId === clusterId || hasHeardOther) return
        hasHeardOther = true
        this.#otherClusterId = otherClusterId
        log.warn('fabric.other-cluster', { subject: subjects.who, otherClusterId })
      },
      failed: ({ code }) => {
        // Only a request that has waited for its full time shows that the other cluster is gone.
        if (code === 'ETIMEDOUT' && !hasHeardOther) this.#otherClusterId = undefined
      },
    })
  }

  #stopAsking(): void {
    this.#cancelRequest?.()
    if (this.#timer !== undefined) this.#options.host.clearTimer(this.#timer)
  }
}
