// Writes backups to a directory. A run only adds files until it publishes its manifest, which it does after all data
// is synced. A crash or a full disk at any moment therefore leaves the earlier backups as they were. A stored file
// is read before it is reused, so that its damage does not pass into the new backup.

import { folderOf } from '@quorate/node/storage/disk/disk'
import { replaceFileSync, writeNewFileSync } from '@quorate/node/storage/folder/checked-text'
import { type ShardId, type ShardKey, shardKey } from '@quorate/node/storage/log/log-entry'
import { QuorateError } from '@quorate/protocol'
import { type Catalog, encodeCatalog, orDamage, readCatalog } from './catalog.ts'
import { checkContent, checkPresent } from './data-file.ts'
import { type Inventory, takeInventory } from './inventory.ts'
import {
  type BackupFolder,
  backupId,
  catalogPath,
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
import { type Keep, type Pruned, prune } from './prune.ts'
import { type Backup, backupIds, namesIn, presentIds, readBackup } from './reader.ts'
import { type ShardTarget, ShardWriter } from './shard-writer.ts'
import { StoredFiles } from './stored-files.ts'

export interface BackupWriterOptions extends BackupFolder {
  readonly clusterId: string
  /** The lock on the directory, which the caller must hold until it has closed the writer. See lock.io.ts. */
  readonly lock: {
    isHeld(): boolean
    /** A name that no other run has. It keeps the temporary files of two runs apart if one takes the lock over. */
    readonly name?: string
  }
  /** The size at which an entry file ends. An interrupted run loses at most this much of each log. */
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

const defaultFileBytesMax = 32 * 1024 * 1024
/** The number of unfinished files above which the oldest is completed, to bound the use of file descriptors. */
const openFilesMax = 64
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
  readonly #inventory: Inventory
  /** The unfinished files, oldest first, each with the function that completes it. */
  readonly #open = new Map<NewFile, () => void>()
  readonly #gathered = new Uint8Array(gatheredBytes)
  #createdFiles = 0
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
      create: (flush) => this.#create(flush),
      seal: (file, trailer) => {
        const sealed = file.seal({ ...trailer, clusterId })
        this.#open.delete(file)
        this.#usable.set(sealed.sha256, true)
        const damage = this.#damage.get(sealed.sha256)
        if (damage !== undefined) this.#damage.set(sealed.sha256, { ...damage, isRepaired: true })
        this.#sealedBytes += sealed.sizeBytes
        return sealed
      },
      discard: (file) => {
        this.#open.delete(file)
        file.discard()
      },
    }
    this.#inventory = takeInventory(this, clusterId, (shard, before, file) => {
      this.#storedOf(shard).add(before, file)
    })
    this.#change(() => this.#prepare(this.#inventory.catalog))
  }

  /** The number of bytes that this run has written to data files. */
  get writtenBytes(): number {
    return [...this.#open.keys()].reduce((sum, file) => sum + file.sizeBytes, this.#sealedBytes)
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
   * Checks the files that the backup is likely to reuse, and yields its progress after each. Any other file is checked
   * when it is first needed, which blocks the caller for as long as the log's files take to read.
   */
  *checkRecentFiles(): Generator<[doneBytes: number, totalBytes: number]> {
    const { recentFiles } = this.#inventory
    const totalBytes = recentFiles.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    let doneBytes = 0
    for (const file of recentFiles) {
      this.#isUsable(file)
      doneBytes += file.sizeBytes
      yield [doneBytes, totalBytes]
    }
  }

  /** Returns the writer of one log. It is the same object for every call with this shard. */
  shard({ topicId, partition }: ShardId): ShardWriter {
    const shard = { topicId, partition }
    const key = shardKey(shard)
    const writer =
      this.#shards.get(key) ?? new ShardWriter(shard, this.#target, this.#storedOf(shard))
    this.#shards.set(key, writer)
    return writer
  }

  /** Writes the manifest, which completes the backup. Its shards must come from `ShardWriter.finish`. */
  publish(contents: BackupContents): Backup {
    return this.#change(() => {
      const { disk, folder } = this
      const id = backupId(sequenceOf(backupIds(this).at(-1) ?? '0') + 1, contents.timeMs)
      const path = manifestPath(this, id)
      const bytes = encodeManifest({ ...contents, id, clusterId: this.#options.clusterId })
      // Never publish a manifest that cannot be read back, or one whose files were removed during the run.
      const { shards } = decodeManifest(bytes, path)
      for (const file of shards.flatMap(filesOf)) checkPresent(this, file)
      disk.syncFolderSync(`${folder}/${dataName}`)
      const temporary = this.#temporaryPath()
      writeNewFileSync(disk, temporary, bytes)
      this.#checkLock()
      disk.renameSync(temporary, path)
      disk.syncFolderSync(`${folder}/${manifestsName}`)
      this.#writeCatalog(presentIds(this))
      return readBackup(this, id)
    })
  }

  /** Removes the backups that have expired, and then the files that no backup needs. Call it after `publish`. */
  prune(keep: Keep): Pruned {
    const amount = typeof keep === 'number' ? keep : keep.durationMs
    if (!Number.isSafeInteger(amount) || amount < 1) throw new Error(`cannot keep ${amount}`)
    const { disk, folder } = this
    const checkLock = (): void => this.#checkLock()
    const writeCatalog = (backups: readonly string[]): void => this.#writeCatalog(backups)
    this.#usable.clear()
    return this.#change(() => prune({ disk, folder, checkLock, writeCatalog }, keep))
  }

  /**
   * Completes the open files, so that the next run can reuse them, and deletes those that cannot be completed. It
   * throws nothing, because no backup needs these files, and the caller may be handling a more important error.
   */
  close(): void {
    for (const [file, flush] of this.#open) {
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
    if (!disk.existsSync(folder)) disk.makeFolderSync(folder)
    // Free the space of unfinished files first, because the disk may be full.
    const temporary = `${folder}/${temporaryName}`
    for (const name of namesIn(this, temporary)) disk.removeSync(`${temporary}/${name}`)
    // The catalog must be durable before anything else, because it marks the directory as a backup directory.
    if (catalog === undefined) {
      disk.syncFolderSync(folderOf(folder) || '.')
      const ids = presentIds(this)
      if (ids.length > 0) disk.syncFolderSync(`${folder}/${manifestsName}`)
      this.#writeCatalog(ids)
    } else if (!catalog.hasJournal && this.#hasJournal()) this.#writeCatalog(catalog.backups)
    else disk.syncFolderSync(folder)
    for (const name of [dataName, manifestsName, temporaryName]) {
      if (!disk.existsSync(`${folder}/${name}`)) disk.makeFolderSync(`${folder}/${name}`)
    }
    disk.syncFolderSync(folder)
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

  #create(flush: () => void): NewFile {
    for (const flushOlder of this.#open.values()) {
      if (this.#open.size < openFilesMax) break
      flushOlder()
    }
    this.#checkLock()
    const file = new NewFile(this, this.#temporaryPath(), this.#gathered)
    this.#open.set(file, flush)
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

  #isUsable(file: DataFile): boolean {
    const known = this.#usable.get(file.sha256)
    if (known !== undefined) return known
    const error = orDamage(() => checkContent(this, file)) ?? undefined
    if (error !== undefined) this.#damage.set(file.sha256, { error, isRepaired: false })
    this.#usable.set(file.sha256, error === undefined)
    return error === undefined
  }

  #writeCatalog(backups: readonly string[]): void {
    this.#checkLock()
    const { clusterId } = this.#options
    const write = (hasJournal: boolean): void =>
      replaceFileSync(
        this.disk,
        catalogPath(this),
        encodeCatalog({ clusterId, backups, hasJournal }),
      )
    const hasJournal = this.#hasJournal()
    write(hasJournal)
    // A bucket has no lock, so this write may have replaced the catalog of a run that has just begun a journal.
    if (!hasJournal && this.#hasJournal()) write(true)
  }

  #hasJournal(): boolean {
    if (this.#options.hasJournal || this.#inventory.catalog?.hasJournal) return true
    const catalog = readCatalog(this)
    if (!(catalog instanceof DamagedFileError) && catalog.hasJournal) return true
    return namesIn(this, `${this.folder}/${journalName}`).length > 0
  }

  #checkLock(): void {
    if (!this.#options.lock.isHeld()) throw this.#lostLock()
  }

  #lostLock(): QuorateError {
    return new QuorateError('QUORATE_BACKUP_IN_USE', `it has taken over the lock of ${this.folder}`)
  }
}
