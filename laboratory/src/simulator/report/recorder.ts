// Collects the events of a run and turns them into a `RunTimeline`. It only takes notes, so it cannot
// change a simulation. Its memory is bounded: it keeps the latest events of each kind, and counts
// outcomes in intervals that become longer as the run goes on.
import { metadataKey, parseShardKey } from '@quorate/node/storage/log/log-entry'
import {
  type Bucket,
  type EventKind,
  type LaneEvent,
  laneRoles,
  type OutcomeKind,
  outcomeKinds,
  type RunTimeline,
  type TimelineLane,
} from './model.ts'

/** The lane for events that belong to no single machine. A machine's name cannot contain a space. */
export const runLane = 'whole run'

const eventsPerKindMax = 1_000
const bucketsMax = 8_192

type Recorded = { -readonly [Field in keyof LaneEvent]: LaneEvent[Field] }

/** The fields of a node's log event or trace event that the timeline uses. */
interface NodeEventFields {
  readonly node?: string
  readonly group?: string
  readonly term?: number
  readonly how?: string
  readonly file?: string
  readonly reason?: string
}

/** The log events that are shown as warnings, with their labels. */
const warnings: ReadonlyMap<string, string> = new Map([
  ['storage.damaged', 'damage found'],
  ['storage.repair-failed', 'repair failed'],
  ['partition.halted', 'replica halted'],
  ['metadata.halted', 'replica halted'],
])

export class TimelineRecorder {
  readonly #roles = new Map<string, TimelineLane['role']>()
  readonly #events = new Map<EventKind, Recorded[]>()
  /** The events that `begin` has started and `end` has not ended, by their key. */
  readonly #open = new Map<unknown, readonly Recorded[]>()
  /** The latest term of each shard, and its leaders. Only a broken cluster has more than one. */
  readonly #terms = new Map<string, { readonly term: number; readonly nodes: string[] }>()
  /** The buckets of each lane, by their start. */
  readonly #buckets = new Map<string, Map<number, Bucket>>()
  #bucketMs = 1
  #omitted = 0

  /** Declares a lane. A lane that is used without being declared belongs to a client. */
  lane(name: string, role: TimelineLane['role']): void {
    if (!this.#roles.has(name)) this.#roles.set(name, name === runLane ? 'run' : role)
  }

  /** Adds an event that has no duration, or whose end is already known. */
  add(event: LaneEvent): void {
    this.lane(event.lane, 'client')
    const events = this.#events.get(event.kind) ?? []
    this.#events.set(event.kind, events)
    if (events.push(event) <= eventsPerKindMax) return
    // An event that still lasts is kept, because the end of the run matters most.
    const oldest = events.findIndex(({ untilMs }) => untilMs !== Number.POSITIVE_INFINITY)
    events.splice(Math.max(0, oldest), 1)
    this.#omitted += 1
  }

  /** Starts events that last until `end` is called with the same key. It does nothing if that key is open. */
  begin(key: unknown, ...events: readonly LaneEvent[]): void {
    if (this.#open.has(key)) return
    const open = events.map((event) => ({ ...event, untilMs: Number.POSITIVE_INFINITY }))
    this.#open.set(key, open)
    for (const event of open) this.add(event)
  }

  end(key: unknown, atMs: number): void {
    for (const event of this.#open.get(key) ?? []) event.untilMs = atMs
    this.#open.delete(key)
  }

  /** Records that a process has ended, which also ends its leaderships. */
  down(event: LaneEvent & { readonly kind: 'crash' | 'stop' }): void {
    const { lane, atMs } = event
    for (const shard of this.#terms.keys()) this.end(`leader ${shard} ${lane}`, atMs)
    this.end(`paused ${lane}`, atMs)
    this.begin(`down ${lane}`, event)
  }

  up(lane: string, atMs: number): void {
    this.end(`down ${lane}`, atMs)
  }

  /** Records that a process is frozen until `resumed` is called or the process ends. */
  paused(lane: string, atMs: number): void {
    this.begin(`paused ${lane}`, { kind: 'fault', lane, atMs, label: 'pause' })
  }

  resumed(lane: string, atMs: number): void {
    this.end(`paused ${lane}`, atMs)
  }

  /** Records an event from a node's log or from the trace of a simulation, if the timeline shows it. */
  nodeEvent(atMs: number, event: string, fields: object): void {
    const { node: lane, group: shard, term, how, file, reason } = fields as NodeEventFields
    if (lane === undefined) return
    const warning = warnings.get(event)
    if (event === 'raft.leader-elected') this.#elected(lane, shard ?? metadataKey, term ?? 0, atMs)
    else if (event === 'process.started') {
      this.lane(lane, 'node')
      this.up(lane, atMs)
    } else if (event === 'process.ended') {
      this.down({ kind: 'crash', lane, atMs, label: how === 'power' ? 'lost power' : 'killed' })
    } else if (event === 'node.exited') {
      this.down({ kind: 'crash', lane, atMs, label: 'exited', detail: firstLine(reason) })
    } else if (event === 'node.stopped') this.down({ kind: 'stop', lane, atMs, label: 'stopped' })
    else if (warning !== undefined)
      this.add({ kind: 'warning', lane, atMs, label: warning, detail: firstLine(reason ?? file) })
  }

  outcome(lane: string, kind: OutcomeKind, atMs: number, count = 1): void {
    while (atMs >= this.#bucketMs * bucketsMax) this.#widenBuckets()
    this.lane(lane, 'client')
    const buckets = this.#buckets.get(lane) ?? new Map<number, Bucket>()
    this.#buckets.set(lane, buckets)
    bucketAt(buckets, Math.max(0, atMs), this.#bucketMs)[kind] += count
  }

  /**
   * Returns the timeline from 0 to `endMs`. `topicOf` returns the name of the topic with an id, or
   * undefined to leave out the leaders of its partitions.
   */
  finish(endMs: number, topicOf: (topicId: number) => string | undefined): RunTimeline {
    const events = [...this.#events.values()].flat().flatMap((event) => {
      const { kind, atMs, untilMs } = event
      const label = kind === 'leader' ? shardName(event.label, topicOf) : event.label
      if (label === undefined || atMs > endMs || (untilMs ?? atMs) < 0) return []
      const until = untilMs === undefined ? {} : { untilMs: Math.min(untilMs, endMs) }
      return [{ ...event, label, atMs: Math.max(0, atMs), ...until }]
    })
    const lanes = [...this.#roles].map(([name, role]) => {
      return { name, role, buckets: [...(this.#buckets.get(name)?.values() ?? [])] }
    })
    return {
      endMs,
      lanes: lanes.sort((a, b) => laneRoles.indexOf(a.role) - laneRoles.indexOf(b.role)),
      events: events.sort((a, b) => a.atMs - b.atMs),
      omitted: this.#omitted,
      bucketMs: this.#bucketMs,
    }
  }

  /** Nodes do not log that they step down, so a leadership lasts until the election of a later term. */
  #elected(node: string, shard: string, term: number, atMs: number): void {
    const event = { kind: 'leader', lane: node, atMs, label: shard } as const
    const detail = `shard ${shard}, term ${term}`
    const latest = this.#terms.get(shard) ?? { term: -1, nodes: [] }
    if (term < latest.term) {
      this.add({ ...event, untilMs: atMs, detail })
      return
    }
    if (term === latest.term) latest.nodes.push(node)
    else {
      for (const former of latest.nodes) this.end(`leader ${shard} ${former}`, atMs)
      this.#terms.set(shard, { term, nodes: [node] })
    }
    this.begin(`leader ${shard} ${node}`, { ...event, detail })
  }

  #widenBuckets(): void {
    this.#bucketMs *= 2
    for (const [lane, buckets] of this.#buckets) {
      this.#buckets.set(lane, mergedBuckets(buckets.values(), this.#bucketMs))
    }
  }
}

/** Adds up buckets into longer ones. `widthMs` must be a multiple of their length. */
export function mergedBuckets(buckets: Iterable<Bucket>, widthMs: number): Map<number, Bucket> {
  const merged = new Map<number, Bucket>()
  for (const bucket of buckets) {
    const sum = bucketAt(merged, bucket.atMs, widthMs)
    for (const kind of outcomeKinds) sum[kind] += bucket[kind]
  }
  return merged
}

function bucketAt(buckets: Map<number, Bucket>, ms: number, widthMs: number): Bucket {
  const atMs = Math.floor(ms / widthMs) * widthMs
  const bucket = buckets.get(atMs) ?? { atMs, acknowledged: 0, failed: 0, unknown: 0, consumed: 0 }
  buckets.set(atMs, bucket)
  return bucket
}

function shardName(
  shard: string,
  topicOf: (topicId: number) => string | undefined,
): string | undefined {
  if (shard === metadataKey) return 'metadata'
  const { topicId, partition } = parseShardKey(shard)
  const topic = topicOf(topicId)
  return topic === undefined ? undefined : `${topic}/${partition}`
}

function firstLine(text: string | undefined): string {
  return text?.split('\n', 1)[0] ?? ''
}
