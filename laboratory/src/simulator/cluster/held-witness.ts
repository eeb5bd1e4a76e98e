// Observes each node of a fault plan with held records, and changes nothing. It tells checkers/held-ledger.ts
// what the node commits, which transaction outcomes it reports, and when it asks for a decision on a half
// message.

import type { Witness } from '@quorate/node/config/node-environment'
import type { WireReply, WireRequest } from '@quorate/node/doors/nats/wire'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { isDeleted } from '@quorate/node/handlers/common/metadata'
import { topicIndexOf } from '@quorate/node/handlers/common/topic-ids'
import { heldLevel } from '@quorate/node/limits/level'
import { parseShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import {
  decodeChecksReply,
  decodeTransactReply,
  decodeTransactRequest,
  headerNames,
  joinChunks,
} from '@quorate/protocol'
import { type HeldTerms, heldMark } from '../checkers/held-account.ts'
import { HeldLedger } from '../checkers/held-ledger.ts'
import type { ClusterWitness, SimulatedCluster } from './cluster.ts'
import { KafkaWitness } from './kafka-witness.ts'
import { TimerWitness } from './timer-witness.ts'

/** Delayed records must be released within 50 ms of their due time only if a commit takes at most this long. */
const quickCommitMs = 20

/** Returns true once a node has stopped or a link has been cut. Some features do that even in a fault plan without steps. */
function hasHadOutage({ nodes, network }: SimulatedCluster): boolean {
  return network.hasBeenCut || nodes.some(({ lives, running }) => lives > (running ? 1 : 0))
}

export class HeldWitness implements ClusterWitness {
  readonly ledger: HeldLedger
  readonly violations: readonly string[]
  readonly #cluster: SimulatedCluster
  /** The context of each node's latest process. */
  readonly #nodes = new Map<string, NodeContext>()
  /** The ids of deleted topics. They are cached because a restarted node may briefly not know of a deletion. */
  readonly #gone = new Set<number>()

  constructor(cluster: SimulatedCluster) {
    const { steps, settings, held, provoke = 'none' } = cluster.plan
    const { diskMaxMs, latencyMaxMs, inflightMessagesMax, calendarSpeed = 1 } = settings
    const isQuick = 2 * (diskMaxMs + latencyMaxMs) <= quickCommitMs && inflightMessagesMax > 1
    const isCalmPlan = steps.length === 0 && provoke === 'none' && isQuick
    const every = held?.outputEvery ?? 0
    const terms: HeldTerms = {
      hasRightClocks: calendarSpeed === 1 && !steps.some(({ fault }) => /^\w+-clock$/.test(fault)),
      isUndisturbed: () => isCalmPlan && !hasHadOutage(cluster),
      hasOutput: ({ mark, offset }) =>
        every > 0 && offset % every === 0 && !mark.startsWith(heldMark),
      isKafkaGroup: (groupId) => cluster.witness(KafkaWitness).isKafkaGroup(groupId),
      isGone: (topicId) => this.#isGone(topicId),
    }
    this.#cluster = cluster
    this.ledger = new HeldLedger(terms, (event, fields) => cluster.trace(`call.${event}`, fields))
    this.violations = this.ledger.violations
  }

  /** Whether all nodes have the feature level for held records. */
  get haveLevel(): boolean {
    for (const { cluster } of this.#nodes.values()) if (!cluster.level.has(heldLevel)) return false
    return true
  }

  /** The earliest wall-clock time among the running nodes. */
  get wallMs(): number {
    return Math.min(...this.#running().map((context) => context.host.wallMs()))
  }

  /** True if the disk of a running node is so far behind that its storage takes no new records. */
  get isStorageOverloaded(): boolean {
    return this.#running().some(({ health }) => health.refusing() === 'QUORATE_OVERLOADED')
  }

  /** Whether every partition that the ledger knows has a leader that is ready to release held records. */
  get haveLeaders(): boolean {
    const running = this.#running()
    return [...this.ledger.account.logs.values()].every(
      ({ key, topicId }) => this.#isGone(topicId) || running.some(({ held }) => held.led.has(key)),
    )
  }

  #running(): NodeContext[] {
    return [...this.#nodes.values()].filter(
      ({ cluster: { self } }) => this.#cluster.node(self).running,
    )
  }

  toClient(topicId: number): number {
    const [any] = this.#nodes.values()
    return any!.cluster.topicIds.toClient(topicId)
  }

  /** Returns the observer that reports the requests and applied entries of one node process. */
  of(node: string): Witness {
    const terms = new Map<string, number>()
    return {
      serving: (context, handler) => {
        for (const { topicId } of this.ledger.account.logs.values()) this.#isGone(topicId)
        this.#nodes.set(node, context)
        return (request) => handler(this.#seenThrough(request, terms))
      },
      applied: (shard, entry) => {
        terms.set(shardKey(shard), entry.term)
        if (!this.#cluster.witness(KafkaWitness).hasKafkaTransactions(shard))
          this.ledger.applied(shard, entry)
      },
    }
  }

  /** Wraps a request to observe its reply. `terms` maps each shard to the Raft term of its last applied entry. */
  #seenThrough(request: WireRequest, terms: ReadonlyMap<string, number>): WireRequest {
    if (request.verb !== 'transact' && request.verb !== 'checks') return request
    const respond = (reply: WireReply): void => {
      if (reply.headers?.[headerNames.error] === undefined) {
        if (request.verb === 'transact') this.#transacted(request, reply)
        else this.#polled(reply, terms)
      }
      request.respond(reply)
    }
    return { ...request, respond }
  }

  #transacted(request: WireRequest, reply: WireReply): void {
    const { topicId, partition, operations } = decodeTransactRequest(request.payload)
    const shard = { topicId: topicIndexOf(topicId), partition }
    if (shard.topicId === this.#cluster.witness(TimerWitness).topicId) return
    if (this.#cluster.witness(KafkaWitness).hasKafkaTransactions(shard)) return
    for (const [at, result] of decodeTransactReply(joinChunks(reply.payload)).results.entries()) {
      if (typeof result === 'string') this.ledger.answered(shard, operations[at]!, result)
    }
  }

  #polled(reply: WireReply, terms: ReadonlyMap<string, number>): void {
    for (const { shard, id, attempt } of decodeChecksReply(joinChunks(reply.payload))!.checks) {
      if (parseShardKey(shard).topicId === this.#cluster.witness(TimerWitness).topicId) continue
      this.ledger.checked(parseShardKey(shard), id, attempt, terms.get(shard) ?? 0)
    }
  }

  #isGone(topicId: number): boolean {
    for (const context of this.#nodes.values())
      if (isDeleted(context, topicId)) this.#gone.add(topicId)
    return this.#gone.has(topicId)
  }
}
