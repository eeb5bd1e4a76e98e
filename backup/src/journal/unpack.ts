// Turns a restore point into a backup that the code for verifying and restoring can read. It follows the point's chain
// of predecessors back to where each log continues the base backup, and then reads those objects, oldest first. The
// new entries go into data files in a local scratch directory, and the returned manifest exists only in memory.
import { createHash } from 'node:crypto'
import type { DiskFile } from '@quorate/node/storage/disk/disk'
import { metadataKey, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { type LogMark, logBeginMark } from '@quorate/node/storage/log/log-view'
import { bucketOf } from '../files/bucket-access.ts'
import { orDamage } from '../files/catalog.ts'
import { type BackupFolder, DamagedFileError, dataName, reading, writing } from '../files/layout.ts'
import { type BackupShard, isSameMark } from '../files/manifest.ts'
import { type Backup, namesIn } from '../files/reader.ts'
import {
  type ChainHeader,
  decodeHeader,
  readCutBytes,
  readHeaderBytes,
  tailBytes,
} from './header.ts'
import { hourOf, namesOfHour, objectPath } from './names.ts'
import { type JournalPoint, type RestorePoint, withEarlierPoint } from './points.ts'
import { type LogPrefix, UnpackedLog } from './unpacked-log.ts'

export interface UnpackOptions {
  /**
   * A local directory for the unpacked entries. It is created if the point needs it, and its parent must exist. Each
   * call replaces its content. The caller deletes it with `removeScratch`.
   */
  readonly scratch: BackupFolder
  /** The logs that the result must have. By default it has all, and every object that they need is hashed whole. */
  readonly wanted?: ReadonlySet<ShardKey> | undefined
  /**
   * The positions up to which the caller has some logs already. In the result, such a log has that position as its
   * `start`, and no state. The result has the whole log if the journal does not reach back that far.
   */
  readonly known?: ReadonlyMap<ShardKey, LogMark> | undefined
  /** Called after each object. While the chain is followed backwards, `doneBytes` is 0 and `totalBytes` grows. */
  progress?(doneBytes: number, totalBytes: number): void
}

/** An object that has something for the wanted logs. */
interface NeededObject {
  readonly name: string
  /** Where the copy of its header is in the scratch file. */
  readonly headerAt: number
  readonly headerBytes: number
  readonly bodyBytes: number
}

/** Returns the backup that a point stands for. Throws QUORATE_BACKUP_DAMAGED, which names the object. */
export function unpackPoint({ base, journal }: RestorePoint, options: UnpackOptions): Backup {
  const { wanted, known } = options
  if (journal === undefined) {
    const shards = base.manifest.shards.flatMap((log) => {
      if (wanted?.has(shardKey(log.shard)) === false) return []
      const { state: _, ...rest } = log
      const mark = known?.get(shardKey(log.shard))
      return mark && isSameMark(mark, log.end) ? { ...rest, start: log.end, files: [] } : log
    })
    return { ...base, manifest: { ...base.manifest, shards } }
  }
  const unpack = (marks: UnpackOptions['known']): BackupShard[] =>
    new Unpacking(base, journal, { ...options, known: marks }).run()
  let shards = orDamage(() => unpack(known))
  if (shards instanceof DamagedFileError) {
    // The journal before the base backup may have been pruned. Logs that end there are taken from the backup instead.
    const ends = new Map(base.manifest.shards.map(({ shard, end }) => [shardKey(shard), end.index]))
    const later = [...(known ?? [])].filter(([key, { index }]) => index >= (ends.get(key) ?? 0))
    if (later.length === (known?.size ?? 0)) throw shards
    shards = unpack(new Map(later))
  }
  const { timeMs, level, plan } = journal
  return { ...base, manifest: { ...base.manifest, timeMs, level, plan, shards } }
}

/** Deletes the scratch directory of `unpackPoint`, if it exists. */
export function removeScratch(scratch: BackupFolder): void {
  const { disk, folder } = scratch
  const data = `${folder}/${dataName}`
  writing(() => {
    for (const name of namesIn(scratch, data)) disk.removeSync(`${data}/${name}`)
    for (const path of [data, folder]) if (disk.existsSync(path)) disk.removeSync(path)
  })
}

class Unpacking {
  readonly #from: BackupFolder
  readonly #point: JournalPoint
  readonly #options: UnpackOptions
  readonly #logs = new Map<ShardKey, UnpackedLog>()
  /** For each log, the oldest object that it needs. */
  readonly #firstNames = new Map<ShardKey, string>()
  /** True if only the metadata is wanted. Only its sections are then read, and the bodies are not hashed. */
  readonly #isSparse: boolean
  #totalBytes = 0

  constructor(base: Backup, point: JournalPoint, options: UnpackOptions) {
    const { scratch, wanted, known } = options
    this.#from = base
    this.#point = point
    this.#options = options
    this.#isSparse = wanted?.size === 1 && wanted.has(metadataKey)
    const stored = new Map(base.manifest.shards.map((log) => [shardKey(log.shard), log]))
    const from = (start: LogMark): LogPrefix => ({ start, files: [], end: start })
    for (const log of point.logs) {
      const key = shardKey(log.shard)
      if (wanted?.has(key) === false) continue
      const mark = known?.get(key)
      const isKnown = mark !== undefined && mark.index <= log.end.index
      const prefix = isKnown ? from(mark) : (stored.get(key) ?? from(logBeginMark))
      this.#logs.set(key, new UnpackedLog(log, prefix, scratch, point.clusterId))
    }
  }

  run(): BackupShard[] {
    const { scratch, progress } = this.#options
    const headers = createScratch(scratch)
    try {
      const objects = this.#followChain(headers).reverse()
      const reads = objects.map(({ name }) => ({ path: objectPath(this.#from, name) }))
      bucketOf(this.#from.disk)?.readAhead(
        this.#isSparse ? reads.map((read) => ({ ...read, tailBytes })) : reads,
      )
      let doneBytes = 0
      for (const { name, headerAt, headerBytes, bodyBytes } of objects) {
        const bytes = new Uint8Array(headerBytes)
        writing(() => headers.readSync(bytes, headerAt))
        this.#ofObject(name, (path) => this.#readBody(decodeHeader(bytes, path), path))
        doneBytes += bodyBytes
        progress?.(doneBytes, this.#totalBytes)
      }
    } finally {
      headers.close()
    }
    const logs = [...this.#logs.values()]
    return this.#ofObject(this.#point.name, (path) => logs.map((log) => log.finish(path)))
  }

  /**
   * Returns the objects that the logs need, newest first. Their headers are copied into a file, because a day of them
   * may not fit into memory, and reading them again would interrupt the downloads of the bodies.
   */
  #followChain(headers: DiskFile): NeededObject[] {
    const open = new Map([...this.#logs].filter(([, log]) => !log.isComplete))
    const objects: NeededObject[] = []
    let headerAt = 0
    let hour: string | undefined
    for (let name = this.#point.name; open.size > 0;) {
      if (hour !== hourOf(name)) this.#announceHeaders(name)
      hour = hourOf(name)
      const { bytes, header } = this.#ofObject(name, (path) => this.#readHeader(name, path))
      const ranges = header.ranges.filter(({ shard }) => open.has(shardKey(shard)))
      for (const range of ranges) {
        const key = shardKey(range.shard)
        this.#firstNames.set(key, name)
        if (open.get(key)?.canBeginWith(range)) open.delete(key)
      }
      if (ranges.length > 0) {
        const bodyBytes = header.sections
          .filter(({ range }) => !this.#isSparse || range === ranges[0])
          .reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
        objects.push({ name, headerAt, headerBytes: bytes.byteLength, bodyBytes })
        writing(() => headers.writeSync(bytes, headerAt))
        headerAt += bytes.byteLength
        this.#totalBytes += bodyBytes
      }
      this.#options.progress?.(0, this.#totalBytes)
      const [unjoined] = open.values()
      if (header.previous !== undefined) name = header.previous
      else if (unjoined !== undefined) {
        const problem = `continues ${unjoined.name} from a backup that is missing or damaged`
        throw new DamagedFileError(objectPath(this.#from, name), problem)
      }
    }
    return objects
  }

  /** Lets a bucket fetch the headers of an hour concurrently, although each names only its own predecessor. */
  #announceHeaders(newest: string): void {
    const from = this.#from
    const bucket = bucketOf(from.disk)
    if (bucket === undefined) return
    const names = namesOfHour(from, hourOf(newest)).filter((name) => name <= newest)
    bucket.readAhead(names.reverse().map((name) => ({ path: objectPath(from, name), tailBytes })))
  }

  #readHeader(name: string, path: string): { bytes: Uint8Array; header: ChainHeader } {
    const bytes = readHeaderBytes(this.#from, name)
    const header = decodeHeader(bytes, path)
    if (header.clusterId !== this.#point.clusterId)
      throw new DamagedFileError(path, 'belongs to another cluster')
    return { bytes, header }
  }

  #readBody(header: ChainHeader, path: string): void {
    const { name, ranges, sections, bodySha256 } = header
    const logs = new Map(
      ranges.flatMap((range) => {
        const key = shardKey(range.shard)
        const log = this.#logs.get(key)
        const firstName = this.#firstNames.get(key)
        if (log === undefined || firstName === undefined || name < firstName) return []
        log.beginRange(range)
        return [[range, log] as const]
      }),
    )
    const hash = this.#isSparse ? undefined : createHash('sha256')
    const file = reading(path, () => this.#from.disk.openSync(path, 'read'))
    try {
      let position = 0
      for (const { range, sizeBytes } of sections) {
        const log = range && logs.get(range)
        if (log !== undefined || hash !== undefined) {
          const bytes = new Uint8Array(sizeBytes)
          reading(path, () => file.readSync(bytes, position))
          hash?.update(bytes)
          if (range !== undefined) log?.add(range, bytes, path)
        }
        position += sizeBytes
      }
      if (hash !== undefined) readCutBytes(file, header, path)
    } finally {
      file.close()
    }
    if (hash !== undefined && hash.digest('hex') !== bodySha256)
      throw new DamagedFileError(path, 'does not match its SHA-256')
  }

  /** Runs a step that reads one object. If that object is damaged, the error also says what can still be restored. */
  #ofObject<Result>(name: string, step: (path: string) => Result): Result {
    const result = orDamage(() => step(objectPath(this.#from, name)))
    if (result instanceof DamagedFileError) throw withEarlierPoint(this.#from, name, result)
    return result
  }
}

/** Creates an empty scratch directory, and returns its file for headers. */
function createScratch(scratch: BackupFolder): DiskFile {
  const { disk, folder } = scratch
  removeScratch(scratch)
  return writing(() => {
    disk.makeFolderSync(folder)
    disk.makeFolderSync(`${folder}/${dataName}`)
    return disk.openSync(`${folder}/${dataName}/headers`, 'create')
  })
}
