// Writes backups to a directory. A run only adds files until it publishes its manifest, which it does after all data
// is synced. A crash or a full disk at any moment therefore leaves the earlier backups as they were. A stored file
// in a directory is read before it is reused, so that its damage does not pass into the new backup. In a bucket, that
// would download the whole backup, so only its size is checked. shared-bucket.ts has the rules that replace the lock.

import { required } from '@quorate/node/observe/invariants'
import { folderOf } from '@quorate/node/storage/disk/disk'
import { replaceFileSync, writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import { type ShardId, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { BucketError, bucketOf } from './bucket-access.ts'
import { type Catalog, encodeCatalog, orDamage, readCatalog } from './catalog.ts'
import { checkContent, checkPresent, readBlocks } from './data-file.ts'
import { defaultFileBytesMax } from './file-sizes.ts'
import { type Inventory, takeInventory } from './inventory.ts'
import {
  type BackupFolder,
  backupId,
  catalogPath,
  checkOwner,
  DamagedFileError,
  dataName,
  journalName,
  manifestPath,
  manifestsName,
  sequenceOf,
  temporaryName,
  writing,
} from './layout.ts'
import {
  type BackupContents,
  type DataFile,
  decodeManifest,
  encodeManifest,
  filesOf,
} from './manifest.ts'
import { NewFile } from './new-file.ts'
import { type JournalPruner, type Keep, type Pruned, prune } from './prune.ts'
import { type Backup, backupIds, namesIn, presentIds, readBackup } from './reader.ts'
import { type ShardTarget, ShardWriter } from './shard-writer.ts'
import { type BucketContents, listBucket, overtakerOf } from './shared-bucket.ts'
import { StoredFiles } from './stored-files.ts'
import { encodeTrailer, type Trailer, trailerBytes } from './trailer.ts'

export interface BackupWriterOptions extends BackupFolder {
  readonly clusterId: string
  /** The lock on the directory, which the caller must hold until it has closed the writer. See lock.io.ts. */
  readonly lock: {
    isHeld(): boolean
    /** A name that no other run has. It keeps the temporary files of two runs apart if one takes the lock over. */
    readonly name?: string
  }
  /** The size at which a small entry file ends. See file-sizes.ts. */
  readonly fileBytesMax?: number
  /** Marks the directory as one with a journal as soon as the writer opens it. No later run removes the mark. */
  readonly hasJournal?: true
}

/** A file of an earlier run that this run has found missing or damaged. The new backup does not depend on the damage. */
export interface FoundDamage {
  readonly error: DamagedFileError
  /** True if this run has written the file again, which also repairs the earlier backups that list it. */
  readonly isRepaired: boolean
}

/** The number of unfinished files above which the oldest small one is completed, to bound the use of file descriptors. */
const openFilesMax = 64
const catalogWritesMax = 3
const gatheredBytes = 256 * 1024

export class BackupWriter implements BackupFolder {
  readonly disk: BackupFolder['disk']
  readonly folder: string
  readonly #options: BackupWriterOptions
  readonly #target: ShardTarget
  readonly #shards = new Map<ShardKey, ShardWriter>()
  readonly #stored = new Map<ShardKey, StoredFiles>()
  /** Says for each stored file that has been checked whether it is intact. */
  readonly #usable = new Map<string, boolean>()
  /** The damaged data files, by their SHA-256. */
  readonly #damage = new Map<string, FoundDamage>()
  readonly #damagedSizes = new Set<number>()
  readonly #inventory: Inventory
  /** The unfinished files, oldest first, each with the function that completes it. */
  readonly #open = new Map<NewFile, { readonly flush: () => void; readonly isLarge: boolean }>()
  readonly #gathered = new Uint8Array(gatheredBytes)
  /** In a bucket, the sequence number of the next backup. A run in a directory chooses it when it publishes. */
  #sequence: number | undefined
  #createdFiles = 0
  #hasLargeFiles = false
  #sealedBytes = 0
  /** The error of the first change that failed. The open files may be incomplete after it. */
  #failure: unknown

  /**
   * Opens the directory, and creates it if needed. Throws QUORATE_BACKUP_FOREIGN if it belongs to another cluster, or
   * if it is neither empty nor a backup directory.
   */
  constructor(options: BackupWriterOptions) {
    const { disk, folder, clusterId, fileBytesMax = defaultFileBytesMax } = options
    this.disk = disk
    this.folder = folder
    this.#options = options
    this.#target = {
      disk,
      folder,
      fileBytesMax,
      change: (run) => this.#change(run),
      spaceForFile: () => bucketOf(disk)?.spaceForFile() ?? Number.POSITIVE_INFINITY,
      create: (flush, isLarge) => this.#create(flush, isLarge),
      seal: (file, trailer) => this.#seal(file, { ...trailer, clusterId }),
      checkPresent: (file) => this.#checkPresent(file),
      discard: (file) => {
        this.#open.delete(file)
        file.discard()
      },
    }
    this.#inventory = takeInventory(this, clusterId, (shard, before, file) => {
      this.#storedOf(shard).add(before, file)
    })
    if (bucketOf(disk) !== undefined) this.#sequence = this.#inventory.sequence + 1
    this.#change(() => this.#prepare(this.#inventory.catalog))
  }

  /** The number of bytes that this run has written to data files. */
  get writtenBytes(): number {
    return [...this.#open.keys()].reduce((sum, file) => sum + file.sizeBytes, this.#sealedBytes)
  }

  /** True once this run has begun a large file, whose upload can take minutes. */
  get hasLargeFiles(): boolean {
    return this.#hasLargeFiles
  }

  /** The damage that this run has come across. It has not read the files that only older backups list. */
  get damage(): FoundDamage[] {
    const manifests = this.#inventory.damagedManifests.map((error) => ({
      error,
      isRepaired: false,
    }))
    return [...manifests, ...this.#damage.values()]
  }

  /**
   * Checks the files that the backup is likely to reuse, and yields its progress after each block. Any other file is
   * checked when it is first needed, which blocks the caller for as long as the log's files take to read.
   */
  *checkRecentFiles(): Generator<[doneBytes: number, totalBytes: number]> {
    const { recentFiles } = this.#inventory
    const totalBytes = recentFiles.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    let doneBytes = 0
    for (const file of recentFiles) {
      if (this.#inventory.listedData === undefined) {
        for (const bytes of this.#checkInBlocks(file)) yield [doneBytes + bytes, totalBytes]
      }
      this.#isUsable(file)
      doneBytes += file.sizeBytes
      yield [doneBytes, totalBytes]
    }
  }

  /** Returns the writer of one log. It is the same object for every call with this shard. */
  shard(shard: ShardId): ShardWriter {
    const writer = this.#shards.get(shardKey(shard)) ?? this.newShard(shard)
    this.#shards.set(shardKey(shard), writer)
    return writer
  }

  /** Returns a further writer of a log. All writers of the log can reuse the files that it completes. */
  newShard({ topicId, partition }: ShardId): ShardWriter {
    const shard = { topicId, partition }
    return new ShardWriter(shard, this.#target, this.#storedOf(shard))
  }

  /** Writes the manifest, which completes the backup. Its shards must come from `ShardWriter.finish`. */
  publish(contents: BackupContents): Backup {
    return this.#change(() => {
      const { disk, folder } = this
      const sequence = this.#sequence ?? sequenceOf(backupIds(this).at(-1) ?? '0') + 1
      const listed = listBucket(this)
      const id = freeId(sequence, contents.timeMs, listed)
      const path = manifestPath(this, id)
      const bytes = encodeManifest({ ...contents, id, clusterId: this.#options.clusterId })
      // Never publish a manifest that cannot be read back, or one whose files were removed during the run.
      const files = decodeManifest(bytes, path).shards.flatMap(filesOf)
      if (listed === undefined) for (const file of files) checkPresent(this, file)
      else this.#checkShared(listed, id, files)
      disk.syncFolderSync(`${folder}/${dataName}`)
      const temporary = this.#temporaryPath()
      writeNewFileSync(disk, temporary, bytes)
      this.#checkLock()
      disk.renameSync(temporary, path)
      disk.syncFolderSync(`${folder}/${manifestsName}`)
      this.#confirmInBucket(id, files)
      this.#writeCatalog(() => presentIds(this))
      return readBackup(this, id)
    })
  }

  /** Removes the backups that have expired, and then the files that no backup needs. Call it after `publish`. */
  prune(keep: Keep, journal: JournalPruner): Pruned {
    const amount = typeof keep === 'number' ? keep : keep.durationMs
    if (!Number.isSafeInteger(amount) || amount < 1) throw new Error(`cannot keep ${amount}`)
    const { disk, folder } = this
    const checkLock = (): void => this.#checkLock()
    const unlist = (ids: ReadonlySet<string>): void =>
      this.#writeCatalog(() => presentIds(this).filter((id) => !ids.has(id)))
    const { clusterId } = this.#options
    this.#usable.clear()
    return this.#change(() => prune({ disk, folder, clusterId, checkLock, unlist }, keep, journal))
  }

  /**
   * Completes the open files, so that the next run can reuse them, and deletes those that cannot be completed. It
   * throws nothing, because no backup needs these files, and the caller may be handling a more important error.
   */
  close(): void {
    for (const [file, { flush }] of this.#open) {
      try {
        if (this.#failure === undefined) flush()
      } catch {
        // The file is still open, and is deleted below.
      }
      try {
        if (this.#open.has(file)) this.#target.discard(file)
      } catch {
        // The next run deletes the file.
      }
    }
    this.#failure ??= new Error('the backup writer is closed')
  }

  #prepare(catalog: Catalog | undefined): void {
    const { disk, folder } = this
    const isMarkDue = catalog !== undefined && !catalog.hasJournal && this.#hasJournal()
    if (bucketOf(disk) !== undefined) {
      if (catalog === undefined || isMarkDue) this.#writeCatalog(() => backupIds(this))
      return
    }
    if (!disk.existsSync(folder)) disk.makeFolderSync(folder)
    // Free the space of unfinished files first, because the disk may be full.
    const temporary = `${folder}/${temporaryName}`
    for (const name of namesIn(this, temporary)) {
      // If this process was paused and has lost the lock, the files belong to the run that has taken it over.
      this.#checkLock()
      disk.removeSync(`${temporary}/${name}`)
    }
    // The catalog must be durable before anything else, because it marks the directory as a backup directory.
    if (catalog === undefined) {
      disk.syncFolderSync(folderOf(folder) || '.')
      const ids = presentIds(this)
      if (ids.length > 0) disk.syncFolderSync(`${folder}/${manifestsName}`)
      this.#writeCatalog(() => ids)
    } else if (isMarkDue) this.#writeCatalog(() => catalog.backups)
    else disk.syncFolderSync(folder)
    for (const name of [dataName, manifestsName, temporaryName]) {
      if (!disk.existsSync(`${folder}/${name}`)) disk.makeFolderSync(`${folder}/${name}`)
    }
    disk.syncFolderSync(folder)
  }

  /** Throws unless the backup `id` is safe from the other runs that share the bucket. */
  #checkShared({ manifests, data }: BucketContents, id: string, files: readonly DataFile[]): void {
    const storedAtMs = manifests.objects.find(({ name }) => name === id)?.storedAtMs
    // The number in `id` is higher if the run's own id was taken. The backup that took it can still overtake the run.
    const sequence = required(this.#sequence, 'a run in a bucket has a sequence number')
    const overtaker = overtakerOf(manifests, sequence, storedAtMs ?? manifests.nowMs)
    if (overtaker !== undefined) {
      const detail = `another run stored ${overtaker.name} more than a day ago, and may have removed files that this run needs; run the command again`
      throw new QuorateError('QUORATE_BACKUP_INCOMPLETE', detail)
    }
    for (const file of files) {
      const error = data.damageOf(file)
      if (error !== undefined) throw error
    }
    this.#currentCatalog()
  }

  /** Checks a published backup again, because the run may have paused before its manifest arrived, and withdraws it. */
  #confirmInBucket(id: string, files: readonly DataFile[]): void {
    const listed = listBucket(this)
    if (listed === undefined) return
    try {
      this.#checkShared(listed, id, files)
    } catch (error) {
      if (error instanceof BucketError) throw error
      this.disk.removeSync(manifestPath(this, id))
      this.disk.syncFolderSync(`${this.folder}/${manifestsName}`)
      throw error
    }
    this.#sequence = sequenceOf(id) + 1
  }

  #seal(file: NewFile, trailer: Trailer): DataFile {
    const sealed = file.seal({ ...trailer, sequence: this.#sequenceFor(file, trailer) })
    this.#open.delete(file)
    this.#usable.set(sealed.sha256, true)
    const damage = this.#damage.get(sealed.sha256)
    if (damage !== undefined) this.#damage.set(sealed.sha256, { ...damage, isRepaired: true })
    this.#sealedBytes += sealed.sizeBytes
    return sealed
  }

  /** Returns the number for a file's trailer. If the file replaces a lost one, it gets that one's number and name. */
  #sequenceFor(file: NewFile, trailer: Trailer): number | undefined {
    const own = this.#sequence
    if (own === undefined || !this.#damagedSizes.has(file.sizeBytes + trailerBytes)) return own
    // A file without a number was copied into the bucket from a directory.
    for (const sequence of [undefined, ...Array.from({ length: own }, (_, each) => each)]) {
      if (this.#damage.has(file.sha256With(encodeTrailer({ ...trailer, sequence }))))
        return sequence
    }
    return own
  }

  #checkPresent(file: DataFile): void {
    const { listedData } = this.#inventory
    if (listedData === undefined) checkPresent(this, file)
    else if (this.#usable.get(file.sha256) !== true) {
      const error = listedData.damageOf(file)
      if (error !== undefined) throw error
    }
  }

  #change<Result>(run: () => Result): Result {
    if (this.#failure !== undefined) throw this.#failure
    try {
      return writing(run)
    } catch (error) {
      // A run that takes the lock over deletes this run's unfinished files, which is then the real cause.
      this.#failure = this.#options.lock.isHeld() ? error : this.#lostLock()
      throw this.#failure
    }
  }

  #create(flush: () => void, isLarge: boolean): NewFile {
    for (const older of this.#open.values()) {
      if (this.#open.size < openFilesMax) break
      if (!older.isLarge) older.flush()
    }
    this.#checkLock()
    const file = new NewFile(this, this.#temporaryPath(), this.#gathered)
    this.#open.set(file, { flush, isLarge })
    this.#hasLargeFiles ||= isLarge
    return file
  }

  #temporaryPath(): string {
    this.#createdFiles += 1
    const run = this.#options.lock.name ?? 'run'
    return `${this.folder}/${temporaryName}/${run}-${this.#createdFiles}`
  }

  #storedOf(shard: ShardId): StoredFiles {
    const key = shardKey(shard)
    const stored = this.#stored.get(key) ?? new StoredFiles((file) => this.#isUsable(file))
    this.#stored.set(key, stored)
    return stored
  }

  /** Works like `#isUsable` in a directory, and yields the number of bytes read so far. */
  *#checkInBlocks(file: DataFile): Generator<number> {
    let bytes = 0
    try {
      for (const block of readBlocks(this, file)) {
        if (bytes > 0) yield bytes
        bytes += block.byteLength
      }
      this.#usable.set(file.sha256, true)
    } catch (error) {
      if (!(error instanceof DamagedFileError)) throw error
      this.#noteDamage(file, error)
    }
  }

  #noteDamage(file: DataFile, error: DamagedFileError): void {
    this.#damage.set(file.sha256, { error, isRepaired: false })
    this.#damagedSizes.add(file.sizeBytes)
    this.#usable.set(file.sha256, false)
  }

  #isUsable(file: DataFile): boolean {
    const known = this.#usable.get(file.sha256)
    if (known !== undefined) return known
    const { listedData } = this.#inventory
    const error = listedData
      ? listedData.damageOf(file)
      : (orDamage(() => checkContent(this, file)) ?? undefined)
    if (error === undefined) this.#usable.set(file.sha256, true)
    else this.#noteDamage(file, error)
    return error === undefined
  }

  /** A concurrent run in a bucket can outdate the catalog while it is written, so the result is checked afterwards. */
  #writeCatalog(currentIds: () => readonly string[]): void {
    const { clusterId } = this.#options
    let written: Uint8Array = new Uint8Array()
    for (let writes = 0; writes < catalogWritesMax; writes += 1) {
      const bytes = encodeCatalog({
        clusterId,
        backups: currentIds(),
        hasJournal: this.#hasJournal(),
      })
      if (Buffer.compare(bytes, written) === 0) return
      this.#checkLock()
      replaceFileSync(this.disk, catalogPath(this), bytes)
      written = bytes
    }
  }

  /** Reads the catalog again, and checks its owner, because the first runs of two clusters may both find a bucket empty. */
  #currentCatalog(): Catalog | undefined {
    const catalog = readCatalog(this)
    if (catalog instanceof DamagedFileError) return undefined
    checkOwner(this, catalog.clusterId, this.#options.clusterId)
    return catalog
  }

  #hasJournal(): boolean {
    const sources = [this.#currentCatalog(), this.#inventory.catalog, this.#options]
    if (sources.some((source) => source?.hasJournal)) return true
    return namesIn(this, `${this.folder}/${journalName}`).length > 0
  }

  #checkLock(): void {
    if (!this.#options.lock.isHeld()) throw this.#lostLock()
  }

  #lostLock(): QuorateError {
    return new QuorateError('QUORATE_BACKUP_IN_USE', `it has taken over the lock of ${this.folder}`)
  }
}

/** Returns the id for a new backup. Two runs in a bucket get the same one if their cuts lie in the same second. */
function freeId(sequence: number, timeMs: number, listed: BucketContents | undefined): string {
  const id = backupId(sequence, timeMs)
  const isTaken = listed?.manifests.objects.some(({ name }) => name === id)
  return isTaken ? freeId(sequence + 1, timeMs, listed) : id
}
