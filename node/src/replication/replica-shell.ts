// The part of a replica's actor that partitions and the metadata shard have in common. It recovers the
// replica from storage, passes messages and timers to the Raft host, applies committed entries to the
// machine, and drives maintenance, repair and membership changes. Its owner, partition-actor.ts or
// metadata-actor.ts, interprets the entries, serves requests and does the leader's work.
import { QuorateError } from '@quorate/protocol'
import type { Configuration, ReplicaId, Role } from '@quorate/raft'
import { limits } from '../limits/limits.ts'
import type { WorkName } from '../observe/background-work.ts'
import { required } from '../observe/invariants.ts'
import { EntryType, type LogEntry, type ShardKey } from '../storage/log/log-entry.ts'
import type { ShardLog } from '../storage/log/log-view.ts'
import type { RecoveredShard } from '../storage/storage.ts'
import { AwaitedReplicas } from './awaited-replicas.ts'
import { MachineDisagreement } from './disagreement.ts'
import { LostParts } from './lost-parts.ts'
import { MaintenanceTimer } from './maintenance-timer.ts'
import { MembershipDriver } from './membership-driver.ts'
import { RaftHost } from './raft-host.ts'
import { type HostCompletion, type RaftHostOwner, replicaBootId } from './raft-owner.ts'
import { replicaEvents, type TellEvent } from './replica-events.ts'
import { type MaintainedMachine, ReplicaMaintenance } from './replica-maintenance.ts'
import type { RecoveredMessage, ReplicaMessage } from './replica-message.ts'
import { type ShardHealth, shardHealth, withoutStopped } from './shard-health.ts'
import type { ShellContext, ShellOptions, ShellOwner } from './shell-owner.ts'
import { MachineBuilder, type StateSink } from './state-intake.ts'

/**
 * A tick that is late by more than this means that the process was stalled. The tick is then queued again, so that
 * waiting replies from peers are handled before any timeout is checked.
 */
const lateMs = 5

/**
 * A step of applying ends once it has done this much work, which takes up to about 20 ms. Work is counted in bytes, so
 * that it is deterministic: the payload that the machine must decode, the state that it removes, and a fixed amount for
 * each entry.
 */
const stepWorkMax = 256 * 1024
const entryWork = 64

export class ReplicaShell<Machine extends MaintainedMachine> implements RaftHostOwner {
  readonly event: TellEvent
  readonly #key: ShardKey
  readonly #options: ShellOptions
  readonly #owner: ShellOwner<Machine>
  readonly #context: ShellContext
  /** The replica's Raft host. It is set together with `#machine` and `#maintenance`, once the replica is recovered. */
  #host: RaftHost | undefined
  #machine: Machine | undefined
  #maintenance: ReplicaMaintenance | undefined
  readonly #builder: MachineBuilder<Machine>
  #lost: LostParts | undefined
  readonly #awaited: AwaitedReplicas
  readonly #stuck = new StuckHole()
  readonly #maintenanceTimer: MaintenanceTimer
  /** When the next tick is due. */
  #tickAtMs = 0
  /** The membership driver of the current leadership. */
  #members: MembershipDriver | undefined
  /** The commit index at which the machine was discarded to make room for a snapshot, until that is installed. */
  #discardedAt: number | undefined

  constructor(
    key: ShardKey,
    options: ShellOptions,
    owner: ShellOwner<Machine>,
    context: ShellContext,
  ) {
    this.event = replicaEvents(options.journal, key)
    this.#key = key
    this.#options = options
    this.#owner = owner
    this.#context = context
    this.#builder = new MachineBuilder(owner)
    this.#awaited = new AwaitedReplicas({
      nodes: options.nodes,
      isGone: options.isGone,
      event: this.event,
    })
    this.#maintenanceTimer = new MaintenanceTimer({
      clock: context.clock,
      probe: options.probe,
      idle: options.idle,
      maintainAfter: (delayMs) => context.setTimer('maintain', delayMs, { type: 'maintain' }),
      hasWorkWithin: (aheadMs) => this.#hasWorkWithin(aheadMs),
    })
  }

  /** The replica's Raft host, or undefined until the replica is recovered from storage. */
  get host(): RaftHost | undefined {
    return this.#host
  }
  /** The replica's state machine, or undefined until the replica is recovered from storage. */
  get machine(): Machine | undefined {
    return this.#machine
  }
  /** Works like `host`, for code that runs only after the replica is recovered. */
  get recoveredHost(): RaftHost {
    return required(this.#host, 'the replica is recovered before its Raft host is used')
  }

  /** Works like `machine`, for code that runs only after the replica is recovered. */
  get recoveredMachine(): Machine {
    return required(this.#machine, 'the replica is recovered before its machine is used')
  }

  get #recoveredMaintenance(): ReplicaMaintenance {
    return required(this.#maintenance, 'the replica is recovered before its state changes')
  }

  /** True while the replica waits for a peer to replace its lost checkpoint, which it needs to apply its log. */
  get waitsForState(): boolean {
    return this.#host === undefined && this.#lost !== undefined
  }
  /** The reason why retention is delayed, or undefined if it is not. */
  get heldBy(): string | undefined {
    return this.#maintenance?.heldBy
  }
  get maintenance(): ReplicaMaintenance | undefined {
    return this.#maintenance
  }

  /** Returns the shard's health, or undefined unless this replica leads. */
  health(): ShardHealth | undefined {
    if (this.#host === undefined) return undefined
    const { nodes, timing, isGone } = this.#options
    const { shard } = this.#host
    const nowMs = this.#context.clock.monotonicMs()
    const nodeOf = (replica: ReplicaId) => nodes.nodeOf(replica)
    const health = shardHealth(this.#host.inspect(), nodeOf, nowMs, timing.electionTimeoutMaxMs)
    // After a replacement, a node is up again while the replica of its lost disk is still a voter.
    return health && withoutStopped(health, (replica, node) => isGone(shard, replica, node))
  }

  /** Starts recovering the replica from storage, or halts it if applying the same entry has failed too many times. */
  recover(): void {
    const { history, storage } = this.#options
    const reason = history.haltReason()
    if (reason !== undefined) {
      this.halted(reason)
      return
    }
    const { self, incarnation } = this.#context
    const read = this.#builder.read.bind(this.#builder)
    storage.recover(this.#key, read, (error, recovered) => {
      self.reply({ type: 'recovered', incarnation, error, recovered })
    })
  }

  recovered({ incarnation, error, recovered }: RecoveredMessage): void {
    if (incarnation !== this.#context.incarnation) return
    if (recovered !== undefined) this.#begin(recovered)
    else this.halted(error?.message ?? 'the replica has no files')
  }

  #begin(recovered: RecoveredShard): void {
    const { clock, random, incarnation } = this.#context
    const { checkpoint, log } = recovered
    const lost = this.#lostParts(recovered)
    if (checkpoint === undefined && log.start.index > 0) {
      this.#lost = lost
      lost.awaitState(() => this.recover())
      return
    }
    try {
      this.#machine = this.#builder.recovered(checkpoint)
      this.#host = new RaftHost(
        {
          ...this.#options,
          recovered,
          bootId: replicaBootId(this.#options.bootId, incarnation),
          clock,
          patienceMs: this.#patienceMs(recovered.replicaId),
          draw: (purpose, bound) => random.integer(`${this.#key}/${purpose}`, bound),
        },
        this,
      )
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error
      this.halted(error.message)
      return
    }
    this.#maintenance = this.#maintenanceOf(this.#host, this.#machine, recovered)
    this.#owner.restored?.(this.#machine)
    this.#maintenance.dropRetired()
    const host = this.#host
    this.#stuck.damaged(host.log)
    host.start()
    this.#lost = lost
    lost.begin(host)
    this.#context.setTimer('maintain', limits.maintainIntervalMs, { type: 'maintain' })
    this.#owner.begun(host)
  }

  /**
   * Returns the time to add to this replica's first election timeout. The preferred leader campaigns immediately, so
   * the other replicas wait longer to avoid a needless election.
   */
  #patienceMs(own: ReplicaId): number {
    const preferred = this.#owner.preferred()
    if (preferred === undefined || preferred === own) return 0
    return this.#options.timing.electionTimeoutMaxMs
  }

  #lostParts(recovered: RecoveredShard): LostParts {
    const { self, incarnation } = this.#context
    const { nodes, storage, rpc } = this.#options
    return new LostParts({
      nodes,
      storage,
      rpc,
      key: this.#key,
      recovered,
      stateSink: () => this.#builder.sink('checkpoint'),
      retired: (index) => this.#retiredElsewhere(index),
      inTurn: (run) => self.reply({ type: 'repair', incarnation, run }),
      runAfter: (name, delayMs, run) =>
        this.#context.setTimer(name, delayMs, { type: 'repair', incarnation, run }),
      event: this.event,
    })
  }

  /**
   * Called when a peer has deleted its log up to `index`. This replica deletes the part of that range that it has
   * applied, which may remove its unreadable entries. If they remain and can never be repaired, the replica asks to be
   * replaced.
   */
  #retiredElsewhere(index: number): void {
    if (this.#host === undefined) return
    this.#maintenance?.retiredElsewhere(index)
    if (this.#stuck.isFoundAgain(this.#host.log, index)) this.#options.giveUp?.()
  }

  #maintenanceOf(
    host: RaftHost,
    machine: Machine,
    { checkpoint }: RecoveredShard,
  ): ReplicaMaintenance {
    const { self, incarnation } = this.#context
    const { storage, nodes, timing, probe } = this.#options
    const owner = this.#owner
    return new ReplicaMaintenance(machine, {
      key: this.#key,
      storage,
      probe,
      rule: () => owner.rule,
      nodes,
      // Moving leaders to their preferred nodes can wait until no node is overloaded.
      preferred: () => (this.#options.liveness?.graceMs() ? undefined : owner.preferred()),
      silenceMs: timing.electionTimeoutMinMs,
      checkpointEntries: owner.checkpointEntries,
      host,
      checkpoint,
      freeze: () => owner.freeze(this.recoveredMachine),
      work: (name, run) => this.#work(name, run),
      saved: (index, error) => self.reply({ type: 'checkpoint-saved', incarnation, index, error }),
      inTurn: (run) => self.reply({ type: 'repair', incarnation, run }),
      event: this.event,
      retentionHeld: (reason) => owner.retentionHeld(reason),
    })
  }

  /**
   * Handles a message. Until the replica is recovered from storage, most messages are dropped, which is safe because
   * peers and timers send them again.
   */
  receive(message: ReplicaMessage): void {
    if (message.type === 'repair') {
      if (message.incarnation === this.#context.incarnation) message.run()
      return
    }
    const host = this.#host
    const maintenance = this.#maintenance
    if (host === undefined || maintenance === undefined) {
      if (message.type === 'checkpoint') message.respond()
      return
    }
    switch (message.type) {
      case 'raft':
        host.receive(message.from, message.node, message.message)
        // A new leader may still have the entries that the snapshot was to replace.
        if (host.commit > (this.#discardedAt ?? host.commit)) this.#reload()
        return
      case 'completion':
        if (message.incarnation !== this.#context.incarnation) return
        if (message.completion.kind === 'apply-more') this.#applyMore(host, message.completion)
        else host.complete(message.completion)
        maintenance.stored()
        return
      case 'checkpoint-saved':
        if (message.incarnation !== this.#context.incarnation) return
        maintenance.checkpointSaved(message.index, message.error)
        return
      case 'checkpoint':
        if (this.#discardedAt === undefined) maintenance.checkpointNow(message.respond)
        else message.respond()
        return
      case 'tick':
        // After a stall, handle the replies that are waiting first, so that the tick sees no false timeout.
        if (this.#isLate()) this.#context.self.reply({ type: 'tick-due' })
        else host.tick()
        return
      case 'tick-due':
        host.tick()
        return
      case 'maintain':
        this.#work('checkpoint', () => maintenance.tick())
        this.#work('repair', () => this.#awaited.tick(host))
        this.#owner.maintained(maintenance)
        if (this.#owner.leading && this.#options.probe.provoke('replica.transfer-unasked')) {
          this.#owner.transfer(0)
        }
        this.#work('placement', () => this.#tickMembers())
        if (this.#maintenanceTimer.maintained()) this.#becameIdle(host)
        return
      case 'members':
        this.#work('repair', () => this.#awaited.tick(host))
        this.#work('placement', () => this.#tickMembers())
        return
      case 'holes':
        this.#stuck.damaged(host.log)
        host.holesChanged()
        this.#lost?.tick()
        return
      case 'connection-lost':
        host.connectionLost(message.node, message.isSilent)
        return
    }
  }

  #applyMore(host: RaftHost, completion: HostCompletion): void {
    const { self, incarnation } = this.#context
    const { pacer } = this.#owner
    const step = (): void => host.complete(completion)
    if (pacer === undefined) step()
    else pacer.run(step, (run) => self.reply({ type: 'repair', incarnation, run }))
  }

  /** Restarts the periodic maintenance, because the replica has got a message. */
  used(): void {
    this.#maintenanceTimer.used()
  }

  /** Stops the replica's heartbeats and timers. Call it when the actor stops or restarts. */
  end(): void {
    this.#host?.end()
    this.#maintenanceTimer.end()
  }

  #hasWorkWithin(aheadMs: number): boolean {
    if (this.#host?.isResting !== true || this.#maintenance?.isIdle !== true) return true
    try {
      return this.#owner.hasWorkWithin?.(aheadMs) ?? true
    } catch (error) {
      // Like the maintenance itself, this question must not fail the replica.
      this.#options.background.failed({ work: 'retention', error, group: this.#key })
      return true
    }
  }

  #becameIdle(host: RaftHost): void {
    this.#options.probe.reached('replica.idle')
    host.releaseApplied()
  }

  /** Restarts the actor, which then loads the discarded machine from disk again. */
  #reload(): never {
    throw new Error(`${this.#key}: a snapshot was abandoned, so the replica reloads its state`)
  }

  #isLate(): boolean {
    return this.#context.clock.monotonicMs() - this.#tickAtMs > lateMs
  }

  /** Runs background work. An exception fails the replica only if it interrupted a step of the Raft core. */
  #work(name: WorkName, run: () => void): void {
    this.#options.background.attempt(name, run, this.#key)
    const defect = this.#host?.defect
    if (defect !== undefined) throw defect
  }

  #tickMembers(): void {
    if (!this.#owner.leading) return
    this.#members ??= this.#driver(this.recoveredHost)
    const pauseMs = this.#members.tick()
    if (pauseMs !== undefined) this.#context.setTimer('members', pauseMs, { type: 'members' })
  }

  #driver(host: RaftHost): MembershipDriver {
    const owner = this.#owner
    return new MembershipDriver({
      host,
      nodes: this.#options.nodes,
      clock: this.#context.clock,
      probe: this.#options.probe,
      silenceMs: this.#options.timing.electionTimeoutMinMs,
      desired: () => owner.desired(),
      transfer: (to) => owner.transfer(to),
      draining: () => owner.draining === true,
      changed: (now, done) => owner.changed(now, done),
      event: this.event,
    })
  }

  // ── RaftHostOwner ──────────────────────────────────────────────────────────────────────────

  prepare(): StateSink {
    const host = this.recoveredHost
    if (this.#discardedAt === undefined && this.#owner.discard?.(this.recoveredMachine) === true) {
      this.#discardedAt = host.commit
      host.pauseApplying(true)
    }
    return this.#builder.sink('snapshot')
  }

  installed(index: number): void {
    const machine = this.#builder.installed()
    this.#machine = machine
    if (this.#discardedAt !== undefined) this.recoveredHost.pauseApplying(false)
    this.#discardedAt = undefined
    this.#recoveredMaintenance.restored(machine, index)
    this.event('snapshot.installed', { index })
    this.#owner.restored?.(machine)
  }

  configurationChanged(configuration: Configuration, committed: boolean): void {
    const { voters, outgoing, learners } = configuration
    this.event('raft.configuration', { voters, outgoing, learners, committed })
    // The next step of a membership change can start now, but it must run in a separate actor message.
    if (committed) this.#context.self.reply({ type: 'members' })
  }

  proposed(entry: LogEntry): void {
    this.#owner.proposed(entry)
  }

  apply(entries: readonly LogEntry[]): number {
    const { history, probe } = this.#options
    if (this.#discardedAt !== undefined) this.#reload()
    const machine = this.recoveredMachine
    const isShort = entries.length > 1 && probe.provoke('replica.apply-step-short')
    let workLeft = isShort ? 1 : stepWorkMax
    let count = 0
    for (const entry of entries) {
      if (workLeft <= 0) break
      count += 1
      const stateBytes = machine.stateBytes ?? 0
      history.applying(entry.index)
      if (!this.#applyOne(entry)) return 0
      // A machine reads only the header of a plain batch.
      const decodedBytes = entry.type === EntryType.records ? 0 : entry.payload.byteLength
      workLeft -= entryWork + decodedBytes + Math.max(0, stateBytes - (machine.stateBytes ?? 0))
    }
    history.applied()
    return count
  }

  applied(entries: readonly LogEntry[]): void {
    this.#recoveredMaintenance.runApplied()
    this.#owner.applied(entries)
    // A new leader continues any membership change that its predecessor left unfinished.
    const isNew = this.#members === undefined && this.#owner.leading
    if (isNew) this.#context.self.reply({ type: 'members' })
  }

  /** Applies one entry. Returns false if it contradicts the machine's state, in which case the replica has halted. */
  #applyOne(entry: LogEntry): boolean {
    try {
      this.#recoveredMaintenance.applied(this.#owner.applyEntry(this.recoveredMachine, entry))
      return true
    } catch (error) {
      if (!(error instanceof MachineDisagreement)) throw error
      this.recoveredHost.halt(error.message)
      return false
    }
  }

  roleChanged(role: Role, term: number, leader: ReplicaId): void {
    if (role !== 'leader') {
      this.#members = undefined
      this.#maintenance?.release()
    }
    this.#owner.roleChanged(role, term, leader)
  }

  readReady(readId: number, index: number): void {
    this.#owner.readReady(readId, index)
  }

  readRefused(readId: number): void {
    this.#owner.readRefused(readId)
  }

  halted(reason: string): void {
    this.#maintenance?.release()
    this.#owner.halted(reason)
  }

  completeLater(completion: HostCompletion): void {
    const { self, incarnation } = this.#context
    self.reply({ type: 'completion', incarnation, completion })
  }

  wakeAt(monotonicMs: number): void {
    this.#tickAtMs = monotonicMs
    const delayMs = Math.max(0, monotonicMs - this.#context.clock.monotonicMs())
    this.#context.setTimer('tick', delayMs, { type: 'tick' })
  }

  livenessChanged(): void {
    this.#maintenanceTimer.resume()
  }

  damagedMessage(from: ReplicaId, reason: string): void {
    this.event('replication.damaged-message', { from, reason })
  }

  /** Clears any "retention is delayed" status that this replica has reported. Call it when the leadership ends. */
  close(): void {
    this.#maintenance?.release()
  }
}

type Log = Pick<ShardLog, 'holes' | 'lastIndex'>

/**
 * Detects a hole (a range of unreadable entries) that can never be repaired: the other replicas have deleted its
 * entries, and retention cannot remove it here. Retention deletes only whole segments up to a local checkpoint, so
 * this happens when no checkpoint follows the hole. The replica may be replaced once its peers have also deleted
 * every entry that it ever acknowledged, because nothing then depends on its data. Until then it acknowledges no
 * new entries.
 */
class StuckHole {
  /** The log's last index when damage was last found. The replica has acknowledged no entry after it. */
  #confirmed = 0
  /** The first index of the hole that the previous `isFoundAgain` call found unrepairable, or 0 if it found none. */
  #firstIndex = 0

  damaged({ lastIndex }: Log): void {
    this.#confirmed = lastIndex
  }

  /**
   * Called when a peer reports that it has deleted its log up to `index`. Returns true if this call and the previous
   * one both found that the same hole can never be repaired.
   */
  isFoundAgain(log: Log, index: number): boolean {
    const hole = log.holes().find(({ where }) => where !== 'checkpoint')
    const isStuck = hole !== undefined && Math.max(hole.lastIndex, this.#confirmed) <= index
    const before = this.#firstIndex
    this.#firstIndex = isStuck ? hole.firstIndex : 0
    return isStuck && before === this.#firstIndex
  }
}
