// Remembers the offset at which each Kafka connection began to fetch each partition. That is where a consumer stands
// until its group commits. Later fetches say nothing about it, because clients prefetch even while their program hangs.
//
// A fetch names no group, so a member is matched to its connections by its client id and its host.

import { crc32c } from '@quorate/protocol'
import type { Caller } from '../../api/caller.ts'
import { type ShardId, type ShardKey, shardKey } from '../../storage/log/log-entry.ts'

interface FetchStart {
  readonly offset: number
  readonly atMs: number
}
type Starts = Map<ShardKey, FetchStart>

/** The number of starts that a node keeps. Beyond it, new consumers have no lag until they commit. */
const startsMax = 100_000
const encoder = new TextEncoder()

/** Returns the caller's host as Kafka formats it, with a leading slash and without the port: `/10.0.0.7`. */
export function hostOf({ peer }: Caller): string {
  return `/${peer.replace(/:\d+$/, '')}`
}

/** Returns a hash that identifies a Kafka client across its connections. It is never 0. */
export function clientKeyOf(clientId: string, clientHost: string): number {
  return crc32c(encoder.encode(clientId + clientHost)) >>> 0 || 1
}

export class FetchStarts {
  readonly #byConnection = new Map<Caller, Starts>()
  /** The same starts by `clientKeyOf`. Invariant: no set is empty. */
  readonly #byClient = new Map<number, Set<Starts>>()
  #size = 0

  /** Records a fetch, if it is the first one of its connection for this partition. */
  note(caller: Caller, clientId: string, shard: ShardId, offset: number, atMs: number): void {
    if (caller.closed || this.#size >= startsMax) return
    const starts = this.#byConnection.get(caller) ?? this.#open(caller, clientId)
    const key = shardKey(shard)
    if (starts.has(key)) return
    starts.set(key, { offset, atMs })
    this.#size += 1
  }

  /**
   * Returns where a client has begun to fetch a partition since `sinceMs`. Consumers of different groups may have the
   * same key. The highest offset then wins, so that no group is given another one's lag.
   */
  find(client: number, shard: ShardId, sinceMs: number): number | undefined {
    const key = shardKey(shard)
    let highest: number | undefined
    for (const starts of this.#byClient.get(client) ?? []) {
      const start = starts.get(key)
      if (start && start.atMs >= sinceMs) highest = Math.max(highest ?? 0, start.offset)
    }
    return highest
  }

  #open(caller: Caller, clientId: string): Starts {
    const client = clientKeyOf(clientId, hostOf(caller))
    const starts: Starts = new Map()
    const ofClient = this.#byClient.get(client) ?? new Set<Starts>()
    this.#byConnection.set(caller, starts)
    this.#byClient.set(client, ofClient.add(starts))
    caller.whenClosed(() => {
      this.#size -= starts.size
      this.#byConnection.delete(caller)
      ofClient.delete(starts)
      if (ofClient.size === 0) this.#byClient.delete(client)
    })
    return starts
  }
}
