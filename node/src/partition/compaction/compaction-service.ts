// Schedules compaction at a partition's leader, and proposes its log entries. A *run* checks that the topic's options
// are up to date, waits until no other partition of this node is being compacted, extends the key map, and carries out
// a pass if pass-plan.ts finds one due. A run starts when the log has grown by `stepBytesOf`, or when old records or
// expired tombstones make a periodic pass due. README.md has the invariants.

import { QuorateError } from '@quorate/protocol'
import type { ClusterLevel } from '../../limits/level.ts'
import { limits } from '../../limits/limits.ts'
import { compacts, type TopicConfig } from '../../metadata/topic-config.ts'
import { asError } from '../../observe/background-work.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import { encodeLogStart, type LogStart } from '../../replication/log-start.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import type { CancellableScope } from '../../scheduling/cancellable-scope.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { DeliveryService } from '../delivery/delivery-service.ts'
import type { RetentionPins } from '../delivery/retention-pins.ts'
import { CompoundDraft } from '../held/compound-draft.ts'
import type { BatchAdmission } from '../machine/admission.ts'
import type { KeepChange } from '../parts/keep-change.ts'
import { kept } from '../parts/kept.ts'
import {
  admissionOf,
  type LeaderContext,
  type LeaderService,
  type Obstacle,
} from '../service/leader-service.ts'
import { takeApplied } from '../service/take-applied.ts'
import { KeyMap } from './key-map.ts'
import type { NodeCompaction } from './node-compaction.ts'
import { CompactionPass } from './pass.ts'
import {
  blockingGroup,
  floorForRetention,
  isOverdue,
  isPeriodicDue,
  mappablePoint,
  mayCover,
  neededBytesOf,
  type PassFacts,
  planPass,
  stepBytesOf,
  uncoveredFrom,
} from './pass-plan.ts'

export interface CompactionDependencies {
  readonly node: NodeCompaction
  readonly pins: RetentionPins
  readonly delivery: Pick<DeliveryService, 'releaseSurvivors'>
  readonly level: Pick<ClusterLevel, 'has'>
  readonly event: TellEvent
  /** Calls `run` asynchronously, once this node has applied all metadata that was committed before the call. */
  whenCaughtUp(run: () => void): void
  /** Returns the cluster time, or undefined if the clock cannot be trusted to measure the age of records. */
  trustedNowMs(): number | undefined
  /** Lets retention delete the segments that have become unnecessary. */
  retire(): void
}

interface Run {
  /** Cancelling this scope abandons the run. */
  readonly scope: CancellableScope
  /** The options and the first readable offset that the run relies on. It is abandoned if either changes. */
  basis?: { readonly config: TopicConfig; readonly readableFrom: number }
  /** What the run appends to the log next: a copy of surviving records, the end of a segment, or a higher floor. */
  pending?: KeepChange | Pick<LogStart, 'roll' | 'floor'> | undefined
  /** The task continues with `resume` once `isOver` returns true. */
  waiting?: { isOver(): boolean; resume(): void } | undefined
}

/** The maximum total size of the `keep` changes that are proposed but not yet committed. */
const uncommittedBytesMax = 2 * 1024 * 1024
/** The pause after a run that has failed, or has stopped at a record that cannot be compacted (an obstacle). */
const retryMs = 5000
/** The interval at which a pass checks whether overloaded storage accepts records again. */
const backpressureMs = 20
/**
 * After an obstacle, the service pauses for this multiple of the run's duration, and then checks whether it is gone.
 */
const obstaclePauseFactor = 50

export class CompactionService implements LeaderService {
  readonly #leadership: LeaderContext
  readonly #dependencies: CompactionDependencies
  #run: Run | undefined
  /** The entries of this service that are not applied yet, oldest first. */
  readonly #uncommitted: { readonly index: number; readonly byteLength: number }[] = []
  /**
   * The value of `logBytes` at which the next run starts. It is Infinity while the topic is not compacted, and after a run
   * that ended before it had scheduled the next one. `tick` then makes a run due again if the topic is compacted.
   */
  #dueLogBytes = Infinity
  /** The value of `logBytes` and the size of the log when the keys were last mapped. */
  #mapped = { logBytes: 0, sizeBytes: 0 }
  #pausedUntilMs = 0
  #obstacle: Obstacle | undefined

  constructor(leadership: LeaderContext, dependencies: CompactionDependencies) {
    this.#leadership = leadership
    this.#dependencies = dependencies
  }

  /** The record at which the last pass has stopped, unless retention or DeleteRecords has deleted it since. */
  get obstacle(): Obstacle | undefined {
    const obstacle = this.#obstacle
    return obstacle && obstacle.offset >= this.#leadership.machine.readableFrom
      ? obstacle
      : undefined
  }

  /** Returns the reason why compaction cannot go on, if there is one. */
  heldBy(): string | undefined {
    const [obstacle, config] = [this.obstacle, this.#leadership.config()]
    if (!compacts(config)) return undefined
    if (obstacle)
      return `compaction-stopped: at offset ${obstacle.offset}, because ${obstacle.reason}`
    const group = blockingGroup(this.#facts(config))
    return group && `held-back-by-group: ${group}`
  }

  begun(): void {
    if (compacts(this.#leadership.config())) this.#dueLogBytes = 0
  }

  /** Called periodically once the leader is ready. */
  tick(): void {
    const { machine } = this.#leadership
    const config = this.#leadership.config()
    if (!compacts(config)) {
      this.#dependencies.node.takeMap(this)
      this.#dueLogBytes = Infinity
      this.#obstacle = undefined
      if (machine.part(kept).end === 0) return
    } else if (this.#dueLogBytes === Infinity) this.#dueLogBytes = 0
    if (this.#run !== undefined || config === undefined) return
    if (this.#isDueByTime(this.#facts(config))) this.#start()
    else this.applied()
  }

  /** Returns true if `tick` may start a run within `aheadMs` of cluster time. */
  hasWorkWithin(aheadMs: number): boolean {
    const { machine } = this.#leadership
    const config = this.#leadership.config()
    if (config === undefined || this.#run !== undefined) return true
    if (!compacts(config) && machine.part(kept).end === 0) return false
    const isScheduled = this.#dueLogBytes !== Infinity && machine.logBytes < this.#dueLogBytes
    if (compacts(config) && !isScheduled) return true
    const facts = this.#facts(config, aheadMs)
    return this.#isDueByTime(facts) || blockingGroup(facts) !== undefined
  }

  #isDueByTime(facts: PassFacts): boolean {
    const isDue = compacts(facts.config) && (isPeriodicDue(facts) || this.#isOpenTooLong(facts))
    return isDue || floorForRetention(facts) !== undefined
  }

  applied(): void {
    const { applied, logBytes } = this.#leadership.machine
    takeApplied(this.#uncommitted, applied.index)
    if (this.#run !== undefined) this.woken()
    else if (logBytes >= this.#dueLogBytes) this.#start()
  }

  woken(): void {
    const run = this.#run
    if (run?.pending !== undefined) this.#leadership.proposeSoon()
    if (run?.waiting?.isOver() !== true) return
    // The task continues in a message of its own, because `propose` calls this method in the middle of a proposal.
    this.#leadership.runLater(run.waiting.resume)
    run.waiting = undefined
  }

  propose(entries: EntryRun, admission: BatchAdmission): void {
    const run = this.#run
    const { machine, handingOver } = this.#leadership
    if (run?.pending === undefined || handingOver) return
    const { pending, basis } = run
    const isSame = basis?.config === this.#leadership.config()
    if (!isSame || basis?.readableFrom !== admission.readableFrom) {
      this.abandon()
      return
    }
    // A group may have started among the survivors since the run was planned.
    const [end, cause] =
      'kind' in pending ? [Infinity, 'pass' as const] : [pending.floor ?? 0, 'retention' as const]
    if (!this.#dependencies.delivery.releaseSurvivors(end, cause, entries, admission)) {
      this.#leadership.probe.reached('compaction.yielded-to-group')
      this.#pause()
      return
    }
    let byteLength = 0
    if ('kind' in pending) {
      if (pending.batch.count > 0 && !this.#mayCopy()) return
      byteLength = pending.batch.bytes.byteLength
      const draft = new CompoundDraft(entries, admission)
      draft.reserve(byteLength)
      draft.add(pending)
      draft.seal()
    } else {
      const logStart = { ...machine.logStart, ...pending }
      admission.appended(entries.add(EntryType.logStart, encodeLogStart(logStart)))
    }
    this.#dependencies.node.counts.copiedBytes += byteLength
    this.#uncommitted.push({ index: entries.nextIndex - 1, byteLength })
    run.pending = undefined
    this.woken()
  }

  /** Ends the current run, if there is one. What it has proposed stays valid. */
  abandon(): void {
    this.#run?.scope.cancel()
    this.#run = undefined
  }

  close(): void {
    this.#dependencies.node.takeMap(this)
  }

  /** Returns true if storage accepts survivors now. Otherwise, it makes the pass wait or ends it. */
  #mayCopy(): boolean {
    const { storage, clock } = this.#leadership
    const refusal = storage.writable()
    // A full disk ends the pass, because the reserved space is only for work that frees space immediately.
    if (refusal === 'QUORATE_DISK_FULL') this.#pause()
    // Backpressure only delays it. A pass that had to start over might never finish on a busy node.
    else if (refusal !== undefined) this.#leadership.wakeAt(clock.monotonicMs() + backpressureMs)
    return refusal === undefined
  }

  #pause(): void {
    this.#pausedUntilMs = this.#leadership.clock.monotonicMs() + retryMs
    this.abandon()
  }

  #start(): void {
    const { clock, admission, scope } = this.#leadership
    if (admission === undefined || clock.monotonicMs() < this.#pausedUntilMs) return
    const run: Run = { scope: scope.child((error) => this.#failed(error)) }
    this.#run = run
    run.scope.start(this.#work(run), () => {
      this.#run = undefined
      this.applied()
    })
  }

  #failed(error: unknown): void {
    this.#pause()
    // A read fails if retention has overtaken it, or because of damage, which is reported and repaired elsewhere.
    if (error instanceof QuorateError) return
    this.#dependencies.event('compaction.failed', { reason: asError(error).message })
  }

  *#work(run: Run): Task {
    const { machine } = this.#leadership
    const { node, whenCaughtUp, retire } = this.#dependencies
    // Catch up with the metadata first. With outdated options, the pass could remove records that must be kept.
    yield* waitFor((resume) => whenCaughtUp(resume))
    yield* this.#until(run, () => this.#uncommitted.length === 0)
    const config = this.#leadership.config()
    // If this run ends before it sets the real value below, the next `tick` makes another run due.
    this.#dueLogBytes = Infinity
    if (config === undefined) return
    run.basis = { config, readableFrom: machine.readableFrom }
    const floor = floorForRetention(this.#facts(config))
    if (floor !== undefined) {
      yield* this.#append(run, { floor })
      run.basis = { config, readableFrom: admissionOf(this.#leadership).readableFrom }
    }
    if (!compacts(config)) return
    const stepBytes = stepBytesOf(machine, config)
    const isOpenFull = machine.logBytes - machine.lastRoll.logBytes >= stepBytes / 2
    const endsSegment = isOpenFull || this.#isOpenTooLong(this.#facts(config))
    if (endsSegment) yield* this.#append(run, { roll: true })
    this.#dueLogBytes = machine.logBytes + stepBytes
    yield* this.#until(run, () => this.#uncommitted.length === 0)
    if (!this.#isWorthMapping(this.#facts(config))) return
    yield* node.turns.run(this.#compact(run, config))
    yield* this.#until(run, () => this.#uncommitted.length === 0)
    retire()
  }

  /** Returns true if the open segment has records that would be due for a periodic pass if it were closed. */
  #isOpenTooLong(facts: PassFacts): boolean {
    const { nextOffset, lastRoll, lastRecordsTimeMs } = facts.machine
    return nextOffset > lastRoll.offset && isOverdue(facts, lastRecordsTimeMs)
  }

  /**
   * Returns true if the run should extend the key map. Without a stored map, that means reading all uncovered records,
   * so it waits until the log has grown by half or a periodic pass is due.
   */
  #isWorthMapping(facts: PassFacts): boolean {
    if (isPeriodicDue(facts)) return true
    const grownBytes = facts.machine.logBytes - this.#mapped.logBytes
    const isCheap = this.#dependencies.node.hasMap(this) || 2 * grownBytes >= this.#mapped.sizeBytes
    return isCheap && mayCover(facts)
  }

  *#compact(run: Run, config: TopicConfig): Task {
    const { machine, clock, probe } = this.#leadership
    const { node, event, level } = this.#dependencies
    const from = uncoveredFrom(machine)
    const stored = node.takeMap(this)
    const mappable = mappablePoint(this.#facts(config))
    const isUsable = stored?.from === from && stored.to <= mappable.offset
    const map = isUsable ? stored : new KeyMap(from, limits.compactionMapBytes)
    const startedMs = clock.monotonicMs()
    const keep = (change: KeepChange): Task => this.#append(run, change)
    const read = (byteLength: number): void => {
      node.counts.readBytes += byteLength
    }
    const pass = new CompactionPass(
      { leadership: this.#leadership, probe, level, event, keep, read },
      map,
    )
    yield* pass.extendMap(mappable.offset)
    const facts = this.#facts(config)
    this.#mapped = { logBytes: machine.logBytes, sizeBytes: neededBytesOf(machine) }
    const plan = planPass(facts, map, mappable)
    if (plan !== undefined) yield* pass.copy(plan, facts)
    const { obstacle } = pass
    if (obstacle !== undefined && obstacle.offset !== this.#obstacle?.offset)
      event('compaction.stopped', { ...obstacle })
    this.#obstacle = obstacle
    if (obstacle === undefined) node.storeMap(this, map)
    else {
      const nowMs = clock.monotonicMs()
      this.#pausedUntilMs = nowMs + Math.max(retryMs, obstaclePauseFactor * (nowMs - startedMs))
    }
  }

  *#append(run: Run, pending: Run['pending']): Task {
    run.pending = pending
    this.#leadership.proposeSoon()
    const bytesOf = (): number => this.#uncommitted.reduce((sum, each) => sum + each.byteLength, 0)
    yield* this.#until(run, () => run.pending === undefined && bytesOf() < uncommittedBytesMax)
  }

  *#until(run: Run, isOver: () => boolean): Task {
    if (isOver()) return
    yield* waitFor((resume) => {
      run.waiting = { isOver, resume }
    })
  }

  /** Returns the facts as they are now, or as they will be after `aheadMs` without writes. */
  #facts(config: TopicConfig, aheadMs = 0): PassFacts {
    const { host, machine } = this.#leadership
    const trustedMs = this.#dependencies.trustedNowMs()
    const nowMs = trustedMs === undefined ? undefined : trustedMs + aheadMs
    const pin = this.#dependencies.pins.compactionPin(machine, nowMs)
    return { machine, config, nowMs, logTimeMs: host.logTimeMs() + aheadMs, pin }
  }
}
