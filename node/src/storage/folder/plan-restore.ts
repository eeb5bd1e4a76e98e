// The part of a cluster plan that says which backup the cluster is restored from. It fixes every input of the
// restore, so that each machine derives the same logs without talking to the others. It stays in the plan
// afterwards, because it also records which earlier cluster issued the ids of restored topics and groups.
import { QuorateError } from '@quorate/protocol'
import { isJsonObject } from '../../text/shown-json.ts'

/** An earlier cluster, and the range of topic and group ids that it issued. Both ids are metadata indexes. */
export interface IdOrigin {
  readonly clusterId: string
  /** The highest id in the range. The range begins after that of the previous origin. */
  readonly lastIndex: number
  /** True if the topic ids that this cluster gave to clients identify the cluster (see topic-ids.ts). */
  readonly isTagged: boolean
}

export interface PlanRestore {
  readonly backupId: string
  /** The SHA-256 of the backup's manifest, as 64 hex digits. */
  readonly manifestSha256: string
  /** The SHA-256 of the new cluster's first metadata state. Every founding node must derive this state. */
  readonly metadataSha256: string
  /** The time of the restore, in milliseconds since 1970. */
  readonly timeMs: number
  /** The clusters that this one descends from, oldest first. Invariant: there is one or more, and `lastIndex` rises. */
  readonly origins: readonly IdOrigin[]
}

/** Parses the field `restore` of a cluster plan. Throws QUORATE_INVALID_ARGUMENT if it is malformed. */
export function parseRestore(found: unknown): { readonly restore?: PlanRestore } {
  if (found === undefined) return {}
  const fields = isJsonObject(found) ? found : {}
  const { backupId, manifestSha256, metadataSha256, timeMs } = fields
  if (typeof backupId !== 'string') throw invalid('backupId')
  if (!isHex(manifestSha256, 64)) throw invalid('manifestSha256')
  if (!isHex(metadataSha256, 64)) throw invalid('metadataSha256')
  if (!isPositive(timeMs)) throw invalid('timeMs')
  const origins = parseOrigins(fields['origins'])
  return { restore: { backupId, manifestSha256, metadataSha256, timeMs, origins } }
}

function parseOrigins(found: unknown): IdOrigin[] {
  if (!Array.isArray(found) || found.length === 0) throw invalid('origins')
  const origins: IdOrigin[] = []
  for (const each of found) {
    const { clusterId, lastIndex, isTagged } = isJsonObject(each) ? each : {}
    const isValid = isHex(clusterId, 16) && isPositive(lastIndex) && typeof isTagged === 'boolean'
    if (!isValid || lastIndex <= (origins.at(-1)?.lastIndex ?? 0)) throw invalid('origins')
    origins.push({ clusterId, lastIndex, isTagged })
  }
  return origins
}

export function isHex(value: unknown, digits: number): value is string {
  return typeof value === 'string' && value.length === digits && /^[0-9a-f]+$/.test(value)
}

function isPositive(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0
}

function invalid(field: string): QuorateError {
  return new QuorateError('QUORATE_INVALID_ARGUMENT', `the plan has no valid restore.${field}`)
}
