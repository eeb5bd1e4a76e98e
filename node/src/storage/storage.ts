// The storage of a running node, as the replication host and the node's supervisor use it. It keeps
// each shard's log, and creates and drops replicas, but decides nothing about terms or commits. A
// request changes the state in memory immediately, and sends messages in the required order to the
// actors that own the files (storage-parts.ts). On the write path, it comes after
// replication/raft-host.ts and before hard-state.ts, wal.ts and segment-writer.ts.
//
// The files beside this one make up the running storage. A folder imports only from those after it
// in this list: offline/ (format, verify and dump a stopped node), recovery/ (start-up),
// checkpoints/, segments/, wal/ and hard-state/ (one kind of file each), shard-log/ (a replica's
// log in memory, and reading it), log-files/ (the formats of WAL files and segments), folder/ (the
// data directory), log/ (entries) and disk/.

import type { Actor, ActorRef, SpawnOptions } from '@quorate/actors'
import { QuorateError } from '@quorate/protocol'
import type { Configuration, HardState } from '@quorate/raft'
import type { WorkName } from '../observe/background-work.ts'
import type { Histogram } from '../observe/histogram.ts'
import { CheckpointStore } from './checkpoint-store.ts'
import type { Checkpoint, FrozenState, StoredCheckpoint } from './checkpoints/checkpoint.ts'
import type { CheckpointSlice } from './checkpoints/checkpoint-file.ts'
import type { Disk, DiskError } from './disk/disk.ts'
import type { FolderFault } from './file-watch.ts'
import type { Identity } from './folder/identity.ts'
import { type StorageOptions, type StorageSettings, storageSettings } from './folder/options.ts'
import type { StoredSecrets } from './folder/secret.ts'
import type { DamageReport, LogHole } from './log/damage.ts'
import {
  isLargeEntry,
  type LogEntry,
  type ShardId,
  type ShardKey,
  shardKey,
} from './log/log-entry.ts'
import type { LogMark, ShardLog } from './log/log-view.ts'
import { DamageBook, damageOf } from './recovery/damage-reports.ts'
import { type OpenedStore, openStoreSync } from './recovery/open.ts'
import { PersistOrder, PersistStep, type Replica, recoveredOf, unknownReplica } from './replica.ts'
import { ReplicaLifecycle } from './replica-lifecycle.ts'
import { repairHole, rereadHole } from './replica-repair.ts'
import type { ScrubFinding, ScrubMetrics } from './scrubber.ts'
import { EntryCache } from './shard-log/entry-cache.ts'
import type { MovedConfiguration, ShardLogState } from './shard-log/shard-log.ts'
import type { TailRecord } from './shard-log/tail.ts'
import { installSnapshot } from './snapshot-install.ts'
import { closeParts, metricsOf, type StorageParts, startParts } from './storage-parts.ts'
import type { StorageEvent } from './wal/wal-recovery.ts'
import { copyForward, feedWal } from './wal-feed.ts'

export type { Checkpoint, FrozenState, StoredCheckpoint } from './checkpoints/checkpoint.ts'
export type { CheckpointSlice } from './checkpoints/checkpoint-file.ts'
export type { Identity } from './folder/identity.ts'
export type { StorageOptions } from './folder/options.ts'
export type { DamageReport, DamageState, HoleEvidence, LogHole } from './log/damage.ts'
export type {
  LogMark,
  ReadFrom,
  ReadLimit,
  SegmentSummary,
  ShardLog,
  TimedOffset,
} from './log/log-view.ts'
export type { StorageEvent } from './wal/wal-recovery.ts'

export interface RecoveredShard {
  readonly shard: ShardId
  readonly replicaId: number
  readonly hardState: HardState
  /** The configuration in effect at `log.base`. Later configuration entries replace it. */
  readonly configuration: Configuration
  /** `unknown-tail` means that acknowledged entries may be missing from the end of the log. */
  readonly condition: 'clean' | 'unknown-tail'
  /** The newest readable checkpoint. Without one, the state machine starts empty at index 0. */
  readonly checkpoint?: StoredCheckpoint
  readonly log: ShardLog
}

/** A replica that must not run, because it has lost its term and vote or all of its data. */
export interface AmnesiacReplica {
  readonly shard: ShardId
  readonly replicaId: number
  readonly reason: string
}

/** A snapshot from the leader: the state machine's state and the configuration at `mark`. */
export interface InstalledSnapshot {
  readonly mark: LogMark
  readonly configuration: Configuration
  readonly state: FrozenState
}

export interface PersistRequest {
  readonly hardState?: HardState | undefined
  /** A snapshot to which the log is reset first. `entries` then continue after `snapshot.mark`. */
  readonly snapshot?: InstalledSnapshot | undefined
  readonly truncateAfter?: number | undefined
  readonly entries: readonly LogEntry[]
}

export interface FollowerState {
  /** True if the leader has already committed the entries that it sends, so that no producer waits for them. */
  readonly isCatchingUp: boolean
  /** True if the follower has committed entries that it has not been able to apply yet. */
  readonly isApplying: boolean
}

export type StorageDone = (error?: Error) => void

export interface StorageMetrics {
  /** The monotonic time at which the oldest unfinished write of new entries began, or undefined if there is none. */
  readonly walOutstandingSinceMs: number | undefined
  /** Returns the recent duration of a synced write, or undefined if the WAL has been idle. */
  walWriteMs(monotonicMs: number): number | undefined
  readonly walWriteSeconds: Histogram
  readonly walBatches: number
  readonly walSeals: number
  readonly walBytes: number
  readonly walEntries: number
  readonly walFiles: number
  readonly pendingBytes: number
  readonly cachedBytes: number
  /** The used part of the ring with copies of evicted entries. */
  readonly ringBytes: number
  readonly segmentBytes: number
  readonly segmentEntries: number
  readonly copiedForwardEntries: number
  readonly diskFull: boolean
  /** The free bytes on the data directory's volume at the last measurement, or undefined before the first. */
  readonly diskFreeBytes: number | undefined
  /** The size of that volume, or undefined if it is unknown. */
  readonly diskTotalBytes: number | undefined
  readonly scrub: Readonly<ScrubMetrics>
}

/** Spawns the storage actors. It is an `ActorSystem`, or the context of the actor that owns storage. */
export interface Spawner {
  spawn<Message>(
    name: string,
    create: () => Actor<Message>,
    options?: SpawnOptions,
  ): ActorRef<Message>
}

export interface StorageHandlers {
  /**
   * Called once if a write or fsync of the WAL, the hard state or the manifest fails permanently. A
   * full disk does not count, because the write is then retried. After this call, the node must
   * exit.
   */
  failed(error: Error): void
  /** Called when background work has failed and will be retried. No data is lost. */
  workFailed?(work: WorkName, error: unknown): void
  event?(event: StorageEvent): void
  /** Called when a read finds damage, after the hole has been recorded in the shard's log. */
  holeFound?(shard: ShardKey, hole: LogHole): void
  /** Called synchronously after entries of the shard have left the cache. It must not call storage. */
  evicted?(shard: ShardId): void
}

export interface OpenedStorage {
  readonly identity: Identity
  readonly secrets: StoredSecrets
  readonly executedIndex: number
  readonly shards: ReadonlyMap<ShardKey, RecoveredShard>
  readonly amnesiac: readonly AmnesiacReplica[]
  readonly damage: readonly DamageReport[]
  /** The events of recovery that should be logged. */
  readonly events: readonly StorageEvent[]
  start(spawner: Spawner, handlers: StorageHandlers): Storage
}

/**
 * Recovers the data directory synchronously, and makes it ready for writing. The caller must hold
 * the data lock. Throws QUORATE_DATA_NOT_FORMATTED, QUORATE_DATA_FOREIGN, QUORATE_FORMAT_VERSION,
 * QUORATE_STORAGE_DAMAGED (with the file and range), QUORATE_DISK_FULL, QUORATE_TOO_MANY_FILES or
 * QUORATE_STORAGE_FAILED.
 */
export function openStorage(disk: Disk, folder: string, options: StorageOptions): OpenedStorage {
  const settings = storageSettings(options)
  const opened = openStoreSync(disk, folder, settings)
  const { store } = opened
  const shards = new Map<ShardKey, RecoveredShard>()
  for (const { record, log, checkpoint } of store.replicas) {
    shards.set(shardKey(record.shard), {
      shard: record.shard,
      replicaId: record.replicaId,
      hardState: record.hardState,
      configuration: record.configuration,
      condition: record.tailUnknown ? 'unknown-tail' : 'clean',
      ...(checkpoint === undefined ? {} : { checkpoint }),
      log,
    })
  }
  return {
    identity: store.identity,
    secrets: store.secrets,
    executedIndex: store.executedIndex,
    shards,
    amnesiac: store.lost.map(({ shard, replicaId, reason }) => ({ shard, replicaId, reason })),
    damage: damageOf(store),
    events: store.events,
    start: (spawner, handlers) => new Storage(disk, folder, settings, opened, spawner, handlers),
  }
}

/** The storage of a running node. Its methods call their callbacks asynchronously. */
export class Storage {
  readonly identity: Identity
  readonly #handlers: StorageHandlers
  readonly #settings: StorageSettings
  readonly #replicas = new Map<ShardKey, Replica>()
  readonly #parts: StorageParts
  readonly #cache: EntryCache
  readonly #checkpoints: CheckpointStore
  readonly #lifecycle: ReplicaLifecycle
  /** The names of the storage components that currently find the disk full. */
  readonly #full = new Set<string>()
  readonly #damage: DamageBook
  #failure: QuorateError | undefined
  #isStopping = false

  constructor(
    disk: Disk,
    folder: string,
    settings: StorageSettings,
    opened: OpenedStore,
    spawner: Spawner,
    handlers: StorageHandlers,
  ) {
    const { store, hard } = opened
    this.identity = store.identity
    this.#handlers = handlers
    this.#settings = settings
    this.#cache = new EntryCache(settings.cacheBytesMax, settings.probe, ({ shard }) =>
      handlers.evicted?.(shard),
    )
    this.#parts = startParts(disk, folder, settings, opened, spawner, {
      logs: () => this.#logs(),
      settleConfiguration: (log, moved, done) => this.#settleConfiguration(log, moved, done),
      copyForward: (log, from, to, written) => copyForward(this.#parts, log, from, to, written),
      diskFull: (part, full) => this.#diskFull(part, full),
      failed: (error) => this.#fail(error),
      isStopping: () => this.#isStopping,
      workFailed: (work, error) => handlers.workFailed?.(work, error),
      rewritten: (path) => this.#damage.rewritten(path),
      scrubFound: (finding) => this.#damageFound(finding),
      event: (event) => handlers.event?.(event),
    })
    this.#checkpoints = new CheckpointStore(disk, store.identity, this.#parts, (finding) =>
      this.#damageFound(finding),
    )
    this.#damage = new DamageBook(store, () => this.#logs())
    this.#lifecycle = new ReplicaLifecycle(
      this.#parts,
      this.#replicas,
      hard,
      store.lost,
      store.executedIndex,
    )
    for (const { pair, record, log } of store.replicas) {
      this.#adopt({ pair, record, log, order: new PersistOrder() })
    }
    for (const event of store.events) handlers.event?.(event)
  }

  /** The metadata index up to which this node has created the replicas assigned to it. */
  get executedIndex(): number {
    return this.#lifecycle.executedIndex
  }

  /** Copies the state of all replicas, at a cost that grows with their number. Use `logOf` to find one log. */
  get shards(): ReadonlyMap<ShardKey, RecoveredShard> {
    return new Map([...this.#replicas].map(([key, replica]) => [key, recoveredOf(replica)]))
  }

  logOf(shard: ShardKey): ShardLog | undefined {
    return this.#replicas.get(shard)?.log
  }

  logs(): readonly ShardLog[] {
    return this.#logs()
  }

  /** Creates a replica durably, and raises `executedIndex`. Repeating the call is harmless. */
  createReplica(
    shard: ShardId,
    replicaId: number,
    configuration: Configuration,
    hardState: HardState,
    executedIndex: number,
    done: (error?: Error, log?: ShardLog) => void,
  ): void {
    const record = {
      shard,
      replicaId,
      configuration,
      hardState,
      configurationIndex: 0,
      configurationTerm: 0,
      tailUnknown: false,
    }
    this.#lifecycle.create(record, executedIndex, (error, replica) => {
      if (replica === undefined) {
        done(error)
        return
      }
      if (this.#replicas.get(replica.log.key) !== replica) this.#adopt(replica)
      done(undefined, replica.log)
    })
  }

  /** Removes a replica, and calls `done` once that is durable. An unknown replica counts as removed. */
  dropReplica(shard: ShardId, replicaId: number, executedIndex: number, done: StorageDone): void {
    this.#lifecycle.drop(shardKey(shard), replicaId, executedIndex, (error, replica) => {
      if (replica !== undefined) this.#cache.dropped(replica.log)
      done(error)
    })
  }

  /** Raises `executedIndex` and saves it to disk. Use it for a metadata entry that creates no replica on this node. */
  setExecuted(executedIndex: number, done: StorageDone): void {
    this.#lifecycle.setExecuted(executedIndex, () => done())
  }

  /**
   * Persists hard state and entries. The entries appear in the shard's log immediately. Any hard
   * state is synced to hard.A and hard.B before the entries are written to the WAL, and `done` is
   * called once both are durable. The requests of one shard complete in order.
   */
  persist(shard: ShardKey, request: PersistRequest, done: StorageDone): void {
    const replica = this.#replicaOf(shard, done)
    if (replica === undefined) return
    const { hardState, snapshot, truncateAfter, entries } = request
    if (snapshot !== undefined) {
      this.#install(replica, { ...request, snapshot }, done)
      return
    }
    const { log, order } = replica
    log.checkChange(truncateAfter, entries)
    const cut = truncateAfter === undefined ? [] : this.#truncate(log, truncateAfter)
    this.#append(log, entries)
    const writes = truncateAfter !== undefined || entries.length > 0
    const work = { truncateAfter, cut, entries, copied: false }
    const step = new PersistStep(
      done,
      () => {
        if (!writes) order.settle(step)
        else feedWal(this.#parts, log, work, () => order.settle(step))
      },
      // This argument makes the request wait for `hardStateWritten`. A request that writes nothing
      // waits too, so that `done` is never called synchronously.
      hardState !== undefined || !writes,
    )
    if (hardState !== undefined) this.#putHardState(replica, step, hardState)
    else if (!writes) this.#later(() => order.hardStateWritten(step))
    order.add(step)
  }

  /** Calls `done` once all earlier requests for this shard are on disk. */
  barrier(shard: ShardKey, done: StorageDone): void {
    this.persist(shard, { entries: [] }, done)
  }

  /**
   * Returns a shard's current state to its restarted actor, once all earlier writes are on disk.
   * Before `done` is called, `take` receives the slices of the newest checkpoint. If `take`
   * receives offset 0 again, that checkpoint was unreadable and an older one follows.
   */
  recover(
    shard: ShardKey,
    take: (slice: CheckpointSlice) => void,
    done: (error?: Error, recovered?: RecoveredShard) => void,
  ): void {
    this.barrier(shard, (error) => {
      const replica = this.#replicas.get(shard)
      if (error !== undefined || replica === undefined) {
        done(error ?? unknownReplica(shard))
        return
      }
      this.#checkpoints.newest(replica.log, take, (checkpoint) => {
        const recovered = recoveredOf(replica)
        done(undefined, checkpoint === undefined ? recovered : { ...recovered, checkpoint })
      })
    })
  }

  /** Writes a checkpoint once the log is durable up to its index. See `ShardLog.checkpoints`. */
  saveCheckpoint(shard: ShardKey, checkpoint: Checkpoint, done: StorageDone): void {
    const replica = this.#replicaOf(shard, done)
    if (replica === undefined) return
    // Wait for earlier writes, so that a checkpoint never covers entries that are not on disk.
    this.barrier(shard, (error) => {
      if (error !== undefined) done(error)
      else this.#checkpoints.save(replica.log, checkpoint, done)
    })
  }

  /** Reads one slice of a checkpoint. `done` gets undefined if it is missing or unreadable. */
  readCheckpoint(
    shard: ShardKey,
    index: number,
    offset: number,
    done: (slice: CheckpointSlice | undefined) => void,
  ): void {
    const replica = this.#replicas.get(shard)
    if (replica === undefined) this.#later(() => done(undefined))
    else this.#checkpoints.read(replica.log, index, offset, done)
  }

  #install(
    replica: Replica,
    request: PersistRequest & { readonly snapshot: InstalledSnapshot },
    done: StorageDone,
  ): void {
    const owner = {
      checkpoints: this.#checkpoints,
      uncached: (bytes: number) => this.#cache.removed(bytes),
      append: (log: ShardLogState, entries: readonly LogEntry[]) => this.#append(log, entries),
      putRecord: (each: Replica, written: () => void) => this.#putRecord(each, written),
      notSaved: (error: Error) => this.#handlers.workFailed?.('checkpoint', error),
    }
    installSnapshot(this.#parts, replica, request, owner, done)
  }

  /**
   * Fills a hole with its entries, after verifying them against it. If `takesPart` (log/damage.ts)
   * allows it, they may cover only the start of the hole, and the rest remains a hole. `done` is
   * called once they are durable. Repairing a hole that no longer exists succeeds without a write.
   */
  repair(shard: ShardKey, hole: LogHole, entries: readonly LogEntry[], done: StorageDone): void {
    const replica = this.#replicaOf(shard, done)
    if (replica === undefined) return
    const owner = { cache: this.#cache, damage: this.#damage }
    repairHole(this.#parts, replica, hole, entries, owner, done)
  }

  /**
   * Rereads a hole from disk. If its entries turn out to be intact, the hole is removed without a
   * write, and `done` receives them. `done` receives no argument if they are still unreadable or
   * the hole is gone.
   */
  reread(shard: ShardKey, hole: LogHole, done: (entries?: readonly LogEntry[]) => void): void {
    const replica = this.#replicas.get(shard)
    if (replica === undefined) this.#later(() => done())
    else rereadHole(this.#parts, replica, hole, this.#damage, done)
  }

  /** Records durably that the log again holds every entry that this replica has acknowledged. */
  setTailKnown(shard: ShardKey, done: StorageDone): void {
    this.#setTail(shard, false, (error) => {
      if (error === undefined) this.#damage.tailKnown(shard)
      done(error)
    })
  }

  setTailUnknown(shard: ShardKey, reason: string, done: StorageDone): void {
    this.#damage.tailUnknown(shard, reason)
    this.#setTail(shard, true, done)
  }

  /** Allows the formats of a feature level in new files. The identity file must already have that level. */
  raiseLevel(level: number): void {
    this.#parts.segmentActor.level = level
  }

  /** Returns the current state of all damage that was found at start-up or since. */
  damage(): readonly DamageReport[] {
    return this.#damage.reports()
  }

  /** Says what is wrong with the data directory as a whole, if anything. */
  get fault(): FolderFault | undefined {
    return this.#parts.watch?.fault
  }

  #setTail(shard: ShardKey, tailUnknown: boolean, done: StorageDone): void {
    const replica = this.#replicaOf(shard, done)
    if (replica === undefined) return
    replica.record = { ...replica.record, tailUnknown }
    this.#putRecord(replica, () => done())
  }

  /** Returns the reason to refuse new records, if any. Other kinds of entries are never refused. */
  writable(): undefined | 'QUORATE_DISK_FULL' | 'QUORATE_OVERLOADED' {
    // A lost data directory counts as a full disk, so that the node hands over its leaderships, and
    // other leaders refuse records that no quorum can store.
    if (this.#full.size > 0 || this.fault?.kind === 'lost') return 'QUORATE_DISK_FULL'
    const { pendingBytesMax, walFilesMax, unmovedBytesMax } = this.#settings
    const { metrics, files } = this.#parts.walActor
    const overloaded =
      metrics.pendingBytes >= pendingBytesMax ||
      files.count >= walFilesMax ||
      files.hasBacklog(unmovedBytesMax)
    return overloaded ? 'QUORATE_OVERLOADED' : undefined
  }

  /**
   * Returns true if a follower should drop an append for now, because it receives entries faster than it writes, applies
   * or moves them. The leader sends the entries again. Each reason ends without a further append to this shard, so the
   * follower cannot block itself.
   */
  isBehind(shard: ShardKey, { isCatchingUp, isApplying }: FollowerState): boolean {
    const { pendingBytesMax, unmovedBytesMax } = this.#settings
    const { walActor, segmentActor } = this.#parts
    // Catching up may use only half of each limit, so that it leaves room for new records.
    const share = isCatchingUp ? 0.5 : 1
    if (walActor.metrics.pendingBytes >= share * pendingBytesMax) return true
    // The cache cannot evict entries that have not been applied.
    if (isApplying && this.#cache.bytes >= this.#cache.limitBytes + pendingBytesMax) return true
    if (!walActor.files.hasBacklog(share * unmovedBytesMax) || segmentActor.needsSpace) return false
    const log = this.#replicas.get(shard)?.log
    if (log === undefined || log.commitIndex <= log.settled.index || log.holes().length > 0)
      return false
    return log.tail.get(log.settled.index + 1)?.file !== walActor.files.current
  }

  metrics(): StorageMetrics {
    return metricsOf(this.#parts, this.#cache, this.#full.size > 0)
  }

  /** Finishes pending writes, seals the WAL and closes the files. No request may follow. */
  close(done: StorageDone): void {
    if (this.#failure !== undefined) {
      // After a failure, the actors no longer write, so they would never finish closing.
      this.#later(() => done(this.#failure))
      return
    }
    this.#isStopping = true
    this.#lifecycle.whenIdle(() => {
      let open = this.#replicas.size
      if (open === 0) closeParts(this.#parts, done)
      for (const key of this.#replicas.keys()) {
        this.barrier(key, () => {
          open -= 1
          if (open === 0) closeParts(this.#parts, done)
        })
      }
    })
  }

  #adopt(replica: Replica): void {
    const { log } = replica
    this.#replicas.set(log.key, replica)
    this.#cache.added(log, log.cachedBytes)
    log.attach({
      reader: this.#parts.reader,
      ring: this.#cache.ring,
      holeFound: (_, hole) => this.#handlers.holeFound?.(log.key, hole),
      committed: () => this.#committed(log),
      whenPersisted: (done) => replica.order.whenSettled(done),
      dropBelow: (each, index, done) => this.#checkpoints.dropBelow(each, index, done),
    })
  }

  #committed(log: ShardLogState): void {
    const { appenders, segmentActor, segments, walActor } = this.#parts
    appenders.committed(log)
    this.#cache.evictMoved(log)
    this.#cache.trim()
    if (segmentActor.tickScheduled || log.appendingFrom !== undefined) return
    const movable = Math.min(log.commitIndex, log.durableIndex)
    const due = log.rolls[0]
    const rolls = due !== undefined && due <= movable
    // A full WAL file may be waiting for entries that have only now been committed.
    const file = log.tail.get(log.settled.index + 1)?.file
    const isOld = file !== undefined && file !== walActor.files.current
    const isDue = isOld || segmentActor.movesEarly(log)
    if (rolls || (isDue && movable > log.settled.index)) segments.reply({ type: 'work' })
  }

  #truncate(log: ShardLogState, index: number): readonly TailRecord[] {
    const before = log.cachedBytes
    const cut = log.truncateAfter(index)
    this.#cache.removed(before - log.cachedBytes)
    return cut
  }

  #append(log: ShardLogState, entries: readonly LogEntry[]): void {
    const before = log.cachedBytes
    this.#parts.walActor.metrics.pendingBytes += log.append(entries)
    this.#cache.added(log, log.cachedBytes - before)
    if (entries.some(isLargeEntry)) this.#cache.widen()
    this.#cache.trim()
  }

  #putHardState(replica: Replica, step: PersistStep, hardState: HardState): void {
    replica.record = { ...replica.record, hardState }
    this.#putRecord(replica, () => replica.order.hardStateWritten(step))
  }

  /** Returns the shard's replica. If there is none, returns undefined and calls `done` asynchronously with an error. */
  #replicaOf(shard: ShardKey, done: StorageDone): Replica | undefined {
    const replica = this.#replicas.get(shard)
    if (replica === undefined) this.#later(() => done(unknownReplica(shard)))
    return replica
  }

  #logs(): ShardLogState[] {
    return [...this.#replicas.values()].map(({ log }) => log)
  }

  #settleConfiguration(log: ShardLogState, moved: MovedConfiguration, done: () => void): void {
    const replica = this.#replicas.get(log.key)
    if (replica?.log !== log || replica.record.configurationIndex >= moved.index) {
      this.#later(done)
      return
    }
    const { index: configurationIndex, term: configurationTerm, configuration } = moved
    replica.record = { ...replica.record, configuration, configurationIndex, configurationTerm }
    this.#putRecord(replica, done)
  }

  #putRecord({ pair, record }: Replica, done: () => void): void {
    const changes = [{ pair, content: { kind: 'replica', record } as const }]
    this.#parts.hardState.reply({ type: 'put', changes, done })
  }

  #later(run: () => void): void {
    this.#parts.segments.reply({ type: 'continue', run })
  }

  #diskFull(part: string, full: boolean): void {
    if (full === this.#full.has(part)) return
    const before = this.#full.size
    if (full) this.#full.add(part)
    else this.#full.delete(part)
    if (before === 0) {
      this.#settings.probe.reached('storage.disk-full')
      this.#handlers.event?.({ event: 'disk.full', part })
    } else if (this.#full.size === 0) {
      this.#settings.probe.reached('storage.writable-again')
      this.#handlers.event?.({ event: 'disk.writable-again' })
    }
  }

  #damageFound({ log, file, range, segment }: ScrubFinding): void {
    this.#handlers.event?.({ event: 'storage.damaged', group: log.key, file, ...range })
    const { firstIndex, lastIndex } = range
    if (firstIndex === undefined || lastIndex === undefined) return
    if (segment === undefined) this.#checkpoints.damaged(log, firstIndex)
    else this.#parts.reader.findHoles(log, firstIndex, lastIndex)
  }

  #fail(error: DiskError): void {
    if (this.#failure !== undefined) return
    this.#failure = new QuorateError('QUORATE_STORAGE_FAILED', error.message, { cause: error })
    this.#handlers.event?.({ event: 'storage.failed', reason: error.message, file: error.path })
    this.#handlers.failed(this.#failure)
  }
}
