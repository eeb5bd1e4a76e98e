// The manifest of a backup, which lists everything that a restore needs. A backup exists from the moment at which its
// manifest does. The manifest holds only the public part of the cluster plan, so it contains no secret and no key.
import { latestLevel, levelIn } from '@quorate/node/limits/level'
import { decodeCheckedText, encodeCheckedText } from '@quorate/node/storage/folder/checked-text'
import { type PublicPlan, parsePublicFields, publicPlanOf } from '@quorate/node/storage/folder/plan'
import { chainText, parseChainText, sameChain } from '@quorate/node/storage/log/chain'
import { metadataKey, type ShardId, shardKey } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { isJsonObject } from '@quorate/node/text/shown-json'
import { Mismatch, matches, readValue, s, type ValueOf } from '@quorate/protocol/private'
import {
  type BackupFolder,
  backupFormatVersion,
  DamagedFileError,
  isBackupId,
  newerFormat,
} from './layout.ts'

export interface DataFile {
  /** The SHA-256 of the whole file, which is also its name. */
  readonly sha256: string
  readonly sizeBytes: number
  /** The scratch directory that holds the file, if it was unpacked from the journal. No stored manifest has this. */
  readonly location?: BackupFolder
}

export interface EntryFile extends DataFile {
  /** The position of the file's last entry. */
  readonly last: LogMark
}

/** One log in a backup: the state at its start, and the entries that follow. */
export interface BackupShard {
  readonly shard: ShardId
  /** The name of the topic, for messages. The metadata has none. */
  readonly topic?: string
  /** The position just before the first entry. */
  readonly start: LogMark
  /** The state of the shard's machine at `start`. Invariant: it is absent exactly if `start.index` is 0. */
  readonly state?: DataFile
  /** The entries after `start`, in order and without gaps. */
  readonly files: readonly EntryFile[]
  /** The position of the last entry, or `start` if there is none. */
  readonly end: LogMark
}

export interface BackupContents {
  /** The feature level that is needed to read the logs. */
  readonly level: number
  /** The time of the cut, in milliseconds since 1970. */
  readonly timeMs: number
  /** A consistent backup shows the cluster at one instant. The logs of a salvaged one may end at different times. */
  readonly kind: 'consistent' | 'salvaged'
  /** The cluster plan from which the metadata state at index 0 follows. */
  readonly plan: PublicPlan
  /** The metadata, and every partition that exists at the end of the metadata log. */
  readonly shards: readonly BackupShard[]
  /** The report of a salvaged backup, as JSON. */
  readonly report?: unknown
  /**
   * In a salvaged backup, the name of the newest restore point that the journal had. The backup includes what could be
   * read of that point, and so replaces it as the default of a restore, even if the point is damaged.
   */
  readonly replacedPoint?: string | undefined
}

export interface BackupManifest extends BackupContents {
  readonly id: string
  readonly clusterId: string
}

const magic = 'quorate-backup'

export const backupIdSchema = s.satisfying(s.text, isBackupId, 'a backup id')
// A row must have exactly these items, so a further item needs a new format version.
const fileItems = [s.hex(64), s.count] as const
const markItems = [s.count, s.count, s.hex(16), s.count, s.count] as const
export const markSchema = s.tuple(...markItems)
type MarkRow = ValueOf<typeof markSchema>
const shardSchema = s.inline({
  topicId: s.count,
  partition: s.count,
  topic: s.optional(s.text),
  start: markSchema,
  state: s.optional(s.tuple(...fileItems)),
  files: s.list(s.tuple(...fileItems, ...markItems)),
  end: markSchema,
})
const manifestSchema = s.inline({
  id: backupIdSchema,
  clusterId: s.hex(16),
  level: s.positive,
  timeMs: s.count,
  kind: s.oneOf('consistent', 'salvaged'),
  shards: s.list(shardSchema),
  plan: s.verbatim(s.inline({ clusterId: s.text, nodes: s.anything })),
  report: s.optional(s.anything),
  replacedPoint: s.optional(s.text),
})

export function shardName({ shard, topic }: Pick<BackupShard, 'shard' | 'topic'>): string {
  if (shardKey(shard) === metadataKey) return 'the metadata'
  return `partition ${shard.partition} of ${topic ?? `topic ${shard.topicId}`}`
}

export function filesOf({ state, files }: BackupShard): readonly DataFile[] {
  return state === undefined ? files : [state, ...files]
}

/** Returns the total size of the shards' data files. */
export function sizeOf(shards: readonly BackupShard[]): number {
  return shards.flatMap(filesOf).reduce((sum, file) => sum + file.sizeBytes, 0)
}

/** Returns true if both marks end the same log. The chain hash covers every entry up to the index. */
export function isSameMark(one: LogMark, other: LogMark): boolean {
  return one.index === other.index && sameChain(one.chain, other.chain)
}

type LogEnd = Pick<LogMark, 'index' | 'term'>

/** Returns true if the log that ends at `one` is more up to date than the other, as Raft's election compares them. */
export function isAhead(one: LogEnd, other: LogEnd): boolean {
  return one.term === other.term ? one.index > other.index : one.term > other.term
}

export function encodeManifest(manifest: BackupManifest): Uint8Array {
  const { id, clusterId, level, timeMs, kind, plan, report, replacedPoint, shards } = manifest
  return encodeCheckedText({
    magic,
    formatVersion: backupFormatVersion,
    id,
    clusterId,
    level,
    timeMs,
    kind,
    plan: publicPlanOf(plan),
    report,
    replacedPoint,
    shards: shards.map(({ shard, topic, start, state, files, end }) => ({
      topicId: shard.topicId,
      partition: shard.partition,
      topic,
      start: markRow(start),
      state: state && [state.sha256, state.sizeBytes],
      files: files.map(({ sha256, sizeBytes, last }) => [sha256, sizeBytes, ...markRow(last)]),
      end: markRow(end),
    })),
  })
}

/**
 * Returns the fields of a manifest or a catalog. Throws QUORATE_BACKUP_DAMAGED if its checksum or its `magic` is wrong,
 * and QUORATE_FORMAT_VERSION if a newer version wrote it.
 */
export function checkedBackupFields(
  bytes: Uint8Array,
  path: string,
  expectedMagic: string,
  versionMax: number = backupFormatVersion,
): Readonly<Record<string, unknown>> {
  const fields = decodeCheckedText(bytes)
  if (!isJsonObject(fields)) throw new DamagedFileError(path, 'does not match its checksum')
  const { magic: found, formatVersion } = fields
  if (found !== expectedMagic || !matches(s.count, formatVersion))
    throw new DamagedFileError(path, 'is another kind of file')
  if (formatVersion > versionMax)
    throw newerFormat(path, `backup format ${formatVersion}`, versionMax)
  return fields
}

/** Decodes a manifest. Throws QUORATE_BACKUP_DAMAGED or QUORATE_FORMAT_VERSION, and names `path` in both. */
export function decodeManifest(bytes: Uint8Array, path: string): BackupManifest {
  const fields = checkedBackupFields(bytes, path, magic)
  const level = levelIn(fields['level'])
  if (level !== undefined && level > latestLevel)
    throw newerFormat(path, `feature level ${level}`, latestLevel)
  try {
    const found = readValue(manifestSchema, fields)
    if (found instanceof Mismatch) throw new Error(found.describe())
    expect(found.plan.clusterId === found.clusterId, 'cluster plan')
    parsePublicFields({ nodes: found.plan.nodes })
    const shards = found.shards.map(shardOf)
    for (const { start, state, files, end } of shards) {
      expect((state === undefined) === (start.index === 0), 'state at a log start')
      expect(isSameMark(files.at(-1)?.last ?? start, end), 'end of a log')
    }
    const keys = new Set(shards.map(({ shard }) => shardKey(shard)))
    expect(keys.size === shards.length && keys.has(metadataKey), 'list of shards')
    return { ...found, shards, plan: found.plan as PublicPlan }
  } catch (cause) {
    throw new DamagedFileError(path, `is not a valid manifest: ${(cause as Error).message}`)
  }
}

function expect(isValid: boolean, what: string): void {
  if (!isValid) throw new Error(`it has an invalid ${what}`)
}

function shardOf(found: ValueOf<typeof shardSchema>): BackupShard {
  const { topicId, partition, topic, start, state, files, end } = found
  return {
    shard: { topicId, partition },
    ...(topic !== undefined && { topic }),
    start: markOf(start),
    ...(state !== undefined && { state: { sha256: state[0], sizeBytes: state[1] } }),
    files: files.map(([sha256, sizeBytes, ...last]) => ({ sha256, sizeBytes, last: markOf(last) })),
    end: markOf(end),
  }
}

export function markRow({ index, term, chain, endOffset, appendTimeMs }: LogMark): MarkRow {
  return [index, term, chainText(chain), endOffset, appendTimeMs]
}

export function markOf([index, term, chain, endOffset, appendTimeMs]: MarkRow): LogMark {
  return { index, term, chain: parseChainText(chain)!, endOffset, appendTimeMs }
}
