// Registers the metrics of consumer groups. A node reports only the partitions that it leads, so the sum over all
// nodes describes the cluster. An unknown value has no sample. docs/reference/observability.md lists the names.

import { type GroupPartition, importances, replayPartition } from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import { limits } from '../limits/limits.ts'
import type { MetadataMachine } from '../metadata/machine.ts'
import type { Labels, Metrics, ReadSamples } from '../observe/metrics.ts'
import { sumOfCounts } from '../partition/cursors/endings.ts'
import type { DeadLetterIndexes } from '../partition/dead-letters/dead-letter-index.ts'
import type { LedGroup, LocalGroups } from '../partition/delivery/local-groups.ts'
import { memberShareOf, teamOf } from '../partition/delivery/scale.ts'
import type { Degrading } from '../partition/intake/degrading.ts'
import type { Tally } from '../partition/parts/dead-letter-rows.ts'

export interface GroupMetricSources {
  readonly groups: LocalGroups
  readonly degrading: Degrading
  readonly deadLetterIndexes: DeadLetterIndexes
  metadata(): MetadataMachine
  wallMs(): number
}

interface Row extends GroupPartition {
  readonly labels: Labels
  readonly failures: number
  readonly desiredMembers: number | undefined
}

export function registerGroupMetrics(metrics: Metrics, sources: GroupMetricSources): void {
  const { groups } = sources
  const tallies = metrics.onceInScrape(() =>
    [...sources.deadLetterIndexes.byTopicId.values()].flatMap(({ deadLetters }) =>
      deadLetters.tallies(),
    ),
  )
  const all = metrics.onceInScrape(() => {
    const groupIds = new Set(tallies().map(({ groupId }) => groupId))
    // Partitions that a Kafka group has neither committed nor fetched are left out, because its position there is unknown.
    const known = [...groups.allLed()].filter(({ mirror }) => mirror?.exists !== false)
    return [...known, ...[...groupIds].flatMap((id) => groups.replaysOf(id) ?? [])]
  })
  const rows = metrics.onceInScrape(() => rowsOf(shown(all()), sources))
  const each =
    (read: (row: Row) => number | undefined): ReadSamples =>
    () =>
      rows().flatMap((row) => {
        const value = read(row)
        return value === undefined ? [] : [{ value, labels: row.labels }]
      })
  const gauge = (name: string, help: string, read: (row: Row) => number | undefined): void =>
    metrics.gauge(`quorate_group_${name}`, help, each(read))
  const counter = (name: string, help: string, read: (row: Row) => number | undefined): void =>
    metrics.counterRead(`quorate_group_${name}_total`, help, each(read))
  gauge('lag_records', 'Records that the group has not settled yet.', (row) => row.lag)
  gauge('lag_bytes', 'Estimated size of the unsettled records.', (row) => row.lagBytes)
  gauge('lag_seconds', 'Age of the oldest unsettled record.', (row) => ageSeconds(row, sources))
  gauge('leased_records', 'Records delivered but not yet settled.', (row) => row.leased)
  gauge('waiting_records', 'Records that are waiting for a retry.', (row) => row.waiting)
  gauge('parked_records', 'Records parked for later handling.', (row) => row.parked)
  metrics.gauge('quorate_group_dead_letters', 'Dead letters, by their original partition.', () =>
    deadLetterSamples(rows(), tallies(), sources),
  )
  gauge(
    'held_bytes',
    'Bytes of log that are past their retention, but are kept because the group still needs them.',
    (row) => row.heldBytes,
  )
  gauge(
    'window_full',
    '1 if delivery of new records has stopped because the window of unsettled records is full, otherwise 0.',
    ({ stopped }) => (stopped?.startsWith('window-full') ? 1 : 0),
  )
  gauge(
    'desired_members',
    'Group members needed for this partition, which can be a fractional number. For ' +
      'autoscaling, sum the values of all the partitions of the group and round up.',
    (row) => row.desiredMembers,
  )
  counter(
    'failures',
    'Failed attempts to handle a record. The counter resets to 0 when the partition leader ' +
      'changes.',
    (row) => row.failures,
  )
  counter('lost_records', 'Unsettled records deleted by retention.', (row) => row.lost)
  metrics.counterRead(
    'quorate_group_unhandled_records_total',
    'Records that the group moved past without handling them, by reason.',
    () => unhandledSamples(rows(), tallies(), sources),
  )
  metrics.gauge(
    'quorate_group_omitted_partitions',
    'Group-partition pairs omitted from the group metrics because this node has too many ' +
      'pairs to report.',
    () => Math.max(0, all().length - limits.groupMetricRowsMax),
  )
  registerDeliveryMetrics(metrics, sources)
}

/**
 * Returns the group partitions to export metrics for. If there are too many, it keeps those that most need
 * attention, because a scrape blocks the event loop.
 */
function shown(all: readonly LedGroup[]): readonly LedGroup[] {
  if (all.length <= limits.groupMetricRowsMax) return all
  const ranked = all.map((led) => ({ led, concern: led.concern }))
  ranked.sort((one, other) => other.concern - one.concern)
  return ranked.slice(0, limits.groupMetricRowsMax).map(({ led }) => led)
}

function rowsOf(groups: readonly LedGroup[], sources: GroupMetricSources): Row[] {
  const { metadata } = sources
  const groupIds = new Set(groups.map(({ group }) => group.id))
  const teams = new Map([...groupIds].map((id) => [id, teamOf(sources.groups.describeMembers(id))]))
  return groups.flatMap((led): Row[] => {
    const topic = metadata().topicById(led.group.topicId)
    if (topic === undefined) return []
    const partition = led.partition === replayPartition ? 'replayed' : `${led.partition}`
    const labels = { group: led.group.name, topic: topic.name, partition }
    const state = led.state()
    const desiredMembers = memberShareOf(
      led,
      state.lag!,
      teams.get(led.group.id)!,
      topic.partitions.length,
    )
    return [{ ...state, labels, failures: led.failures, desiredMembers }]
  })
}

/**
 * Returns the number of dead letters for each partition. Those that have moved to `$dlq.<group>` are reported by
 * that topic's leader, with the labels of their original partition.
 */
function deadLetterSamples(
  rows: readonly Row[],
  tallies: readonly Tally[],
  { metadata }: GroupMetricSources,
): ReturnType<ReadSamples> {
  const most = tallies
    .toSorted((one, other) => other.dead - one.dead)
    .slice(0, limits.groupMetricRowsMax)
  const moved = most.flatMap(({ groupId, partition, dead }) => {
    const record = metadata().groupById(groupId)
    if (record === undefined || dead === 0) return []
    const topic = metadata().topicById(record.topicId)!.name
    return { deadLetters: dead, labels: { group: record.name, topic, partition: `${partition}` } }
  })
  const byLabels = groupBy([...rows, ...moved], ({ labels }) => JSON.stringify(labels))
  return [...byLabels.values()].map((same) => ({
    value: same.reduce((sum, { deadLetters = 0 }) => sum + deadLetters, 0),
    labels: same[0]!.labels,
  }))
}

/**
 * Returns the counts of unhandled records, by reason. Dead letters are counted in a separate series
 * (`partition="dead-letters"`), because the leader of `$dlq.<group>` reports them. If they were added to a partition's
 * series, that counter would decrease when the queue's leader changed.
 */
function unhandledSamples(
  rows: readonly Row[],
  tallies: readonly Tally[],
  { metadata }: GroupMetricSources,
): ReturnType<ReadSamples> {
  const byGroup = [...groupBy(tallies, ({ groupId }) => groupId)]
  const ofLetters = byGroup.slice(0, limits.groupMetricRowsMax).flatMap(([groupId, own]) => {
    const record = metadata().groupById(groupId)
    if (record === undefined) return []
    const { skipped, lost, dropped } = sumOfCounts(own.map(({ endings }) => endings?.counts ?? {}))
    const topic = metadata().topicById(record.topicId)!.name
    const labels = { group: record.name, topic, partition: 'dead-letters' }
    return { labels, counts: { skipped, lost, dropped } }
  })
  const ofRows = rows.map(({ labels, partition, unhandled = {}, lost = 0 }) => {
    return { labels, counts: partition === replayPartition ? { lost } : unhandled }
  })
  return [...ofRows, ...ofLetters].flatMap(({ labels, counts }) =>
    Object.entries<number>(counts).map(([reason, value]) => ({
      value,
      labels: { ...labels, reason },
    })),
  )
}

function registerDeliveryMetrics(
  metrics: Metrics,
  { groups, degrading }: GroupMetricSources,
): void {
  const { counts } = groups
  metrics.gauge(
    'quorate_degraded',
    'Which topics refuse writes because the cluster is degraded: 0 for none, 1 for topics of ' +
      'low importance, 2 for topics of low or normal importance.',
    () => importances.indexOf(degrading.now()?.below ?? 'low'),
  )
  metrics.counterRead(
    'quorate_intake_refusals_total',
    'Batches and transactions refused because the cluster was degraded or a backlog was full.',
    () => degrading.refusals,
  )
  const gauge = (name: string, help: string, read: () => number): void =>
    metrics.gauge(`quorate_delivery_${name}`, help, read)
  const counter = (name: string, help: string, read: () => number): void =>
    metrics.counterRead(`quorate_delivery_${name}_total`, help, read)
  gauge(
    'sessions',
    'Consumer sessions that clients have open with this node.',
    () => counts.sessions,
  )
  gauge(
    'window_bytes',
    'Memory used to track the unsettled records of all groups.',
    () => counts.windowBytes,
  )
  gauge(
    'batch_bytes',
    'Bytes of record batches cached for delivery to groups.',
    () => counts.batchBytes,
  )
  counter(
    'records',
    'Records delivered to members, including redeliveries.',
    () => counts.delivered,
  )
  counter('acknowledged_records', 'Records that members acknowledged.', () => counts.acknowledged)
  counter(
    'expired_records',
    'Records that were not delivered because their TTL had expired.',
    () => counts.expired,
  )
}

function ageSeconds(row: Row, sources: GroupMetricSources): number | undefined {
  if (row.oldestTimestampMs === undefined) return row.lag === 0 ? 0 : undefined
  return Math.max(0, sources.wallMs() - row.oldestTimestampMs) / 1000
}
