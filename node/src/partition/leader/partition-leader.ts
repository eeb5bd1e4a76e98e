// The leader role of a partition actor. It exists for as long as this replica leads, and passes each event to
// its services (writes, reads, groups, held batches). They may serve once an entry of the leader's own term is
// committed. admission.ts decides what may enter the log. A write comes here from partition-actor.ts, and is
// passed on to write-service.ts.

import type { Clock } from '@quorate/actors'
import { kafkaTopicName, takeFirst } from '@quorate/protocol/private'
import { type ClusterLevel, groupsLevel, sizeLevel } from '../../limits/level.ts'
import { outOfBounds, required } from '../../observe/invariants.ts'
import type { NodeProbe } from '../../observe/probes.ts'
import { RecentTimes } from '../../observe/recent-times.ts'
import type { EntryRun } from '../../replication/entry-run.ts'
import { encodeLogStart, type LogStart } from '../../replication/log-start.ts'
import type { RaftHost } from '../../replication/raft-host.ts'
import type { TellEvent } from '../../replication/replica-events.ts'
import { dueThinning } from '../../replication/thinned-rolls.ts'
import type { CancellableScope } from '../../scheduling/cancellable-scope.ts'
import { EntryType, type LogEntry } from '../../storage/log/log-entry.ts'
import type { Storage } from '../../storage/storage.ts'
import { CheckService } from '../checks/check-service.ts'
import { CompactionService } from '../compaction/compaction-service.ts'
import { withFloor } from '../compaction/pass-plan.ts'
import { CutService } from '../cut/cut-service.ts'
import { DeliveryService } from '../delivery/delivery-service.ts'
import { HeldService } from '../held/held-service.ts'
import { intakeRefusal, memoryShortageOf } from '../intake/intake-refusal.ts'
import { partitionKeysMax } from '../intake/key-capacity.ts'
import type { ServedCommand } from '../interface/partition-message.ts'
import type { KnownTopic, PartitionActorOptions } from '../interface/partition-options.ts'
import type { SharedServices } from '../interface/shared-services.ts'
import { CoordinatorService } from '../kafka/coordinator-service.ts'
import { BatchAdmission } from '../machine/admission.ts'
import type { ApplyResult, PartitionMachine } from '../machine/machine.ts'
import { encodeAlteration } from '../parts/alteration.ts'
import { idempotencyKeys } from '../parts/idempotency-keys.ts'
import { kept } from '../parts/kept.ts'
import { LogBrowser } from '../reading/log-browser.ts'
import type {
  LeaderAddress,
  LeaderContext,
  LeaderService,
  Obstacle,
} from '../service/leader-service.ts'
import { FetchService } from './fetch-service.ts'
import { FloorService } from './floor-service.ts'
import { PositionService } from './position-service.ts'
import { WriteService } from './write-service.ts'

/**
 * The feature level from which wall-clock jumps are logged. Older replicas would disagree about which state has
 * expired.
 */
const tellsOfJumps = 2

export interface LeaderDependencies
  extends Pick<PartitionActorOptions, 'whenCaughtUp' | 'trustedWallMs'> {
  readonly host: RaftHost
  readonly machine: PartitionMachine
  readonly storage: Storage
  readonly probe: NodeProbe
  readonly clock: Clock
  readonly scope: CancellableScope
  readonly level: ClusterLevel
  readonly shared: SharedServices
  readonly config: LeaderContext['config']
  /** Returns true if the topic has `LogAppendTime`, as far as this node knows. */
  setsTimestamps(): boolean
  readonly event: TellEvent
  /** Queues a `propose` message after the messages that are already in the actor's mailbox. */
  proposeSoon(): void
  runLater(run: () => void): void
  /** Schedules a `wake` message, replacing the one that was scheduled before. */
  wakeAt(monotonicMs: number): void
  /** Applies retention now, instead of at the next interval. */
  retire(): void
}

export class PartitionLeader implements LeaderContext {
  readonly host: RaftHost
  readonly machine: PartitionMachine
  readonly storage: LeaderContext['storage'] = { writable: () => this.#writable() }
  readonly decoder: LeaderContext['decoder']
  readonly probe: NodeProbe
  readonly clock: Clock
  readonly scope: CancellableScope
  readonly runLater: (run: () => void) => void
  readonly config: LeaderContext['config']
  readonly clusterTimeMs: () => number
  readonly earliestTimeMs: () => number
  readonly commitTimes = new RecentTimes()
  readonly delivery: DeliveryService
  readonly held: HeldService
  readonly compaction: CompactionService
  readonly #dependencies: LeaderDependencies
  readonly #writes: WriteService
  readonly #fetches: FetchService
  readonly #positions: PositionService
  readonly #coordinator: CoordinatorService
  readonly #floor: FloorService
  /** The services receive each event in this order. */
  readonly #services: readonly LeaderService[]
  #admission: BatchAdmission | undefined
  #proposeAsked = false
  /** The index of the log entry whose commit latency is being measured for `commitTimes`. */
  #timedIndex = 0
  /**
   * The last index and the time of each proposal that is not applied yet, oldest first. The limit on uncommitted
   * entries bounds the list.
   */
  readonly #proposals: { readonly index: number; readonly sinceMs: number }[] = []
  #wakeMs = Number.POSITIVE_INFINITY
  /** The index of the entry that records the last jump of the wall clock. */
  #jumpIndex = 0
  /** The metadata index of the last change of topic settings that this leader has proposed. */
  #alteredIndex: number | undefined
  /** Set while leadership is being handed over: no write is admitted. */
  handingOver = false

  constructor(dependencies: LeaderDependencies) {
    const { shared, event } = dependencies
    this.#dependencies = dependencies
    this.host = dependencies.host
    this.machine = dependencies.machine
    this.decoder = shared.decoder
    this.probe = dependencies.probe
    this.clock = dependencies.clock
    this.scope = dependencies.scope
    this.runLater = dependencies.runLater
    this.config = dependencies.config
    this.clusterTimeMs = shared.held.clusterTimeMs
    this.earliestTimeMs = shared.held.earliestTimeMs
    this.#writes = new WriteService(this, shared, event)
    this.#fetches = new FetchService(this)
    this.#positions = new PositionService(this)
    this.delivery = new DeliveryService(this, shared, event)
    this.#floor = new FloorService(this, this.#positions, this.delivery)
    this.held = new HeldService(this, shared.held, this.delivery.writer, event)
    const checks = new CheckService(this.held, shared.checks, event)
    const cut = new CutService(this, shared.pause.leaders, (done) => this.#positions.confirm(done))
    this.#coordinator = new CoordinatorService(this, this.held, shared, event)
    this.compaction = new CompactionService(this, {
      node: shared.compaction,
      pins: shared.pins,
      delivery: this.delivery,
      level: dependencies.level,
      event,
      whenCaughtUp: dependencies.whenCaughtUp,
      trustedNowMs: () => (this.#hasJumped ? undefined : dependencies.trustedWallMs()),
      retire: dependencies.retire,
    })
    this.#services = [
      this.#writes,
      this.#fetches,
      this.#positions,
      this.#floor,
      this.delivery,
      this.held,
      checks,
      this.#coordinator,
      this.compaction,
      cut,
    ]
  }

  get admission(): BatchAdmission | undefined {
    return this.#admission
  }

  get diskCaps(): LeaderContext['diskCaps'] {
    return this.#dependencies.shared.diskCaps
  }

  /** True once an entry of this leader's own term has been applied. */
  get ready(): boolean {
    return this.#admission !== undefined
  }

  #writable(): ReturnType<Storage['writable']> {
    const { storage, shared } = this.#dependencies
    const { fullDisks } = shared
    if (fullDisks.isEmpty) return storage.writable()
    const isBlocked = fullDisks.blocks(shared.metadata().membersOf(this.host.shard) ?? [])
    return isBlocked ? 'QUORATE_DISK_FULL' : storage.writable()
  }

  intakeRefusal(others: readonly number[] = []): string | undefined {
    const { shared } = this.#dependencies
    const refusal = intakeRefusal(this, shared, others)
    if (refusal !== undefined) shared.degrading.refusals += 1
    return refusal
  }

  wouldRefuse(): string | undefined {
    return intakeRefusal(this, this.#dependencies.shared, [])
  }

  hasRoomForKey(): boolean {
    const { shared, level } = this.#dependencies
    const replicas = () => shared.metadata().membersOf(this.host.shard) ?? []
    const { size } = (this.#admission ?? this.machine).part(idempotencyKeys)
    return size < partitionKeysMax(level) && !shared.keyCapacity.blocks(replicas)
  }

  compactionObstacle(): Obstacle | undefined {
    return this.compaction.obstacle
  }

  serve(command: ServedCommand): void {
    if (command.type === 'write') this.#writes.write(command, this.handingOver)
    else if (command.type === 'fetch') this.#fetches.fetch(command)
    else if (command.type === 'offsets') this.#positions.offsets(command)
    else if (command.type === 'delete-records') this.#floor.raise(command)
    else command.respond(this.ready ? new LogBrowser(this, this.#fetches.watchers) : undefined)
  }

  readReady(readId: number, index: number): void {
    this.#positions.readReady(readId, index)
  }

  readRefused(readId: number): void {
    this.#positions.readRefused(readId)
  }

  proposeSoon(): void {
    if (this.#proposeAsked || !this.ready) return
    this.#proposeAsked = true
    this.#dependencies.proposeSoon()
  }

  runPaced(step: () => void): void {
    if (this.probe.provoke('delivery.step-later')) this.runLater(() => this.runPaced(step))
    else this.#dependencies.shared.pacer.run(step, this.runLater)
  }

  /** Collects the pending log entries of all services, and proposes them together. */
  propose(): void {
    this.#proposeAsked = false
    const admission = this.#admission
    if (admission === undefined) return
    admission.isMemoryShort =
      memoryShortageOf(this.host.shard, this.#dependencies.shared) !== undefined
    // Log time would not do, because it never goes back, and so stays wrong after a clock has run ahead.
    admission.appendTimestampMs = this.#dependencies.setsTimestamps()
      ? this.clusterTimeMs()
      : undefined
    const run = this.#draft(admission)
    this.#thinRolls(run, admission)
    for (const service of this.#services) service.propose?.(run, admission)
    if (run.entries.length > 0) this.#startTiming(run.nextIndex - 1)
    this.host.propose(run)
  }

  /** Adds an entry that makes the replicas forget some segment ends, if they remember too many. */
  #thinRolls(run: EntryRun, admission: BatchAdmission): void {
    const thinTo = dueThinning(admission.rollCount)
    if (thinTo === undefined || this.handingOver || !admission.hasLevel(sizeLevel)) return
    const { index, offset, chain } = this.machine.logStart
    admission.appended(
      run.add(EntryType.logStart, encodeLogStart({ index, offset, chain, thinTo })),
    )
    this.probe.reached('limit.roll-points')
  }

  /** Starts to measure the commit latency of a proposal that ends at `index`. */
  #startTiming(index: number): void {
    const sinceMs = this.clock.monotonicMs()
    this.#proposals.push({ index, sinceMs })
    if (this.commitTimes.sinceMs !== undefined) return
    this.commitTimes.sinceMs = sinceMs
    this.#timedIndex = index
  }

  /** Records the commit latency of each proposal that ends at or before `index`. */
  #endTiming(index: number): void {
    const { commitSeconds } = this.#dependencies.shared.traffic
    const nowMs = this.clock.monotonicMs()
    if (index >= this.#timedIndex) this.commitTimes.end(nowMs)
    while ((this.#proposals[0]?.index ?? Infinity) <= index)
      commitSeconds.observe((nowMs - (takeFirst(this.#proposals) ?? outOfBounds()).sinceMs) / 1000)
  }

  /**
   * Starts a list of log entries to propose together. If the wall clock has jumped ahead, the list begins
   * with an entry that moves the state machine's timestamps forward by the same amount, so that nothing
   * expires early.
   */
  #draft(admission: BatchAdmission): EntryRun {
    const calendarJumpMs = this.host.calendarJumpMs()
    const run = this.host.draft()
    if (calendarJumpMs === 0 || !this.#dependencies.level.has(tellsOfJumps)) return run
    const { index, offset, chain } = this.machine.logStart
    const logStart = { index, offset, chain, calendarJumpMs }
    const entry = run.add(EntryType.logStart, encodeLogStart(logStart))
    admission.appended(entry)
    this.#jumpIndex = entry.index
    this.compaction.abandon()
    return run
  }

  /**
   * Returns whether retention can trust the ages of records. After a wall-clock jump it cannot, until the
   * entry that records the jump is applied. This call proposes that entry if needed.
   */
  knowsAges(): boolean {
    if (this.host.calendarJumpMs() > 0) this.propose()
    return this.machine.applied.index >= this.#jumpIndex
  }

  /** True from a jump of the wall clock until the entry that records it is applied. */
  get #hasJumped(): boolean {
    return this.host.calendarJumpMs() > 0 || this.machine.applied.index < this.#jumpIndex
  }

  /** Proposes a later log start for retention, as far as held batches and groups allow. */
  proposeLogStart(wanted: LogStart): void {
    const admission = this.#admission
    const allowed = admission && this.held.carrier.allowed(wanted, admission)
    if (admission === undefined || allowed === undefined || !admission.mayStartAt(allowed.index))
      return
    const part = admission.part(kept)
    const logStart = withFloor(allowed, this.machine, part)
    const isCompacted = part.end > 0 && logStart.floor === undefined
    const run = this.#draft(admission)
    if (this.delivery.releaseBelow(logStart.offset, isCompacted, run, admission)) {
      admission.appended(run.add(EntryType.logStart, encodeLogStart(logStart)))
    }
    this.host.propose(run)
  }

  /** Writes the latest change of the topic's settings to the partition's log, unless the log already has it. */
  follow(topic: KnownTopic | undefined): void {
    const admission = this.#admission
    if (topic?.altered === undefined || admission === undefined || this.handingOver) return
    const { index } = topic.altered
    const toldIndex = this.#alteredIndex ?? this.machine.altered?.index ?? 0
    if (index <= toldIndex || !this.#dependencies.level.has(groupsLevel)) return
    this.#alteredIndex = index
    const run = this.#draft(admission)
    admission.appended(run.add(EntryType.alteration, encodeAlteration({ ...topic.config, index })))
    this.host.propose(run)
  }

  /** Called when the Raft host appends an entry of its own. */
  proposed(entry: LogEntry): void {
    this.#admission?.appended(entry)
  }

  wakeAt(monotonicMs: number): void {
    if (monotonicMs >= this.#wakeMs) return
    this.#wakeMs = monotonicMs
    this.#dependencies.wakeAt(monotonicMs)
  }

  wake(): void {
    this.#wakeMs = Number.POSITIVE_INFINITY
    for (const service of this.#services) service.woken?.()
  }

  /** Called after entries were applied to the machine. */
  applied(entries: readonly LogEntry[], results: readonly ApplyResult[]): void {
    const last = required(entries.at(-1), 'at least one entry was applied')
    if (this.#admission === undefined && last.term === this.host.term) {
      const suffix = this.host.log.entriesFrom(this.host.applied + 1)
      this.#admission = new BatchAdmission(
        this.machine,
        suffix,
        this.#dependencies.level,
        this.probe,
      )
      for (const service of this.#services) service.begun?.()
    }
    this.#admission?.committed(last.index)
    this.#endTiming(last.index)
    this.#dependencies.shared.traffic.applied(this.host.shard.topicId, this.host.term, entries)
    for (const service of this.#services) service.applied(entries, results)
  }

  /** Resumes serving after a handover has failed. */
  stay(): void {
    this.handingOver = false
    this.delivery.goOn()
    this.held.woken()
    this.#coordinator.woken()
    this.compaction.woken()
  }

  /** Called periodically once the leader is ready. */
  tick(): void {
    this.#writes.tick()
    this.delivery.tick()
    this.held.tick()
    this.#coordinator.tick()
    this.compaction.tick()
  }

  /**
   * Returns true if `tick` may find work within `aheadMs` of cluster time. An idle leader gets no ticks otherwise, so
   * every service that has a `tick` must be asked here.
   */
  hasWorkWithin(aheadMs: number): boolean {
    const topic = this.#dependencies.shared.metadata().topicById(this.host.shard.topicId)
    if (this.handingOver || this.#hasJumped || topic?.name === kafkaTopicName) return true
    return (
      this.#writes.hasWork ||
      this.delivery.hasWorkWithin(aheadMs) ||
      this.held.hasWorkWithin(aheadMs) ||
      this.compaction.hasWorkWithin(aheadMs)
    )
  }

  /** Called when leadership has ended. */
  close(leader: LeaderAddress | undefined): void {
    this.scope.cancel()
    for (const service of this.#services) service.close(leader)
  }
}
