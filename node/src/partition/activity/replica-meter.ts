// Measures one replica of a partition, leader or follower, for the history of its node. An entry is counted in the step
// of its append time, so all replicas count alike, and one that catches up causes no spike. Reports also read the
// replica's state here, which spares them a message to each actor. The meter never changes the replica.

import type { ReplicaState } from '@quorate/protocol'
import { stepAt, stepMs, stepsAheadMax } from '../../observe/time-series.ts'
import type { RaftHost } from '../../replication/raft-host.ts'
import type { ShardHealth } from '../../replication/shard-health.ts'
import { readableOf } from '../../storage/log/compound-entry.ts'
import type { LogEntry, ShardId } from '../../storage/log/log-entry.ts'
import { firstOpen, isOfReplays } from '../cursors/cursor.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import { cursors } from '../parts/cursors.ts'
import { lagOf } from '../reading/survivors.ts'
import type { ActivitySection } from './section.ts'

export interface MeteredReplica {
  /** The host and the machine are undefined while the replica is recovering from disk. */
  host(): RaftHost | undefined
  machine(): PartitionMachine | undefined
  isHalted(): boolean
  /** Returns the shard's health, or undefined unless this replica leads. */
  health(): ShardHealth | undefined
  describe(): ReplicaState & ShardId
}

export interface MeterDependencies {
  clusterTimeMs(): number
  /** Returns the section of a partition, or undefined if this node should have no replica of it. */
  sectionOf(shard: ShardId): ActivitySection | undefined
  /** Called once between two samples if the next one may differ for this replica. */
  changed(meter: ReplicaMeter): void
}

/** The lag of one group in some partitions. */
export interface Lag {
  lag: number
  /** The number of partitions that were measured. */
  partitions: number
  /** The highest known age of an unsettled record. */
  ageMs: number
  /** The number of partitions whose oldest unsettled record is so old that only their leader knows its age. */
  old: number
  /** How many of the `old` partitions are included in `ageMs`. */
  oldKnown: number
}

export const noLag: Readonly<Lag> = { lag: 0, partitions: 0, ageMs: 0, old: 0, oldKnown: 0 }

/**
 * The number of samples whose end offsets are kept, to tell the age of recent records. They cover more time than a
 * leader needs to read the age of an older record from its log.
 */
export const endOffsetsMax = 5
/** A follower that applies an entry this long after its append time is catching up. */
const lateMs = 4000

export class ReplicaMeter {
  readonly shard: ShardId
  readonly replica: MeteredReplica
  readonly #dependencies: MeterDependencies
  /** Entries from before this time are not counted. They are applied again after a restart, or copied in a move. */
  readonly #sinceMs: number
  /** The machine whose cursors report to this meter. */
  #machine: PartitionMachine | undefined
  /** The section and the step in which the current entry is counted. Without a section, it is not counted. */
  #section: ActivitySection | undefined
  #step = 0
  /** True if the replica has applied a late entry since the last sample. */
  #isCatchingUp = false
  /** True if `changed` was called since the last sample. */
  #hasChanged = false
  /** The end offset of the partition at the latest samples, newest first. */
  readonly #endOffsets: number[] = []

  constructor(shard: ShardId, replica: MeteredReplica, dependencies: MeterDependencies) {
    this.shard = shard
    this.replica = replica
    this.#dependencies = dependencies
    this.#sinceMs = dependencies.clusterTimeMs()
  }

  /** Makes the next sample read this replica. Call it when its leader changes, its state is replaced, or it halts. */
  changed(): void {
    if (this.#hasChanged) return
    this.#hasChanged = true
    this.#dependencies.changed(this)
  }

  /** Counts an entry. It must be called before `machine` applies the entry. */
  applying(machine: PartitionMachine, entry: LogEntry): void {
    this.changed()
    if (machine !== this.#machine) {
      this.#machine = machine
      machine.part(cursors).onProgress = this.#progressed.bind(this)
    }
    const nowMs = this.#dependencies.clusterTimeMs()
    const { appendTimeMs, baseOffset, nextOffset } = entry
    // A follower leaves late entries to the other replicas, because the partition may have changed its section since.
    const isLate = nowMs - appendTimeMs > lateMs && this.replica.host()?.role !== 'leader'
    if (isLate) this.#isCatchingUp = true
    const isFarAhead = appendTimeMs - nowMs > (stepsAheadMax - 1) * stepMs
    this.#step = stepAt(isFarAhead ? nowMs : appendTimeMs)
    this.#section =
      isLate || appendTimeMs < this.#sinceMs ? undefined : this.#dependencies.sectionOf(this.shard)
    if (this.#section === undefined || nextOffset === baseOffset) return
    const { byteLength } = readableOf(entry)
    for (const set of [this.#section.topic, this.#section.total]) {
      set.add('records', this.#step, nextOffset - baseOffset)
      set.add('bytes', this.#step, byteLength)
    }
  }

  #progressed(groupId: number, acknowledged: number, failed: number): void {
    if (this.#section === undefined) return
    for (const set of [this.#section.ofGroup(groupId), this.#section.total]) {
      set.add('acknowledged', this.#step, acknowledged)
      set.add('failed', this.#step, failed)
    }
  }

  /**
   * Begins a sample. Returns the machine if its state is current, and undefined if the replica has no leader or is
   * catching up.
   */
  beginSample(): PartitionMachine | undefined {
    const host = this.replica.host()
    const machine = this.replica.machine()
    const isBehind = this.#isCatchingUp
    this.#isCatchingUp = false
    this.#hasChanged = false
    if (machine === undefined || host?.leaderNode === undefined) return undefined
    if (isBehind || this.replica.isHalted()) return undefined
    return machine
  }

  /** Ends a sample. `machine` is what `beginSample` has returned. */
  endSample(machine: PartitionMachine | undefined): void {
    const offsets = this.#endOffsets
    // Without a current state, the last offset is repeated. The records in between then count as newer than they are.
    const offset = machine?.nextOffset ?? offsets[0]
    if (offset !== undefined && offsets.unshift(offset) > endOffsetsMax) offsets.pop()
  }

  /**
   * Adds the lag of each group to `lags`. `oldestMs` returns the append time of a group's oldest unsettled record, if
   * this replica leads and has read it.
   */
  addLags(
    machine: PartitionMachine,
    lags: Map<number, Lag>,
    nowMs: number,
    oldestMs: (groupId: number) => number | undefined,
  ): void {
    for (const cursor of machine.part(cursors).unsorted()) {
      let sum = lags.get(cursor.groupId)
      if (sum === undefined) {
        sum = { ...noLag }
        lags.set(cursor.groupId, sum)
      }
      if (!isOfReplays(cursor)) sum.partitions += 1
      const lag = lagOf(machine, machine.logStart.offset, cursor, machine.nextOffset)
      if (lag === 0) continue
      sum.lag += lag
      const first = firstOpen(cursor)
      const steps = this.#endOffsets.findIndex((offset) => offset <= first)
      if (steps !== -1) {
        const ageMs = Math.max(steps * stepMs, nowMs - machine.lastRecordsTimeMs)
        sum.ageMs = Math.max(sum.ageMs, ageMs)
        continue
      }
      sum.old += 1
      const timeMs = this.replica.host()?.role === 'leader' ? oldestMs(cursor.groupId) : undefined
      if (timeMs === undefined) continue
      sum.oldKnown += 1
      sum.ageMs = Math.max(sum.ageMs, nowMs - timeMs)
    }
  }
}
