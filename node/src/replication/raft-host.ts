// Connects the pure Raft core of one replica to the node. The host executes the core's effects in the required
// order (persist before anything that depends on it, then send, then apply), and passes their results back as
// inputs. The core decides about elections and commits, and the owner's `apply` interprets the entries. A write
// comes here from partition-actor.ts or metadata-actor.ts, and goes on to storage/wal/wal.ts and mesh/.
import { emptyChunks, QuorateError } from '@quorate/protocol'
import {
  type Configuration,
  configurationProblem,
  createRaft,
  deadlineMs,
  defaultRaftOptions,
  hearRoutine,
  inspectRaft,
  type Raft,
  type RaftEffect,
  type RaftInput,
  type RaftMessage,
  type ReplicaId,
  type Role,
  step,
} from '@quorate/raft'
import { sizeLevel } from '../limits/level.ts'
import { watchMs } from '../mesh/silence-detector.ts'
import { invariant, required } from '../observe/invariants.ts'
import {
  EntryType,
  type LogEntry,
  metadataShard,
  type ShardId,
  type ShardKey,
  shardKey,
} from '../storage/log/log-entry.ts'
import type { RecoveredShard, ShardLog, Storage } from '../storage/storage.ts'
import { ApplyFeed, type FeedCompletion, type FeedOwner } from './apply-feed.ts'
import { EntryRun, firstDamage, heldBy } from './entry-run.ts'
import { HostTimer } from './host-timer.ts'
import { LogClock } from './log-clock.ts'
import { PeerFeed } from './peer-feed.ts'
import type { HostCompletion, RaftHostOptions, RaftHostOwner } from './raft-owner.ts'
import { ReplicaClaims } from './replica-claims.ts'
import { ShardMembers } from './shard-members.ts'
import { SnapshotIntake } from './snapshot-intake.ts'

/** The maximum number of applied entries that the Raft core keeps in memory for followers that are slightly behind. */
const retainedEntries = 512
/** The minimum number of entries to drop from memory in one go, because each removal shifts the remaining entries. */
const releasedAtLeast = 64
/**
 * A partition's follower receives up to this many bytes of entries before an append makes it apply the committed ones.
 * Until then, it applies them together at the next heartbeat. No write waits for that work, and the limit bounds what a
 * new leader has to catch up on.
 */
export const deferredBytesMax = 64 * 1024

export class RaftHost {
  readonly shard: ShardId
  readonly replicaId: ReplicaId
  readonly log: ShardLog
  readonly #key: string
  readonly #raft: Raft<LogEntry>
  readonly #options: RaftHostOptions
  readonly #owner: RaftHostOwner
  #role: Role = 'follower'
  #term: number
  #leader: ReplicaId = 0
  /** What became of the leader that this replica followed last. It is `unheard` once the replica campaigns against it. */
  #formerLeader: 'none' | 'followed' | 'gone' | 'unheard' = 'none'
  readonly #holds: (entry: LogEntry) => boolean
  readonly #feed: ApplyFeed
  readonly #peers: PeerFeed
  readonly #intake: SnapshotIntake
  readonly #members: ShardMembers
  readonly #logClock: LogClock
  #released: number
  /**
   * Follow-up work that the current step's effects have queued. It runs before `step` returns, and each item may
   * return another input for the Raft core.
   */
  #due: (() => RaftInput<LogEntry> | undefined)[] = []
  /** The size of the entries that have arrived since entries were last applied. */
  #deferredBytes = 0
  /** True if committed entries wait for the next message that is not an append. */
  #hasDeferred = false
  #halted = false
  #ended = false
  #defect: unknown
  /** True during a step or an apply. The owner must not start another step from inside one. */
  #busy = false
  readonly #timer: HostTimer
  readonly #claims: ReplicaClaims
  /** When this replica last stored an entry that was not only the start of a term. */
  #writtenMs = Number.NEGATIVE_INFINITY

  /** Throws QUORATE_STORAGE_DAMAGED if the state at the log start is lost. */
  constructor(options: RaftHostOptions, owner: RaftHostOwner) {
    const { recovered } = options
    this.#options = options
    this.#owner = owner
    this.shard = recovered.shard
    this.replicaId = recovered.replicaId
    this.log = recovered.log
    this.#key = shardKey(recovered.shard)
    const applied = appliedAtStart(recovered)
    const commit = Math.max(applied, this.log.base.index)
    this.#holds = heldBy(this.log)
    this.#feed = this.#feedFrom(applied, commit)
    this.#members = new ShardMembers(this.log, options.nodes, recovered.configuration)
    const committed = () => this.#members.committed
    this.#peers = new PeerFeed(
      this.#key,
      options,
      committed,
      (input) => owner.completeLater({ kind: 'input', input }),
      (error) => this.#failedOutside(error),
    )
    this.#intake = new SnapshotIntake(options.nodes, () => owner.prepare())
    this.#logClock = new LogClock(options.clusterClock, () => this.log.lastAppendTimeMs)
    this.#released = this.log.base.index
    this.#term = recovered.hardState.term
    this.#raft = restoreRaft(options, commit)
    this.#timer = new HostTimer({
      raft: this.#raft,
      clock: options.clock,
      heartbeatMs: options.timing.heartbeatMs,
      beats: options.beats,
      busy: () => this.#busy,
      send: (to, message) => this.#send(to, message),
      wakeAt: (monotonicMs) => owner.wakeAt(monotonicMs),
      failed: (error) => this.#failedOutside(error),
    })
    this.#claims = new ReplicaClaims({
      raft: this.#raft,
      shard: this.shard,
      nodes: options.nodes,
      liveness: options.liveness,
      isActive: () => this.isActive,
      tell: (input) => this.#tellLiveness(input),
    })
  }

  /** Keeps an exception from outside the replica's actor, so that the next tick can rethrow it inside. */
  #failedOutside(error: unknown): void {
    this.#defect = error
    this.#owner.wakeAt(this.#options.clock.monotonicMs())
  }

  /** Passes the status of a peer to the core. The input has no effects, so it bypasses the mailbox. */
  #tellLiveness(input: RaftInput<LogEntry>): void {
    if (this.#halted || this.#ended) return
    try {
      step(this.#raft, input, this.#options.clock.monotonicMs())
      this.#timer.arm()
      this.#owner.livenessChanged?.()
    } catch (error) {
      this.#failedOutside(error)
    }
  }

  #feedFrom(applied: number, commit: number): ApplyFeed {
    const owner: FeedOwner = {
      probe: this.#options.probe,
      apply: (entries) => this.#owner.apply(entries),
      applied: (entries) => this.#applied(entries),
      completeLater: (completion) => this.#owner.completeLater(completion),
      failed: (reason) => this.halt(reason),
    }
    return new ApplyFeed(this.#key, this.log, owner, applied, commit)
  }

  /** Begins to apply the entries that are already known to be committed, and starts the timer. */
  start(): void {
    this.#feedOn(undefined)
    this.#timer.arm()
  }

  get role(): Role {
    return this.#role
  }
  get term(): number {
    return this.#term
  }
  /** The replica id of the leader as far as this replica knows, or 0 if it is unknown. */
  get leader(): ReplicaId {
    return this.#leader
  }
  get leaderNode(): string | undefined {
    return this.#leader === 0 ? undefined : this.#options.nodes.nodeOf(this.#leader)
  }
  /**
   * On a leader, true if its predecessor neither handed over nor is known to have ended. The predecessor may then
   * still believe that it leads.
   */
  get mayHaveRival(): boolean {
    return this.#formerLeader === 'unheard'
  }
  /** True if the shard has had writes recently. Its failover then comes before that of idle shards. */
  get isActive(): boolean {
    if (this.shard.topicId === metadataShard.topicId) return true
    return this.#options.clock.monotonicMs() - this.#writtenMs <= watchMs
  }
  /** True if the replica knows its leader, needs no timer, and has nothing to apply, receive or repair. */
  get isResting(): boolean {
    if (this.#halted || this.#leader === 0 || deadlineMs(this.#raft) !== Infinity) return false
    const { lastIndex, cleanThrough } = this.log
    return this.applied === lastIndex && cleanThrough === Infinity && !this.#intake.isUnderWay
  }
  /** True while applying the committed entries will take many more steps. */
  get hasLongBacklog(): boolean {
    return this.#feed.isReplaying
  }
  /**
   * True while the replica has so much of its log to apply that it could not serve soon. It does not campaign meanwhile,
   * because another replica may be able to serve at once.
   */
  get isReplaying(): boolean {
    return this.hasLongBacklog && this.#raft.membership.peers.length > 0
  }
  /** True if committed entries wait to be applied, other than the few that a follower defers on purpose. */
  get isApplying(): boolean {
    return this.applied < this.commit && !this.#hasDeferred
  }
  get applied(): number {
    return this.#feed.applied
  }
  get commit(): number {
    return this.#feed.commit
  }

  /** The exception that interrupted a step, if any. The host is then inconsistent and must be replaced. */
  get defect(): unknown {
    return this.#defect
  }

  /** See `ReplicaClaims.isConfirmedAfter`. It may be called outside the replica's actor. */
  isConfirmedAfter(term: number, sequence: number): boolean {
    return this.#defect === undefined && this.#claims.isConfirmedAfter(term, sequence)
  }

  inspect(): ReturnType<typeof inspectRaft> {
    return this.#claims.withContact(inspectRaft(this.#raft))
  }

  /**
   * Starts a batch of new entries at the end of the log. Only a leader may call it. If the wall clock has jumped ahead,
   * the entries' append time jumps with it. A caller that must compensate for this checks `calendarJumpMs` first.
   */
  draft(): EntryRun {
    return this.#draftAt(this.#logClock.settle())
  }

  #draftAt(appendTimeMs: number): EntryRun {
    const last = this.log.lastIndex
    const previous = this.log.pointAt(last)
    if (previous === undefined)
      throw new Error(`${this.#key}: the log has no entry at its last index ${last}`)
    return new EntryRun(previous, this.#term, appendTimeMs)
  }

  /** On a leader, returns how far the wall clock has jumped ahead since the last call of `draft`, or 0. */
  calendarJumpMs(): number {
    return this.#logClock.jumpMs()
  }

  /** Returns the append time that an entry would get if it were proposed now. */
  logTimeMs(): number {
    return this.#logClock.nowMs()
  }

  /**
   * Replicates entries that were built with `draft` while handling the same actor message. Only a leader may call
   * it.
   */
  propose(run: EntryRun): void {
    if (run.entries.length > 0) this.step({ type: 'propose', entries: run.entries })
  }

  /** Verifies a Raft message and passes it to the core. `node` is the sender's node. */
  receive(from: ReplicaId, node: string, message: RaftMessage<LogEntry>): void {
    this.#options.nodes.learn(from, node)
    if (message.type === 'append') {
      const reason = firstDamage(message.previous, message.entries, this.#holds)
      if (reason !== undefined) {
        this.#owner.damagedMessage(from, reason)
        return
      }
      for (const entry of message.entries) this.#deferredBytes += entry.sizeBytes
    } else if (this.#hasDeferred) this.applyCommitted()
    if (message.type === 'timeout-now' && this.isReplaying) return
    this.step({ type: 'message', from, message })
  }

  /**
   * Handles a routine heartbeat or reply immediately, bypassing the mailbox. On a node with many shards
   * most messages are of this kind, and delaying one can cause an election. Returns false if the message must
   * go through the mailbox.
   */
  receiveAhead(from: ReplicaId, node: string, message: RaftMessage<LogEntry>): boolean {
    if (message.type === 'append' || this.#hasDeferred || this.#busy || this.#halted) return false
    const answer = hearRoutine(this.#raft, from, message, this.#options.clock.monotonicMs())
    if (answer === undefined) return false
    if (answer !== 'heard')
      this.#options.send(node, this.shard, this.replicaId, from, this.#marked(answer))
    return true
  }

  /** Stops the heartbeats of this host, because it is being replaced or its replica is stopping. */
  end(): void {
    this.#ended = true
    this.#timer.end()
    this.#claims.end()
    this.#peers.withdrawReads()
    this.#options.elections?.leave(this)
  }

  tick(): void {
    // Rethrow an exception from a heartbeat that the shared timer ran outside the replica's actor.
    if (this.#defect !== undefined) throw this.#defect
    this.#timer.fired()
    const graceMs = this.#options.liveness?.graceMs() ?? 0
    if (this.#halted || this.#role === 'leader' || !this.#postponesElection(graceMs))
      this.step({ type: 'tick', graceMs })
  }

  /** Returns true if the election timeout has passed, but a replay, overload or other elections make this replica wait. */
  #postponesElection(graceMs: number): boolean {
    const { clock, elections, timing } = this.#options
    const [nowMs, dueMs] = [clock.monotonicMs(), deadlineMs(this.#raft)]
    if (nowMs >= dueMs && this.isReplaying) {
      elections?.leave(this)
      this.#owner.wakeAt(nowMs + timing.heartbeatMs)
      return true
    }
    // If the leader's process is gone, none of its messages can be waiting.
    const isLeaderGone = this.#formerLeader === 'gone' && this.#leader !== 0
    const isInGrace = nowMs >= dueMs && nowMs < dueMs + graceMs && !isLeaderGone
    if (isInGrace) this.#owner.wakeAt(dueMs + graceMs)
    else if (nowMs >= dueMs) return elections?.mayCampaign(this) === false
    // The replica may have been invited, but have voted or heard its leader while it waited for its turn.
    if (this.#role === 'follower') elections?.leave(this)
    return isInGrace
  }

  /** Called by the node's election queue when this replica may campaign. */
  invite(): void {
    this.#owner.wakeAt(this.#options.clock.monotonicMs())
  }

  /**
   * Called when the control connection to a node has broken and the node has refused a new one. With `isSilent`, the
   * node only does not answer, so its process may still run.
   */
  connectionLost(node: string, isSilent = false): void {
    if (this.#leader !== 0 && this.#options.nodes.nodeOf(this.#leader) === node) {
      if (!isSilent) this.#formerLeader = 'gone'
      // The claim is made anew after the step, so that only a later node heartbeat can vouch for the leader again.
      this.#claims.withdraw()
      this.step({ type: 'leader-connection-lost', leader: this.#leader })
    }
  }

  complete(completion: HostCompletion): void {
    if (this.#halted) return
    switch (completion.kind) {
      case 'input':
        if (this.#options.probe.provoke('replica.completion-later')) {
          this.#owner.completeLater(completion)
        } else this.step(completion.input)
        return
      case 'failed':
        this.halt(completion.error.message)
        return
      case 'apply':
      case 'apply-more':
        this.#feedOn(completion)
        return
    }
  }

  /**
   * Passes one input to the Raft core and executes the resulting effects. The owner must not call this from inside one
   * of its callbacks, and should send itself a message instead. Otherwise a proposal made inside `apply` would overtake
   * appends that have not been sent yet.
   */
  step(input: RaftInput<LogEntry>): void {
    if (this.#halted) return
    this.#enter()
    try {
      this.#run(input)
      for (let due = this.#due.shift(); due !== undefined; due = this.#due.shift()) {
        const follows = this.#halted ? undefined : due()
        if (follows !== undefined) this.#run(follows)
      }
    } catch (error) {
      this.#defect = error
      throw error
    } finally {
      this.#busy = false
    }
    if (this.#halted) return
    this.#claims.update()
    this.#timer.arm()
  }

  #enter(): void {
    if (this.#busy) throw new Error(`${this.#key}: a Raft step was started inside another step`)
    this.#busy = true
  }

  /** Stops or resumes applying committed entries. After resuming, call `applyCommitted` inside the replica's actor. */
  pauseApplying(isPaused: boolean): void {
    this.#feed.isPaused = isPaused
  }

  applyCommitted(): void {
    if (!this.#halted) this.#feedOn(undefined)
  }

  /** Applies the next step of the committed entries. */
  #feedOn(completion: FeedCompletion | undefined): void {
    this.#enter()
    this.#hasDeferred = false
    try {
      if (completion === undefined) this.#feed.run()
      else this.#feed.complete(completion)
    } catch (error) {
      this.#defect = error
      throw error
    } finally {
      this.#busy = false
    }
  }

  #run(input: RaftInput<LogEntry>): void {
    const effects = step(this.#raft, input, this.#options.clock.monotonicMs())
    for (const effect of effects) {
      this.#execute(effect, input)
      if (this.#halted) return
    }
  }

  #execute(effect: RaftEffect<LogEntry>, input: RaftInput<LogEntry>): void {
    switch (effect.type) {
      case 'send':
        this.#send(effect.to, effect.message)
        return
      case 'persist':
        this.#persist(effect)
        return
      case 'commit':
        this.#feed.committed(effect.index)
        this.#hasDeferred = this.#defersApplying(input)
        if (!this.#hasDeferred) this.#feed.run()
        return
      case 'role':
        this.#becomes(effect.role, effect.term, effect.leader)
        return
      case 'read-ready':
        this.#owner.readReady(effect.readId, effect.index)
        return
      case 'read-refused':
        this.#owner.readRefused(effect.readId)
        return
      case 'read-entries':
        this.#peers.entries(effect.to, effect.fromIndex, effect.bytesMax)
        return
      case 'read-snapshot':
        this.#peers.snapshot(effect.to, effect.offset, effect.bytesMax)
        return
      case 'snapshot-received':
        this.#snapshotReceived(effect)
        return
      case 'configuration':
        this.#configurationChanged(effect)
        return
      case 'propose-configuration':
        this.#due.push(this.#configurationEntry.bind(this, effect.configuration))
        return
      case 'recovered':
      case 'tail-unknown':
      case 'dropped':
        keepCondition(effect, this.#key, this.#options.storage, this.#owner)
        return
      case 'halt':
        this.halt(`${effect.reason} at index ${effect.index}`)
        return
    }
  }

  /** A follower of the metadata log never defers, because its node serves requests from that state. */
  #defersApplying(input: RaftInput<LogEntry>): boolean {
    if (input.type !== 'message' || input.message.type !== 'append') return false
    if (this.shard.topicId === metadataShard.topicId) return false
    // A follower that is catching up receives committed entries, which come in large appends anyway.
    return this.#deferredBytes <= deferredBytesMax && this.commit < this.log.lastIndex
  }

  /** Called when storage has found damage in the log, or has repaired some. */
  holesChanged(): void {
    this.step({ type: 'holes', ...holesOf(this.log) })
    if (!this.#halted) this.#feedOn(undefined)
  }

  /** Tells the core that these entries are readable again. */
  repaired(entries: readonly LogEntry[]): void {
    this.step({ type: 'repaired', entries })
    this.holesChanged()
  }

  #send(to: ReplicaId, message: RaftMessage<LogEntry>): void {
    const node = this.#options.nodes.nodeOf(to)
    if (node !== undefined)
      this.#options.send(node, this.shard, this.replicaId, to, this.#marked(message))
  }

  /**
   * Sets `replaying` on a reply while this replica replays its log. The leader then does not try to transfer the
   * leadership here, which would block writes until the transfer timed out.
   */
  #marked(message: RaftMessage<LogEntry>): RaftMessage<LogEntry> {
    if (message.type !== 'append-reply' && message.type !== 'heartbeat-reply') return message
    const isReported = this.isReplaying && this.#options.level?.has(sizeLevel) === true
    return isReported ? { ...message, replaying: true } : message
  }

  #persist(effect: Extract<RaftEffect<LogEntry>, { type: 'persist' }>): void {
    const { id, hardState, truncateAfter, entries } = effect
    if (hardState !== undefined) this.#term = hardState.term
    if (entries.length > 0 && entries.at(-1)?.type !== EntryType.termStart)
      this.#writtenMs = this.#raft.nowMs
    const snapshot = effect.snapshot && this.#intake.install(effect.snapshot)
    this.#options.storage.persist(
      this.#key,
      { entries, snapshot, hardState, truncateAfter },
      (error) => {
        this.#owner.completeLater(
          error === undefined
            ? { kind: 'input', input: { type: 'stored', id } }
            : { kind: 'failed', error },
        )
      },
    )
    if (snapshot !== undefined) this.#installed(snapshot.mark.index)
  }

  /**
   * Resumes applying after a snapshot at `index` has replaced the log. Reads of the old log are ignored from now
   * on.
   */
  #installed(index: number): void {
    this.#feed.reset(index)
    this.#released = index
    this.#owner.installed(index)
  }

  #snapshotReceived(effect: Extract<RaftEffect<LogEntry>, { type: 'snapshot-received' }>): void {
    const { snapshot, data, chunk } = effect
    invariant(chunk !== undefined, 'the Raft core streams snapshots')
    this.#intake.take(chunk.offset, data)
    if (!chunk.isLast) return
    if (this.#intake.finish(snapshot)) {
      this.#due.push(() => ({ type: 'install', snapshot }))
      this.#due.push(() => void this.#intake.forget())
    } else this.#owner.damagedMessage(this.#leader, `snapshot at ${snapshot.index}`)
  }

  #configurationChanged(effect: Extract<RaftEffect<LogEntry>, { type: 'configuration' }>): void {
    const { configuration, index, committed } = effect
    this.#members.changed(effect)
    // Learning the members' nodes is deferred, because the configuration entry may reach the log later in this step.
    this.#due.push(() => void this.#members.learn(index))
    this.#owner.configurationChanged(configuration, committed)
  }

  #termStart(): RaftInput<LogEntry> {
    const run = this.#draftAt(this.#logClock.begin())
    return { type: 'propose', entries: [run.add(EntryType.termStart, emptyChunks)] }
  }

  /**
   * Drafts a configuration entry. Returns undefined if that is not allowed, for example on a former leader, or if a
   * member's node is not known yet. membership-driver.ts then tries again.
   */
  #configurationEntry(configuration: Configuration): RaftInput<LogEntry> | undefined {
    if (configurationProblem(this.#raft, configuration) !== undefined) return undefined
    if (this.#options.nodes.unknownIn(configuration).length > 0) return undefined
    const run = this.#draftAt(this.#logClock.nowMs())
    this.#owner.proposed(this.#members.draft(run, configuration))
    return { type: 'propose', entries: run.entries }
  }

  /** Proposes the next step of a membership change on the leader. Returns false if it is not allowed now. */
  proposeConfiguration(configuration: Configuration): boolean {
    const input = this.#configurationEntry(configuration)
    if (input !== undefined) this.step(input)
    return input !== undefined
  }

  #becomes(role: Role, term: number, leader: ReplicaId): void {
    const startsLeading = role === 'leader' && (this.#role !== 'leader' || this.#term !== term)
    if (role === 'follower' && leader !== 0) this.#formerLeader = 'followed'
    if (role === 'pre-candidate' && this.#formerLeader === 'followed')
      this.#formerLeader = 'unheard'
    this.#role = role
    this.#term = term
    this.#leader = leader
    if (leader !== 0) this.#options.elections?.leave(this)
    if (role !== 'leader') this.#peers.withdrawReads()
    this.log.servesReads = role === 'leader'
    if (startsLeading) this.#due.push(() => this.#termStart())
    this.#owner.roleChanged(role, term, leader)
  }

  #applied(entries: readonly LogEntry[]): boolean {
    this.#deferredBytes = 0
    this.#owner.applied(entries)
    if (this.#halted) return false
    const { index } = required(entries.at(-1), 'a step of applying has an entry')
    // `log.commit` must follow the owner's `apply`, because applying the entries determines where segments end.
    this.log.commit(index)
    // Evicted entries are dropped at once, because a few large ones would otherwise hold more memory than the cache.
    this.#release(this.log.base.index, 1)
    this.#release(index - retainedEntries, releasedAtLeast)
    return true
  }

  /**
   * Makes the Raft core drop the entries that storage has evicted from memory, frees any unused snapshot, and retries
   * applying entries if that has stalled. Call it periodically, because storage also evicts the entries of idle shards.
   */
  releaseEvicted(): void {
    if (!this.#halted) {
      this.#release(this.log.base.index, 1)
      this.#feedOn(undefined)
    }
    this.#peers.tick()
    if (this.#intake.isUnderWay && this.inspect().snapshot === undefined) this.#intake.forget()
  }

  /** Makes the Raft core drop all applied entries, so that `releaseEvicted` has nothing to do until the next write. */
  releaseApplied(): void {
    this.#release(Math.min(this.applied, this.#raft.log.stable), 1)
  }

  /**
   * Makes the Raft core drop the entries that storage has just evicted. It may be called from outside the replica's
   * actor. During a step it does nothing, because the next `apply` drops them.
   */
  evicted(): void {
    if (!this.#busy && !this.#halted) this.#release(this.log.base.index, 1)
  }

  #release(index: number, atLeast: number): void {
    if (index - this.#released < atLeast) return
    this.#released = index
    step(this.#raft, { type: 'release', index }, this.#options.clock.monotonicMs())
  }

  /**
   * Halts the replica at its current index instead of skipping an entry. A halted replica still appears in status
   * reports.
   */
  halt(reason: string): void {
    if (this.#halted) return
    this.#halted = true
    this.end()
    this.#owner.halted(reason)
  }
}

export type ConditionEffect = Extract<
  RaftEffect<LogEntry>,
  { type: 'recovered' | 'tail-unknown' | 'dropped' }
>

/**
 * Persists and logs what the Raft core reports about the end of the replica's log: acknowledged entries may have been
 * lost (`tail-unknown`), all of them are present again (`recovered`), or entries were removed (`dropped`).
 */
function keepCondition(
  effect: ConditionEffect,
  key: ShardKey,
  storage: Storage,
  owner: Pick<RaftHostOwner, 'completeLater' | 'event'>,
): void {
  const stored = (error: Error | undefined): void => {
    if (error !== undefined) owner.completeLater({ kind: 'failed', error })
  }
  switch (effect.type) {
    case 'recovered':
      storage.setTailKnown(key, (error) => {
        if (error === undefined) owner.event('replica.tail-known', {})
        stored(error)
      })
      return
    case 'tail-unknown':
      owner.event('replica.tail-unknown', { reason: effect.reason })
      storage.setTailUnknown(key, effect.reason, stored)
      return
    case 'dropped':
      owner.event('replica.tail-dropped', { index: effect.index })
      return
  }
}

/**
 * Returns the index of the machine's recovered state. Without a checkpoint the machine is empty, so the whole
 * committed log is applied again, including the part that is only on disk. Throws QUORATE_STORAGE_DAMAGED if
 * the state at the log start is lost.
 */
function appliedAtStart({ shard, checkpoint, log }: RecoveredShard): number {
  if (checkpoint === undefined && log.start.index > 0) {
    const detail = `${shardKey(shard)}: no readable checkpoint at or after its log start`
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', detail)
  }
  return checkpoint?.index ?? log.start.index
}

/** Describes the damage in a log for the Raft core. */
function holesOf(log: ShardLog): {
  readonly cleanThrough: number
  readonly undecided: readonly number[]
} {
  const undecided = log.holes().filter(({ evidence }) => evidence === 'begun')
  return {
    cleanThrough: log.cleanThrough,
    undecided: undecided.map(({ firstIndex }) => firstIndex),
  }
}

/**
 * The Raft core's options. Snapshots are streamed into a state machine (snapshot-intake.ts), so their size needs no
 * limit.
 */
const tuning = { ...defaultRaftOptions, streamSnapshots: true, snapshotBytesMax: Infinity }

/** Creates a Raft core from what storage recovered. `commit` is an index known to be committed. */
function restoreRaft(options: RaftHostOptions, commit: number): Raft<LogEntry> {
  const { recovered, timing, bootId, clock, draw, probe, patienceMs = 0 } = options
  const { replicaId, configuration, hardState, condition, log } = recovered
  const { base } = log
  return createRaft<LogEntry>(
    { ...tuning, ...timing, id: replicaId, configuration, session: bootId, patienceMs },
    {
      hardState,
      base,
      entries: log.entriesFrom(base.index + 1),
      commit,
      condition,
      ...holesOf(log),
    },
    clock.monotonicMs(),
    draw,
    probe,
  )
}
