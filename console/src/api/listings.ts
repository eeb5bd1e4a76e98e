// Loads the listings that several pages show.
import type {
  ClusterStatus,
  Diagnosis,
  GroupDescription,
  GroupSummary,
  TopicSummary,
} from '@quorate/protocol'
import type { TopicUsage } from '@quorate/protocol/private'
import { compareNames } from '../text/format.ts'
import { allPages, call } from './client.ts'
import { type Loaded, useLoad } from './load.ts'

export function useStatus(): Loaded<ClusterStatus> {
  return useLoad('status', (signal) => call('describeCluster', {}, signal))
}

export function useTopics(): Loaded<readonly TopicSummary[]> {
  const load = (signal: AbortSignal): Promise<TopicSummary[]> =>
    allPages('listTopics', 'topics', { pattern: '>' }, signal)
  return useLoad('topics', load, 5000)
}

export function useUsage(): Loaded<ReadonlyMap<string, TopicUsage>> {
  return useLoad('usage', async (signal) => {
    const all = await allPages('listUsage', 'topics', {}, signal)
    return new Map(all.map((usage) => [usage.topic, usage]))
  })
}

export function useGroups(): Loaded<readonly GroupSummary[]> {
  return useLoad('groups', async (signal) => {
    const all = await allPages('listGroups', 'groups', {}, signal)
    return all.sort((a, b) => compareNames(a.group, b.group) || compareNames(a.topic, b.topic))
  })
}

/** Returns one description for each topic of a group. */
export function describeGroup(group: string, signal?: AbortSignal): Promise<GroupDescription[]> {
  return allPages('describeGroup', 'topics', { group }, signal)
}

/** Loads the diagnoses of one topic or group, or of all of them. */
export function useDiagnoses(name?: string): Loaded<readonly Diagnosis[]> {
  const load = (signal: AbortSignal): Promise<Diagnosis[]> =>
    allPages('diagnose', 'diagnoses', { name }, signal)
  return useLoad(`diagnoses ${name}`, load, 5000)
}

/** Adds up a figure. The sum is unknown if any part of it is. */
export function sumOf<Item>(
  items: readonly Item[],
  figure: (item: Item) => number | undefined,
): number | undefined {
  let sum = 0
  for (const item of items) {
    const value = figure(item)
    if (value === undefined) return undefined
    sum += value
  }
  return sum
}
