// The logs of a small cluster, and a plain copier that backs them up. Tests of the backup directory use these instead
// of nodes, so that a backup costs about a millisecond.
import { Simulation } from '@quorate/actors/testing'
import { SimulatedDisk } from '@quorate/laboratory/simulator/devices/simulated-disk'
import { PartitionMachine } from '@quorate/node/partition/machine/machine'
import type { SegmentRule } from '@quorate/node/replication/log-progress'
import { type LogEntry, metadataShard, type ShardId } from '@quorate/node/storage/log/log-entry'
import { type LogMark, logBeginMark } from '@quorate/node/storage/log/log-view'
import { MetadataBuilder, planOf } from '../../node/test/metadata/metadata-builder.ts'
import { LogBuilder } from '../../node/test/partition/log-builder.ts'
import { markAfter, readEntries } from '../src/files/data-file.ts'
import type { BackupFolder } from '../src/files/layout.ts'
import { type BackupContents, isSameMark } from '../src/files/manifest.ts'
import type { Keep } from '../src/files/prune.ts'
import { type Backup, backupIds } from '../src/files/reader.ts'
import type { ShardWriter } from '../src/files/shard-writer.ts'
import { BackupWriter, type BackupWriterOptions } from '../src/files/writer.ts'
import { JournalPruning } from '../src/journal/pruning.ts'
import { verifyBackup, verifyCatalog } from '../src/replay/verify.ts'

export const plan = planOf(3)
export const folder = '/backups'

export function newDisk(seed = 'backup'): SimulatedDisk {
  const simulation = new Simulation(seed)
  return new SimulatedDisk({ name: 'disk', scheduler: simulation, random: simulation.random })
}

export function on(disk: SimulatedDisk): BackupFolder {
  return { disk: disk.process(), folder }
}

export function writerOf(to: BackupFolder, more: Partial<BackupWriterOptions> = {}): BackupWriter {
  const lock = { isHeld: () => true }
  return new BackupWriter({ ...to, clusterId: plan.clusterId, lock, fileBytesMax: 1000, ...more })
}

export class SourceLog {
  readonly shard: ShardId
  readonly builder: LogBuilder
  readonly segmentEnds: number[] = []
  start: LogMark = logBeginMark
  state: readonly Uint8Array[] = []

  constructor(shard: ShardId, builder = new LogBuilder()) {
    this.shard = shard
    this.builder = builder
  }

  get entries(): readonly LogEntry[] {
    return this.builder.entries
  }

  add(count: number, valueBytes = 100): this {
    for (let added = 0; added < count; added += 1) this.builder.records({ valueBytes })
    return this
  }

  markAt(index: number): LogMark {
    return this.entries.slice(0, index).reduce(markAfter, logBeginMark)
  }

  /** Moves the log start, as retention does. */
  startAt(index: number, rule: SegmentRule): void {
    const machine = new PartitionMachine(rule)
    for (const entry of this.entries.slice(0, index)) machine.apply(entry)
    this.state = [...machine.freeze({ has: () => true }).pieces]
    this.start = this.markAt(index)
  }

  /** Copies the log, reusing what is stored, and returns the indexes of the entries that it had to read. */
  copyTo(log: ShardWriter): number[] {
    if (!log.begin(this.start)) {
      for (const piece of this.state) log.writeState(piece)
      log.endState()
    }
    const read: number[] = []
    for (;;) {
      const stored = log.storedMarks().find((mark) => isSameMark(mark, this.markAt(mark.index)))
      if (stored !== undefined) log.skipTo(stored)
      const next = this.entries[log.last.index]
      if (next === undefined) return read
      log.append([next], this.segmentEnds)
      read.push(next.index)
    }
  }
}

export interface BackUpOptions extends Partial<Pick<BackupContents, 'kind' | 'timeMs'>> {
  readonly keep?: Keep
}

export class SourceCluster {
  readonly metadata = new MetadataBuilder()
  readonly metadataLog = new SourceLog(metadataShard, this.metadata.log)
  readonly partitions: readonly SourceLog[]
  readonly rule: SegmentRule
  /** The indexes that the last backup read of each partition. */
  read: number[][] = []

  constructor(partitions = 2) {
    this.metadata.create('orders', partitions)
    const topic = this.metadata.machine.topicByName('orders')!
    this.rule = topic.config
    this.partitions = topic.partitions.map(
      ({ partition }) => new SourceLog({ topicId: topic.id, partition }),
    )
  }

  get first(): SourceLog {
    return this.partitions[0]!
  }

  add(count: number): this {
    for (const log of this.partitions) log.add(count)
    return this
  }

  contents(writer: BackupWriter): BackupContents {
    this.metadataLog.copyTo(writer.shard(metadataShard))
    this.read = this.partitions.map((log) => log.copyTo(writer.shard(log.shard)))
    const partitions = this.partitions.map(({ shard }) => writer.shard(shard).finish('orders'))
    const shards = [writer.shard(metadataShard).finish(), ...partitions]
    return { level: 1, timeMs: Date.UTC(2026, 0, 31, 12), kind: 'consistent', plan, shards }
  }

  backUp(to: BackupFolder, { keep, ...more }: BackUpOptions = {}): Backup {
    const writer = writerOf(to)
    try {
      const backup = writer.publish({ ...this.contents(writer), ...more })
      if (keep !== undefined) writer.prune(keep, new JournalPruning(to))
      return backup
    } finally {
      writer.close()
    }
  }
}

/** Returns the indexes of a partition's entries in a backup. */
export function indexesIn(backup: Backup, partition = 0): number[] {
  return [...readEntries(backup, backup.manifest.shards[partition + 1]!)].map(({ index }) => index)
}

/** Verifies the whole directory, and returns the paths of the files that it names. */
export function damagedFiles(from: BackupFolder): string[] {
  const problems = backupIds(from).flatMap((id) => verifyBackup(from, id).problems)
  return [...new Set([...verifyCatalog(from), ...problems].map(({ file }) => file))].sort()
}

export function filesIn({ disk, folder: root }: BackupFolder, name: string): string[] {
  return disk.listSync(`${root}/${name}`).map((each) => `${root}/${name}/${each}`)
}

export function range(first: number, last: number): number[] {
  return Array.from({ length: last - first + 1 }, (_, position) => first + position)
}

/** Returns the code and the message of the error that `run` throws. */
export function failureOf(run: () => unknown): string {
  try {
    run()
  } catch (error) {
    return `${(error as { code?: string }).code}: ${(error as Error).message}`
  }
  return 'no error'
}
