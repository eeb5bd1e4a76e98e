// Checks a finished soak test as a whole: that its use of resources has levelled off, and that it was as large and as
// hard as it claims to be. A level compares the median of the last quarter with that of the second quarter.
import {
  type AllowedGrowth,
  type Level,
  levelsOf,
  risen,
  type UsageSample,
} from '@quorate/laboratory/self-test/processes/usage-levels'
import type { SoakLedger } from './ledger.ts'
import type { LedgerCheck } from './record-checks.ts'
import { limitPrefix, processLimits, wholeCluster } from './sampler.ts'
import {
  mebibyte,
  minuteMs,
  nodeIds,
  partitionsOf,
  replacementMinutesOf,
  restoresPerTest,
  storedBytesOf,
} from './shape.ts'

/** A shorter test is still filling its topics in its second quarter, so its levels are reported but not judged. */
export const levelledMinutesMin = 180
const backupAgeSecondsMax = 600
const processMeasures = ['memoryMiB', ...processLimits]

/** A level may rise by `share` of its earlier value plus `step`, which allows for noise. */
const allowed: Readonly<Record<string, AllowedGrowth>> = {
  memoryMiB: { share: 0.1, step: 0 },
  openFiles: { share: 0, step: 20 },
  // The step is the size of two WAL files.
  diskMiB: { share: 0.02, step: 128 },
  'limit memory': { share: 0.1, step: 0 },
  'limit heap': { share: 0.1, step: 0 },
  sendP50Ms: { share: 0.5, step: 2 },
  sendP99Ms: { share: 1, step: 20 },
}
/** The other limits follow the rate of the calls, which varies with the machine's speed. A steady leak would rise by 130%. */
const allowedForLimits: AllowedGrowth = { share: 0.25, step: 0.001 }

export interface NodeRun {
  readonly node: string
  readonly startedMs: number
  readonly lengthMs: number
}

/** Returns all processes of the nodes, the one that has run longest first. */
export function nodeRunsOf(ledger: SoakLedger): NodeRun[] {
  return ledger.all<NodeRun>(`
    SELECT node, started_run_ms AS startedMs, ended_run_ms - started_run_ms AS lengthMs
    FROM processes ORDER BY lengthMs DESC, id`)
}

/** Returns the levels of the whole test. Those of memory come from the longest process, because a restart resets them. */
export function soakLevelsOf(ledger: SoakLedger): Level[] {
  const samples = ledger
    .all<{ atMs: number; node: string; measures: string }>(
      'SELECT run_ms AS atMs, node, measures FROM samples',
    )
    .map(({ measures, ...rest }): UsageSample => ({ ...rest, values: JSON.parse(measures) }))
  const { node = '', startedMs = 0, lengthMs = 0 } = nodeRunsOf(ledger)[0] ?? {}
  const ofLongest = samples
    .map((sample) => ({ ...sample, atMs: sample.atMs - startedMs }))
    .filter((sample) => sample.node === node && sample.atMs > 0 && sample.atMs <= lengthMs)
  return [
    ...levelsOf(ofLongest, lengthMs).filter(({ name }) => processMeasures.includes(name)),
    ...levelsOf(samples, ledger.runMs).filter(({ name }) => !processMeasures.includes(name)),
  ]
}

/** Returns a check of the levels whose names begin with one of the prefixes. Each prefix must have a level. */
function levelsOff(...prefixes: string[]): LedgerCheck {
  return (ledger) => {
    const all = soakLevelsOf(ledger)
    return prefixes.flatMap((prefix) => {
      const levels = all.filter(({ name }) => name.startsWith(prefix))
      const bounds = levels.map(({ name }) => [name, allowed[name] ?? allowedForLimits])
      return levels.length === 0
        ? [`${prefix} was never measured`]
        : risen(levels, Object.fromEntries(bounds))
    })
  }
}

const atLeast = (what: string, found: number, wanted: number): string[] =>
  found >= wanted ? [] : [`${what} is ${found}, but should be at least ${wanted}`]

export const levelChecks = {
  'memory levels off': levelsOff('memoryMiB'),
  'open files level off': levelsOff('openFiles'),
  'disk usage levels off': levelsOff('diskMiB'),
  'latency levels off': levelsOff('sendP50Ms', 'sendP99Ms'),
  'the use of every limit levels off': levelsOff(limitPrefix),
} satisfies Record<string, LedgerCheck>

export const runChecks = {
  'the newest restore point is never more than ten minutes old': (ledger) => {
    const { worst = Number.NaN } =
      soakLevelsOf(ledger).find(
        ({ node, name }) => node === wholeCluster && name === 'backupAgeSeconds',
      ) ?? {}
    return worst <= backupAgeSecondsMax ? [] : [`the newest restore point was ${worst} s old`]
  },
  'every node holds all the data and partitions': (ledger) => {
    const levels = soakLevelsOf(ledger)
    const lowest = (id: string, measure: string): number => {
      const level = levels.find(({ node, name }) => node === id && name === measure)
      return Math.min(level?.before ?? 0, level?.after ?? 0)
    }
    const storedMiB = storedBytesOf(ledger.shape) / mebibyte
    return nodeIds.flatMap((id) => [
      ...atLeast(`the disk usage of ${id} in MiB`, lowest(id, 'diskMiB'), storedMiB),
      ...atLeast(
        `the number of replicas on ${id}`,
        lowest(id, 'replicas'),
        partitionsOf(ledger.shape),
      ),
    ])
  },
  'one node runs for a third of the test without a restart': (ledger) => {
    const minutes = (nodeRunsOf(ledger)[0]?.lengthMs ?? 0) / minuteMs
    return atLeast('the longest run in minutes', minutes, ledger.shape.minutes / 3)
  },
  'the test has had its faults, replaced disks and restores': (ledger) => [
    ...atLeast(
      'the number of faults',
      ledger.count('fault'),
      Math.floor(0.8 * ledger.shape.minutes),
    ),
    ...atLeast(
      'the number of replaced disks',
      ledger.count('replacement'),
      Math.floor(ledger.shape.minutes / replacementMinutesOf(ledger.shape)),
    ),
    ...atLeast('the number of restores', ledger.count('restore'), restoresPerTest),
  ],
  'the links between the nodes have a delay': (ledger) => {
    const found = ledger.number('SELECT min(round_trip_ms) FROM parts')
    return atLeast('the round trip in milliseconds', found, 2)
  },
} satisfies Record<string, LedgerCheck>
