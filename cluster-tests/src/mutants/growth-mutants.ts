// Bugs in the handling of topics that gain partitions. Plans of the kind `sim-streams` must find them.
import { inFile, type Mutant } from './mutant.ts'

const inReader = inFile('client/src/core/reader/reader.ts')
const inRouting = inFile('client/src/core/cluster/routing.ts')
const inRates = inFile('node/src/partition/rate/node-rates.ts')
const inSupervisor = inFile('node/src/partition/partition-supervisor.ts')

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'growth-stream-misses-partition',
    harm: 'a running stream never reads a partition that was added',
    patches: [
      inReader('untilEnd) this.#addWhileReading(route.partitionCounts)', 'untilEnd) void 0'),
    ],
    says: /the running stream of the growing topic skips/,
  },
  {
    name: 'growth-key-under-last-count',
    harm: 'a stream by key misses the records from before its key moved',
    patches: [inReader('new Set(partitionCounts.map(', 'new Set(partitionCounts.slice(-1).map(')],
    says: /a stream by key of the growing topic skips/,
  },
  {
    name: 'growth-timer-moves',
    harm: 'a timer that is set after partitions were added can be neither replaced nor cancelled',
    patches: [inRouting('isTimer ? 0 : -1', '-1')],
    says: /<t\d+>|timer-\d+|schedule/,
  },
  {
    name: 'growth-partition-owns-slots',
    harm: 'a group exceeds its rate limit after partitions were added',
    patches: [inRates('firstPartitionCount(topic)', 'topic.partitions.length')],
    says: /the group of the growing topic exceeds its rate/,
  },
  {
    name: 'growth-without-gap',
    harm: 'a partition that is added after a restore reuses offsets of the lost history',
    patches: [inSupervisor('assignment.afterRestore?.ageMs', 'undefined')],
    says: /after a restore, the offsets of .* continue at 0/,
  },
]

export const growthMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-streams',
  budget: { plans: 10, cpuSeconds: 120 },
}))
