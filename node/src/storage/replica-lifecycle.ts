// Creates and drops replicas while the node runs, as committed metadata entries require. Creating a
// replica makes its directory, writes its hard state, and finally saves `executedIndex`, the
// metadata index up to which this node has created its replicas. So if an entry at or below
// `executedIndex` assigned a replica to this node, and that replica's files are missing, they were
// lost. Dropping a replica saves `executedIndex` first, so that older metadata cannot make the node
// create the replica again after a crash. It then writes a WAL record, frees the hard-state slots,
// updates the manifest, and moves the files to the trash and deletes them.
import { type Disk, type DiskError, type Done, ofDisk } from './disk/disk.ts'
import { Pending } from './disk/pending.ts'
import {
  isSameReplica,
  type ReplicaIdentity,
  replicaFolder,
  replicaFolderName,
  replicaName,
  shardsFolder,
  trashFolder,
} from './folder/layout.ts'
import type { LostReplica } from './hard-state/amnesia.ts'
import { type HardStateRecord, nodePair } from './hard-state/hard-state-format.ts'
import type { RecoveredHardState } from './hard-state/hard-state-recovery.ts'
import { type ShardKey, shardKey } from './log/log-entry.ts'
import { logBeginMark } from './log/log-view.ts'
import { PersistOrder, PersistStep, type Replica } from './replica.ts'
import { ShardLogState } from './shard-log/shard-log.ts'
import type { StorageParts } from './storage-parts.ts'
import { queueForWal } from './wal-feed.ts'

export class ReplicaLifecycle {
  readonly #parts: StorageParts
  readonly #replicas: Map<ShardKey, Replica>
  /** Syncs the directory that contains the directories of all replicas. */
  readonly #names: FolderSync
  /** The numbers of the pairs of hard-state slots that are free for new replicas. */
  readonly #freePairs: number[]
  #nextPair: number
  #capacity: number
  #executedIndex: number
  /** The highest `executedIndex` that has been synced to both hard-state files. */
  #storedExecutedIndex: number
  readonly #creating = new Set<ShardKey>()
  /** The replicas that have lost their term and vote. They stay here until they are dropped. */
  readonly #lost: Map<string, LostReplica>
  readonly #underWay = new Pending()
  /** The shards whose replica is being dropped, each with the requests to create a new replica that are waiting. */
  readonly #dropping = new Map<ShardKey, (() => void)[]>()

  constructor(
    parts: StorageParts,
    replicas: Map<ShardKey, Replica>,
    hard: RecoveredHardState,
    lost: readonly LostReplica[],
    executedIndex: number,
  ) {
    this.#parts = parts
    this.#replicas = replicas
    this.#names = new FolderSync(parts.disk, shardsFolder(parts.folder))
    this.#capacity = hard.capacity
    this.#executedIndex = executedIndex
    this.#storedExecutedIndex = executedIndex
    this.#lost = new Map(lost.map((each) => [replicaName(each), each]))
    this.#freePairs = hard.pairs
      .filter(({ slot }) => slot.content.kind === 'free')
      .map(({ pair }) => pair)
    this.#nextPair = Math.max(...hard.pairs.map(({ pair }) => pair)) + 1
  }

  /** Calls `call` once no replica is being created or dropped. */
  whenIdle(call: () => void): void {
    this.#underWay.whenIdle(call)
  }

  get executedIndex(): number {
    return this.#executedIndex
  }

  create(
    record: HardStateRecord,
    executedIndex: number,
    done: (error?: Error, replica?: Replica) => void,
  ): void {
    const key = shardKey(record.shard)
    const dropping = this.#dropping.get(key)
    if (dropping !== undefined) {
      dropping.push(() => this.create(record, executedIndex, done))
      return
    }
    const existing = this.#replicas.get(key)
    if (existing !== undefined && existing.log.replicaId === record.replicaId) {
      this.setExecuted(executedIndex, () => done(undefined, existing))
      return
    }
    const isLost = this.#lost.has(replicaName(record))
    if (existing !== undefined || isLost || this.#creating.has(key)) {
      const why = isLost ? 'this replica is lost' : 'another replica of the shard is on this node'
      const error = new Error(`${key}: ${why}`)
      this.#parts.wal.reply({ type: 'continue', run: () => done(error) })
      return
    }
    this.#creating.add(key)
    const ended = this.#underWay.begin()
    const finish = (error?: Error, replica?: Replica): void => {
      this.#creating.delete(key)
      done(error, replica)
      ended()
    }
    this.#makeFolder(key, record.replicaId, (error) => {
      if (error === undefined) this.#register(record, executedIndex, finish)
      else finish(ofDisk(error))
    })
  }

  drop(
    key: ShardKey,
    replicaId: number,
    executedIndex: number,
    done: (error?: Error, replica?: Replica) => void,
  ): void {
    const lost = this.#lost.get(replicaFolderName(key, replicaId))
    if (lost !== undefined) {
      this.#dropLost(key, lost, executedIndex, done)
      return
    }
    const replica = this.#replicas.get(key)
    if (replica === undefined || replica.log.replicaId !== replicaId) {
      this.setExecuted(executedIndex, () => done())
      return
    }
    this.#replicas.delete(key)
    this.#dropping.set(key, [])
    const { log, order } = replica
    log.dropped = true
    const ended = this.#underWay.begin()
    const finish = (): void => {
      done(undefined, replica)
      ended()
    }
    const step = new PersistStep(
      () => {
        this.#clear(replica.pair, log, () => {
          this.#createWaiting(log.key)
          finish()
          log.discard()
          this.#parts.wal.reply({ type: 'release' })
          this.#parts.openFiles.forgetBelow(log.folder)
          this.#trash(replicaName(log), log.folder)
        })
      },
      () => queueForWal(this.#parts, log, { drop: true }, () => order.settle(step)),
      true,
    )
    order.add(step)
    this.setExecuted(executedIndex, () => order.hardStateWritten(step))
  }

  setExecuted(executedIndex: number, done: () => void): void {
    if (executedIndex > this.#executedIndex) this.#executedIndex = executedIndex
    const written = this.#executedIndex
    this.#parts.hardState.reply({
      type: 'put',
      changes: [{ pair: nodePair, content: { kind: 'node', executedIndex: written } }],
      done: () => {
        this.#storedExecutedIndex = Math.max(this.#storedExecutedIndex, written)
        done()
      },
    })
  }

  #makeFolder(
    key: ShardKey,
    replicaId: number,
    done: (error: DiskError | undefined) => void,
  ): void {
    const { disk, folder } = this.#parts
    disk.makeFolder(replicaFolder(folder, key, replicaId), (error) => {
      if (error !== undefined && error.code !== 'EEXIST') done(error)
      else this.#names.sync(done)
    })
  }

  #register(
    record: HardStateRecord,
    executedIndex: number,
    done: (error?: Error, replica?: Replica) => void,
  ): void {
    const { hardState } = this.#parts
    const pair = this.#freePairs.pop() ?? this.#nextPair++
    const put = (): void => {
      hardState.reply({
        type: 'put',
        changes: [{ pair, content: { kind: 'replica', record } }],
        done: () => {
          // A topic's replicas are all created by the same metadata entry, so `executedIndex` may already be on disk.
          const made = (): void => done(undefined, this.#newReplica(pair, record))
          if (executedIndex <= this.#storedExecutedIndex) made()
          else this.setExecuted(executedIndex, made)
        },
      })
    }
    this.#ensureCapacity(pair, (error) => {
      if (error === undefined) {
        put()
        return
      }
      this.#freePairs.push(pair)
      done(ofDisk(error))
    })
  }

  #ensureCapacity(pair: number, done: (error: DiskError | undefined) => void): void {
    if (pair < this.#capacity) {
      done(undefined)
      return
    }
    this.#parts.hardState.reply({
      type: 'grow',
      pair,
      done: (error, capacity) => {
        this.#capacity = capacity
        if (error !== undefined) done(error)
        else this.#ensureCapacity(pair, done)
      },
    })
  }

  #newReplica(pair: number, record: HardStateRecord): Replica {
    const { shard, replicaId } = record
    const log = new ShardLogState({
      shard,
      replicaId,
      folder: replicaFolder(this.#parts.folder, shardKey(shard), replicaId),
      start: logBeginMark,
      segments: [],
      checkpoints: [],
      holes: [],
    })
    return { pair, record, log, order: new PersistOrder() }
  }

  /**
   * Drops a replica that has lost its term and vote. Its hard-state slots are freed first, so that
   * if the node crashes, start-up deletes its directory as a leftover.
   */
  #dropLost(key: ShardKey, lost: LostReplica, executedIndex: number, done: () => void): void {
    this.#lost.delete(replicaName(lost))
    const ended = this.#underWay.begin()
    const folder = replicaFolder(this.#parts.folder, key, lost.replicaId)
    this.setExecuted(executedIndex, () => {
      this.#clear(lost.pair, lost, () => {
        done()
        ended()
        this.#trash(replicaName(lost), folder)
      })
    })
  }

  /**
   * Frees a dropped replica's hard-state slots, and removes the replica from the manifest. After a
   * crash, start-up finishes these steps.
   */
  #clear(pair: number, replica: ReplicaIdentity, done: () => void): void {
    const { hardState, manifest } = this.#parts
    hardState.reply({
      type: 'put',
      changes: [{ pair, content: { kind: 'free' } }],
      done: () => {
        manifest.reply({
          type: 'change',
          change: (found) => ({
            ...found,
            shards: found.shards.filter((each) => !isSameReplica(each, replica)),
          }),
          done: () => {
            this.#freePairs.push(pair)
            done()
          },
        })
      },
    })
  }

  #createWaiting(key: ShardKey): void {
    const waiting = this.#dropping.get(key) ?? []
    this.#dropping.delete(key)
    for (const create of waiting) create()
  }

  /** Moves a replica's directory to the trash and deletes it there. If that fails, the next start deletes it. */
  #trash(name: string, from: string): void {
    const { disk, folder, remover, pending } = this.#parts
    const to = `${trashFolder(folder)}/${name}`
    const ended = pending.begin()
    disk.rename(from, to, (error) => {
      if (error !== undefined) {
        ended()
        return
      }
      this.#names.sync(() => {
        disk.syncFolder(trashFolder(folder), () => {
          remover.removeFolder(to)
          ended()
        })
      })
    })
  }
}

/**
 * Shares the fsync of one folder among concurrent callers. A caller that arrives during an fsync
 * waits for the next one, which covers everyone who is waiting.
 */
class FolderSync {
  readonly #disk: Disk
  readonly #folder: string
  #waiting: Done[] = []
  #busy = false

  constructor(disk: Disk, folder: string) {
    this.#disk = disk
    this.#folder = folder
  }

  /** Makes all earlier changes to the directory durable, and then calls `done`. */
  sync(done: Done): void {
    this.#waiting.push(done)
    if (!this.#busy) this.#next()
  }

  #next(): void {
    const asked = this.#waiting
    if (asked.length === 0) return
    this.#waiting = []
    this.#busy = true
    this.#disk.syncFolder(this.#folder, (error) => {
      this.#busy = false
      for (const done of asked) done(error)
      if (!this.#busy) this.#next()
    })
  }
}
