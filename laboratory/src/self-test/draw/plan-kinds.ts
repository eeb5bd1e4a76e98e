// The table of the kinds of fault plan, with the name that the command line and reports use for
// each. plan-of-seed.ts maps them to their generators. This file has no imports, so help texts load
// it cheaply.

export const planKindTable = {
  sim: 'network, process and disk faults, without damaged files',
  'sim-storage': 'file damage that a cluster must survive',
  'sim-beyond': 'more file damage than a cluster can survive',
  'sim-membership': 'nodes are added, removed and replaced, and partitions move',
  'sim-mixed': 'all of these together, plus message, clock and client faults',
  'sim-shaped': 'short sequences of faults that are harmful only in combination',
  'sim-life':
    'a soak test over simulated days, with recreated topics, long outages and wrong clocks',
  'sim-groups': 'groups consume under all faults, while members join, leave and fail',
  'sim-held': 'transactions, half messages, delays and idempotency keys under all faults',
  'sim-combined':
    'rates, filters, patterns, ttl, parking and deploys together, with every record accounted for',
  'sim-fabric': 'plans of the kinds before it over a simulated NATS cluster, which has faults too',
  'sim-timers':
    'plans of the kinds before it with named timers, schedules and delays in transactions',
  'sim-zones': 'whole zones fail in turn, and clusters with zones change their membership',
  'sim-backup': 'plans of all other kinds with online backups, lost majorities and restores',
  'sim-mistakes': 'nodes are formatted again from the old cluster plan, or start from old copies',
  'sim-kafka': 'Kafka producers, readers and groups beside native clients, under all faults',
  'sim-streams': 'plans of sim-kafka with Kafka transactions, compaction and growing topics',
  'sim-consumers': 'plans of sim-kafka with the consumer protocol of KIP-848 and large records',
  'sim-journal':
    'plans of other kinds with a continuous backup, of which a random point is restored',
  'sim-quotas':
    'plans of other kinds whose clients log in with expiring tokens or certificates, under quotas',
} as const satisfies Readonly<Record<string, string>>

export type PlanKind = keyof typeof planKindTable

export const planKinds = Object.keys(planKindTable) as readonly PlanKind[]

export function isPlanKind(name: string): name is PlanKind {
  return Object.hasOwn(planKindTable, name)
}
