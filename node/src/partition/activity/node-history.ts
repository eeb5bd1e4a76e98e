// Keeps the last hour of rates, lag and commit latency on one node, in bounded memory. The meters of the replicas count
// as they apply entries, and `tick` samples the lag. handlers/activity/merge.ts combines the histories of all nodes.

import { groupBy } from '@quorate/protocol/private'
import { limits } from '../../limits/limits.ts'
import type { MetadataMachine } from '../../metadata/machine.ts'
import type { Histogram } from '../../observe/histogram.ts'
import { required } from '../../observe/invariants.ts'
import { coarseSteps, type SampleInterval, stepAt, TimeSeries } from '../../observe/time-series.ts'
import type { Steps } from '../../scheduling/steps.ts'
import type { ShardId } from '../../storage/log/log-entry.ts'
import type { PartitionMachine } from '../machine/machine.ts'
import {
  endOffsetsMax,
  type Lag,
  type MeteredReplica,
  noLag,
  ReplicaMeter,
} from './replica-meter.ts'
import { ActivitySection, nodesKey } from './section.ts'
import {
  commitNames,
  type SeriesBudget,
  type SeriesName,
  SeriesSet,
  type SeriesValues,
} from './series-set.ts'

export interface HistoryDependencies {
  metadata(): MetadataMachine
  clusterTimeMs(): number
  /** Returns the append time of a group's oldest unsettled record, if this node leads the partition and has read it. */
  oldestMs(groupId: number, shard: ShardId): number | undefined
  readonly commitSeconds: Histogram
}

/** The values of all sections with the same nodes, by `nodesKey`. */
export type ValuesByNodes = Record<string, SeriesValues>

const topicNames: readonly SeriesName[] = ['records', 'bytes']
const gaugeNames = ['lag', 'partitions', 'ageMs', 'old', 'oldKnown'] as const
const groupNames: readonly SeriesName[] = ['acknowledged', 'failed', ...gaugeNames]
const totalNames: readonly SeriesName[] = [...topicNames, 'acknowledged', 'failed']

/** The time after which every unsettled record of an idle section is `old`, and its leader has read its age. */
const settledMs = 14_000

/** A section's lag, as it was last read from the cursors. */
interface SampledLags {
  /** The number of replicas that were measured, the sum of their applied indexes, and the revision of their groups. */
  readonly version: string
  readonly lags: ReadonlyMap<number, Lag>
  /** When `version` was first seen, and when `lags` were read. */
  readonly sinceMs: number
  readonly readMs: number
}

/** The replicas of one section. */
interface SectionMeters {
  readonly meters: readonly ReplicaMeter[]
  /** The number of samples since one of the replicas has changed. */
  unchangedSamples: number
}

export class NodeHistory {
  readonly #dependencies: HistoryDependencies
  readonly #budget: SeriesBudget = { left: limits.historySeriesMax }
  /** The series of the whole cluster are few, so they are kept even when the budget is used up. */
  readonly #unlimited: SeriesBudget = { left: Number.POSITIVE_INFINITY }
  readonly #meters = new Set<ReplicaMeter>()
  /** The replicas that have changed since the last sample. */
  readonly #changed = new Set<ReplicaMeter>()
  /** The meters by section, as of this `settingsIndex`. It is undefined after a meter was opened or closed. */
  #grouped:
    | { readonly index: number; readonly sections: Map<ActivitySection, SectionMeters> }
    | undefined
  /** The sections by topic id, and then by `nodesKey`. */
  readonly #sections = new Map<number, Map<string, ActivitySection>>()
  /** Caches the section for each list of replicas in the metadata. Those lists are never modified. */
  readonly #byPlaces = new WeakMap<object, ActivitySection>()
  readonly #sampled = new WeakMap<ActivitySection, SampledLags>()
  readonly #totals = new Map<string, SeriesSet>()
  readonly #commits = new SeriesSet(this.#unlimited)
  #commitCounts: readonly number[] = []
  /** Counts 1 for each step at whose end this node ran and could reach a majority. Other steps are unknown. */
  #measured = new TimeSeries(0)
  /** The step of the last tick. */
  #step: number | undefined

  constructor(dependencies: HistoryDependencies) {
    this.#dependencies = dependencies
  }

  /** Starts to measure a replica. The caller must call `close` when the replica stops. */
  open(shard: ShardId, replica: MeteredReplica): ReplicaMeter {
    const meter = new ReplicaMeter(shard, replica, {
      clusterTimeMs: this.#dependencies.clusterTimeMs,
      sectionOf: (of) => this.#sectionOf(of),
      changed: (which) => this.#changed.add(which),
    })
    this.#meters.add(meter)
    this.#grouped = undefined
    return meter
  }

  close(meter: ReplicaMeter): void {
    this.#meters.delete(meter)
    this.#grouped = undefined
  }

  /** Returns the meters of all partition replicas that run on this node. */
  meters(): Iterable<ReplicaMeter> {
    return this.#meters
  }

  metersOf(topicId: number): ReplicaMeter[] {
    return [...this.#meters].filter(({ shard }) => shard.topicId === topicId)
  }

  /** Reads one meter in each step. It skips those that were closed meanwhile, because they keep their last role. */
  *readOpen<Value>(
    meters: readonly ReplicaMeter[],
    read: (meter: ReplicaMeter) => Value,
  ): Steps<Value[]> {
    const values: Value[] = []
    for (const meter of meters) {
      if (this.#meters.has(meter)) values.push(read(meter))
      yield
    }
    return values
  }

  /** Takes a sample if a step has ended. It must be called several times in each step. */
  tick(reachesMajority: boolean): void {
    const nowMs = this.#dependencies.clusterTimeMs()
    const step = stepAt(nowMs)
    const before = this.#step ?? step
    // The cluster time may go back a little when it switches between clocks. Steps are then not sampled twice.
    const isFarBack = step < before - coarseSteps
    this.#step = isFarBack ? step : Math.max(step, before)
    if (isFarBack) this.#clear()
    if (step <= before) return
    if (reachesMajority) this.#measured.add(step - 1, 1)
    this.#sampleCommits(step - 1)
    this.#sampleLags(step - 1, nowMs)
    if (Math.floor(step / coarseSteps) > Math.floor(before / coarseSteps)) this.#sweep(step)
  }

  /** Returns for each interval whether this node's values are valid. */
  measuredIn(intervals: readonly SampleInterval[]): boolean[] {
    return intervals.map((interval) => this.#measured.in(interval) > 0)
  }

  ofCluster(intervals: readonly SampleInterval[]): ValuesByNodes {
    const values: ValuesByNodes = {}
    for (const [nodes, total] of this.#totals) {
      total.readInto(valuesOf(values, nodes), totalNames, intervals)
    }
    return values
  }

  /** Returns the bucket counts of the commit latency at the leaders on this node. */
  commitsIn(intervals: readonly SampleInterval[]): SeriesValues {
    const values: SeriesValues = {}
    this.#commits.readInto(values, commitNames, intervals)
    return values
  }

  ofTopic(topicId: number, intervals: readonly SampleInterval[]): ValuesByNodes {
    const values: ValuesByNodes = {}
    for (const { nodes, topic } of this.#sections.get(topicId)?.values() ?? []) {
      topic.readInto(valuesOf(values, nodes), topicNames, intervals)
    }
    return values
  }

  /** Returns the sums over some groups, each in the given topic. */
  ofGroups(
    groups: readonly { readonly groupId: number; readonly topicId: number }[],
    intervals: readonly SampleInterval[],
  ): ValuesByNodes {
    const values: ValuesByNodes = {}
    for (const { groupId, topicId } of groups) {
      for (const section of this.#sections.get(topicId)?.values() ?? []) {
        const sums = valuesOf(values, section.nodes)
        section.groups.get(groupId)?.readInto(sums, groupNames, intervals)
      }
    }
    return values
  }

  #sectionOf(shard: ShardId): ActivitySection | undefined {
    const places = this.#dependencies.metadata().membersOf(shard)
    if (places === undefined) return undefined
    const cached = this.#byPlaces.get(places)
    if (cached !== undefined) return cached
    const nodes = nodesKey(places)
    const ofTopic = this.#sections.get(shard.topicId) ?? new Map<string, ActivitySection>()
    const total = this.#totals.get(nodes) ?? new SeriesSet(this.#unlimited)
    const section = ofTopic.get(nodes) ?? new ActivitySection(nodes, total, this.#budget)
    this.#totals.set(nodes, total)
    this.#sections.set(shard.topicId, ofTopic.set(nodes, section))
    this.#byPlaces.set(places, section)
    return section
  }

  #sampleCommits(step: number): void {
    const { counts } = this.#dependencies.commitSeconds
    for (const [bucket, count] of counts.entries()) {
      const name = required(commitNames[bucket], 'each bucket of the histogram has a series')
      this.#commits.add(name, step, count - (this.#commitCounts[bucket] ?? 0))
    }
    this.#commitCounts = [...counts]
  }

  /** Samples the lag of every group. The replicas of a section that has been idle for a while are not visited. */
  #sampleLags(step: number, nowMs: number): void {
    const sections = this.#metersBySection()
    for (const { shard } of this.#changed) {
      const section = this.#sectionOf(shard)
      const changed = section && sections.get(section)
      if (changed !== undefined) changed.unchangedSamples = 0
    }
    this.#changed.clear()
    for (const [section, own] of sections) {
      own.unchangedSamples += 1
      // The first samples after a change also fill the meters' lists of end offsets.
      const last = own.unchangedSamples > endOffsetsMax + 1 ? this.#sampled.get(section) : undefined
      const lags = (last && idleLags(last, nowMs)) ?? this.#sample(section, own.meters, nowMs)
      for (const [groupId, lag] of lags) {
        const set = section.ofGroup(groupId)
        for (const name of gaugeNames) set.set(name, step, lag[name])
      }
    }
  }

  #metersBySection(): ReadonlyMap<ActivitySection, SectionMeters> {
    const index = this.#dependencies.metadata().settingsIndex
    if (this.#grouped?.index === index) return this.#grouped.sections
    const sections = new Map<ActivitySection, SectionMeters>()
    for (const [section, meters] of groupBy(this.#meters, ({ shard }) => this.#sectionOf(shard))) {
      if (section !== undefined) sections.set(section, { meters, unchangedSamples: 0 })
    }
    this.#grouped = { index, sections }
    return sections
  }

  #sample(
    section: ActivitySection,
    meters: readonly ReplicaMeter[],
    nowMs: number,
  ): ReadonlyMap<number, Lag> {
    const machines = meters.map((meter) => meter.beginSample())
    const lags = this.#lagsOf(section, meters, machines, nowMs)
    for (const [at, meter] of meters.entries()) meter.endSample(machines[at])
    return lags
  }

  /** Returns the lag of each group in a section. The cursors of an idle section are not read again and again. */
  #lagsOf(
    section: ActivitySection,
    meters: readonly ReplicaMeter[],
    machines: readonly (PartitionMachine | undefined)[],
    nowMs: number,
  ): ReadonlyMap<number, Lag> {
    const current = machines.filter((machine) => machine !== undefined)
    const metadata = this.#dependencies.metadata()
    const { topicId } = required(meters[0], 'a section is sampled only if it has a replica').shard
    const indexes = current.reduce((sum, { applied }) => sum + applied.index, 0)
    const version = `${current.length} ${indexes} ${metadata.groupsRevisionOf(topicId)}`
    const last = this.#sampled.get(section)
    const isIdle = last?.version === version
    const known = isIdle ? idleLags(last, nowMs) : undefined
    if (known !== undefined) return known
    const lags = new Map<number, Lag>()
    for (const [at, meter] of meters.entries()) {
      const machine = machines[at]
      if (machine === undefined) continue
      meter.addLags(machine, lags, nowMs, (id) => this.#dependencies.oldestMs(id, meter.shard))
    }
    for (const { id, protocol } of metadata.groupsOfTopic(topicId)) {
      // Count all these partitions as measured for a Kafka group. Those in which it has not committed have no cursor,
      // and add nothing to its lag.
      if (protocol === 'kafka')
        lags.set(id, { ...(lags.get(id) ?? noLag), partitions: current.length })
    }
    this.#sampled.set(section, {
      version,
      lags,
      sinceMs: isIdle ? last.sinceMs : nowMs,
      readMs: nowMs,
    })
    return lags
  }

  /** Frees the series of deleted topics and groups, and those that have had no value for an hour. */
  #sweep(step: number): void {
    const metadata = this.#dependencies.metadata()
    for (const [topicId, sections] of this.#sections) {
      const isDeleted = metadata.topicById(topicId) === undefined
      if (isDeleted) this.#sections.delete(topicId)
      for (const section of sections.values()) {
        if (isDeleted) section.clear()
        else section.sweep(step, (groupId) => metadata.groupById(groupId) === undefined)
      }
    }
    for (const total of this.#totals.values()) total.sweep(step)
  }

  /** Forgets everything, because the clock has gone back and the stored values lie in the future. */
  #clear(): void {
    for (const sections of this.#sections.values()) {
      for (const section of sections.values()) section.clear()
    }
    for (const set of [...this.#totals.values(), this.#commits]) set.clear()
    this.#measured = new TimeSeries(0)
  }
}

/** Returns the current lags of a section that has not changed since `last`, or undefined if they must be read again. */
function idleLags(last: SampledLags, nowMs: number): ReadonlyMap<number, Lag> | undefined {
  if (last.lags.size === 0 || [...last.lags.values()].every(({ lag }) => lag === 0))
    return last.lags
  if (last.readMs - last.sinceMs < settledMs) return undefined
  const aged = (lag: Lag): Lag =>
    lag.oldKnown === 0 ? lag : { ...lag, ageMs: lag.ageMs + nowMs - last.readMs }
  return new Map([...last.lags].map(([groupId, lag]) => [groupId, aged(lag)]))
}

function valuesOf(values: ValuesByNodes, nodes: string): SeriesValues {
  values[nodes] ??= {}
  return values[nodes]
}
