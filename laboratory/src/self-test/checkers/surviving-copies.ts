// Checks what would survive the worst power failure, by running the node's own recovery on the fsynced state
// of every disk. Each acknowledged record that retention has not deleted must be on a quorum of disks, in its
// partition and at its offset. Two disks that have the same index of a partition must have the same log up to
// there. The check runs while the cluster is idle. Each disk with injected damage that is not yet repaired
// lowers the number of required copies, but one good copy must always remain. Guarantee 2.

import { decodeLogStart } from '@quorate/node/replication/log-start'
import { EntryType } from '@quorate/node/storage/log/log-entry'
import { dumpStorage } from '@quorate/node/storage/offline/dump'
import { decodeBatch, QuorateError } from '@quorate/protocol'
import type { SimulatedDisk } from '../../simulator/devices/simulated-disk.ts'
import { type AckedRecord, valueMark } from '../../simulator/history/values.ts'

export interface SurvivingCopies {
  readonly acked: readonly AckedRecord[]
  /** The start offset of each partition, below which everything was deleted. The default is 0. */
  readonly starts: ReadonlyMap<number, number>
  readonly disks: readonly SimulatedDisk[]
  /** The names of the disks that were damaged on purpose. */
  readonly damaged: ReadonlySet<string>
  readonly folder: string
  readonly topicId: number
  readonly replicas: number
}

const decoder = new TextDecoder()

type DumpedEntries = ReturnType<typeof dumpStorage>['groups'][number]['entries']
type Entry = ReturnType<DumpedEntries> extends Iterable<infer Each> ? Each : never

class Survivors {
  /** How many disks have each record. The key is the unique mark in its value, followed by its position. */
  readonly copies = new Map<string, number>()
  readonly violations: string[] = []
  /** The entries with which retention has moved a log start, and how many disks have each, by partition and index. */
  readonly logStarts = new Map<string, { partition: number; offset: number; disks: number }>()
  /** The chain hash of each entry and the first disk that had it, by partition and index. */
  readonly #chains = new Map<string, { readonly chain: string; readonly disk: string }>()

  add(disk: string, partition: number, { index, chain, type, payload }: Entry): void {
    const place = `${partition}/${index}`
    const text = `${chain.high}-${chain.low}`
    const known = this.#chains.get(place)
    if (known === undefined) this.#chains.set(place, { chain: text, disk })
    else if (known.chain !== text) {
      this.violations.push(`${known.disk} and ${disk} differ at ${place}`)
    }
    if (type === EntryType.logStart) {
      const disks = (this.logStarts.get(place)?.disks ?? 0) + 1
      this.logStarts.set(place, { partition, offset: decodeLogStart(payload).offset, disks })
    }
    if (type !== EntryType.records) return
    for (const { offset, value } of decodeBatch(payload)) {
      const copy = `${valueMark(decoder.decode(value ?? undefined))} ${partition}@${offset}`
      this.copies.set(copy, (this.copies.get(copy) ?? 0) + 1)
    }
  }
}

export function checkSurvivingCopies(run: SurvivingCopies): string[] {
  const { acked, disks, folder, topicId, replicas, damaged } = run
  const survivors = new Survivors()
  /** The disks that are still damaged. */
  const bad = new Set<string>()
  for (const disk of disks) {
    const isBad = readAll(disk, folder, topicId, survivors)
    if (!isBad) continue
    bad.add(disk.name)
    if (!damaged.has(disk.name)) survivors.violations.push(`${disk.name} is damaged by nobody`)
  }
  const quorum = Math.floor(replicas / 2) + 1
  const wanted = Math.max(quorum - bad.size, 1)
  // Retention may have gone on since `run.starts` was fetched.
  const starts = new Map(run.starts)
  for (const { partition, offset, disks } of survivors.logStarts.values()) {
    if (disks >= wanted) starts.set(partition, Math.max(offset, starts.get(partition) ?? 0))
  }
  for (const { value, partition, offset } of acked) {
    if (offset < 0 || offset < (starts.get(partition) ?? 0)) continue
    const copy = `${valueMark(value)} ${partition}@${offset}`
    const count = survivors.copies.get(copy) ?? 0
    if (count >= wanted) continue
    survivors.violations.push(`acked ${copy} survives on ${count} disks, not ${wanted}`)
  }
  return survivors.violations
}

/** Returns the records of a topic that are fsynced on a disk, each as its mark followed by its position. */
export function recordsOn(
  disk: SimulatedDisk,
  folder: string,
  topicId: number,
): ReadonlySet<string> {
  const survivors = new Survivors()
  readAll(disk, folder, topicId, survivors)
  return new Set(survivors.copies.keys())
}

/** Adds a disk's entries of the topic to `survivors`. Returns true if some part was unreadable. */
function readAll(
  disk: SimulatedDisk,
  folder: string,
  topicId: number,
  survivors: Survivors,
): boolean {
  let isBad = false
  const unlessDamaged = (read: () => void): void => {
    try {
      read()
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== 'QUORATE_STORAGE_DAMAGED') throw error
      isBad = true
    }
  }
  unlessDamaged(() => {
    for (const { group: shard, entries } of dumpStorage(disk.syncedView(), folder).groups) {
      if (shard.topicId !== topicId) continue
      unlessDamaged(() => {
        for (const entry of entries()) survivors.add(disk.name, shard.partition, entry)
      })
    }
  })
  return isBad
}
