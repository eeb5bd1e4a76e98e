// Finds the shards that cannot elect a leader without an absent node, although a majority of their voters is present.
// A replica cannot tell a torn write from a committed entry that was damaged later. It may discard the entry only if a
// majority lacks it or all voters have answered, and until then it neither campaigns nor votes for a shorter log.
// This file reads only the disks, so that a broker cannot excuse itself by reporting a wait.

import type { Damages } from '../../simulator/cluster/damage.ts'
import { dataFolder, type SimulatedNode } from '../../simulator/cluster/simulated-node.ts'
import {
  type IntactReplica,
  intactCopies,
  syncedImage,
  termsInWal,
} from '../../simulator/devices/intact-copies.ts'

/** What the disk of a present node holds of one replica. */
export interface PresentReplica
  extends Pick<IntactReplica, 'replicaId' | 'configuration' | 'start' | 'entries' | 'known'> {
  /** The term of each entry that the WAL lists, by index. */
  readonly terms: ReadonlyMap<number, number>
  /** Whether a fault has damaged this disk. The replica may then be unable to prove that it never had an entry. */
  readonly isDamaged: boolean
}

/** Returns the keys of the shards that have an unreadable entry which the `present` nodes can neither repair nor discard. */
export function undecidableShards(
  present: readonly SimulatedNode[],
  { done }: Pick<Damages, 'done'>,
): string[] {
  const replicas = present.flatMap(({ name: node, disk }) => {
    const image = syncedImage(disk)
    const terms = termsInWal(image, dataFolder)
    const isDamaged = done.some((damage) => damage.node === node)
    return [...intactCopies(image, dataFolder).replicas].map(([name, replica]) => ({
      ...replica,
      terms: terms.get(name) ?? new Map<number, number>(),
      isDamaged,
    }))
  })
  const shards = [...new Set(replicas.map(({ key }) => key))]
  return shards.filter((shard) => needsAbsentVoter(replicas.filter(({ key }) => key === shard)))
}

/** Whether one of a shard's present replicas has an unreadable entry that only an absent voter can decide. */
export function needsAbsentVoter(present: readonly PresentReplica[]): boolean {
  return present.some((replica) =>
    unreadableIndexes(replica).some((index) => isUndecidable(replica, index, present)),
  )
}

function unreadableIndexes({ start, entries, known }: PresentReplica): number[] {
  const lastIndex = [...known].reduce((last, index) => Math.max(last, index), start)
  const indexes = Array.from({ length: lastIndex - start }, (_, at) => start + 1 + at)
  return indexes.filter((index) => !entries.has(index))
}

function isUndecidable(
  { configuration, terms }: PresentReplica,
  index: number,
  present: readonly PresentReplica[],
): boolean {
  const { voters, outgoing = [] } = configuration
  const replicaOf = (voter: number) => present.find(({ replicaId }) => replicaId === voter)
  const members = [...voters, ...outgoing].map(replicaOf)
  if (!members.includes(undefined)) return false
  // An entry whose term the WAL does not list is taken to be the same entry.
  const term = terms.get(index)
  const lists = (other: PresentReplica) =>
    other.known.has(index) && (term === undefined || (other.terms.get(index) ?? term) === term)
  const canRepair = (other: PresentReplica | undefined) =>
    other !== undefined && (index <= other.start || (lists(other) && other.entries.has(index)))
  if (members.some(canRepair)) return false
  const lacks = (other: PresentReplica | undefined) =>
    other !== undefined && !other.isDamaged && !lists(other)
  return [voters, outgoing].some(
    (half) => half.length > 0 && half.map(replicaOf).filter(lacks).length <= half.length / 2,
  )
}
