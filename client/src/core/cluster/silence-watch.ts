// Detects leaders that do not answer. When a reply is `silenceMs` overdue, the client asks another node who
// leads the request's partitions, and keeps asking while the request is in flight. The answer is passed to
// routing.ts, which notifies the request's sender if the leader has changed. One timer serves all requests.
import { apiSubject, type PartitionName } from '@quorate/protocol'
import { matches, operations } from '@quorate/protocol/private'
import { Alarm } from '../base/alarm.ts'
import type { CoreEnvironment } from '../base/environment.ts'
import type { Connections } from './connections.ts'
import { errorOfReply, jsonBytes, parseJson } from './reply.ts'
import type { RouteTable } from './routing.ts'

/** A request in flight. If it has no reply by the monotonic time `dueMs`, the client checks for a new leader. */
export interface WatchedRequest {
  readonly address: string
  readonly sentMs: number
  dueMs: number
  readonly partitions: readonly PartitionName[]
}

export class SilenceWatch {
  readonly #environment: CoreEnvironment
  readonly #connections: Connections
  readonly #routing: RouteTable
  readonly #watched = new Set<WatchedRequest>()
  readonly #alarm: Alarm

  constructor(environment: CoreEnvironment, connections: Connections, routing: RouteTable) {
    this.#environment = environment
    this.#connections = connections
    this.#routing = routing
    this.#alarm = new Alarm(environment.host, () => this.#tick())
  }

  watch(request: WatchedRequest): void {
    this.#watched.add(request)
    this.#alarm.at(request.dueMs)
  }

  forget(request: WatchedRequest): void {
    this.#watched.delete(request)
  }

  close(): void {
    this.#watched.clear()
    this.#alarm.clear()
  }

  #tick(): void {
    const { host, limits } = this.#environment
    const nowMs = host.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    const asked = new Map<string, PartitionName & { readonly avoid: string }>()
    for (const request of this.#watched) {
      if (request.dueMs <= nowMs) {
        request.dueMs = nowMs + limits.silenceMs
        this.#connections.markSilent(request.address, request.sentMs)
        for (const { topicId, partition } of this.#isThrottled(request) ? [] : request.partitions) {
          asked.set(`${topicId}/${partition}`, { topicId, partition, avoid: request.address })
        }
      }
      nextMs = Math.min(nextMs, request.dueMs)
    }
    this.#alarm.at(nextMs)
    this.#ask([...asked.values()])
  }

  /** Returns true if the request's node has just said that it makes requests wait for the user's quota. */
  #isThrottled({ address }: WatchedRequest): boolean {
    const { quotas } = this.#connections
    return quotas.isSlowing('produce', address) || quotas.isSlowing('consume', address)
  }

  #ask(silent: readonly (PartitionName & { readonly avoid: string })[]): void {
    if (silent.length <= this.#environment.limits.probedPartitions) {
      for (const { topicId, partition, avoid } of silent)
        this.askForLeader(topicId, partition, avoid)
      return
    }
    for (const { topicId, avoid } of silent) {
      const topic = this.#routing.topicOf(topicId)
      if (topic !== undefined) this.#routing.refresh(topic, 'read', avoid)
    }
  }

  /** Asks a node other than `avoid` who leads the partition. */
  askForLeader(topicId: number, partition: number, avoid: string): void {
    const address = this.#connections.any(avoid)
    if (address === undefined) return
    const { silenceMs } = this.#environment.limits
    const body = jsonBytes({ topicId, partition })
    this.#connections.request(address, apiSubject('leader'), body, silenceMs, (_failure, reply) => {
      if (reply === undefined || errorOfReply(reply) !== undefined) return
      const answer = parseJson(reply.payload)
      if (!matches(operations.leader.reply, answer)) return
      this.#routing.hint(topicId, partition, { term: answer.term, ...answer.leader })
    })
  }
}
