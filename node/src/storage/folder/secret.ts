// Stores the cluster secret in the data directory. The file `secret` holds it as 64 plain hex
// digits for operators, and `wal/secret` holds a copy with a checksum. If they differ, `wal/secret`
// wins as long as its checksum is valid. format.ts writes both, and start-up reads them.
//
// While the secret is rotated, both copies have a second line with the new secret, followed by
// `accepted` or `proven`.
import { QuorateError } from '@quorate/protocol'
import type { Disk, Done } from '../disk/disk.ts'
import { replaceFile } from '../disk/replace-file.ts'
import type { DamageReport } from '../log/damage.ts'
import {
  decodeCheckedText,
  encodeCheckedText,
  readCheckedFileSync,
  readFileSync,
  replaceFileSync,
  writeNewFileSync,
} from './checked-text.ts'

export interface StoredSecrets {
  readonly secret: string
  /** The secret that is replacing `secret`. The node accepts both, and proves this one if `isProven` is true. */
  readonly next?: { readonly secret: string; readonly isProven: boolean }
}

export interface FoundSecrets {
  readonly secrets: StoredSecrets
  readonly reports: readonly DamageReport[]
}

const form = /^([0-9a-f]{64})(?:\n([0-9a-f]{64}) (accepted|proven))?$/

export function secretPaths(folder: string): readonly [string, string] {
  return [`${folder}/secret`, `${folder}/wal/secret`]
}

export function writeSecretsSync(disk: Disk, folder: string, secrets: StoredSecrets): void {
  for (const [position, path] of secretPaths(folder).entries()) {
    writeNewFileSync(disk, path, encode(secrets, position))
  }
}

/** Replaces both copies. The copy that wins is replaced first, so a crash leaves either the old or the new secrets. */
export function saveSecrets(disk: Disk, folder: string, secrets: StoredSecrets, done: Done): void {
  const [plain, checked] = secretPaths(folder)
  replaceFile(disk, checked, encode(secrets, 1), (error) => {
    if (error === undefined) replaceFile(disk, plain, encode(secrets, 0), done)
    else done(error)
  })
}

/**
 * Reads the cluster secrets. In `write` mode, a bad copy is restored from the other one. Throws
 * QUORATE_STORAGE_DAMAGED if neither copy is readable.
 */
export function readSecretsSync(disk: Disk, folder: string, mode: 'read' | 'write'): FoundSecrets {
  const paths = secretPaths(folder)
  const plain = decodeSecrets(readFileSync(disk, paths[0]), 0)
  const checked = decodeSecrets(readCheckedFileSync(disk, paths[1]), 1)
  const secrets = checked ?? plain
  if (secrets === undefined) {
    const what = `${paths.join(' and ')}: neither file contains a valid secret`
    const help = 'copy the file from another node of the cluster'
    throw new QuorateError('QUORATE_STORAGE_DAMAGED', `${what}; ${help}`)
  }
  const differing = ([0, 1] as const).filter((position) => {
    const copy = position === 0 ? plain : checked
    return copy === undefined || textOf(copy) !== textOf(secrets)
  })
  const isInterrupted = plain !== undefined && isEarlierRound(plain, secrets)
  if (mode === 'write') {
    // The rename of the newer copy may not be durable yet, and the node is about to act on it.
    if (isInterrupted) disk.syncFolderSync(`${folder}/wal`)
    for (const position of differing) {
      replaceFileSync(disk, paths[position], encode(secrets, position))
    }
  }
  const detail = 'it did not contain the cluster secret'
  const reports = (isInterrupted ? [] : differing).map(
    (position): DamageReport => ({
      state: 'repaired',
      file: paths[position],
      from: 0,
      to: 0,
      detail,
    }),
  )
  return { secrets, reports }
}

/** Returns the secrets that the node of a data directory accepts, oldest first. It changes no file. */
export function acceptedSecretsSync(disk: Disk, folder: string): readonly string[] {
  return acceptedSecrets(readSecretsSync(disk, folder, 'read').secrets)
}

export function acceptedSecrets({ secret, next }: StoredSecrets): readonly string[] {
  return next === undefined ? [secret] : [secret, next.secret]
}

/** Decodes the copy at this position of `secretPaths`. Returns undefined if it is missing or damaged. */
export function decodeSecrets(
  bytes: Uint8Array | undefined,
  position: number,
): StoredSecrets | undefined {
  if (bytes === undefined) return undefined
  const text = position === 0 ? new TextDecoder().decode(bytes).trim() : decodeCheckedText(bytes)
  const [, secret, next, stage] = (typeof text === 'string' && form.exec(text)) || []
  if (secret === undefined) return undefined
  return next === undefined
    ? { secret }
    : { secret, next: { secret: next, isProven: stage === 'proven' } }
}

/**
 * Returns true if the copy without a checksum agrees with the other one, or is one round of a rotation behind it. Only
 * this comparison can show that one of its hex digits has changed into another.
 */
export function isInStep(plain: StoredSecrets, checked: StoredSecrets): boolean {
  return textOf(plain) === textOf(checked) || isEarlierRound(plain, checked)
}

/** Returns true if one round of a rotation leads from `before` to `after`. A crash can leave two such copies. */
function isEarlierRound(before: StoredSecrets, after: StoredSecrets): boolean {
  const { secret, next } = before
  if (next === undefined) return after.secret === secret && after.next?.isProven === false
  const following = next.isProven
    ? { secret: next.secret }
    : { secret, next: { ...next, isProven: true } }
  return textOf(following) === textOf(after)
}

function textOf({ secret, next }: StoredSecrets): string {
  if (next === undefined) return secret
  return `${secret}\n${next.secret} ${next.isProven ? 'proven' : 'accepted'}`
}

function encode(secrets: StoredSecrets, position: number): Uint8Array {
  const text = textOf(secrets)
  return position === 0 ? new TextEncoder().encode(`${text}\n`) : encodeCheckedText(text)
}
