// The actor of one partition replica. All requests and events from handlers, peers, the disk and timers arrive
// through its mailbox. It only connects the pieces: the Raft core decides who leads, admission.ts what may
// enter the log, and machine.ts what an entry means. A write comes here from handlers/records/write.ts, and
// goes on to partition-leader.ts.

import type { Actor, ActorContext } from '@quorate/actors'
import { shortList } from '@quorate/protocol/private'
import type { ReplicaId, Role } from '@quorate/raft'
import { latestLevel } from '../limits/level.ts'
import { limits } from '../limits/limits.ts'
import { retentionOf } from '../metadata/topic-config.ts'
import { type InvariantChecker, required } from '../observe/invariants.ts'
import type { DesiredConfiguration, ReplicasNow } from '../replication/places.ts'
import type { RaftHost } from '../replication/raft-host.ts'
import type { MaintenanceOptions, ReplicaMaintenance } from '../replication/replica-maintenance.ts'
import { ReplicaShell } from '../replication/replica-shell.ts'
import { dueRolls, isRetentionDue, type KeptRecords } from '../replication/retention.ts'
import type { ShellOwner } from '../replication/shell-owner.ts'
import type { StateReader } from '../replication/state-intake.ts'
import type { Pacer } from '../scheduling/pacer.ts'
import { EntryType, type LogEntry, type ShardKey, shardKey } from '../storage/log/log-entry.ts'
import type { FrozenState } from '../storage/storage.ts'
import type { ReplicaMeter } from './activity/replica-meter.ts'
import { retirableRoll } from './compaction/pass-plan.ts'
import { heldBytesOf } from './held/held-bytes.ts'
import { type PartitionMessage, refuse, type ServedCommand } from './interface/partition-message.ts'
import {
  awaitsResize,
  type PartitionActorOptions,
  unlessOutdated,
} from './interface/partition-options.ts'
import { describeReplica, type ShardReplicaState } from './interface/replica-description.ts'
import { producersIn } from './kafka/transaction-reports.ts'
import { ActorTasks } from './leader/actor-tasks.ts'
import { PartitionLeader } from './leader/partition-leader.ts'
import { type ApplyResult, PartitionMachine } from './machine/machine.ts'
import { idempotencyKeys } from './parts/idempotency-keys.ts'
import { kept } from './parts/kept.ts'
import { producers } from './parts/producers.ts'
import { addFirstGap } from './restore/restore-entries.ts'
import type { LeaderAddress } from './service/leader-service.ts'

type Running = Exclude<
  PartitionMessage,
  { type: 'recovered' | 'describe' | 'producers' | 'retire' }
>

const drainPollMs = 10
/** An open segment without records is left alone if it is smaller than this. */
const wastedBytesMin = 4096

export class PartitionActor implements Actor<PartitionMessage>, ShellOwner<PartitionMachine> {
  readonly #options: PartitionActorOptions
  readonly #key: ShardKey
  #context!: ActorContext<PartitionMessage>
  #shell!: ReplicaShell<PartitionMachine>
  #meter!: ReplicaMeter
  #tasks!: ActorTasks
  #leader: PartitionLeader | undefined
  #halted: string | undefined
  /** When this replica became leader, or last tried to hand over to the preferred leader. */
  #leaderSinceMs = 0
  /** The applied index at which the invariants of the machine were last checked. */
  #checkedIndex = 0
  /** The numbers of idempotency keys and of producers that this replica has added to the node's counts. */
  #countedKeys = 0
  #countedProducers = 0
  /** The number of keys that were freed for a snapshot. They still count until its own keys do, to keep their room. */
  #discardedKeys = 0
  /** Messages that arrived before the log was recovered. */
  #early: Running[] = []
  /** The results of the entries that were applied since the last call of `applied`. */
  #results: ApplyResult[] = []

  readonly checkpointEntries = limits.checkpointEntries

  constructor(options: PartitionActorOptions) {
    this.#options = options
    this.#key = shardKey(options.shard)
  }

  get rule(): ReturnType<MaintenanceOptions['rule']> {
    const { shared, shard } = this.#options
    const machine = this.#shell.recoveredMachine
    const topic = unlessOutdated(this.#options.topic(), machine)
    const { retentionMs, retentionBytes } = retentionOf(topic?.config)
    // Held batches and survivors do not count towards the size limit here. Held batches are never deleted, and
    // compaction applies the limit to survivors itself.
    const copiedBytes = heldBytesOf(machine) + machine.part(kept).keptBytes
    // Cancelled timers and aborted transactions fill a segment without adding a record. If that exhausts a disk quota, no
    // further entry ends the segment. Deleting it copies the held batches again, so it must mostly consist of others.
    const openBytes = machine.logBytes - machine.lastRoll.logBytes
    const isWasted = !shared.diskCaps.isEmpty && openBytes > 2 * copiedBytes + wastedBytesMin
    return {
      idleMsMax: isWasted ? topic?.config.segmentMs : undefined,
      retentionMs,
      retentionBytes: retentionBytes < 0 ? retentionBytes : retentionBytes + copiedBytes,
      compactedIndex: retirableRoll(machine).index,
      deletedBelow: shared.pins.deletedBelow(shard, machine),
    }
  }

  /**
   * A leader is not paced, because writes wait for it, and admission limits its backlog. The exception is one that has
   * been elected with a long replay still to do.
   */
  get pacer(): Pacer | undefined {
    const isUrgent = this.leading || (this.#leader && !this.#shell.host?.hasLongBacklog)
    return isUrgent ? undefined : this.#options.shared.pacer
  }

  started(context: ActorContext<PartitionMessage>): void {
    this.#context = context
    this.#tasks = new ActorTasks(context, (message) => this.#step(message))
    this.#shell = new ReplicaShell(this.#key, this.#options, this, context)
    this.#meter = this.#options.shared.history.open(this.#options.shard, {
      host: () => this.#shell.host,
      machine: () => this.#shell.machine,
      isHalted: () => this.#halted !== undefined,
      health: () => this.#shell.health(),
      describe: () => this.#describe(),
    })
    this.#shell.recover()
  }

  stopped(): void {
    this.#end()
  }

  #end(): void {
    this.#options.hosted(undefined)
    this.#options.shared.history.close(this.#meter)
    this.#options.shared.pins.forget(this.#options.shard)
    this.#shell.end()
    this.#close()
    this.#countRows(undefined)
  }

  #countRows(machine: PartitionMachine | undefined): void {
    const { keyCapacity, evictions } = this.#options.shared
    const keys =
      machine === undefined ? 0 : machine.part(idempotencyKeys).size + this.#discardedKeys
    const producerRows = machine?.part(producers).size ?? 0
    keyCapacity.used += keys - this.#countedKeys
    evictions.producers += producerRows - this.#countedProducers
    this.#countedKeys = keys
    this.#countedProducers = producerRows
  }

  receive(message: PartitionMessage): void {
    this.#tasks.receive(message)
    if (message.type !== 'retire') this.#countRows(this.#shell.machine)
    const { checker } = this.#options.shared
    if (checker !== undefined) this.#checkInvariants(checker)
  }

  #checkInvariants(checker: InvariantChecker): void {
    const { machine } = this.#shell
    // A halted replica may have applied half an entry.
    if (machine === undefined || this.#halted !== undefined) return
    if (machine.applied.index !== this.#checkedIndex) machine.checkInvariants(checker)
    this.#checkedIndex = machine.applied.index
    this.#leader?.delivery.checkInvariants(checker)
  }

  #step(message: PartitionMessage): void {
    switch (message.type) {
      case 'recovered':
        this.#shell.recovered(message)
        return
      case 'describe':
        message.respond(this.#describe())
        return
      case 'producers': {
        const machine = this.#halted === undefined ? this.#shell.machine : undefined
        message.respond(machine && producersIn(machine))
        return
      }
      case 'repair':
        this.#shell.used()
        this.#shell.receive(message)
        return
      case 'retire':
        this.#end()
        this.#context.stop()
        message.respond()
        return
      default:
        if (this.#shell.host !== undefined) this.#receive(message, this.#shell.host)
        else this.#receiveEarly(message)
    }
  }

  #receive(message: Running, host: RaftHost): void {
    if (message.type !== 'maintain') this.#shell.used()
    switch (message.type) {
      case 'write':
      case 'fetch':
      case 'offsets':
      case 'browse':
      case 'delete-records':
        this.#serve(message)
        return
      case 'propose':
        if (this.#options.probe.provoke('partition.propose-later'))
          this.#context.self.reply(message)
        else this.#leader?.propose()
        return
      case 'wake':
        this.#leader?.wake()
        return
      case 'continue':
        message.run()
        return
      case 'transfer':
        this.#transfer(host, message.to, message.urgent)
        return
      case 'hand-over-due':
        this.#leader?.stay()
        return
      case 'campaign':
        this.#campaign(host, message.attemptsLeft)
        return
      default:
        this.#shell.receive(message)
    }
  }

  #receiveEarly(message: Running): void {
    const isOpening = this.#halted === undefined && !this.#shell.waitsForState
    const waits = message.type !== 'raft' || message.message.type === 'vote-request'
    if (isOpening && waits && this.#early.length < limits.earlyMessagesMax)
      this.#early.push(message)
    else this.#refuseEarly(message)
  }

  #refuseEarly(message: Running): void {
    if (message.type === 'checkpoint') message.respond()
    else if (message.type === 'continue') message.run()
    else if (isServed(message)) this.#refuse(message)
  }

  // ── ShellOwner ─────────────────────────────────────────────────────────────────────────────

  emptyMachine(): PartitionMachine {
    return new PartitionMachine(this.#options.config)
  }

  stateReader(): StateReader<PartitionMachine> {
    return PartitionMachine.reader(this.#options.config)
  }

  freeze(machine: PartitionMachine): FrozenState {
    return machine.freeze(this.#options.level)
  }

  restored(): void {
    this.#discardedKeys = 0
    this.#meter.changed()
  }

  discard(machine: PartitionMachine): boolean {
    const keys = machine.part(idempotencyKeys)
    if (keys.size === 0 || this.#options.shared.keyCapacity.hasRoomForSnapshots) return false
    this.#discardedKeys = keys.size
    keys.discard()
    return true
  }

  begun(host: RaftHost): void {
    this.#options.hosted(host)
    // This actor may have been the leader before it restarted, so clear the node's leader hint.
    this.#tellLeader(host.term, undefined)
    this.#options.events.settled(this.#options.shard)
    const early = this.#early
    this.#early = []
    for (const message of early) this.#receive(message, host)
  }

  preferred(): ReplicaId | undefined {
    return this.#options.preferred()
  }

  applyEntry(machine: PartitionMachine, entry: LogEntry): ApplyResult {
    this.#meter.applying(machine, entry)
    const result = machine.apply(entry)
    this.#results.push(result)
    this.#options.entryApplied?.(this.#options.shard, entry)
    return result
  }

  get leading(): boolean {
    return this.#leader?.ready === true
  }

  get draining(): boolean {
    return this.#leader?.delivery.draining === true && !this.#leader.handingOver
  }

  desired(): DesiredConfiguration | undefined {
    const topic = unlessOutdated(this.#options.topic(), this.#shell.machine)
    const desired = this.#options.desired()
    // Log a change of the topic's settings before the membership change that it causes, so that later leaders see both.
    this.#leader?.follow(topic)
    return topic && desired && !awaitsResize(topic, desired) ? desired : undefined
  }

  transfer(to: ReplicaId): void {
    this.#transfer(this.#shell.recoveredHost, to)
  }

  changed(now: ReplicasNow, done: () => void): void {
    this.#options.replicasChanged(this.#options.shard, now, done)
  }

  proposed(entry: LogEntry): void {
    this.#leader?.proposed(entry)
  }

  applied(entries: readonly LogEntry[]): void {
    const results = this.#results
    this.#results = shortList()
    if (!this.#lacksFirstGap) this.#leader?.applied(entries, results)
    else this.#context.self.reply({ type: 'continue', run: () => this.#proposeFirstGap() })
  }

  /**
   * True if the partition was added to a restored topic, and has not yet applied the gap with which it must begin. Its
   * leader does not become ready before that.
   */
  get #lacksFirstGap(): boolean {
    return this.#options.firstGapAgeMs !== undefined && this.#shell.machine?.nextOffset === 0
  }

  /**
   * Proposes the missing first gap. It is also called periodically, because Raft refuses proposals during a transfer of
   * leadership, and this node stays the leader if that transfer fails.
   */
  #proposeFirstGap(): void {
    const { host, machine } = this.#shell
    const { firstGapAgeMs } = this.#options
    if (this.#leader === undefined || firstGapAgeMs === undefined || !this.#lacksFirstGap) return
    // Wait until the first entry of this term is applied, because an earlier leader may already have written the gap.
    if (host === undefined || machine?.applied.term !== host.term) return
    if (host.log.entriesFrom(host.applied + 1).some(({ type }) => type === EntryType.restore))
      return
    const run = host.draft()
    addFirstGap(run, firstGapAgeMs)
    host.propose(run)
  }

  roleChanged(role: Role, term: number, leader: ReplicaId): void {
    if (role === 'leader' && this.#leader === undefined) {
      this.#leaderSinceMs = this.#context.clock.monotonicMs()
      const host = this.#shell.recoveredHost
      this.#leader = this.#createLeader(host, this.#shell.recoveredMachine)
      this.#shell.event('raft.leader-elected', { term, replica: host.replicaId })
    } else if (role !== 'leader') this.#close()
    this.#context.inspect('role', { role, term, leader })
    this.#tellLeader(term, this.#options.nodes.nodeOf(leader))
  }

  #createLeader(host: RaftHost, machine: PartitionMachine): PartitionLeader {
    const { self, clock } = this.#context
    return new PartitionLeader({
      host,
      machine,
      storage: this.#options.storage,
      probe: this.#options.probe,
      clock,
      scope: this.#tasks.newScope(),
      level: this.#options.level,
      shared: this.#options.shared,
      config: () => unlessOutdated(this.#options.topic(), machine)?.config,
      setsTimestamps: () =>
        (this.#options.topic() ?? this.#options).config.timestampType === 'LogAppendTime',
      event: this.#shell.event,
      whenCaughtUp: this.#options.whenCaughtUp,
      trustedWallMs: this.#options.trustedWallMs,
      retire: () => this.#lead(required(this.#shell.maintenance, 'a leader has recovered its log')),
      proposeSoon: () => self.reply({ type: 'propose' }),
      runLater: (run) => {
        if (!self.reply({ type: 'continue', run })) run()
      },
      wakeAt: (atMs) => {
        const delayMs = Math.max(0, atMs - clock.monotonicMs())
        this.#context.setTimer('wake', delayMs, { type: 'wake' })
      },
    })
  }

  readReady(readId: number, index: number): void {
    this.#leader?.readReady(readId, index)
  }

  readRefused(readId: number): void {
    this.#leader?.readRefused(readId)
  }

  halted(reason: string): void {
    this.#halted = reason
    this.#options.events.halted(this.#key)
    this.#shell.event('partition.halted', { reason })
    this.#close()
    // The other replicas continue without this one, which no longer leads and does not know the leader.
    this.#tellLeader(this.#shell.host?.term ?? 0, undefined)
    this.#options.events.settled(this.#options.shard)
  }

  // ── serving ────────────────────────────────────────────────────────────────────────────────

  #serve(message: ServedCommand): void {
    const leader = this.#leader
    try {
      if (leader === undefined) this.#refuse(message)
      else leader.serve(message)
    } catch (error) {
      // A bug restarts this actor and loses the message, so answer the waiting caller first.
      this.#refuse(message)
      throw error
    }
  }

  #refuse(message: ServedCommand): void {
    refuse(message, this.#options.shard, this.#leaderAddress())
  }

  /** Ends the leadership, if any, and answers all waiting requests. */
  #close(): void {
    const leader = this.#leader
    this.#leader = undefined
    this.#shell.close()
    leader?.close(this.#leaderAddress())
    const early = this.#early
    this.#early = []
    for (const message of early) this.#refuseEarly(message)
  }

  #leaderAddress(): LeaderAddress | undefined {
    const node = this.#shell.host?.leaderNode
    if (node === undefined || node === this.#options.node) return undefined
    const address = this.#options.addressOf(node)
    return address === undefined
      ? undefined
      : { node, address, term: this.#shell.recoveredHost.term }
  }

  #tellLeader(term: number, node: string | undefined): void {
    this.#meter.changed()
    const { topicId, partition } = this.#options.shard
    const hint = { topicId, partition, term }
    this.#options.events.leaderChanged(node === undefined ? hint : { ...hint, node })
  }

  /** Campaigns repeatedly, because the other nodes may not have created their replicas yet. */
  #campaign(host: RaftHost, attemptsLeft: number): void {
    if (host.leader !== 0 || host.role === 'leader' || attemptsLeft === 0) return
    if (!host.isReplaying) host.step({ type: 'campaign' })
    this.#context.setTimer('campaign', limits.campaignRetryMs, {
      type: 'campaign',
      attemptsLeft: attemptsLeft - 1,
    })
  }

  /**
   * Hands leadership over. Unless `urgent` is set, it first waits up to `limits.drainMs` for leased records to
   * be settled. Once the transfer has begun, no write is admitted until it succeeds or times out.
   */
  #transfer(host: RaftHost, to: ReplicaId, urgent = false): void {
    if (this.#leader === undefined) return
    if (!this.#leader.delivery.drain() && !urgent) {
      this.#context.setTimer('hand-over', drainPollMs, { type: 'transfer', to })
      return
    }
    host.step({ type: 'transfer', to })
    if (this.#leader === undefined || host.inspect().transferring === 0) {
      this.#leader?.stay()
      return
    }
    this.#leader.handingOver = true
    const dueMs = this.#options.timing.electionTimeoutMaxMs
    this.#context.setTimer('hand-over', dueMs, { type: 'hand-over-due' })
  }

  maintained(maintenance: ReplicaMaintenance): void {
    if (this.#leader?.ready) this.#leader.tick()
    else this.#proposeFirstGap()
    this.#lead(maintenance)
  }

  hasWorkWithin(aheadMs: number): boolean {
    const { level, shared, trustedWallMs } = this.#options
    const machine = this.#shell.recoveredMachine
    const wallMs = trustedWallMs()
    // Neither a new feature level nor a disk with room again would wake the replica.
    if (wallMs === undefined || !level.has(latestLevel) || !shared.fullDisks.isEmpty) return true
    // While log time is ahead of the clock, ages are not measured in cluster time.
    if (machine.lastAppendTimeMs > wallMs) return true
    const nowMs = wallMs + aheadMs
    if (isRetentionDue({ ...this.rule, machine, nowMs, logTimeMs: nowMs })) return true
    if (this.#leader === undefined) return false
    return !this.leading || this.#awaitsHandOver() || this.#leader.hasWorkWithin(aheadMs)
  }

  /** Returns true if the preferred leader is another replica that answers. If it returns later, this replica is woken. */
  #awaitsHandOver(): boolean {
    const preferred = this.preferred()
    const { progress } = this.#shell.recoveredHost.inspect()
    const heardMs = progress.find(({ id }) => id === preferred)?.heardMs
    const sinceMs = this.#context.clock.monotonicMs() - limits.maintainIntervalMs
    return heardMs !== undefined && heardMs > sinceMs
  }

  #lead(maintenance: ReplicaMaintenance): void {
    const leader = this.leading ? this.#leader : undefined
    const wallMs = leader?.knowsAges() === false ? undefined : this.#options.trustedWallMs()
    const pinned = this.#keptByGroups(wallMs)
    if (leader === undefined) return
    leader.follow(this.#options.topic())
    const monotonicMs = this.#context.clock.monotonicMs()
    maintenance.lead({
      monotonicMs,
      wallMs,
      kept: pinned,
      compactionHeldBy: leader.compaction.heldBy(),
      rule: { confirm: this.#options.whenCaughtUp, leadAgain: () => this.#lead(maintenance) },
      sinceLeaderMs: monotonicMs - this.#leaderSinceMs,
      proposeLogStart: (logStart) => leader.proposeLogStart(logStart),
      transfer: (to) => {
        this.#leaderSinceMs = monotonicMs
        this.transfer(to)
      },
    })
  }

  #keptByGroups(nowMs: number | undefined): KeptRecords | undefined {
    const { shared, shard } = this.#options
    const machine = this.#shell.recoveredMachine
    const logTimeMs = this.leading
      ? this.#shell.recoveredHost.logTimeMs()
      : machine.lastAppendTimeMs
    const due = dueRolls({ ...this.rule, machine, nowMs, logTimeMs })
    return shared.pins.tick(shard, machine, due, nowMs)
  }

  retentionHeld(reason: string | undefined): void {
    this.#options.events.retentionHeld(this.#key, reason)
  }

  #describe(): ShardReplicaState {
    return describeReplica({
      shard: this.#options.shard,
      node: this.#options.node,
      host: this.#shell.host,
      machine: this.#shell.machine,
      halted: this.#halted,
      heldBy: this.#shell.heldBy,
      nodes: this.#options.nodes,
    })
  }
}

function isServed(message: Running): message is ServedCommand {
  return ['write', 'fetch', 'offsets', 'browse', 'delete-records'].includes(message.type)
}
