// Brings prepared logs to a restore point. A standby does this in each pass for all partitions, and a format does it
// once for those of its node. A plain restore runs the same code, and merely starts with no logs.
import type { TopicMetadata } from '@quorate/node/metadata/machine'
import { type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import type { LogMark } from '@quorate/node/storage/log/log-view'
import { QuorateError } from '@quorate/protocol'
import { bucketOf } from '../files/bucket-access.ts'
import { type BackupFolder, DamagedFileError, dataPath } from '../files/layout.ts'
import { type BackupShard, type DataFile, filesOf, isSameMark } from '../files/manifest.ts'
import type { Backup } from '../files/reader.ts'
import type { PointLog } from '../journal/header.ts'
import { type JournalPoint, type RestorePoint, readPoint } from '../journal/points.ts'
import { removeScratch, unpackPoint } from '../journal/unpack.ts'
import { journalSteps } from './journal-steps.ts'
import type { PreparedLog } from './prepared-log.ts'

export interface WantedLog {
  readonly log: PreparedLog
  readonly topic: TopicMetadata
  /** Where the log ends at the restore point. */
  readonly end: LogMark
}

export interface CopyOptions {
  /** About this many bytes are copied before the progress is saved, or unpacked at a time. */
  readonly stepBytes?: number
  /** Called as entries are copied, with approximate numbers of bytes. Entries that were prepared before do not count. */
  progress?(doneBytes: number, totalBytes: number): void
}

interface Goal extends WantedLog {
  readonly key: ShardKey
  /** The log in the base backup, unless its partition was created later. */
  readonly stored: BackupShard | undefined
  /**
   * The log's start in the base backup. At the point, the log starts later if its entries record that retention has
   * deleted more. They also do so wherever the journal restarts the log.
   */
  readonly startIndex: number
}

const stepBytesMin = 256 * 1024 * 1024
/** Each step costs a few fsyncs for each log, so more logs get larger steps. */
const stepBytesPerLog = 1024 * 1024
/** A log can need one more attempt because its files are damaged, and another because it starts too late. */
const attemptsMax = 3
/**
 * If a prepared log ends at most this long before the base backup, it continues from the journal. That reads less than
 * the backup's files, which also hold entries that are prepared already.
 */
const recentMs = 10 * 60_000

/**
 * Makes each log start and end where it does at the restore point, whatever was prepared before. It yields whenever the
 * caller may stop. The parent of `scratch` must exist.
 */
export function* catchUp(
  point: RestorePoint,
  wanted: readonly WantedLog[],
  scratch: BackupFolder,
  options: CopyOptions,
): Generator<void> {
  const logs = new Map(point.base.manifest.shards.map((log) => [shardKey(log.shard), log]))
  const goals = wanted.map((each): Goal => {
    const key = shardKey(each.log.owner.shard)
    const stored = logs.get(key)
    return { ...each, key, stored, startIndex: stored?.start.index ?? 0 }
  })
  const { stepBytes = Math.max(stepBytesMin, stepBytesPerLog * goals.length), progress } = options
  const copy = new PointCopy(point, scratch, stepBytes, progress)
  try {
    for (let attempt = 1; ; attempt += 1) {
      const behind = goals.filter(({ log, startIndex, end }) => !log.isAt(startIndex, end))
      if (behind[0] === undefined) return
      if (attempt > attemptsMax) throw unreadable(behind[0].log)
      for (const { log, end } of behind) log.rewind((mark) => mark.index <= end.index)
      yield* copy.run(behind)
    }
  } finally {
    removeScratch(scratch)
  }
}

export function unreadable({ folder }: PreparedLog): QuorateError {
  const detail = `the files in ${folder} do not read back as they were written`
  return new QuorateError('QUORATE_STORAGE_FAILED', detail)
}

class PointCopy {
  readonly #base: Backup
  readonly #journal: JournalPoint | undefined
  readonly #scratch: BackupFolder
  readonly #stepBytes: number
  readonly #progress: CopyOptions['progress']
  #doneBytes = 0
  #totalBytes = 0

  constructor(
    { base, journal }: RestorePoint,
    scratch: BackupFolder,
    stepBytes: number,
    progress: CopyOptions['progress'],
  ) {
    this.#base = base
    this.#journal = journal
    this.#scratch = scratch
    this.#stepBytes = stepBytes
    this.#progress = progress
  }

  /** Copies what the logs lack, first from the base backup and then from the journal. No log may end after the point. */
  *run(goals: readonly Goal[]): Generator<void> {
    const base = this.#base
    const journal = this.#journal
    if (journal !== undefined) for (const goal of goals) this.#dropUnproven(goal)
    const ofBase = goals.filter((goal) => this.#needsBase(goal))
    const files = ofBase.flatMap(missingFiles)
    const isNeeded = ({ logs }: JournalPoint): boolean => behindAt(goals, logs).length > 0
    const steps = journal && journalSteps(base, journal, { stepBytes: this.#stepBytes, isNeeded })
    const parts = [...files, ...(steps ?? [])]
    this.#totalBytes = parts.reduce((sum, { sizeBytes }) => sum + sizeBytes, this.#doneBytes)
    bucketOf(base.disk)?.readAhead(
      files.map(({ sha256, sizeBytes }) => ({ path: dataPath(base, sha256), sizeBytes })),
    )
    for (const goal of ofBase) {
      if (goal.stored !== undefined)
        yield* this.#follow(goal, goal.stored, (bytes) => this.#report(this.#doneBytes + bytes))
    }
    if (journal === undefined || steps === undefined) return
    try {
      for (const { name, sizeBytes } of steps.slice(0, -1)) {
        const point = readPoint(base, name)
        yield* this.#step(behindAt(goals, point.logs), point, sizeBytes)
      }
    } catch (error) {
      // The damage may be in another command's chain. If it is in the point's own, the last step finds it again.
      if (!(error instanceof DamagedFileError)) throw error
    }
    const left = goals.filter(({ log, startIndex, end }) => !log.isAt(startIndex, end))
    yield* this.#step(left, journal, steps.at(-1)?.sizeBytes ?? 0)
    this.#report(this.#totalBytes)
  }

  /**
   * Drops entries that may not belong to the journal's history, because they come from a salvaged backup or from the
   * cluster that this one was restored from. Unpacking would take a difference for damage of the journal.
   */
  #dropUnproven({ log, stored, end }: Goal): void {
    const provenIndex = log.committedIndexIn(this.#base.manifest.clusterId)
    const isStored = stored ? log.positionTest(this.#base, stored) : () => false
    log.rewind((mark) => mark.index <= provenIndex || isSameMark(mark, end) || isStored(mark))
  }

  #needsBase({ log: { last }, stored }: Goal): boolean {
    if (this.#journal === undefined || last === undefined) return true
    const isRecent = this.#base.manifest.timeMs - last.appendTimeMs <= recentMs
    return last.index < (stored?.end.index ?? 0) && !isRecent
  }

  /** Brings logs to a point of the journal. In the progress, unpacking and replaying each count for half of `sizeBytes`. */
  *#step(goals: readonly Goal[], journal: JournalPoint, sizeBytes: number): Generator<void> {
    if (goals.length === 0) return
    const beforeBytes = this.#doneBytes
    const known = new Map(goals.flatMap(({ key, log }) => (log.last ? [[key, log.last]] : [])))
    const { manifest } = unpackPoint(
      { base: this.#base, journal },
      {
        scratch: this.#scratch,
        wanted: new Set(goals.map(({ key }) => key)),
        known,
        progress: (done, total) =>
          this.#report(beforeBytes + (sizeBytes / 2) * (done / Math.max(1, total))),
      },
    )
    yield
    const logs = new Map(manifest.shards.map((log) => [shardKey(log.shard), log]))
    const copied = (bytes: number): void =>
      this.#report(Math.min(this.#doneBytes + bytes / 2, beforeBytes + sizeBytes))
    for (const goal of goals) {
      const shard = logs.get(goal.key)
      if (shard !== undefined) yield* this.#follow(goal, shard, copied)
    }
    this.#report(beforeBytes + sizeBytes)
  }

  *#follow(goal: Goal, shard: BackupShard, copied: (bytes: number) => void): Generator<void> {
    const { log, topic, startIndex, end } = goal
    const options = { startIndex, stepBytes: this.#stepBytes, copied }
    const isFollowed = yield* log.follow(this.#base, { topic, shard }, options)
    // A log that was ahead of the point may have deleted old segments that the point still needs. It is copied again.
    if (isFollowed && isSameMark(shard.end, end) && !log.isAt(startIndex, end)) log.discard()
    yield
  }

  #report(doneBytes: number): void {
    this.#doneBytes = Math.min(doneBytes, this.#totalBytes)
    this.#progress?.(Math.floor(this.#doneBytes), this.#totalBytes)
  }
}

/** Returns the goals whose logs end before those of a point. */
function behindAt(goals: readonly Goal[], logs: readonly PointLog[]): Goal[] {
  const ends = new Map(logs.map(({ shard, end }) => [shardKey(shard), end.index]))
  return goals.filter(({ key, log }) => (log.last?.index ?? 0) < (ends.get(key) ?? 0))
}

function missingFiles({ log: { last }, stored }: Goal): readonly DataFile[] {
  if (stored === undefined) return []
  if (last === undefined || last.index < stored.start.index) return filesOf(stored)
  return stored.files.filter((file) => file.last.index > last.index)
}
