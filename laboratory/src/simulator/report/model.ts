// Defines what the HTML report of a chaos run shows, as plain data that can pass between processes.
// Simulations, runs of real processes and tests of users' handlers all produce it, and page.ts
// renders it. All times are milliseconds since the start of the run.

export interface RunReport {
  readonly title: string
  /** One or more sentences that say which run the page shows. */
  readonly introduction: string
  /** The violations that were found. The list is empty if the run passed. */
  readonly violations: readonly ReportedViolation[]
  readonly replay: Replay
  /** Further facts about the run, such as its seed. */
  readonly facts: readonly Fact[]
  readonly timeline: RunTimeline
  /** The resources that the nodes used. Only a soak test measures them. */
  readonly plots?: readonly UsagePlot[]
}

export interface UsagePlot {
  readonly title: string
  readonly unit: string
  readonly series: readonly {
    readonly node: string
    /** The medians of the second and the last quarter of the run. A quarter without samples has NaN. */
    readonly before: number
    readonly after: number
    readonly points: readonly { readonly atMs: number; readonly value: number }[]
  }[]
}

export type Fact = readonly [name: string, value: string]

export interface Replay {
  /** The command or the code that runs the same faults again. */
  readonly command: string
  readonly explanation: string
}

export interface ReportedViolation {
  readonly text: string
  /** When the violation showed. If a final check found it, this is the end of the run. */
  readonly atMs: number
  /** Says what the violation means, or how it was found. */
  readonly explanation: string
  /** The operations of clients that prove the violation. */
  readonly evidence?: readonly { readonly atMs: number; readonly text: string }[]
}

export interface RunTimeline {
  readonly endMs: number
  readonly lanes: readonly TimelineLane[]
  /** The events, ordered by their start. */
  readonly events: readonly LaneEvent[]
  /** The number of events that were left out to keep the report small. */
  readonly omitted: number
  /** The length of the intervals in which outcomes are counted. */
  readonly bucketMs: number
}

/** The roles of lanes, in the order in which they are drawn. */
export const laneRoles = ['run', 'node', 'process', 'client'] as const

export interface TimelineLane {
  readonly name: string
  /** A lane with the role `run` holds the events that belong to no single machine. */
  readonly role: (typeof laneRoles)[number]
  readonly buckets: readonly Bucket[]
}

/** The first three are the outcomes of sends. `consumed` counts records that were read or handled. */
export const outcomeKinds = ['acknowledged', 'failed', 'unknown', 'consumed'] as const

export type OutcomeKind = (typeof outcomeKinds)[number]

/** Counts the outcomes in the interval that begins at `atMs`. */
export type Bucket = { readonly atMs: number } & Record<OutcomeKind, number>

/** A `crash` and a `stop` both last for as long as the process is down. */
export type EventKind = 'leader' | 'fault' | 'crash' | 'stop' | 'warning' | 'note'

export interface LaneEvent {
  readonly kind: EventKind
  readonly lane: string
  readonly atMs: number
  /** The end of the event, if it has a duration. Invariant: `atMs <= untilMs <= endMs`. */
  readonly untilMs?: number
  /** A few words for the chart. */
  readonly label: string
  /** A longer text for the tooltip and the table. */
  readonly detail?: string
}
