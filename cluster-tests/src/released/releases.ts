// The released versions of quorate that this checkout must stay compatible with. Every test against a
// release runs once for each line of this list, so pinning another release takes one more line.

export interface Release {
  /** The version that its nodes report. */
  readonly version: string
  /** The commit that was released. The tests take its sources from the history of the repository. */
  readonly commit: string
  /** The highest feature level that its nodes support. It decides which features the tests use. */
  readonly level: number
}

/** The oldest release comes first. */
export const releases: readonly Release[] = [
  { version: '0.1.0', commit: 'bb54337', level: 1 },
  { version: '0.2.0', commit: '22e774b', level: 5 },
  { version: '0.2.0', commit: 'c01eac0f', level: 6 },
  { version: '0.4.0', commit: '0d6a9710', level: 7 },
]

/** Returns whether this is the newest release. The slowest tests leave the older ones to the long tier. */
export function isNewest({ commit }: Release): boolean {
  return commit === releases.at(-1)?.commit
}

/** The feature level that introduced each feature. Released levels never change their meaning. */
export const levelOf = {
  records: 1,
  groups: 3,
  heldRecords: 4,
  backlogTools: 5,
  unhandledCounts: 6,
  users: 6,
  timers: 6,
  httpApi: 6,
  backups: 6,
  serverBoundStores: 6,
  compaction: 7,
  addedPartitions: 7,
  farTimers: 7,
  kafkaBatches: 7,
  kafkaGroups: 7,
  pausedSchedules: 7,
  keptMarks: 7,
  backupTimes: 7,
  quotas: 8,
  kafkaAcls: 8,
} as const
