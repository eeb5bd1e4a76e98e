// Damages one file of a stopped node, as a disk or a person might: it flips a bit, truncates the
// file, overwrites it with zeros or deletes it. The position is random, but always in the used part
// of the file, because the zeros after the last batch of a WAL file hold no data.
import * as fs from 'node:fs'
import { join } from 'node:path'
import type { Random } from '@quorate/actors'
import { damageableKinds } from '../../simulator/devices/damageable-files.ts'

export const damages = ['flip', 'truncate', 'zero', 'delete'] as const
export type Damage = (typeof damages)[number]

/**
 * The kinds of file that can be damaged: the same as in the simulation, plus the second copy of the cluster's
 * secret.
 */
export const fileKinds = [...damageableKinds, 'wal/secret'] as const
export type FileKind = (typeof fileKinds)[number]

const pieceBytes = 1024 * 1024
const zeros = Buffer.alloc(pieceBytes)

/** Returns the files of one kind in a fixed order, as paths relative to the data directory. */
export function filesOfKind(data: string, kind: FileKind): string[] {
  const present = (names: readonly string[]) =>
    names.filter((name) => fs.existsSync(join(data, name)))
  if (kind === 'wal') {
    const names = fs.readdirSync(join(data, 'wal')).filter((name) => /^wal-\d+$/.test(name))
    return names
      .sort()
      .map((name) => `wal/${name}`)
      .filter((name) => usedBytes(join(data, name)) > 4096)
  }
  if (kind !== 'segment' && kind !== 'checkpoint') return present([kind])
  const prefix = kind === 'segment' ? 'seg-' : 'checkpoint-'
  return fs
    .readdirSync(join(data, 'groups'))
    .sort()
    .flatMap((shard) => {
      const names = fs.readdirSync(join(data, 'groups', shard)).sort()
      const own = names.filter((name) => name.startsWith(prefix) && !name.endsWith('.tmp'))
      return own.map((name) => `groups/${shard}/${name}`)
    })
}

export interface DamagedRange {
  /** The path, relative to the data directory. */
  readonly file: string
  readonly from: number
  readonly to: number
}

export function damageFile(
  data: string,
  file: string,
  damage: Damage,
  random: Random,
): DamagedRange {
  const path = join(data, file)
  const used = usedBytes(path)
  const at = random.integer('damage', used)
  if (damage === 'delete') fs.rmSync(path)
  if (damage === 'truncate') fs.truncateSync(path, at)
  if (damage === 'zero') overwrite(path, at, new Uint8Array(used - at))
  if (damage === 'flip') {
    const byte = new Uint8Array(1)
    const descriptor = fs.openSync(path, 'r')
    fs.readSync(descriptor, byte, 0, 1, at)
    fs.closeSync(descriptor)
    overwrite(path, at, new Uint8Array([byte[0]! ^ (1 << random.integer('bit', 8))]))
  }
  return { file, from: damage === 'delete' ? 0 : at, to: damage === 'flip' ? at + 1 : used }
}

function overwrite(path: string, at: number, bytes: Uint8Array): void {
  const descriptor = fs.openSync(path, 'r+')
  fs.writeSync(descriptor, bytes, 0, bytes.byteLength, at)
  fs.closeSync(descriptor)
}

/** Returns the length without trailing zeros, which make up most of a new WAL file. */
function usedBytes(path: string): number {
  const descriptor = fs.openSync(path, 'r')
  try {
    const piece = Buffer.alloc(pieceBytes)
    let end = fs.fstatSync(descriptor).size
    while (end > 0) {
      const from = Math.max(0, end - pieceBytes)
      const read = fs.readSync(descriptor, piece, 0, end - from, from)
      if (!piece.subarray(0, read).equals(zeros.subarray(0, read))) {
        const last = piece.subarray(0, read).findLastIndex((byte) => byte !== 0)
        return from + last + 1
      }
      end = from
    }
    return 0
  } finally {
    fs.closeSync(descriptor)
  }
}
