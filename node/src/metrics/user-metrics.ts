// Registers the metrics that show which users send and read most on this node. Only the busiest users have series, so
// their number does not grow with the number of users.

import type { Direction, LocalUserUsage } from '../access/quotas.ts'
import { topBy } from '../access/top-users.ts'
import type { NodeParts } from '../duties/node-parts.ts'
import type { Metrics, ReadSamples } from '../observe/metrics.ts'

export type UserMetricSources = Pick<NodeParts, 'quotas' | 'shared'>

/** A scrape has this many users for each measure. */
const shownUsers = 20
const directions: readonly Direction[] = ['produce', 'consume']

/**
 * Ranks users by their current rate. The total only breaks ties, which keeps the series of a user with short bursts alive
 * between them.
 */
function rankIn(direction: Direction): (usage: LocalUserUsage) => number {
  return ({ [direction]: { bytesPerSecond, bytes } }) => bytesPerSecond + bytes / 2 ** 53
}

export function registerUserMetrics(metrics: Metrics, { quotas, shared }: UserMetricSources): void {
  const busiest = metrics.onceInScrape(() =>
    topBy(quotas.usage(), shownUsers, ...directions.map(rankIn), (usage) => usage.connections),
  )
  const byUser =
    (read: (usage: LocalUserUsage) => number): ReadSamples =>
    () =>
      busiest().map((usage) => ({ value: read(usage), labels: { user: usage.user } }))
  metrics.counterRead(
    'quorate_user_produced_bytes_total',
    `Bytes that a user has sent to this node, at all doors. The metrics of users cover the ${shownUsers} that send most, the ${shownUsers} that read most, and the ${shownUsers} with most connections. Sum the rates of all nodes.`,
    byUser(({ produce }) => produce.bytes),
  )
  metrics.counterRead(
    'quorate_user_consumed_bytes_total',
    'Bytes that a user has read from this node, at all doors. Sum the rates of all nodes.',
    byUser(({ consume }) => consume.bytes),
  )
  metrics.counterRead(
    'quorate_user_throttled_seconds_total',
    'Time for which a user has been over its rate on this node, by `direction`: `produce` or `consume`. A rate near 1 means that the quota limits the user all the time.',
    () =>
      busiest().flatMap((usage) =>
        directions.map((direction) => ({
          value: usage[direction].throttledMs / 1000,
          labels: { user: usage.user, direction },
        })),
      ),
  )
  metrics.gauge(
    'quorate_user_connections',
    'Connections that count towards the limit of a user on this node.',
    byUser(({ connections }) => connections),
  )
  metrics.gauge(
    'quorate_user_disk_usage_ratio',
    `The share of its disk cap that a user's topics take, for the ${shownUsers} users that are closest to their cap. From 1 on, the user's sends are refused. Take the maximum over the nodes.`,
    () => {
      const samples = shared.diskCaps
        .uses()
        .map(({ user, usedBytes, capBytes }) => ({ value: usedBytes / capBytes, labels: { user } }))
      return topBy(samples, shownUsers, ({ value }) => value)
    },
  )
}
