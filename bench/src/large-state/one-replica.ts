// One partition machine with a large state, in this process and on the real disk: what it costs to take
// leadership, and how long the event loop is held while a checkpoint is written. New rows make the garbage
// collector pause by themselves, so a load that replaces rows is measured with and without a checkpoint.
import { join } from 'node:path'
import { setImmediate as nextTurn, setTimeout as pass } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { ballast } from '@quorate/laboratory/self-test/faults/ballast'
import { tuneGarbageCollection } from '@quorate/node/assembly/garbage-collection.io'
import type { ClusterLevel } from '@quorate/node/limits/level'
import { topicConfig } from '@quorate/node/metadata/topic-config'
import { Admission } from '@quorate/node/partition/machine/admission'
import { PartitionMachine } from '@quorate/node/partition/machine/machine'
import { partKinds } from '@quorate/node/partition/parts/part-kinds'
import { EntryRun } from '@quorate/node/replication/entry-run'
import {
  checkCheckpointSync,
  writeCheckpoint,
} from '@quorate/node/storage/checkpoints/checkpoint-file'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import type { LogEntry } from '@quorate/node/storage/log/log-entry'
import { chunksOf, encodeBatch, readBatchHeader, stampBatch } from '@quorate/protocol'
import { stateSize } from './size.ts'

export interface ReplicaRun {
  readonly leadershipMs: number
  readonly checkpointMs: number
  /** The longest turn of the event loop. */
  readonly heldByCheckpointMs: number
  readonly heldByLoadMs: number
  readonly heldByBothMs: number
  readonly stateBytes: number
}

const recordsPerBatch = 10
/** The number of unapplied entries that a new leader finds in its log. */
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
  setFlagsFromString('--expose-gc')
  const rule = topicConfig({})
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
  const write = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const taken = { ...machine.applied, state: machine.freeze(level) }
      writeCheckpoint(disk, path, owner, taken, (error) => (error ? reject(error) : resolve()))
    })
  const load = (): void => void machine.apply(nextEntries(machine, 1)[0]!)
  const alone = await watch(write, () => {})
  const heldByLoadMs = (await watch(() => pass(alone.tookMs), load)).heldMs
  const heldByBothMs = (await watch(write, load)).heldMs
  const found = checkCheckpointSync(disk, path, owner)
  if (typeof found !== 'object') throw new Error('the checkpoint cannot be read back')
  const held = { heldByCheckpointMs: alone.heldMs, heldByLoadMs, heldByBothMs }
  return { checkpointMs: alone.tookMs, ...held, stateBytes: found.stateBytes }
}

/** Times `work`. `heldMs` is the longest event-loop stall, including garbage collection. */
async function watch(
  work: () => Promise<void>,
  eachMs: () => void,
): Promise<{ readonly tookMs: number; readonly heldMs: number }> {
  // Collect the previous step's garbage, and wait for the background sweep to finish.
  runInNewContext('gc()')
  await pass(1000)
  let heldMs = 0
  let busyMs = performance.eventLoopUtilization().active
  const tick = (): void => {
    const { active } = performance.eventLoopUtilization()
    heldMs = Math.max(heldMs, active - busyMs)
    busyMs = active
    eachMs()
  }
  const ticks = setInterval(tick, 1)
  const startMs = performance.now()
  await work().finally(() => clearInterval(ticks))
  tick()
  return { tookMs: performance.now() - startMs, heldMs }
}
