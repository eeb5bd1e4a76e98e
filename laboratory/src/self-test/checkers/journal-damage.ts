// Damages the journal objects that a restore point needs, and checks that each reader names the damaged object instead
// of using it. Guarantee 96.
import { orDamage, readWhole } from '@quorate/backup/files/catalog'
import { type BackupFolder, DamagedFileError } from '@quorate/backup/files/layout'
import { readHeader } from '@quorate/backup/journal/header'
import { objectPath } from '@quorate/backup/journal/names'
import { choosePoint } from '@quorate/backup/journal/points'
import { unpackPoint } from '@quorate/backup/journal/unpack'
import { verifyPoint } from '@quorate/backup/replay/verify'
import { metadataKey, shardKey } from '@quorate/node/storage/log/log-entry'
import type { JournalTarget } from '../../simulator/cluster/journal-target.ts'
import type { JournalLedger } from './journal-ledger.ts'

export interface DamageContext {
  readonly target: JournalTarget
  readonly ledger: JournalLedger
  readonly scratch: BackupFolder
  /** Returns a random whole number below `bound`. */
  draw(bound: number): number
  count(what: string): void
}

/** Returns the violations. Each object is put back afterwards. */
export function checkDamage(context: DamageContext, name: string): string[] {
  const { base } = choosePoint(context.target.visible(), { backupId: name })
  const needed = context.ledger.neededObjects(base.manifest, name)
  const inBase = base.manifest.shards.find(({ shard }) => shardKey(shard) === metadataKey)
  return [
    ...checkVerification(context, name, needed[context.draw(needed.length)]!),
    ...checkMetadata(context, name, needed, inBase?.end.index ?? 0),
  ]
}

/** Deletes or truncates an object, or changes a bit of its header, which every reader of the chain must read. */
function checkVerification(context: DamageContext, name: string, victim: string): string[] {
  const { target, scratch, draw } = context
  const damage = (bytes: Uint8Array): Uint8Array | undefined =>
    [undefined, bytes.subarray(0, draw(bytes.length)), flipped(bytes, bytes.length - 50)][draw(3)]
  return withDamage(context, victim, damage, (path) => {
    const { problems } = verifyPoint(target.visible(), name, scratch)
    return problems.some(({ file }) => file === path)
  })
}

/** A cluster plan is written from single sections of the objects, so only the hash chain of the entries protects them. */
function checkMetadata(
  context: DamageContext,
  name: string,
  needed: readonly string[],
  knownIndex: number,
): string[] {
  const { target, scratch } = context
  const from = target.visible()
  for (const victim of needed) {
    const { sections } = readHeader(from, victim)
    const last = sections.findLastIndex(
      ({ range }) => range && shardKey(range.shard) === metadataKey,
    )
    const range = sections[last]?.range
    if (range === undefined || range.last.index <= Math.max(knownIndex, range.before.index))
      continue
    const end = sections.slice(0, last + 1).reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    context.count('damaged metadata entries')
    return withDamage(
      context,
      victim,
      (bytes) => flipped(bytes, end - 1),
      (path) => {
        const point = choosePoint(target.visible(), { backupId: name })
        const read = orDamage(() => unpackPoint(point, { scratch, wanted: new Set([metadataKey]) }))
        return read instanceof DamagedFileError && read.path === path
      },
    )
  }
  return []
}

function withDamage(
  { target, count }: DamageContext,
  victim: string,
  damage: (bytes: Uint8Array) => Uint8Array | undefined,
  isNamed: (path: string) => boolean,
): string[] {
  const from = target.visible()
  const path = objectPath(from, victim)
  const bytes = readWhole(from, path)
  target.replace(path, damage(bytes))
  const isFound = isNamed(path)
  target.replace(path, bytes)
  count('damaged objects')
  return isFound ? [] : [`a reader does not name the damaged object ${victim}`]
}

function flipped(bytes: Uint8Array, position: number): Uint8Array {
  return bytes.map((byte, at) => (at === position ? byte ^ 1 : byte))
}
