// The identity file of a data directory. It names the cluster, node and incarnation, which never
// change, and the directory's feature level, which only rises. Start-up reads it before trusting
// anything else. There are two copies, and either can restore the other. If they differ only in the
// level, the higher one wins; any other difference is damage. format.ts writes it, and
// node-level.ts raises the level before the node stores data in a new format.
import { QuorateError } from '@quorate/protocol'
import { Mismatch, readValue, s } from '@quorate/protocol/private'
import { firstLevel, latestLevel, levelIn } from '../../limits/level.ts'
import { isJsonObject } from '../../text/shown-json.ts'
import type { Disk, Done } from '../disk/disk.ts'
import { replaceBoth } from '../disk/replace-file.ts'
import type { DamageReport } from '../log/damage.ts'
import {
  decodeCheckedText,
  encodeCheckedText,
  readCheckedFileSync,
  replaceFileSync,
  writeNewFileSync,
} from './checked-text.ts'
import { isLockName } from './layout.ts'
import { type PublicPlan, parsePublicFields, publicPlanOf } from './plan.ts'

export interface Identity {
  /**
   * The feature level of the data in the directory. A version of quorate that does not support this
   * level refuses to start.
   */
  readonly formatVersion: number
  readonly clusterId: string
  readonly nodeId: string
  readonly incarnation: string
  /** The cluster plan from which the directory was formatted, without its secrets. */
  readonly plan: PublicPlan
}

const magic = 'quorate-identity'
const fileSchema = s.inline({
  clusterId: s.text,
  nodeId: s.text,
  incarnation: s.text,
  plan: s.inline({ formatVersion: s.withDefault(s.positive, firstLevel) }),
})

/** Returns true if the directory belongs to one of the cluster's first nodes, and not to an added or replaced one. */
export function isFounder({ plan, nodeId, incarnation }: Identity): boolean {
  return plan.nodes.some((node) => node.id === nodeId && node.incarnation === incarnation)
}

export function identityPaths(folder: string): readonly [string, string] {
  return [`${folder}/identity`, `${folder}/wal/identity`]
}

export function writeIdentitySync(disk: Disk, folder: string, identity: Identity): void {
  const bytes = encodeIdentity(identity)
  for (const path of identityPaths(folder)) writeNewFileSync(disk, path, bytes)
}

/**
 * Saves both copies of the identity after its feature level was raised. If a crash leaves only one
 * copy updated, start-up uses the higher level.
 */
export function saveIdentity(disk: Disk, folder: string, identity: Identity, done: Done): void {
  const bytes = encodeIdentity(identity)
  replaceBoth(disk, identityPaths(folder), bytes, done)
}

/** Writes only the listed fields, because the caller's plan may also hold secrets and the authority's key. */
function encodeIdentity(identity: Identity): Uint8Array {
  const { formatVersion, clusterId, nodeId, incarnation } = identity
  const plan = publicPlanOf(identity.plan)
  return encodeCheckedText({ magic, formatVersion, clusterId, nodeId, incarnation, plan })
}

export interface FoundIdentity {
  readonly identity: Identity
  readonly reports: readonly DamageReport[]
}

/**
 * Reads the identity. In `write` mode, a bad copy is restored from the other one. Throws
 * QUORATE_DATA_NOT_FORMATTED for an empty or missing directory, QUORATE_DATA_FOREIGN for one with
 * unrelated files, QUORATE_FORMAT_VERSION for an unknown feature level, and QUORATE_STORAGE_DAMAGED
 * if no copy is readable or the copies disagree.
 */
export function recoverIdentitySync(
  disk: Disk,
  folder: string,
  mode: 'read' | 'write',
): FoundIdentity {
  const names = disk.listSync(folder).filter((name) => !bystanders.has(name) && !isLockName(name))
  if (names.length === 0) throw new QuorateError('QUORATE_DATA_NOT_FORMATTED', folder)
  const paths = identityPaths(folder)
  const files = paths.map((path) => ({ path, bytes: readCheckedFileSync(disk, path) }))
  if (files.every(({ bytes }) => bytes === undefined)) {
    const ours = names.includes('wal') && names.includes('hard.A')
    if (ours) throw damaged(paths[0], `both copies of the identity are missing; ${replaceIt}`)
    throw new QuorateError(
      'QUORATE_DATA_FOREIGN',
      `${folder} holds ${names.slice(0, 3).join(', ')}`,
    )
  }
  const found = files.map(({ path, bytes }) => {
    return { path, copy: bytes === undefined ? 'the file is missing' : parse(bytes, path) }
  })
  const copies = found.map(({ copy }) => copy)
  const identity = agreedOn(copies, paths)
  const reports = found.flatMap(({ path, copy }): DamageReport[] => {
    if (typeof copy !== 'string') return []
    return [{ state: 'repaired', file: path, from: 0, to: 0, detail: copy }]
  })
  if (mode === 'write') {
    for (const { path, copy } of found) {
      const isWhole = typeof copy !== 'string' && copy.formatVersion === identity.formatVersion
      if (!isWhole) replaceFileSync(disk, path, encodeIdentity(identity))
    }
  }
  return { identity, reports }
}

/**
 * Returns the identity on which the readable copies agree, or throws. If only their feature levels
 * differ, the higher one wins, because a crash may have interrupted an upgrade.
 */
function agreedOn(
  copies: readonly (Identity | string)[],
  paths: readonly [string, string],
): Identity {
  const good = copies.filter((copy) => typeof copy !== 'string')
  const [identity, other = identity] = good
  if (identity === undefined || other === undefined) {
    throw damaged(paths.join(' and '), `no copy of the identity is readable; ${replaceIt}`)
  }
  const formatVersion = Math.max(identity.formatVersion, other.formatVersion)
  const agreed = { ...identity, formatVersion }
  if (JSON.stringify(agreed) !== JSON.stringify({ ...other, formatVersion })) {
    throw damaged(paths[1], `it disagrees with ${paths[0]}`)
  }
  return agreed
}

/** Reads the identity without repairing it. Throws the same errors as `recoverIdentitySync`. */
export function readIdentitySync(disk: Disk, folder: string): Identity {
  return recoverIdentitySync(disk, folder, 'read').identity
}

const replaceIt = 'replace the node (quorate cluster replace-node)'

/** The file names that a data directory may contain and still count as empty. */
const bystanders: ReadonlySet<string> = new Set(['pid', 'lock', 'lost+found', '.DS_Store'])

/** Returns the identity, or a string that describes the damage. Throws QUORATE_FORMAT_VERSION. */
function parse(bytes: Uint8Array, path: string): Identity | string {
  const fields = decodeCheckedText(bytes)
  if (!isJsonObject(fields)) return `bytes 0..${bytes.byteLength}`
  if (fields['magic'] !== magic) return 'it is not an identity file'
  const formatVersion = levelIn(fields['formatVersion'])
  if (formatVersion === undefined || formatVersion > latestLevel) {
    const found = `${path} has version ${String(fields['formatVersion'])}`
    const known = `this version of quorate supports ${firstLevel} to ${latestLevel}`
    throw new QuorateError('QUORATE_FORMAT_VERSION', `${found}, but ${known}; use a newer version`)
  }
  const file = readValue(fileSchema, fields)
  if (file instanceof Mismatch) return file.describe()
  const plan = { ...file.plan, clusterId: file.clusterId, ...parsePublicFields(fields['plan']) }
  return { formatVersion, ...file, plan }
}

function damaged(path: string, what: string): QuorateError {
  return new QuorateError('QUORATE_STORAGE_DAMAGED', `${path}: ${what}`)
}
