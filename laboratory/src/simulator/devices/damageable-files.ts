// Finds what a fault can damage on a simulated disk; simulated-damage.ts does the damage. Files are
// listed by kind, from their synced names and in a fixed order, so that "the second segment" means
// the same after a fault plan has been shrunk.

import {
  checkpointIndexOf,
  parseReplicaFolderName,
  segmentIndexOf,
  shardsFolder,
} from '@quorate/node/storage/folder/layout'
import { decodeEntryHeader, entryHeaderBytes } from '@quorate/node/storage/log/entry-format'
import { type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { walFolder, walNumberOf } from '@quorate/node/storage/log-files/wal-file'
import { viewOf } from '@quorate/protocol'
import { syncedImage } from './intact-copies.ts'
import type { SimulatedDisk } from './simulated-disk.ts'

export const damageableKinds = [
  'wal',
  'segment',
  'checkpoint',
  'hard.A',
  'hard.B',
  'manifest.A',
  'manifest.B',
  'identity',
  'wal/identity',
  'secret',
] as const
export type DamageableKind = (typeof damageableKinds)[number]

export interface DamageableFile {
  readonly kind: DamageableKind
  readonly path: string
  readonly sizeBytes: number
  /** The shard that a segment or checkpoint belongs to. */
  readonly group?: ShardKey
  readonly replicaId?: number
  /** The number of a WAL file, the first index of a segment, or the index of a checkpoint. */
  readonly number?: number
}

/** Lists the files that can be damaged in `folder`, the node's data directory. */
export function damageableFiles(disk: SimulatedDisk, folder: string): DamageableFile[] {
  const view = disk.syncedView()
  const files: DamageableFile[] = []
  const add = (file: Omit<DamageableFile, 'sizeBytes'>): void => {
    if (!view.existsSync(file.path)) return
    files.push({ ...file, sizeBytes: view.openSync(file.path, 'read').sizeSync() })
  }
  for (const name of view.listSync(walFolder(folder))) {
    const number = walNumberOf(name)
    if (number !== undefined) add({ kind: 'wal', path: `${walFolder(folder)}/${name}`, number })
  }
  for (const name of view.listSync(shardsFolder(folder))) {
    const replica = parseReplicaFolderName(name)
    if (replica === undefined) continue
    const owner = { group: shardKey(replica.shard), replicaId: replica.replicaId }
    const replicaPath = `${shardsFolder(folder)}/${name}`
    for (const each of view.listSync(replicaPath)) {
      const path = `${replicaPath}/${each}`
      const first = segmentIndexOf(each)
      const index = checkpointIndexOf(each)
      if (first !== undefined) add({ kind: 'segment', path, ...owner, number: first })
      if (index !== undefined) add({ kind: 'checkpoint', path, ...owner, number: index })
    }
  }
  for (const kind of damageableKinds) {
    if (kind !== 'wal' && kind !== 'segment' && kind !== 'checkpoint') {
      add({ kind, path: `${folder}/${kind}` })
    }
  }
  return files
}

/**
 * Returns the file at index `number` among the files of this kind, wrapping around at the end.
 * Returns undefined if there is no such file.
 */
export function pickFile(
  disk: SimulatedDisk,
  folder: string,
  kind: DamageableKind,
  number: number,
): DamageableFile | undefined {
  const files = damageableFiles(disk, folder).filter((file) => file.kind === kind)
  return files[number % Math.max(files.length, 1)]
}

export interface EntryPlace {
  readonly path: string
  /** The position of the entry's payload in the file. */
  readonly payloadAt: number
  readonly payloadBytes: number
  /** The offset of the entry's first record, or -1 if it has no records. */
  readonly baseOffset: number
}

/** The position of the chain hash within an entry header. */
const chainAt = 32

/**
 * Finds every copy of one entry in WAL files and segments by searching the bytes for its chain
 * hash, whether or not recovery would read that copy. `chain` has 16 hex digits, as `chainText`
 * returns them.
 */
export function entryPlaces(
  disk: SimulatedDisk,
  folder: string,
  entry: { readonly index: number; readonly chain: string },
): EntryPlace[] {
  const image = syncedImage(disk)
  const wanted = Buffer.from(entry.chain, 'hex')
  return damageableFiles(disk, folder)
    .filter(({ kind }) => kind === 'wal' || kind === 'segment')
    .flatMap(({ path }) => {
      const bytes = image.bytes(path)!
      return headersOf(bytes, wanted)
        .map((position) => ({ position, header: decodeEntryHeader(viewOf(bytes), position) }))
        .flatMap(({ position, header }) => {
          if (header?.index !== entry.index) return []
          const { payloadBytes, baseOffset } = header
          return [{ path, payloadAt: position + entryHeaderBytes, payloadBytes, baseOffset }]
        })
    })
}

/**
 * Whether the page cache holds a copy of the entry that `entryPlaces` does not find. A process that was killed before
 * its fsync leaves such a copy, and recovers it at its next start.
 */
export function hasUnsyncedCopy({ tree }: SimulatedDisk, chain: string): boolean {
  const wanted = Buffer.from(chain, 'hex')
  const named = new Set(tree.syncedFiles())
  return [...tree.files()].some((file) => {
    const cached = new Uint8Array(file.size)
    file.read(cached, 0)
    const synced = named.has(file) ? headersOf(file.synced(), wanted) : []
    return headersOf(cached, wanted).some((position) => !synced.includes(position))
  })
}

/** Returns the positions at which an entry header with this chain hash may begin. */
function headersOf(bytes: Uint8Array, chain: Buffer): number[] {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const positions: number[] = []
  let found = text.indexOf(chain)
  while (found !== -1) {
    const position = found - chainAt
    if (position >= 0 && position + entryHeaderBytes <= bytes.byteLength) positions.push(position)
    found = text.indexOf(chain, found + 1)
  }
  return positions
}
