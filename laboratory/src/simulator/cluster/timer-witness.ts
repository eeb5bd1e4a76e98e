// Observes each node of a fault plan with timers, and changes nothing. It adds each record that becomes readable in the
// timers' topic to the history (checkers/timer-history.ts), at the moment when the first node applies its entry.
import { simulatedEpochMs } from '@quorate/actors/testing'
import type { Witness } from '@quorate/node/config/node-environment'
import type { NodeContext } from '@quorate/node/handlers/common/context'
import { heldLevel } from '@quorate/node/limits/level'
import { changesOf } from '@quorate/node/partition/parts/change-codec'
import { batchesOf } from '@quorate/node/storage/log/compound-entry'
import { EntryType, type LogEntry } from '@quorate/node/storage/log/log-entry'
import { decodeBatch } from '@quorate/protocol'
import { timersLevel } from '@quorate/protocol/private'
import { type Setting, TimerHistory } from '../checkers/timer-history.ts'
import { valueMark } from '../history/values.ts'
import type { ClusterWitness, SimulatedCluster } from './cluster.ts'

const decoder = new TextDecoder()

export class TimerWitness implements ClusterWitness {
  readonly history = new TimerHistory(() => this.trueMs)
  /** The id of the timers' topic, once it exists. */
  topicId: number | undefined
  /** Called when a record has become readable at the position `partition@offset`. */
  seen: ((setting: Setting, place: string) => void) | undefined
  readonly #cluster: SimulatedCluster
  /** The context of each node's latest process. */
  readonly #nodes = new Map<string, NodeContext>()
  /** For each partition, the index of the last entry that any node has applied. */
  readonly #last = new Map<number, number>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** The time that a wall clock without faults shows. */
  get trueMs(): number {
    const { simulation, plan } = this.#cluster
    return simulatedEpochMs + Math.floor(simulation.nowMs) * (plan.settings.calendarSpeed ?? 1)
  }

  /** Whether all nodes have the feature level for timers, or for half messages if the plan upgrades them later. */
  get haveLevel(): boolean {
    const level = this.#cluster.plan.combined?.upgradeAtMs ? heldLevel : timersLevel
    return [...this.#nodes.values()].every(({ cluster }) => cluster.level.has(level))
  }

  /** Returns whether the cluster has reached a feature level. An upgrade cannot finish while a node stays cut off. */
  hasReached(level: number): boolean {
    return [...this.#nodes.values()].some(({ cluster }) => cluster.level.has(level))
  }

  /** Returns the observer of one node process. It passes the entries of all other topics on to `other`. */
  of(node: string, other: Witness | undefined): Witness {
    const indexes = new Map<number, number>()
    return {
      serving: (context, handler) => {
        this.#nodes.set(node, context)
        return other?.serving(context, handler) ?? handler
      },
      applied: (shard, entry) => {
        if (shard.topicId !== this.topicId) return other?.applied(shard, entry)
        this.#applied(shard.partition, entry, indexes.get(shard.partition))
        indexes.set(shard.partition, entry.index)
      },
    }
  }

  #applied(partition: number, entry: LogEntry, indexBefore: number | undefined): void {
    const { index } = entry
    if (index > (indexBefore ?? index) + 1) this.history.count('snapshots')
    if (index <= (this.#last.get(partition) ?? 0)) return
    this.#last.set(partition, index)
    for (const { kind } of entry.type === EntryType.compound ? changesOf(entry) : []) {
      if (kind === 'carry') this.history.count('copies for retention')
      if (kind === 'skip') this.history.count('skips')
    }
    for (const { payload } of batchesOf(entry)) {
      for (const { offset, value, timestampMs } of decodeBatch(payload)) {
        const mark = valueMark(decoder.decode(value ?? undefined))
        this.#cluster.trace('call.fired', { partition, index, mark, timestampMs })
        const setting = this.history.fired(mark, timestampMs)
        this.seen?.(setting, `${partition}@${offset}`)
      }
    }
  }
}
