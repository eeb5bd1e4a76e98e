// Stores the age of this data directory, and the ages that this node has seen of its peers. The age
// is a counter that the node increments periodically while it is connected to a peer. A directory
// that was restored from a copy has a lower age than its peers have seen, which is how they detect
// it. The file `age` and its copy `wal/age` are in the format of checked-text.ts, and are replaced
// by rename one after the other. If both are missing, the directory counts as new. node-age.ts
// reads them.

import { s } from '@quorate/protocol/private'
import type { Disk, Done } from '../disk/disk.ts'
import { replaceBoth } from '../disk/replace-file.ts'
import { checkedFields, encodeCheckedText, readCheckedFileSync } from './checked-text.ts'
import { formatVersion } from './layout.ts'
import { isMember, isNodeId } from './plan.ts'

/**
 * The age counter of one data directory, identified by node id and incarnation. A replacement
 * node's counter starts from the beginning.
 */
export interface FolderAge {
  readonly nodeId: string
  readonly incarnation: string
  readonly age: number
  /** The runs of the node's process that made the directory older, oldest first. Older versions record none. */
  readonly runs?: readonly AgeRun[]
}

/** One run of a node's process: the first age to which it took the directory, and its boot id. */
export type AgeRun = readonly [fromAge: number, bootId: number]

/** A peer's refusal of this directory as out of date. */
export interface Objection {
  readonly nodeId: string
  readonly reason: string
}

export interface SavedAges extends Pick<FolderAge, 'age' | 'runs'> {
  readonly peers: readonly FolderAge[]
  readonly objections?: readonly Objection[]
}

const magic = 'quorate-age'

function agePaths(folder: string): readonly [string, string] {
  return [`${folder}/age`, `${folder}/wal/age`]
}

export function saveAges(disk: Disk, folder: string, ages: SavedAges, done: Done): void {
  const { age, runs, peers, objections } = ages
  const bytes = encodeCheckedText({ magic, formatVersion, age, runs, peers, objections })
  replaceBoth(disk, agePaths(folder), bytes, done)
}

export function readAgesSync(disk: Disk, folder: string): SavedAges {
  return agesFrom(agePaths(folder).map((path) => readCheckedFileSync(disk, path)))
}

/**
 * Decodes both copies of the age file, and returns the one with the higher age, or else the first.
 * They differ if a crash happened between the two writes.
 */
export function agesFrom(copies: readonly (Uint8Array | undefined)[]): SavedAges {
  let found: SavedAges | undefined
  for (const bytes of copies) {
    const fields = bytes === undefined ? undefined : checkedFields(bytes, { magic, formatVersion })
    const { age, runs, peers, objections } = fields ?? {}
    if (!isAge(age) || (found !== undefined && age <= found.age)) continue
    found = {
      age,
      ...(areRuns(runs) && { runs }),
      peers: agesIn(peers),
      ...(Array.isArray(objections) && { objections: objections.filter(isObjection) }),
    }
  }
  return found ?? { age: 0, peers: [] }
}

function isObjection(value: unknown): value is Objection {
  const { nodeId, reason } = Object(value) as Record<string, unknown>
  return isNodeId(nodeId) && typeof reason === 'string'
}

function areRuns(value: unknown): value is readonly AgeRun[] {
  const isRun = (run: unknown): boolean =>
    Array.isArray(run) && run.length === 2 && run.every(isAge)
  return Array.isArray(value) && value.every(isRun)
}

export function isAge(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
}

export const agesSchema = s.withDefault(
  s.lenient(s.list(s.lenient(s.satisfying(s.anything, isFolderAge, 'an age')))),
  [],
)

/** Returns the valid ages in a JSON value, and ignores anything else. */
export function agesIn(value: unknown): readonly FolderAge[] {
  return Array.isArray(value) ? value.filter(isFolderAge) : []
}

function isFolderAge(value: unknown): value is FolderAge {
  if (typeof value !== 'object' || value === null) return false
  const { age, runs = [] } = value as Record<string, unknown>
  return isMember({ ...value, address: 'host:1' }) && isAge(age) && areRuns(runs)
}
