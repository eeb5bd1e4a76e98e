// Observes each node of a fault plan with a growing topic, and changes nothing. It collects the records that become
// readable in that topic and the times at which they are delivered, and hides the topic from the other checkers of groups
// and transactions, which expect only their own traffic.
import type { Witness } from '@quorate/node/config/node-environment'
import type { WireReply, WireRequest } from '@quorate/node/doors/nats/wire'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import type { LogEntry } from '@quorate/node/storage/log/log-entry'
import {
  decodeBatch,
  decodeTakeReply,
  decodeTransactRequest,
  headerNames,
  joinChunks,
} from '@quorate/protocol'
import type { ClusterWitness, SimulatedCluster } from './cluster.ts'

export interface GrownRecord {
  readonly partition: number
  readonly offset: number
  readonly key: string | undefined
  readonly value: string
}

/** Every value in the growing topic begins with this text, and no other value does. */
export const grownValuePrefix = 'grown '

const decoder = new TextDecoder()

export class GrowthWitness implements ClusterWitness {
  /** The id of the growing topic, once it exists. */
  topicId: number | undefined
  /** The records in the order in which the first node applied them. */
  readonly records: GrownRecord[] = []
  /** The times at which nodes have handed the topic's records to members, in ascending order. */
  readonly deliveriesMs: number[] = []
  readonly #cluster: SimulatedCluster
  /** For each partition, the index of the last entry that any node has applied. */
  readonly #last = new Map<number, number>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** Returns the observer of one node process. It passes what concerns other topics on to `other`. */
  of(_node: string, other: Witness | undefined): Witness {
    return {
      serving: (context, handler) => {
        const observed = other?.serving(context, handler) ?? handler
        return (request) => {
          if (this.#isOwnTransaction(request)) handler(request)
          else observed(request.verb === 'take' ? this.#timed(request) : request)
        }
      },
      applied: (shard, entry) => {
        if (shard.topicId === this.topicId) this.#applied(shard.partition, entry)
        else other?.applied(shard, entry)
      },
    }
  }

  #isOwnTransaction({ verb, payload }: WireRequest): boolean {
    return (
      verb === 'transact' && topicIndexOf(decodeTransactRequest(payload).topicId) === this.topicId
    )
  }

  #timed(request: WireRequest): WireRequest {
    const respond = (reply: WireReply): void => {
      const isRefused = reply.headers?.[headerNames.error] !== undefined
      for (const { record } of isRefused ? [] : decodeTakeReply(joinChunks(reply.payload)).records)
        if (decoder.decode(record.value ?? undefined).startsWith(grownValuePrefix))
          this.deliveriesMs.push(this.#cluster.simulation.nowMs)
      request.respond(reply)
    }
    return { ...request, respond }
  }

  #applied(partition: number, entry: LogEntry): void {
    if (entry.index <= (this.#last.get(partition) ?? 0)) return
    this.#last.set(partition, entry.index)
    for (const { payload } of batchesOf(entry)) {
      for (const { offset, key, value } of decodeBatch(payload)) {
        const texts = {
          key: key === null ? undefined : decoder.decode(key),
          value: decoder.decode(value ?? undefined),
        }
        this.records.push({ partition, offset, ...texts })
      }
    }
  }
}
