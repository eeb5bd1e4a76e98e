// The menus from which fault plans are generated: short lists of settings that belong together. The
// first entry of each is the mildest, and shrinking moves towards it (plan-shrink.ts). Extreme
// values, such as one entry per append or no cache, bring seldom-used code paths into ordinary
// runs.
import type { MessageKind } from '../devices/message-faults.ts'
import { type FaultName, fileKinds, type TargetFileKind } from './fault-table.ts'
import type { PlanSettings, WorkloadSettings } from './plan.ts'

export const durationsMs = [10_000, 11_000, 12_000] as const
/** The start times of most generated steps are multiples of this many milliseconds. */
export const stepMs = 100
export const forMenuMs = [50, 20, 100, 200, 400, 800, 1_500, 3_000] as const
export const stepsMax = 24

type Timing = Pick<
  PlanSettings,
  'heartbeatMs' | 'electionTimeoutMinMs' | 'electionTimeoutMaxMs' | 'suspectAfterMs'
>

/** The default timing of a node. */
export const usualTiming: Timing = {
  heartbeatMs: 100,
  electionTimeoutMinMs: 600,
  electionTimeoutMaxMs: 900,
  suspectAfterMs: 250,
}

/** Returns the shortest timeouts with which a leader can still work on these disks and links. */
export function briskTiming({ diskMaxMs, latencyMaxMs }: PlanSettings): Timing {
  // The timeout must cover one election. A candidate and a voter each fsync two files, and each fsync may
  // have to wait for an earlier one.
  const electionMs = Math.max(60, 8 * diskMaxMs + 2 * latencyMaxMs)
  return {
    heartbeatMs: Math.floor(electionMs / 6),
    electionTimeoutMinMs: electionMs,
    electionTimeoutMaxMs: 2 * electionMs,
    suspectAfterMs: 0,
  }
}

export const latencies: readonly Pick<PlanSettings, 'latencyMinMs' | 'latencyMaxMs'>[] = [
  { latencyMinMs: 0, latencyMaxMs: 1 },
  { latencyMinMs: 1, latencyMaxMs: 5 },
  { latencyMinMs: 1, latencyMaxMs: 20 },
]

export const disks: readonly Pick<PlanSettings, 'diskMinMs' | 'diskMaxMs'>[] = [
  { diskMinMs: 0, diskMaxMs: 1 },
  { diskMinMs: 1, diskMaxMs: 5 },
  { diskMinMs: 5, diskMaxMs: 30 },
  { diskMinMs: 20, diskMaxMs: 80 },
]

/** Returns true if a fault plan uses the slowest entry of `disks`, on which an fsync takes 50 ms on average. */
export function hasSlowDisk({ diskMaxMs }: PlanSettings): boolean {
  return diskMaxMs > 30
}

export const appends: readonly Pick<PlanSettings, 'appendBytesMax' | 'inflightMessagesMax'>[] = [
  { appendBytesMax: 512 * 1024, inflightMessagesMax: 64 },
  { appendBytesMax: 1, inflightMessagesMax: 64 },
  { appendBytesMax: 1, inflightMessagesMax: 1 },
]

export const sizes: readonly Pick<
  PlanSettings,
  'walFileBytes' | 'segmentBytes' | 'retentionBytes' | 'cacheBytesMax'
>[] = [
  {
    walFileBytes: 1024 * 1024,
    segmentBytes: 64 * 1024,
    retentionBytes: 0,
    cacheBytesMax: 1024 * 1024,
  },
  {
    walFileBytes: 256 * 1024,
    segmentBytes: 32 * 1024,
    retentionBytes: 0,
    cacheBytesMax: 16 * 1024,
  },
  { walFileBytes: 192 * 1024, segmentBytes: 16 * 1024, retentionBytes: 0, cacheBytesMax: 0 },
  {
    walFileBytes: 192 * 1024,
    segmentBytes: 16 * 1024,
    retentionBytes: 64 * 1024,
    cacheBytesMax: 16 * 1024,
  },
]

export const deliveries: readonly Pick<PlanSettings, 'writeTimeoutMs' | 'deliveryTimeoutMs'>[] = [
  { writeTimeoutMs: 5_000, deliveryTimeoutMs: 30_000 },
  { writeTimeoutMs: 300, deliveryTimeoutMs: 10_000 },
  { writeTimeoutMs: 500, deliveryTimeoutMs: 1_500 },
]

/** The sets of faults, called swarms. Each basic plan takes its faults from one set. */
export const swarms: readonly (readonly FaultName[])[] = [
  ['isolate', 'isolate-peers', 'mute', 'deafen'],
  ['power', 'kill'],
  ['power', 'isolate', 'isolate-peers'],
  ['power', 'cut', 'stall-disk'],
  ['cut', 'cut-forward', 'delay', 'reset'],
  ['reset', 'isolate-peers', 'power'],
  ['split', 'isolate-majority', 'bridge', 'ring'],
  ['clog', 'swizzle', 'slow-link'],
  ['swizzle', 'split', 'bridge', 'power'],
  ['lose-messages', 'delay-messages', 'reorder-messages', 'repeat-messages', 'replay-messages'],
  ['lose-messages', 'replay-messages', 'isolate-peers'],
  ['replay-messages', 'repeat-messages', 'power', 'kill'],
  ['pause', 'kill', 'reset', 'stop'],
  ['stop', 'power', 'isolate-peers'],
  ['stall-disk', 'full-disk', 'power', 'jump-clock'],
  ['power', 'isolate', 'cut', 'reset', 'delay', 'pause', 'stall-disk', 'kill', 'mute', 'full-disk'],
]

/** The message kinds that faults target. Common kinds are listed more often than rare ones. */
export const messageMenu: readonly MessageKind[] = [
  ...(['any', 'any', 'any', 'append-replies', 'append-replies', 'appends', 'appends'] as const),
  ...(['heartbeats', 'heartbeat-replies', 'votes', 'requests', 'replies'] as const),
]

/** The file kinds that faults target. Files that hold the log are listed more often than the others. */
export const fileMenu: readonly TargetFileKind[] = [
  ...(['wal', 'wal', 'wal', 'segment', 'segment'] as const),
  ...fileKinds.filter((kind) => kind !== 'secret'),
]
/**
 * The values for steps that take a number, such as the disk operation at which the power fails. The largest
 * exceeds the number of operations in a typical start of a node.
 */
export const numberMenu: readonly string[] = ['1', '2', '5', '12', '30', '80']

export const splitsPerMille: readonly number[] = [0, 20, 300]

/**
 * Settings under which a new leader needs many round trips to catch up its followers. Plans with chains of
 * leader faults use them.
 */
export const slowAppends: Partial<PlanSettings> = {
  appendBytesMax: 1,
  inflightMessagesMax: 1,
  latencyMinMs: 0,
  latencyMaxMs: 1,
  diskMinMs: 5,
  diskMaxMs: 20,
  heartbeatMs: 25,
  electionTimeoutMinMs: 160,
  electionTimeoutMaxMs: 320,
  suspectAfterMs: 0,
}

export const oneBusyPartition: Partial<WorkloadSettings> = {
  partitions: 1,
  producers: 4,
  everyMs: 25,
  burst: 1,
  // Clients query end offsets frequently, so that some queries reach a deposed leader that still thinks it leads.
  endsEveryMs: 50,
}

/** The possible delays between an election and a fault that was waiting for that election. */
export const lateMenuMs: readonly number[] = [0, 0, 5, 20, 50, 100, 200]

/**
 * A chain of faults against the leaders of one partition consists of three kinds of link:
 * - `fork`: the leader is cut off with unreplicated entries, then its successor is too, and the
 *   third leader fails while it replicates.
 * - `forgotten-vote`: the leader fails, its successor is cut off at once, and a voter loses power
 *   just after it has voted.
 * - `late-answers`: replies reach the leader after it was cut off and clients have moved to its
 *   successor.
 */
export const linkKinds = ['fork', 'fork', 'fork', 'forgotten-vote', 'late-answers'] as const
export type LinkKind = (typeof linkKinds)[number]
export const chainLinksMax = 6
export const chainGapsMs: readonly number[] = [2_000, 2_400]
/**
 * The faults that cut off the first leader in a `fork` sequence. `isolate-peers` is preferred, because
 * clients then keep sending to that leader.
 */
export const forkCuts: readonly FaultName[] = ['isolate-peers', 'isolate-peers', 'isolate']
export const forkNexts: readonly FaultName[] = ['isolate', 'isolate-peers', 'pause']
export const forkEnds: readonly FaultName[] = ['isolate', 'power', 'kill']
/** The possible times from the election of the third leader in a `fork` sequence to its failure. */
export const forkEndLateMs: readonly number[] = [30, 50, 70, 90]
/** How long the first leader in a fault sequence is unavailable: long enough for another to be elected. */
export const firstAwayMs: readonly number[] = [400, 500, 600]
/**
 * How long each later leader in a fault sequence is unavailable: long enough for its predecessor to return and
 * lead again.
 */
export const laterAwayMs: readonly number[] = [800, 1_000, 1_200]
export const voterAwayMs: readonly number[] = [20, 50, 100]
