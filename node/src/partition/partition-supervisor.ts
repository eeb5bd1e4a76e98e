// Keeps this node's partition actors in line with the committed metadata. It starts the replicas whose files were found
// on disk. It creates a replica only when a committed entry assigns it to this node, and drops one when a committed
// tombstone says so or when no peer can repair it. A replica that should exist but has no files is called amnesiac. It
// is reported as lost, and the metadata log then assigns a replacement with a new replica id.

import type { Actor, ActorContext } from '@quorate/actors'
import type { MetadataMachine, NodeRecord } from '../metadata/machine.ts'
import { byName, TopicChanges } from '../metadata/topic-table.ts'
import { type Assignment, assignmentsIn, type DropOrder } from '../metadata/views.ts'
import { ApplyHistory } from '../replication/apply-history.ts'
import { ShardNodes } from '../replication/shard-nodes.ts'
import { metadataShard, type ShardId, type ShardKey, shardKey } from '../storage/log/log-entry.ts'
import type { PartitionActorOptions, PartitionDependencies } from './interface/partition-options.ts'
import { PartitionActor } from './partition-actor.ts'
import type { HostedReplica, PartitionDirectory } from './partition-directory.ts'
import { termsSkipped } from './restore/restore-entries.ts'

export type SupervisorMessage =
  /** The topics or the nodes have changed. */
  | { readonly type: 'reconcile' }
  | {
      readonly type: 'created'
      readonly assignment: Assignment
      readonly error: Error | undefined
    }
  /**
   * Replicas have been dropped. Reconcile again, because new replicas of the same shards may have been waiting for
   * that.
   */
  | { readonly type: 'look' }
  /** The metadata has caught up and still assigns the replica to this node, but the replica has no files. */
  | { readonly type: 'missed'; readonly replica: HostedReplica }
  /** A linearizable read of the metadata has finished at this index. */
  | { readonly type: 'caught-up'; readonly index: number }
  | { readonly type: 'retry' }
  | { readonly type: 'begin-more' }
  /** The replica has learned who its leader is. */
  | { readonly type: 'led'; readonly replica: HostedReplica }
  | { readonly type: 'settled'; readonly shard: ShardId }
  /** No peer can repair the replica, so it must be deleted and replaced. */
  | { readonly type: 'give-up'; readonly replica: HostedReplica }
  | { readonly type: 'continue'; readonly run: () => void }

export interface SupervisorOptions extends PartitionDependencies {
  /** This node's incarnation, as 16 hex digits. */
  readonly incarnation: string
  readonly metadata: () => MetadataMachine
  /** Returns true if `metadata` includes every change that was committed before this process started. */
  isCaughtUp(): boolean
  /** The replica id of each shard that has files on disk. The supervisor keeps the map up to date. */
  readonly files: Map<ShardKey, number>
  /**
   * Returns true if the replica's term and vote were missing when the node started. Such a replica must never run
   * again.
   */
  isLost(shard: ShardId, replicaId: number): boolean
  /**
   * The metadata index up to which this node had created its assigned replicas when this process started. If a replica
   * was assigned at or before this index and has no files, its files were lost.
   */
  readonly executedIndex: number
  /**
   * Called when the local replica of a shard stops permanently, so that the node no longer announces itself as the
   * leader.
   */
  dropping(shard: ShardId): void
  /**
   * Reports to the metadata log that a replica is gone from this node. Without `replicaId`, it means all replicas of
   * a deleted topic.
   */
  removed(topicId: number, replicaId?: number): void
  /** Asks the metadata log to replace a replica that should exist but does not. Called once per lost replica. */
  lost(shard: ShardId, replicaId: number): void
  /** Called before new replicas start. `count` is the total number of replicas on this node, including the new ones. */
  readonly tuneForReplicas?: ((count: number) => void) | undefined
}

/** A replica that is in the `PartitionDirectory`, but has not been started yet. */
type NewReplica = readonly [HostedReplica, Assignment]

/** The delay before a failed disk operation is retried. */
const retryMs = 1000
const campaignAttempts = 8

export class PartitionSupervisor implements Actor<SupervisorMessage> {
  readonly #options: SupervisorOptions
  readonly #directory: PartitionDirectory
  #context!: ActorContext<SupervisorMessage>
  /** The ids of the replicas that the last reconciled metadata assigns to this node, by topic id. */
  readonly #assigned = new Map<number, ReadonlySet<number>>()
  readonly #changes = new TopicChanges()
  /** This node's record in the last reconciled metadata. All assignments depend on it. */
  #ownRecord: NodeRecord | undefined
  /**
   * The topics that a reconciliation must look at even if they have not changed. Invariant: in every other topic, the
   * replicas in the directory are exactly the assigned ones, and each of them is running or being created.
   */
  readonly #unsettled = new Set<number>()
  /** A metadata index that covers everything committed before this process started. It is infinite until one is known. */
  #caughtUpIndex = Number.POSITIVE_INFINITY
  /** The replicas whose creation waits until the metadata has caught up. */
  #deferred: readonly NewReplica[] = []
  /** Maps a metadata index to the number of replicas that its entry assigned and that are still being created. */
  readonly #creating = new Map<number, number>()
  /** Whether some replica has files, but the stored `executedIndex` may not cover its creation yet. */
  #createdSince = false
  readonly #drops: ReplicaDrops
  #lookAsked = false
  readonly #start = new PacedStart({
    begin: (replica, assignment) => this.#begin(replica, assignment),
    waitMore: (delayMs) => this.#context.setTimer('more', delayMs, { type: 'begin-more' }),
  })
  #failed: (() => void)[] = []

  constructor(options: SupervisorOptions, directory: PartitionDirectory) {
    this.#options = options
    this.#directory = directory
    this.#drops = new ReplicaDrops(options, directory, {
      executed: () => this.#executedBut(undefined),
      inTurn: (run) => this.#context.self.reply({ type: 'continue', run }),
      retire: (replica, done) => this.#retire(replica, done),
      later: (run) => this.#later(run),
      carriedOut: () => this.#askLook(),
    })
  }

  started(context: ActorContext<SupervisorMessage>): void {
    this.#context = context
    // A restart of this actor has stopped all its partition actors, so they must be started again.
    for (const replica of this.#directory.all()) {
      if (replica.state !== 'amnesiac') this.#directory.remove(replica.shard)
    }
    this.#reconcile()
  }

  receive(message: SupervisorMessage): void {
    switch (message.type) {
      case 'reconcile':
        this.#reconcile()
        return
      case 'look':
        this.#lookAsked = false
        this.#drops.confirm()
        this.#reconcile()
        return
      case 'caught-up':
        this.#caughtUpIndex = message.index
        this.#reconcile()
        return
      case 'created':
        this.#created(message.assignment, message.error)
        return
      case 'retry': {
        const failed = this.#failed
        this.#failed = []
        for (const again of failed) again()
        return
      }
      case 'missed':
        this.#missed(message.replica)
        return
      case 'settled': {
        const replica = this.#directory.get(message.shard)
        if (replica !== undefined) replica.settled = true
        return
      }
      case 'begin-more':
        this.#start.more()
        return
      case 'led':
        this.#start.ended(message.replica)
        return
      case 'give-up':
        this.#giveUp(message.replica)
        return
      case 'continue':
        message.run()
        return
    }
  }

  /** Acts on the changes of the metadata. Its cost depends on the topics that have changed, and not on the others. */
  #reconcile(): void {
    const { metadata, node, incarnation } = this.#options
    const machine = metadata()
    // Ignore an older state. The metadata actor goes back to its last checkpoint when it restarts.
    if (machine.applied.index < this.#directory.reconciledIndex) return
    this.#directory.reconciledIndex = machine.applied.index
    // Assignments to another incarnation of this node id do not apply to this one.
    if (machine.nodeById(node)?.incarnation !== incarnation) return
    const orders = machine.dropOrdersOf(node)
    const topicIds = this.#topicsToReconcile(machine, orders)
    const assignments = this.#readAssignments(machine, topicIds)
    const ordered = assignments
      .filter((assignment) => this.#isNew(assignment))
      .map((assignment) => [this.#enter(assignment), assignment] as const)
    this.#saveExecuted()
    this.#startOrDefer(ordered)
    for (const order of orders) this.#drops.carryOut(order)
    const replicas = topicIds.flatMap((topicId) => this.#directory.ofTopic(topicId))
    this.#drops.forget(replicas, [...assignments, ...orders])
    this.#tellPlaces(machine, replicas)
    for (const topicId of topicIds) {
      if (this.#isSettled(topicId)) this.#unsettled.delete(topicId)
      else this.#unsettled.add(topicId)
    }
  }

  #topicsToReconcile(machine: MetadataMachine, orders: readonly DropOrder[]): number[] {
    const ownRecord = machine.nodeById(this.#options.node)
    if (ownRecord !== this.#ownRecord) this.#changes.reset()
    this.#ownRecord = ownRecord
    const topicIds = this.#changes.take(machine.state.topics, this.#directory.topicIds())
    for (const topicId of this.#unsettled) topicIds.add(topicId)
    for (const { shard } of orders) topicIds.add(shard.topicId)
    return [...topicIds]
  }

  /** Updates `#assigned` for these topics, and returns their assignments, sorted by topic name and partition. */
  #readAssignments(machine: MetadataMachine, topicIds: readonly number[]): Assignment[] {
    for (const topicId of topicIds) this.#assigned.delete(topicId)
    const topics = topicIds.flatMap((topicId) => machine.topicById(topicId) ?? [])
    return topics.sort(byName).flatMap((topic) => {
      const assignments = assignmentsIn(machine.state, topic, this.#options.node)
      if (assignments.length > 0)
        this.#assigned.set(topic.id, new Set(assignments.map(({ replicaId }) => replicaId)))
      return assignments
    })
  }

  #isAssigned({ shard, replicaId }: HostedReplica): boolean {
    return this.#assigned.get(shard.topicId)?.has(replicaId) === true
  }

  /** Returns true if nothing is left to do for the topic until it changes, or one of its replicas is given up. */
  #isSettled(topicId: number): boolean {
    const isLive = ({ state }: HostedReplica): boolean =>
      state === 'running' || state === 'creating'
    return this.#directory.ofTopic(topicId).every((each) => isLive(each) && this.#isAssigned(each))
  }

  /**
   * Starts replicas, but creates none until the metadata has caught up. Older metadata may list a replica that an
   * earlier process has deleted, and `executedIndex` does not always cover such a replica. It must not come back,
   * because it would have forgotten its votes and entries.
   */
  #startOrDefer(added: readonly NewReplica[]): void {
    const { isCaughtUp, whenCaughtUp, metadata } = this.#options
    const wasWaiting = this.#deferred.length > 0
    const all = [...this.#deferred, ...added]
    const mayCreate = isCaughtUp() || this.#directory.reconciledIndex >= this.#caughtUpIndex
    const mustWait = ([{ state }]: NewReplica): boolean => state === 'creating' && !mayCreate
    this.#deferred = all.filter(mustWait)
    if (added.length > 0) this.#options.tuneForReplicas?.(this.#directory.size)
    this.#start.add(all.filter((each) => !mustWait(each)))
    if (wasWaiting || this.#deferred.length === 0) return
    const { self } = this.#context
    whenCaughtUp(() => self.reply({ type: 'caught-up', index: metadata().applied.index }))
  }

  /**
   * Returns true if the assigned replica still has to be set up: this node has no replica of the shard, or only an
   * earlier one that is lost or deleted.
   */
  #isNew({ shard, replicaId }: Assignment): boolean {
    const present = this.#directory.get(shard)
    if (present === undefined) return true
    const isDead = present.state === 'amnesiac' || present.state === 'gone'
    return isDead && present.replicaId !== replicaId
  }

  /** Notifies each replica whose partition has a new placement, so that its leader can act on it. */
  #tellPlaces(machine: MetadataMachine, replicas: readonly HostedReplica[]): void {
    for (const replica of replicas) {
      const { topicId, partition } = replica.shard
      const places = machine.topicById(topicId)?.partitions[partition]
      if (places === undefined || places === replica.places) continue
      const isFirst = replica.places === undefined
      replica.places = places
      if (!isFirst) replica.ref?.reply({ type: 'members' })
    }
  }

  /**
   * Adds an assigned replica to the `PartitionDirectory`. All assignments are added before the first replica is
   * created, so that `#executedBut` does not count a replica as created before it exists.
   */
  #enter(assignment: Assignment): HostedReplica {
    const { files, executedIndex, isLost } = this.#options
    const { shard, replicaId, createdIndex } = assignment
    const hasFiles = files.get(shardKey(shard)) === replicaId
    const mustHaveFiles = createdIndex <= executedIndex || isLost(shard, replicaId)
    const state = hasFiles ? 'running' : mustHaveFiles ? 'amnesiac' : 'creating'
    const replica: HostedReplica = {
      shard,
      replicaId,
      createdIndex,
      state,
      ref: undefined,
      host: undefined,
      settled: false,
      places: undefined,
    }
    this.#directory.put(replica)
    // The previous process crashed after it had created this replica, but before it saved `executedIndex`.
    if (hasFiles && createdIndex > executedIndex) this.#createdSince = true
    if (state === 'creating') {
      const open = this.#creating.get(createdIndex) ?? 0
      this.#creating.set(createdIndex, open + 1)
    }
    return replica
  }

  #begin(replica: HostedReplica, assignment: Assignment): void {
    const isDropped = this.#directory.get(replica.shard) !== replica
    if (isDropped || replica.state === 'amnesiac') this.#start.ended(replica)
    if (isDropped) return
    if (replica.state === 'running') this.#run(replica, assignment)
    else if (replica.state === 'creating') {
      if (this.#isAssigned(replica)) this.#create(replica, assignment)
      else this.#cancelCreation(replica)
    } else {
      const { self } = this.#context
      this.#options.whenCaughtUp(() => self.reply({ type: 'missed', replica }))
    }
  }

  /**
   * Reports a replica as lost. It is called only after the metadata has caught up, because older metadata may still
   * list a topic whose files were deliberately deleted long ago.
   */
  #missed(replica: HostedReplica): void {
    const { shard, replicaId } = replica
    if (this.#directory.get(shard) !== replica) return
    this.#options.probe.reached('replicas.amnesiac')
    this.#event('replica.amnesiac', shard, { replica: replicaId })
    this.#options.lost(shard, replicaId)
  }

  #giveUp(replica: HostedReplica): void {
    const { shard } = replica
    if (this.#directory.get(shard) !== replica || replica.state !== 'running') return
    replica.state = 'dropping'
    this.#unsettled.add(shard.topicId)
    this.#options.dropping(shard)
    this.#retire(replica, () => this.#empty(replica))
  }

  /**
   * Stops a replica's actor, and then calls `done`. An actor answers only the first request to stop, so a second call
   * before that answer replaces the first call's `done`.
   */
  #retire(replica: HostedReplica, done: () => void): void {
    const isRetiring = replica.afterRetirement !== undefined
    replica.afterRetirement = done
    if (isRetiring) return
    const run = (): void => {
      const { afterRetirement } = replica
      delete replica.afterRetirement
      afterRetirement?.()
    }
    const { ref } = replica
    const { self } = this.#context
    replica.ref = undefined
    const respond = () => self.reply({ type: 'continue', run })
    if (ref?.reply({ type: 'retire', respond }) !== true) run()
  }

  /** Deletes a replica's files. From then on it is treated as a replica whose files are lost, even after a crash. */
  #empty(replica: HostedReplica): void {
    const { storage, files } = this.#options
    const { shard, replicaId } = replica
    // If the metadata has removed the replica meanwhile, `ReplicaDrops` deletes its files.
    if (this.#directory.get(shard) !== replica) return
    if (!mayDeleteFiles(replica, this.#executedBut(undefined))) {
      this.#later(() => this.#empty(replica))
      return
    }
    const { self } = this.#context
    const emptied = (error: Error | undefined): void => {
      if (error !== undefined) {
        this.#event('replica.drop-failed', shard, { reason: error.message })
        this.#later(() => this.#empty(replica))
        return
      }
      files.delete(shardKey(shard))
      replica.state = 'amnesiac'
      this.#options.whenCaughtUp(() => self.reply({ type: 'missed', replica }))
    }
    storage.dropReplica(shard, replicaId, this.#executedBut(undefined), (error) =>
      self.reply({ type: 'continue', run: () => emptied(error) }),
    )
  }

  #cancelCreation(replica: HostedReplica): void {
    replica.state = 'gone'
    this.#carriedOut(replica)
    this.#start.ended(replica)
    this.#askLook()
  }

  #create(replica: HostedReplica, assignment: Assignment): void {
    const { self } = this.#context
    const { shard, replicaId, configuration, initial, afterRestore } = assignment
    // A partition that is added to a restored topic starts at a high term. Kafka clients that kept running during the
    // restore would ignore a leader whose term is below one that they saw in the lost history.
    const term = initial ? termsSkipped * (afterRestore?.restores ?? 0) : 0
    this.#options.storage.createReplica(
      shard,
      replicaId,
      configuration,
      { term, votedFor: 0 },
      Math.min(replica.createdIndex, this.#executedBut(replica)),
      (error) => self.reply({ type: 'created', assignment, error }),
    )
  }

  /** Returns the metadata index up to which this node has created all assigned replicas, not counting `replica`. */
  #executedBut(replica: HostedReplica | undefined): number {
    let index = this.#directory.reconciledIndex
    for (const [createdIndex, count] of this.#creating) {
      const others = createdIndex === replica?.createdIndex ? count - 1 : count
      if (others > 0) index = Math.min(index, createdIndex - 1)
    }
    return index
  }

  /**
   * Saves the metadata index up to which this node has created its replicas, so that a restart does not create them
   * again. Does nothing if no replica is new since the last save, or if one is still being created.
   */
  #saveExecuted(): void {
    if (this.#creating.size > 0 || !this.#createdSince) return
    this.#createdSince = false
    this.#options.storage.setExecuted(this.#executedBut(undefined), () => {})
  }

  #carriedOut({ createdIndex }: HostedReplica): void {
    const left = (this.#creating.get(createdIndex) ?? 0) - 1
    if (left > 0) this.#creating.set(createdIndex, left)
    else this.#creating.delete(createdIndex)
  }

  #created(assignment: Assignment, error: Error | undefined): void {
    const replica = this.#directory.get(assignment.shard)
    if (replica?.state !== 'creating') return
    const isWanted = this.#isAssigned(replica)
    if (error !== undefined) {
      this.#event('replica.create-failed', replica.shard, { reason: error.message })
      if (isWanted) this.#later(() => this.#create(replica, assignment))
    } else {
      this.#options.files.set(shardKey(replica.shard), replica.replicaId)
      this.#createdSince = true
    }
    if (error !== undefined && isWanted) return
    this.#carriedOut(replica)
    this.#saveExecuted()
    if (isWanted) {
      const isAskedToVote = replica.early !== undefined
      this.#run(replica, assignment)
      // A peer has started this partition already, and may have been elected without this node. The replica would then
      // learn of its leader only at the next heartbeat, and a node that has fallen behind would wait for one in each wave.
      if (isAskedToVote && this.#start.hasWaiting) this.#start.ended(replica)
    } else {
      // The replica was deleted while its files were being created.
      this.#options.probe.reached('replicas.deleted-while-made')
      replica.state = 'running'
      this.#reconcile()
    }
  }

  #run(replica: HostedReplica, assignment: Assignment): void {
    const { shard, config, replicaId, initial } = assignment
    const { metadata, events, shared } = this.#options
    const places = () => metadata().replicasOf(shard)
    const { self } = this.#context
    const options: PartitionActorOptions = {
      ...this.#options,
      giveUp: () => self.reply({ type: 'give-up', replica }),
      shard,
      config,
      firstGapAgeMs: assignment.afterRestore?.ageMs,
      topic: () => metadata().topicById(shard.topicId),
      nodes: new ShardNodes(places),
      hosted: (host) => {
        replica.host = host
      },
      preferred: () => {
        const [first] = places()
        return first && !shared.fullDisks.isFull(first.nodeId) ? first.replicaId : undefined
      },
      desired: () => metadata().desiredOf(shard),
      history: new ApplyHistory(),
      events: {
        ...events,
        settled: (settled) => self.reply({ type: 'settled', shard: settled }),
        leaderChanged: (hint) => {
          if (hint.node !== undefined && this.#start.isOpen(replica)) {
            self.reply({ type: 'led', replica })
          }
          events.leaderChanged(hint)
        },
      },
    }
    // A replacement needs its own name, because the shard's previous actor may still be stopping.
    const name = initial
      ? `partition-${shardKey(shard)}`
      : `partition-${shardKey(shard)}.${replicaId}`
    const ref = this.#context.spawn(name, () => new PartitionActor(options))
    replica.state = 'running'
    replica.ref = ref
    for (const request of replica.early ?? []) ref.reply(request)
    delete replica.early
    // The preferred leader starts an election first, which makes split votes rare.
    if (places()[0]?.replicaId === replicaId) {
      ref.reply({ type: 'campaign', attemptsLeft: campaignAttempts })
    }
  }

  /** Schedules another reconciliation after a replica was dropped. Several drops in a row share one `look` message. */
  #askLook(): void {
    if (this.#lookAsked) return
    this.#lookAsked = true
    this.#context.self.reply({ type: 'look' })
  }

  #later(again: () => void): void {
    this.#failed.push(again)
    this.#context.setTimer('retry', retryMs, { type: 'retry' })
  }

  #event(name: string, shard: ShardId, fields: Readonly<Record<string, unknown>>): void {
    this.#options.journal.event(name, { group: shardKey(shard), ...fields })
  }
}

/** The maximum number of replicas that have started and still wait for a leader. */
const openMax = 128
/** The same limit for the replicas of new partitions. They have no data to load, and larger waves share more writes. */
const newOpenMax = 512
/** How long to wait for the started replicas to find their leaders. After that, the next ones start anyway. */
const leaderWaitMs = 500

interface PacedStartOwner {
  begin(replica: HostedReplica, assignment: Assignment): void
  /** Schedules a call to `PacedStart.more`, which starts the next wave of replicas, after `delayMs`. */
  waitMore(delayMs: number): void
}

/**
 * Starts replicas in waves. If a thousand shards started at once, their elections would time out again and again before
 * the first votes were counted. More replicas start when at most half of a wave still lack a leader, or after
 * `leaderWaitMs`, because the other nodes may be down. All nodes start their replicas in the same order.
 */
class PacedStart {
  readonly #owner: PacedStartOwner
  #waiting: NewReplica[] = []
  /** The replicas that have started and have no leader yet. */
  readonly #open = new Set<HostedReplica>()

  constructor(owner: PacedStartOwner) {
    this.#owner = owner
  }

  add(ordered: readonly NewReplica[]): void {
    if (ordered.length === 0) return
    this.#waiting = [...this.#waiting, ...ordered]
    this.#next()
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  isOpen(replica: HostedReplica): boolean {
    return this.#open.has(replica)
  }

  /** Called when a replica needs no election of its own any more, or will not run at all. */
  ended(replica: HostedReplica): void {
    if (!this.#open.delete(replica)) return
    if (this.#open.size <= waveSizeOf(this.#waiting[0]) / 2) this.#next()
  }

  more(): void {
    this.#open.clear()
    this.#next()
  }

  #next(): void {
    if (this.#waiting.length === 0) return
    const end = this.#waiting.findIndex((each, at) => this.#open.size + at >= waveSizeOf(each))
    const next = this.#waiting.splice(0, end === -1 ? this.#waiting.length : end)
    for (const [replica] of next) this.#open.add(replica)
    if (this.#waiting.length > 0) this.#owner.waitMore(leaderWaitMs)
    for (const [replica, assignment] of next) this.#owner.begin(replica, assignment)
  }
}

function waveSizeOf(next: NewReplica | undefined): number {
  return next?.[0].state === 'creating' && next[1].initial ? newOpenMax : openMax
}

interface DropsOwner {
  /** Returns the highest metadata index such that every replica assigned to this node up to it has been created. */
  executed(): number
  /** Runs a callback later, as a message of the supervisor actor. */
  inTurn(run: () => void): void
  /** Stops a replica's actor, if it has one, and then calls `done`. */
  retire(replica: HostedReplica, done: () => void): void
  /** Queues a callback to run at the next retry of failed disk operations. */
  later(run: () => void): void
  /** Called after a replica has been dropped, so that a new replica of the same shard can be created. */
  carriedOut(): void
}

/**
 * Removes replicas from this node according to the committed tombstones, including replicas that were replaced
 * while the node was down. It lets a replica answer its pending requests, deletes its files, and reports that to
 * the metadata log.
 */
class ReplicaDrops {
  readonly #dependencies: SupervisorOptions
  readonly #directory: PartitionDirectory
  readonly #owner: DropsOwner
  /** The replicas that are being removed, or whose removal is not yet confirmed, keyed by `dropKey`. */
  readonly #drops = new Map<string, 'dropping' | 'gone'>()
  /** The deleted topics that have had a replica dropped on this node since the last call to `confirm`. */
  readonly #emptied = new Set<number>()

  constructor(dependencies: SupervisorOptions, directory: PartitionDirectory, owner: DropsOwner) {
    this.#dependencies = dependencies
    this.#directory = directory
    this.#owner = owner
  }

  carryOut(order: DropOrder): void {
    const { shard, replicaId } = order
    const present = this.#directory.get(shard)
    // A metadata replica is dropped only after it has been replaced, so there is never a running actor to stop.
    const isOther = present !== undefined && present.replicaId !== replicaId
    const isPresent = !isOther && shard.topicId !== metadataShard.topicId
    if (this.#drops.has(dropKey(order)) || (isPresent && present?.state === 'creating')) return
    this.#drops.set(dropKey(order), 'dropping')
    if (!isPresent) {
      this.#removeFiles(order)
      return
    }
    const dropping = {
      shard,
      replicaId,
      createdIndex: present?.createdIndex ?? 0,
      ref: undefined,
      host: undefined,
      settled: true,
    }
    this.#directory.put({ ...dropping, places: undefined, state: 'dropping' })
    this.#dependencies.dropping(shard)
    // The actor answers its pending writes before it stops. New requests can no longer reach it.
    if (present === undefined) this.#removeFiles(order)
    else this.#owner.retire(present, () => this.#removeFiles(order))
  }

  #removeFiles(order: DropOrder): void {
    if (this.#drops.get(dropKey(order)) !== 'dropping') return
    const { shard, replicaId } = order
    const present = this.#directory.get(shard)
    if (present?.replicaId === replicaId && !mayDeleteFiles(present, this.#owner.executed())) {
      this.#owner.later(() => this.#removeFiles(order))
      return
    }
    this.#dependencies.storage.dropReplica(shard, replicaId, this.#owner.executed(), (error) =>
      this.#owner.inTurn(() => this.#dropped(order, error)),
    )
  }

  #dropped(order: DropOrder, error: Error | undefined): void {
    if (this.#drops.get(dropKey(order)) !== 'dropping') return
    const { shard, replicaId } = order
    const { files, removed, journal, probe } = this.#dependencies
    if (error !== undefined) {
      journal.event('replica.drop-failed', { group: shardKey(shard), reason: error.message })
      this.#owner.later(() => this.#removeFiles(order))
      return
    }
    this.#drops.set(dropKey(order), 'gone')
    probe.reached('replicas.tombstone-obeyed')
    if (files.get(shardKey(shard)) === replicaId) files.delete(shardKey(shard))
    const present = this.#directory.get(shard)
    if (present?.replicaId === replicaId) present.state = 'gone'
    if (order.scope === 'replica') removed(shard.topicId, replicaId)
    else this.#emptied.add(shard.topicId)
    this.#owner.carriedOut()
  }

  /** Reports to the metadata log each deleted topic whose last replica on this node is now gone. */
  confirm(): void {
    if (this.#emptied.size === 0) return
    const { metadata, node, removed } = this.#dependencies
    for (const order of metadata().dropOrdersOf(node)) {
      if (this.#drops.get(dropKey(order)) !== 'gone') this.#emptied.delete(order.shard.topicId)
    }
    for (const topicId of this.#emptied) removed(topicId)
    this.#emptied.clear()
  }

  /**
   * Forgets deleted or lost replicas unless they are in `known`, the replicas that the metadata still mentions. Either
   * the removal of such a replica has been confirmed, or it only appeared lost because the metadata was stale. `known`
   * must have all drop orders, and the assignments of the topics of `replicas`.
   */
  forget(
    replicas: readonly HostedReplica[],
    known: readonly { readonly shard: ShardId; readonly replicaId: number }[],
  ): void {
    const dead = replicas.filter(({ state }) => state === 'gone' || state === 'amnesiac')
    if (dead.length === 0 && this.#drops.size === 0) return
    const keys = new Set(known.map(dropKey))
    for (const replica of dead) {
      if (!keys.has(dropKey(replica))) this.#directory.remove(replica.shard)
    }
    for (const [key, state] of this.#drops) {
      if (state === 'gone' && !keys.has(key)) this.#drops.delete(key)
    }
  }
}

/**
 * Returns whether `executedIndex` covers the replica's creation. If its files were deleted before that and the node
 * crashed, the node would take a replica that is still assigned for a new one, and create it without its votes and
 * entries.
 */
function mayDeleteFiles({ createdIndex }: HostedReplica, executedIndex: number): boolean {
  return createdIndex <= executedIndex
}

function dropKey({ shard, replicaId }: { shard: ShardId; replicaId: number }): string {
  return `${shardKey(shard)}.${replicaId}`
}
