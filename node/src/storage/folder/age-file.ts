// Stores the age of this data directory, and the ages that this node has seen of its peers. The age
// is a counter that the node increments periodically while it is connected to a peer. A directory
// that was restored from a copy has a lower age than its peers have seen, which is how they detect
// it. The file `age` and its copy `wal/age` are in the format of checked-text.ts, and are replaced
// by rename one after the other. If both are missing, the directory counts as new. node-age.ts
// reads them.

import { s, type ValueOf } from '@quorate/protocol/private'
import { incarnationFields, nodeIdSchema } from '../../text/node-id.ts'
import type { Disk, Done } from '../disk/disk.ts'
import { replaceBoth } from '../disk/replace-file.ts'
import { checkedFields, encodeCheckedText, readCheckedFileSync } from './checked-text.ts'
import { formatVersion } from './layout.ts'

const runsSchema = s.list<AgeRun>(s.tuple(s.count, s.count))

export const ageSchema = s.inline({
  ...incarnationFields,
  age: s.count,
  /** The runs of the node's process that made the directory older, oldest first. Older versions record none. */
  runs: s.optional(runsSchema),
})
/**
 * The age counter of one data directory, identified by node id and incarnation. A replacement
 * node's counter starts from the beginning.
 */
export interface FolderAge extends ValueOf<typeof ageSchema> {}

/** Keeps the valid ages in a list, and ignores anything else. */
export const agesSchema = s.withDefault(s.lenient(s.list(s.lenient(s.verbatim(ageSchema)))), [])

/** One run of a node's process: the first age to which it took the directory, and its boot id. */
export type AgeRun = readonly [fromAge: number, bootId: number]

const objectionSchema = s.inline({
  nodeId: nodeIdSchema,
  reason: s.text,
})
/** A peer's refusal of this directory as out of date. */
export interface Objection extends ValueOf<typeof objectionSchema> {}

const savedSchema = s.inline({
  age: s.count,
  runs: s.optional(s.lenient(runsSchema)),
  peers: agesSchema,
  objections: s.optional(s.lenient(s.list(s.lenient(s.verbatim(objectionSchema))))),
})
export interface SavedAges extends ValueOf<typeof savedSchema> {}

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
    const copy = checkedFields(bytes, magic, savedSchema)
    if (copy !== undefined && (found === undefined || copy.age > found.age)) found = copy
  }
  return found ?? { age: 0, peers: [] }
}
