// One partition machine with a large state, in this process and on the real disk: what it costs to take
// leadership, and how long the event loop is held while a checkpoint is written. Entries are applied
// meanwhile, and replace rows that are still to be written.
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { chunksOf, encodeBatch, readBatchHeader, stampBatch } from '@quorate/protocol'
import { tuneGarbageCollection } from '../../../node/src/garbage-collection-node.ts'
import type { ClusterLevel } from '../../../node/src/level.ts'
import { defaultSegmentBytes, defaultSegmentMs } from '../../../node/src/metadata/topic-config.ts'
import { Admission } from '../../../node/src/partition/admission.ts'
import { PartitionMachine } from '../../../node/src/partition/machine.ts'
import { partKinds } from '../../../node/src/partition/parts/part-kinds.ts'
import { EntryRun } from '../../../node/src/replication/entry-run.ts'
import { ballast } from '../../../node/src/simulation/ballast.ts'
import {
  checkCheckpointSync,
  writeCheckpoint,
} from '../../../node/src/storage/checkpoints/checkpoint-file.ts'
import { createNodeDisk } from '../../../node/src/storage/disk/disk-node.ts'
import type { LogEntry } from '../../../node/src/storage/log/log-entry.ts'
import { stateSize } from './size.ts'

export interface ReplicaRun {
  readonly leadershipMs: number
  readonly checkpointMs: number
  readonly longestTurnMs: number
  readonly stateBytes: number
}

const recordsPerBatch = 10
/** That a new leader finds in its log, not yet applied. */
const uncommittedEntries = 100
const level: ClusterLevel = { has: () => true, await: (_level, done) => done(undefined) }
const identity = { clusterId: '0'.repeat(16), incarnation: '0'.repeat(16) }
const owner = { identity, shard: { topicId: 1, partition: 0 }, replicaId: 1 }
const record = { key: null, value: new Uint8Array(8), timestampMs: 0 }
const batch = chunksOf(
  encodeBatch(
    Array.from({ length: recordsPerBatch }, () => record),
    { producerId: -1, producerEpoch: -1, baseSequence: -1 },
  ),
)

export async function oneReplica(rounds: number, folder: string): Promise<ReplicaRun[]> {
  tuneGarbageCollection()
  const rule = { segmentBytes: defaultSegmentBytes, segmentMs: defaultSegmentMs }
  const machine = new PartitionMachine(rule, [...partKinds, ballast(stateSize)])
  while (machine.nextOffset < stateSize.rowsMax) {
    for (const entry of nextEntries(machine, uncommittedEntries)) machine.apply(entry)
    await nextTurn()
  }
  const runs: ReplicaRun[] = []
  for (let round = 0; round < rounds; round += 1) {
    const leadershipMs = takeLeadership(machine)
    runs.push({ leadershipMs, ...(await checkpoint(machine, join(folder, 'checkpoint'))) })
  }
  return runs
}

function nextEntries(machine: PartitionMachine, count: number): LogEntry[] {
  const run = new EntryRun(machine.applied, 1, 1)
  for (let at = 0; at < count; at += 1) {
    const payload = stampBatch(batch, machine.nextOffset + at * recordsPerBatch, 1)
    run.addRecords(payload, readBatchHeader(payload))
  }
  return run.entries
}

function takeLeadership(machine: PartitionMachine): number {
  const suffix = nextEntries(machine, uncommittedEntries)
  const startMs = performance.now()
  const { kind } = new Admission(machine, suffix, level).admit(readBatchHeader(batch), 1)
  if (kind !== 'append') throw new Error(`the new leader's first batch: ${kind}`)
  return performance.now() - startMs
}

async function checkpoint(
  machine: PartitionMachine,
  path: string,
): Promise<Omit<ReplicaRun, 'leadershipMs'>> {
  const disk = createNodeDisk()
  let longestTurnMs = 0
  let busyMs = performance.eventLoopUtilization().active
  // All that the loop did between two ticks, garbage collection too: at least its longest turn.
  const ticks = setInterval(() => {
    const { active } = performance.eventLoopUtilization()
    longestTurnMs = Math.max(longestTurnMs, active - busyMs)
    busyMs = active
    machine.apply(nextEntries(machine, 1)[0]!)
  }, 1)
  const startMs = performance.now()
  const taken = { ...machine.applied, state: machine.freeze(level) }
  const error = await new Promise((done) => writeCheckpoint(disk, path, owner, taken, done))
  const checkpointMs = performance.now() - startMs
  clearInterval(ticks)
  if (error !== undefined) throw error
  const found = checkCheckpointSync(disk, path, owner)
  if (typeof found !== 'object') throw new Error('the checkpoint cannot be read back')
  return { checkpointMs, longestTurnMs, stateBytes: found.stateBytes }
}
