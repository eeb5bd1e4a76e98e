// Reports changes on this node to the metadata log: its addresses and zone, the replicas that it has removed or
// lost, and the new replica sets of the shards that it leads. Each report is retried until it is committed or the node
// stops. metadata/metadata-actor.ts routes the requests to the leader.

import type { Respond } from '../api/request.ts'
import type { MetadataLog } from '../handlers/common/context.ts'
import { type MetadataProposal, withRequestId } from '../handlers/common/metadata.ts'
import { limits } from '../limits/limits.ts'
import type { ProposalResult } from '../metadata/metadata-message.ts'
import type { MetadataRequest } from '../metadata/metadata-request.ts'
import type { ReplicasNow } from '../replication/places.ts'
import { IoGate } from '../scheduling/io-gate.ts'
import type { ShardId } from '../storage/log/log-entry.ts'
import type { NodeParts } from './node-parts.ts'
import { isKafkaAddressUnreported, isZoneUnreported, ownZone } from './node-record.ts'

type RegistrarParts = Pick<
  NodeParts,
  'nodeId' | 'open' | 'opened' | 'options' | 'environment' | 'health' | 'access' | 'machine'
>

/**
 * The maximum number of reports about moved or deleted replicas that a node has in flight. Replacing a node causes a report
 * for each partition. Without this limit, those reports would fill the queues, and the requests of clients and of starting
 * nodes would time out or be refused.
 */
const replicaReportsMax = 32
/** The same limit for reports about lost replicas. It is lower because each of these takes a write of its own. */
const lossReportsMax = 8

export class Registrar {
  readonly #parts: RegistrarParts
  readonly #replicaReports = new IoGate(replicaReportsMax)
  readonly #lossReports = new IoGate(lossReportsMax)
  /**
   * The metadata index from which the stored zone and Kafka address can be compared with the node's own. It is infinite
   * until the node is registered, and while a report of either is in flight.
   */
  #comparableIndex = Number.POSITIVE_INFINITY

  constructor(parts: RegistrarParts) {
    this.#parts = parts
  }

  registerNode(): void {
    const { nodeId, open, opened, options, health, access } = this.#parts
    const node = { nodeId, incarnation: opened.identity.incarnation }
    const addresses = { address: open.address(), httpAddress: options.httpAddress ?? '' }
    this.#tell({ kind: 'register-node', ...node, ...addresses }, (at) => {
      health.registered(at)
      access.followMetadata()
      this.#compareFrom(at)
    })
  }

  /**
   * Reports this node's zone and Kafka address if the stored ones differ. Call it whenever metadata entries have been
   * applied, because the cluster may reach their feature levels long after the node has started.
   */
  followRecord(): void {
    if (this.#parts.machine.applied.index < this.#comparableIndex) return
    const change = this.#unreported()
    if (change === undefined) return
    this.#comparableIndex = Number.POSITIVE_INFINITY
    this.#tell(change, (at) => this.#compareFrom(at))
  }

  #unreported(): MetadataProposal | undefined {
    const parts = this.#parts
    const { nodeId, incarnation } = parts.opened.identity
    if (isZoneUnreported(parts)) {
      const zone = ownZone(parts)
      return { kind: 'set-zone', nodeId, incarnation, ...(zone !== undefined && { zone }) }
    }
    if (!isKafkaAddressUnreported(parts)) return undefined
    const address = parts.open.kafkaAddress() ?? ''
    return { kind: 'set-kafka-address', nodeId, incarnation, address }
  }

  #compareFrom(index: number): void {
    this.#comparableIndex = index
    this.followRecord()
  }

  /** Reports that the files of a replica, or of all replicas of a deleted topic, are gone. */
  confirmDrop(topicId: number, replicaId?: number): void {
    const replica = replicaId === undefined ? {} : { replicaId }
    this.#reportReplica({ kind: 'confirm-drop', nodeId: this.#parts.nodeId, topicId, ...replica })
  }

  /** Asks for the replacement of a local replica that has lost its durable state. */
  replaceReplica(shard: ShardId, replicaId: number): void {
    const { nodeId, open } = this.#parts
    const change = { kind: 'replace-replica', ...shard, nodeId, replicaId } as const
    this.#propose(withRequestId(open.context(), change), this.#lossReports)
  }

  /**
   * Reports to the metadata log that a shard led by this node now has the replicas that it was assigned. Calls `done`
   * once the metadata leader has answered, even if it refused the report.
   */
  replicasChanged(shard: ShardId, now: ReplicasNow, done: () => void): void {
    this.#reportReplica({ kind: 'replicas-changed', ...shard, ...now }, done)
  }

  /**
   * Returns a function that runs its callback after a linearizable read of the metadata. Only one read is in flight,
   * and all callers that arrive meanwhile share the next one.
   */
  sharedCatchUp(): (run: () => void) => void {
    const waiting: (() => void)[] = []
    const read = (): void => {
      const count = waiting.length
      this.#untilAnswered<number>(
        (log, deadlineMs, done) => log.synchronize(deadlineMs, done),
        () => {
          const served = waiting.splice(0, count)
          if (waiting.length > 0) read()
          for (const run of served) run()
        },
      )
    }
    return (run) => {
      if (waiting.push(run) === 1) read()
    }
  }

  /**
   * Proposes a report that is safe to apply twice. Its request id does not begin with the node id, so that a burst of
   * reports does not evict the replies that are stored to deduplicate this node's other requests.
   */
  #reportReplica(change: MetadataProposal, committed?: () => void): void {
    const request = withRequestId(this.#parts.open.context(), change)
    const requestId = `$report/${request.requestId}`
    this.#propose({ ...request, requestId }, this.#replicaReports, committed)
  }

  #tell(change: MetadataProposal, committed: (index: number) => void): void {
    this.#propose(withRequestId(this.#parts.open.context(), change), undefined, committed)
  }

  /** Proposes a request until it is answered. All attempts share its request id. */
  #propose(request: MetadataRequest, gate?: IoGate, committed?: (index: number) => void): void {
    this.#untilAnswered<ProposalResult>(
      (log, deadlineMs, done) => log.propose(request, deadlineMs, done),
      ({ index, reply }) => {
        if (reply.error !== undefined) {
          const { log } = this.#parts.environment
          const { code, detail } = reply.error
          if (request.kind === 'register-node')
            log.error('node.registration-refused', { code, detail })
          else log.info('node.request-refused', { kind: request.kind, code, detail })
        }
        committed?.(index)
      },
      gate,
    )
  }

  /**
   * Repeats a request until a leader of the metadata shard answers it, or the node stops. With a `gate`, each retry queues
   * again, so that a request that keeps failing cannot block the others.
   */
  #untilAnswered<Value>(
    ask: (log: MetadataLog, deadlineMs: number, done: Respond<Value>) => void,
    answered: (value: Value) => void,
    gate?: IoGate,
  ): void {
    const attempt = (release: () => void): void => {
      if (this.#parts.open.stopping()) return
      const { host, metadataLog } = this.#parts.open.context()
      ask(metadataLog, host.monotonicMs() + limits.adminTimeoutMs, (outcome) => {
        if ('value' in outcome) {
          release()
          answered(outcome.value)
          return
        }
        host.after(limits.registerRetryMs, () => {
          release()
          this.#untilAnswered(ask, answered, gate)
        })
      })
    }
    if (gate === undefined) attempt(() => {})
    else gate.run(attempt)
  }
}
