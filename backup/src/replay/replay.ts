// Replays the logs of a backup through the state machines that nodes use. A log that replays here can be restored.
// Entries are read in blocks and not kept, so a replay needs only the memory of one machine.

import { initialMetadata } from '@quorate/node/metadata/initial'
import {
  MetadataMachine,
  type MetadataResult,
  type TopicMetadata,
} from '@quorate/node/metadata/machine'
import { compacts } from '@quorate/node/metadata/topic-config'
import { retirableRoll } from '@quorate/node/partition/compaction/pass-plan'
import { type ApplyResult, PartitionMachine } from '@quorate/node/partition/machine/machine'
import { delays } from '@quorate/node/partition/parts/delays'
import { holds } from '@quorate/node/partition/parts/holds'
import { kept } from '@quorate/node/partition/parts/kept'
import { MachineDisagreement } from '@quorate/node/replication/disagreement'
import type { SegmentRule } from '@quorate/node/replication/log-progress'
import type { StateReader } from '@quorate/node/replication/state-intake'
import { sameChain } from '@quorate/node/storage/log/chain'
import { type LogEntry, metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { chunksOf, joinChunks, QuorateError } from '@quorate/protocol'
import type { LogPoint } from '@quorate/raft'
import { filePath, readEntryFile, readFilesAhead, readState } from '../files/data-file.ts'
import { type BackupFolder, DamagedFileError } from '../files/layout.ts'
import { type BackupManifest, type BackupShard, filesOf, shardName } from '../files/manifest.ts'

/** A backup, or the logs of one that is not published yet. */
export interface ReplaySource extends BackupFolder {
  readonly manifest: Pick<BackupManifest, 'plan' | 'shards'>
}

/** Observes a replay. What it has seen is known to be intact only when the replay returns. */
export interface ReplayVisitor<Machine, Result> {
  /** Receives each piece of the state at the log start. A log that starts at index 0 has none. */
  state?(bytes: Uint8Array): void
  /** Receives the machine at the log start, before the first entry. */
  begun?(machine: Machine): void
  /** Receives each entry after the machine has applied it. */
  entry?(entry: LogEntry, result: Result, machine: Machine): void
}

export interface BackupPartition {
  readonly topic: TopicMetadata
  readonly shard: BackupShard
}

interface Replayable<Result> {
  readonly applied: LogPoint
  apply(entry: LogEntry): Result
}

/** Replays the metadata log, and returns the machine at its end. Throws QUORATE_BACKUP_DAMAGED. */
export function replayMetadata(
  source: ReplaySource,
  visitor: ReplayVisitor<MetadataMachine, MetadataResult> = {},
): MetadataMachine {
  const { plan, shards } = source.manifest
  const shard = shards.find((each) => shardKey(each.shard) === metadataKey)
  if (shard === undefined) throw lacks(source, 'the metadata')
  readFilesAhead(source, filesOf(shard))
  const pieces: Uint8Array[] = []
  const reader: StateReader<MetadataMachine> = {
    read: (bytes) => void pieces.push(bytes),
    finish: () => MetadataMachine.restore(joinChunks(chunksOf(...pieces))),
  }
  const machine = loadState(source, shard, reader, visitor) ?? initialMetadata(plan)
  return applyEntries(source, shard, machine, visitor)
}

/** Returns the log of every partition that the metadata lists. Throws QUORATE_BACKUP_DAMAGED if one is absent. */
export function partitionsOf(source: ReplaySource, metadata: MetadataMachine): BackupPartition[] {
  return partitionsIn(source, source.manifest.shards, metadata)
}

/** Like `partitionsOf`, for any description of the logs. */
export function partitionsIn<Log extends Pick<BackupShard, 'shard'>>(
  source: BackupFolder,
  logs: readonly Log[],
  metadata: MetadataMachine,
): { readonly topic: TopicMetadata; readonly shard: Log }[] {
  const shards = new Map(logs.map((each) => [shardKey(each.shard), each]))
  return metadata.topics().flatMap((topic) =>
    topic.partitions.map(({ partition }) => {
      const id = { topicId: topic.id, partition }
      const shard = shards.get(shardKey(id))
      if (shard === undefined) throw lacks(source, shardName({ shard: id, topic: topic.name }))
      return { topic, shard }
    }),
  )
}

/** Replays the log of one partition, and returns the machine at its end. Throws QUORATE_BACKUP_DAMAGED. */
export function replayPartition(
  source: BackupFolder,
  { topic, shard }: BackupPartition,
  visitor: ReplayVisitor<PartitionMachine, ApplyResult> = {},
): PartitionMachine {
  const rule = firstRuleOf(topic)
  const loaded = loadState(source, shard, PartitionMachine.reader(rule), visitor)
  return applyEntries(source, shard, loaded ?? new PartitionMachine(rule), visitor)
}

/** Returns the rule with which the machines of a topic's partitions are created. Their logs record later changes. */
export function firstRuleOf(topic: TopicMetadata): SegmentRule {
  return topic.altered?.firstConfig ?? topic.config
}

/**
 * Returns true if the log refers to held records that it does not contain, so that it cannot be restored. Before
 * retention deletes a segment, the leader copies its held records to the end of the log. A log that is cut short can
 * lack both the segment and the copies. The same applies to the records that compaction has kept.
 */
export function lacksHeldRecords(source: BackupFolder, partition: BackupPartition): boolean {
  const machine = replayPartition(source, partition)
  const parts = [machine.part(holds), machine.part(delays)]
  const { index } = partition.shard.start
  if (parts.some((part) => part.heldThrough(index).length > 0)) return true
  const isCompacted = compacts(partition.topic.config) || machine.part(kept).end > 0
  return isCompacted && retirableRoll(machine).index < index
}

function loadState<Machine extends Replayable<Result>, Result>(
  source: BackupFolder,
  shard: BackupShard,
  reader: StateReader<Machine>,
  visitor: ReplayVisitor<Machine, Result>,
): Machine | undefined {
  if (shard.state === undefined) return undefined
  const path = filePath(source, shard.state)
  // A decoder can fail in any way on damaged bytes. Its error is kept until the whole file has been hashed, so that
  // damage is reported as such, and never as a newer format.
  let failure: unknown
  const decode = <Value>(step: () => Value): Value | undefined => {
    try {
      return failure === undefined ? step() : undefined
    } catch (error) {
      failure = error
      return undefined
    }
  }
  for (const bytes of readState(source, shard)) {
    decode(() => reader.read(bytes))
    visitor.state?.(bytes)
  }
  const machine = decode(() => reader.finish())
  if (failure instanceof QuorateError && failure.code === 'QUORATE_FORMAT_VERSION')
    throw new QuorateError(failure.code, `${path}: ${failure.detail}`)
  const { index, chain } = shard.start
  if (machine?.applied.index === index && sameChain(machine.applied.chain, chain)) return machine
  const problem = `is not the state of ${shardName(shard)} at index ${index}`
  throw new DamagedFileError(path, problem, failure)
}

/** Applies the entries of `shard` that `machine` has not applied yet. The machine must belong to the same log. */
export function applyEntries<Machine extends Replayable<Result>, Result>(
  source: BackupFolder,
  shard: BackupShard,
  machine: Machine,
  visitor: ReplayVisitor<Machine, Result>,
): Machine {
  const steps = applyInSteps(source, shard, machine, visitor, Number.POSITIVE_INFINITY)
  while (!steps.next().done);
  return machine
}

/** Works like `applyEntries`, but yields whenever it has read about `stepBytes`. */
export function* applyInSteps<Machine extends Replayable<Result>, Result>(
  source: BackupFolder,
  shard: BackupShard,
  machine: Machine,
  visitor: ReplayVisitor<Machine, Result>,
  stepBytes: number,
): Generator<void> {
  visitor.begun?.(machine)
  let before = shard.start
  let readBytes = 0
  for (const file of shard.files) {
    for (const entry of readEntryFile(source, before, file)) {
      if (readBytes >= stepBytes) {
        readBytes = 0
        yield
      }
      readBytes += entry.sizeBytes
      if (entry.index <= machine.applied.index) continue
      let result: Result
      try {
        result = machine.apply(entry)
      } catch (cause) {
        if (!(cause instanceof MachineDisagreement)) throw cause
        const problem = `has an entry that ${shardName(shard)} cannot apply: ${cause.message}`
        throw new DamagedFileError(filePath(source, file), problem)
      }
      visitor.entry?.(entry, result, machine)
    }
    before = file.last
  }
}

function lacks({ folder }: BackupFolder, name: string): QuorateError {
  return new QuorateError('QUORATE_BACKUP_DAMAGED', `the manifest in ${folder} lacks ${name}`)
}
