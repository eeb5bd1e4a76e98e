// The rate limits of one node. It works out from the metadata which limit covers each group and topic, and
// connects the gate of each partition that it leads to the pool for that limit. A group without a rate limit
// has no gate and no pool. Peers borrow slots through handlers/consumers/rate-loans.ts.

import { rateStepMs } from '@quorate/protocol'
import { type ClusterLevel, groupSettingsLevel } from '../../limits/level.ts'
import type { GroupRecord } from '../../metadata/group-record.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import { firstPartitionCount } from '../../metadata/state.ts'
import { type Past, type RatedDelivery, RateGate } from './rate-gate.ts'
import {
  type LoanAnswer,
  type LoanRequest,
  type PoolDependencies,
  type RateLimit,
  RatePool,
} from './rate-pool.ts'
import { skipMs } from './slots.ts'

export interface RateDependencies extends PoolDependencies {
  readonly level: Pick<ClusterLevel, 'has'>
  metadata(): MetadataMachine
}

export class NodeRates {
  readonly #dependencies: RateDependencies
  readonly #gates = new Set<RateGate>()
  /** The pools, by the key of their limit. A pool without a gate is removed at the next metadata change. */
  readonly #pools = new Map<string, RatePool>()
  /** The limits of patterns, by group and pattern, as of the last change of the metadata. */
  readonly #patternLimits = new Map<string, RateLimit | undefined>()
  /** The monotonic time at which the last topic deletion finished, or infinity while one is in progress. */
  #deletingUntilMs = Number.NEGATIVE_INFINITY
  #metadataIndex = 0
  #isPooling = false

  constructor(dependencies: RateDependencies) {
    this.#dependencies = dependencies
  }

  /** Returns whether nodes lend each other unused capacity of a rate limit, which they do from feature level 6 on. */
  pools(): boolean {
    // A new feature level takes effect only after it is stored in the data directory, so it can rise without a
    // metadata change.
    if (!this.#isPooling && this.#dependencies.level.has(groupSettingsLevel)) this.follow()
    return this.#isPooling
  }

  /** Creates the rate-limit gate for one group in one partition. The caller must `close` it. */
  open(delivery: RatedDelivery, past: Past): RateGate {
    this.pools()
    const isSuccessor = past === 'nothing' && this.#mayFollowDeletedTopic(delivery.group)
    const gate = new RateGate(delivery, isSuccessor ? 'other-leader' : past)
    this.#gates.add(gate)
    this.connect(gate)
    return gate
  }

  close(gate: RateGate): void {
    gate.leave()
    this.#gates.delete(gate)
  }

  /** Connects the gate to the limit that its group has now. */
  connect(gate: RateGate): void {
    const { group } = gate.delivery
    if (!this.#isPooling) {
      gate.keepShare(group)
      return
    }
    const limit = this.#limitOf(group)
    if (limit === undefined) gate.leave()
    else {
      const pool = this.#pools.get(limit.key) ?? new RatePool(limit, this.#dependencies)
      this.#pools.set(limit.key, pool)
      gate.enter(pool)
    }
  }

  /**
   * Updates the gates and pools. Call it after each metadata change, because one topic can change the limit
   * of a whole pattern.
   */
  follow(): void {
    const { host, level, metadata } = this.#dependencies
    const { index } = metadata().applied
    // Ignore the older states that the metadata passes through while it is reloaded from disk.
    if (index < this.#metadataIndex) return
    this.#metadataIndex = index
    const wasPooling = this.#isPooling
    this.#isPooling = level.has(groupSettingsLevel)
    const isDeleting = metadata().state.tombstones.size > 0
    this.#deletingUntilMs = isDeleting
      ? Number.POSITIVE_INFINITY
      : Math.min(this.#deletingUntilMs, host.monotonicMs())
    this.#patternLimits.clear()
    const unused = new Set(this.#pools.values())
    for (const gate of this.#gates) {
      const isAffected = gate.delivery.group.pattern !== undefined || this.#isPooling !== wasPooling
      if (isAffected) this.connect(gate)
      if (gate.pool !== undefined) unused.delete(gate.pool)
    }
    for (const { limit } of unused) this.#pools.delete(limit.key)
  }

  lend(request: LoanRequest): LoanAnswer {
    const pool = this.pools() ? this.#pools.get(request.key) : undefined
    return { loans: pool?.lend(request) ?? [], nowMs: this.#dependencies.host.wallMs() }
  }

  /**
   * Returns true if the group reads a pattern and a topic was deleted recently. That topic may have set the
   * pattern's rate limit, and slots that it lent may still be in use.
   */
  #mayFollowDeletedTopic({ pattern, rate }: GroupRecord): boolean {
    const { host, contactMs } = this.#dependencies
    const sinceMs = host.monotonicMs() - this.#deletingUntilMs
    return pattern !== undefined && sinceMs < skipMs(rateStepMs(rate ?? '') ?? 0, contactMs)
  }

  /**
   * Returns the group's rate limit. All topics of a pattern share the limit of the first one registered, so
   * that new topics do not change it.
   */
  #limitOf(group: GroupRecord): RateLimit | undefined {
    const { name, pattern } = group
    if (pattern === undefined) return this.#limitSetBy(group)
    const key = `${name} ${pattern}`
    if (!this.#patternLimits.has(key)) {
      const records = this.#dependencies.metadata().state.groups.ofName(name)
      const first = records.find((each) => each.pattern === pattern && each.rate !== undefined)
      this.#patternLimits.set(key, first && this.#limitSetBy(first))
    }
    return this.#patternLimits.get(key)
  }

  #limitSetBy({ id, topicId, pattern = '', rate }: GroupRecord): RateLimit | undefined {
    const topic = this.#dependencies.metadata().topicById(topicId)
    const partitions = topic && firstPartitionCount(topic)
    const stepMs = rate && rateStepMs(rate)
    if (partitions === undefined || stepMs === undefined) return undefined
    return { key: `${id} ${stepMs} ${pattern}`, stepMs, groupId: id, topicId, partitions }
  }
}
