// Decides when a partition's leader evicts idle producers from the producer table, and when it restores one. The leader
// logs each of these moves, so replicas need not agree on the limits. An evicted producer keeps its epoch and its
// sequence numbers (../parts/evicted-producers.ts), and loses only the offsets of its latest batches.

import type { BatchHeader } from '@quorate/protocol'
import { sizeLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import type { CompoundDraft } from '../held/compound-draft.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import { evictedProducers } from '../parts/evicted-producers.ts'
import type { ProducerPosition } from '../parts/held-change.ts'
import { type ProducerTable, producers } from '../parts/producers.ts'

/** The sizes at which a leader evicts. Simulations make them smaller than the limits with the same names. */
export interface EvictionLimits {
  readonly producersMax: number
  readonly kafkaTransactionalIdsMax: number
}

/** A table with fewer producers than this evicts none unless it is full. */
const fewProducers = 1000
/** The maximum number of producers that one log entry evicts. Most new producers then need no entry of their own. */
const evictionsAtOnce = 32
/** The average number of bytes that one producer's state takes on the JavaScript heap. */
const producerBytes = 512
/** A node with too many producers evicts those that have been idle for this long, after which Kafka's clients resend nothing. */
const crowdedSilenceMs = 120_000
/** The maximum number of producers that one proposal evicts from the table of such a node. */
const idleEvictionsAtOnce = 256

/**
 * Returns true if the leader may log evictions and restores. An earlier eviction proves that the cluster has the feature
 * level, even if this node's metadata are behind. The leader would otherwise take an evicted producer for a new one.
 */
export function mayEvictProducers(admission: BatchAdmission): boolean {
  return admission.hasLevel(sizeLevel) || admission.part(evictedProducers).size > 0
}

/** Returns the producer that a node with too many would evict next at this log time, if there is one. */
function idleProducer(table: ProducerTable, logTimeMs: number): ProducerPosition | undefined {
  const oldest = table.oldest(logTimeMs)
  return oldest !== undefined && oldest.silentMs > crowdedSilenceMs ? oldest.position : undefined
}

/**
 * Says where a producer may continue if it has expired or is unknown.
 * - `in-sequence`: after its last batch, if the table still has its expired row.
 * - `anywhere`: also at the sequence number of this batch, which the sender knows to be the producer's oldest
 *   unacknowledged one (handlers/kafka/unknown-producers.ts).
 */
export type Resumption = 'in-sequence' | 'anywhere'

/** Returns the position at which the producer of a batch must be put into the table, or undefined if it needs none. */
export function resumedPosition(
  header: BatchHeader,
  resumption: Resumption,
  table: ProducerTable,
  logTimeMs: number,
): ProducerPosition | undefined {
  const { producerId, producerEpoch, baseSequence } = header
  // An expired row still recognizes resends. A jump of the clock can make it expire seconds after the last batch.
  const expired = table.expired(producerId, logTimeMs)
  if (expired !== undefined || resumption === 'in-sequence') return expired
  if (baseSequence <= 0 || table.has(producerId)) return undefined
  const asNewcomer = table.judge({ ...header, baseSequence: 0 }, logTimeMs)
  if (asNewcomer.kind !== 'next' || asNewcomer.givesUp) return undefined
  // A row needs a last batch. An empty one matches no resend, so no earlier batch is ever reported as stored.
  return { producerId, producerEpoch, accepted: baseSequence, counts: [0] }
}

/** Puts a producer into the table, by evicting and restoring it in one entry. `mayEvictProducers` must be true. */
export function resumeProducer(position: ProducerPosition, draft: CompoundDraft): void {
  draft.reserve(0)
  draft.add({ kind: 'evict-producer', ...position })
  draft.add({ kind: 'restore-producer', ...position })
  draft.seal()
}

/** The evictions at the leaders of one node. */
export class Evictions {
  /** The number of evictions that this node has proposed, by table. */
  readonly counts = { producers: 0, 'transactional-ids': 0, 'kafka-groups': 0 }
  readonly limits: EvictionLimits
  /** The number of producers in the tables of all replicas on this node. Each partition actor adds and subtracts its own. */
  producers = 0
  readonly #nodeProducersMax: number

  constructor(shareBytes: number, smaller: Partial<EvictionLimits> = {}) {
    this.#nodeProducersMax = smaller.producersMax ?? Math.floor(shareBytes / producerBytes)
    this.limits = {
      get producersMax() {
        return Math.min(smaller.producersMax ?? Infinity, limits.producersMax)
      },
      get kafkaTransactionalIdsMax() {
        return smaller.kafkaTransactionalIdsMax ?? limits.kafkaTransactionalIdsMax
      },
    }
  }

  /** True if the producer tables of this node together exceed their share of its memory. */
  get isCrowded(): boolean {
    return this.producers > this.#nodeProducersMax
  }

  /** Evicts some of the producers that `idleProducer` finds. Returns true if there may be more. */
  evictIdle(draft: CompoundDraft, probe: NodeProbe): boolean {
    const room = limits.evictedProducersMax - draft.part(evictedProducers).size
    let count = 0
    for (; count < Math.min(room, idleEvictionsAtOnce); count += 1) {
      const idle = idleProducer(draft.part(producers), draft.logTimeMs)
      if (idle === undefined) break
      this.#evict(idle, draft, probe)
    }
    draft.seal()
    return count === idleEvictionsAtOnce
  }

  #evict(position: ProducerPosition, draft: CompoundDraft, probe: NodeProbe): void {
    draft.reserve(0)
    draft.add({ kind: 'evict-producer', ...position })
    this.counts.producers += 1
    probe.reached('partition.producer-evicted')
  }

  /**
   * Prepares the producer table for a batch of a producer that is not in it. This evicts the producers that have been
   * idle longest if necessary, and restores the given one if it was evicted. `mayEvictProducers` must be true.
   */
  makeRoomForProducer(producerId: number, draft: CompoundDraft, probe: NodeProbe): void {
    const [table, evicted] = [draft.part(producers), draft.part(evictedProducers)]
    const returning = evicted.get(producerId)
    const { producersMax } = this.limits
    // A returning producer frees its own place among the evicted ones, so it always fits.
    const room = Math.max(limits.evictedProducersMax - evicted.size, returning ? 1 : 0)
    const isFull = table.size >= producersMax
    const most = Math.min(room, evictionsAtOnce, Math.ceil(producersMax / evictionsAtOnce))
    for (let left = most; left > 0; left -= 1) {
      const oldest = table.oldest(draft.logTimeMs)
      if (oldest === undefined) break
      // A producer that has been silent for this long will hardly resend a batch, so its offsets only take memory.
      const isStale = table.size >= fewProducers && oldest.silentMs > limits.producerSilenceMs
      if (!isFull && !isStale) break
      this.#evict(oldest.position, draft, probe)
    }
    if (returning !== undefined) {
      draft.reserve(0)
      draft.add({ kind: 'restore-producer', ...returning })
      probe.reached('partition.producer-restored')
    }
    draft.seal()
  }
}
