// Presents a bucket as the `Disk` on which the backup code works. Its paths are URLs such as `s3://bucket/prefix/catalog`.
//
// A new file is local and temporary. Renaming it starts its upload, and removing a stored file starts its deletion.
// Syncing any directory waits for all of these changes. A read or a listing first waits for the changes that it would see.
//
// A blocking method throws a `BucketError` if the store fails, and a `DiskError` only if the store has said that an
// object does not exist. An outage is therefore never taken for a damaged file or an empty directory.
import {
  type Disk,
  DiskError,
  type DiskFile,
  type Done,
  folderOf,
  type OpenMode,
} from '@quorate/node/storage/disk/disk'
import type {
  BucketAccess,
  BucketError,
  ObjectListing,
  PlannedRead,
  StoredObject,
} from '../files/bucket-access.ts'
import { temporaryName } from '../files/layout.ts'
import { storedFile, temporaryFile, unsupported } from './bucket-files.ts'
import { parseBucketUrl } from './bucket-url.ts'
import { BucketChanges } from './changes.ts'
import { BucketDownloads } from './downloads.ts'
import type { ObjectPage, ObjectStore, SpoolFile } from './object-store.ts'
import { BucketRequests } from './requests.ts'

export interface BucketDiskOptions {
  readonly store: ObjectStore
  /** The URL of the backup directory, in the form that `parseBucketUrl` returns. */
  readonly folder: string
  /** Called for each request that will be retried, and while `renameSync` waits for uploads. It gets the time waited so far. */
  waiting?: ((obstacle: string, waitedMs: number) => void) | undefined
  /** Called about once a second while `syncFolderSync` waits for uploads. It counts all uploads of this disk. */
  uploading?: ((doneBytes: number, totalBytes: number) => void) | undefined
}

const pageKeysMax = 1000
/** The spool holds eight large files that are being written, and eight that are being uploaded. */
const spooledFilesMax = 16

export class BucketDisk implements Disk {
  readonly bucket: BucketAccess = {
    listObjects: (folder) => this.#listObjects(folder),
    readAhead: (reads) => this.#readAhead(reads),
    spaceForFile: () => this.#spaceForFile(),
    whenCaughtUp: (done) => this.#changes.wait(() => this.#changes.isCaughtUp(), done),
  }
  readonly #options: BucketDiskOptions
  readonly #requests: BucketRequests
  readonly #changes: BucketChanges
  readonly #downloads: BucketDownloads
  /** The files that have been created and not renamed yet, by their paths. */
  readonly #temporary = new Map<string, SpoolFile>()
  readonly #temporaryFolder: string

  constructor(options: BucketDiskOptions) {
    const { store, folder, waiting } = options
    this.#options = options
    this.#requests = new BucketRequests(store, `s3://${parseBucketUrl(folder).bucket}`, waiting)
    this.#changes = new BucketChanges(this.#requests)
    this.#downloads = new BucketDownloads(this.#requests)
    this.#temporaryFolder = `${folder}/${temporaryName}`
  }

  /** Throws unless the backup directory can be listed. It may be empty. */
  checkAccess(): void {
    this.#pages(this.#prefixOf(this.#options.folder), 1).next()
  }

  /** Waits for the deletions that no sync has waited for. Call it before `close`, unless the command has failed. */
  finishDeletions(): void {
    this.#changes.waitSync(() => !this.#changes.hasDeletion())
  }

  openSync(path: string, mode: OpenMode): DiskFile {
    if (mode === 'write') return unsupported('changing the content', path)
    if (mode === 'create') {
      if (this.#temporary.has(path)) throw new DiskError('EEXIST', path, 'the file exists')
      const spool = this.#options.store.createSpoolFile()
      this.#temporary.set(path, spool)
      return temporaryFile(path, spool, this.#options.store)
    }
    const key = this.#keyOf(path)
    this.#changes.waitSync(() => !this.#changes.has((each) => each === key))
    const object = this.#downloads.open(key)
    if (object === undefined) throw new DiskError('ENOENT', path, 'no such object')
    return storedFile(path, object)
  }

  listSync(folder: string): string[] {
    if (folder === this.#temporaryFolder) {
      const paths = [...this.#temporary.keys()].filter((path) => folderOf(path) === folder)
      return paths.map((path) => path.slice(folder.length + 1)).sort()
    }
    const prefix = this.#prefixOf(folder)
    const names = new Set<string>()
    for (const { objects, folders } of this.#pages(prefix, pageKeysMax)) {
      for (const { key } of objects) names.add(key.slice(prefix.length))
      for (const key of folders) names.add(key.slice(prefix.length, -1))
    }
    // The consoles of some stores create a folder as an empty object whose key is the prefix.
    names.delete('')
    return [...names].sort()
  }

  /** A directory exists if a key lies below it. */
  existsSync(path: string): boolean {
    if (path === this.#temporaryFolder || this.#temporary.has(path)) return true
    if (this.#isTemporary(path)) return false
    const prefix = this.#prefixOf(path)
    if (prefix === '') return true
    for (const { objects, folders } of this.#pages(prefix, 1)) {
      if (objects.length + folders.length > 0) return true
    }
    const key = this.#keyOf(path)
    this.#changes.waitSync(() => !this.#changes.has((each) => each === key))
    const call = this.#requests.start({ kind: 'get', key, range: { length: 1 } })
    return this.#requests.finish(call) !== undefined
  }

  makeFolderSync(_path: string): void {}

  makeFolder(_path: string, done: Done): void {
    this.#options.store.defer(() => done(undefined))
  }

  renameSync(from: string, to: string): void {
    this.#upload(from, to)
    const { store, waiting } = this.#options
    const sinceMs = store.monotonicMs()
    this.#changes.waitSync(
      () => this.#changes.hasRoom(),
      () => {
        const obstacle = 'the uploads must catch up before more is copied'
        waiting?.(`${this.#requests.root}: ${obstacle}`, store.monotonicMs() - sinceMs)
      },
    )
  }

  rename(from: string, to: string, done: Done): void {
    this.#changeThen(() => this.#upload(from, to), to, done)
  }

  /** Unlike on a file system, it is no error if a stored file does not exist. */
  removeSync(path: string): void {
    if (this.#remove(path)) this.#changes.waitSync(() => this.#changes.hasRoom())
  }

  remove(path: string, done: Done): void {
    this.#changeThen(() => this.#remove(path), path, done)
  }

  syncFolderSync(_folder: string): void {
    this.#changes.waitSync(
      () => !this.#changes.has(),
      () => {
        const { uploadedBytes, pendingBytes } = this.#changes
        if (pendingBytes > 0) this.#options.uploading?.(uploadedBytes, uploadedBytes + pendingBytes)
      },
    )
  }

  /** Waits for all uploads and deletions. After a failure, another call tries the failed uploads again. */
  syncFolder(folder: string, done: Done): void {
    this.#changes.wait(() => !this.#changes.has(), asDiskError(folder, done))
  }

  open(path: string): void {
    unsupported('the asynchronous open', path)
  }

  freeBytes(path: string): void {
    unsupported('freeBytes', path)
  }

  /** Deletes the local files, including those whose upload is not confirmed. The store must have stopped. */
  close(): void {
    for (const spool of this.#temporary.values()) spool.close()
    this.#temporary.clear()
    this.#changes.close()
  }

  #spaceForFile(): number {
    let bytes = this.#options.store.spareSpoolBytes() + this.#changes.pendingBytes
    for (const { sizeBytes } of this.#temporary.values()) bytes += sizeBytes
    this.#changes.allowPendingBytes(bytes)
    return Math.floor(bytes / spooledFilesMax)
  }

  #upload(from: string, to: string): boolean {
    const body = this.#temporary.get(from)
    if (body === undefined) throw new DiskError('ENOENT', from, 'no such temporary file')
    const key = this.#keyOf(to)
    this.#temporary.delete(from)
    this.#downloads.forget(key)
    this.#changes.add({ kind: 'put', key, body })
    return true
  }

  /** Returns true if it has started a deletion, and false if the file was local. */
  #remove(path: string): boolean {
    const spool = this.#temporary.get(path)
    if (spool !== undefined) {
      this.#temporary.delete(path)
      spool.close()
      return false
    }
    if (this.#isTemporary(path)) throw new DiskError('ENOENT', path, 'no such temporary file')
    const key = this.#keyOf(path)
    this.#downloads.forget(key)
    this.#changes.add({ kind: 'delete', key })
    return true
  }

  /** Runs `start`, which returns true if it has started a change, and calls `done` once the queue has room for another. */
  #changeThen(start: () => boolean, path: string, done: Done): void {
    try {
      const isStarted = start()
      this.#changes.wait(() => !isStarted || this.#changes.hasRoom(), asDiskError(path, done))
    } catch (error) {
      if (!(error instanceof DiskError)) throw error
      this.#options.store.defer(() => done(error))
    }
  }

  #listObjects(folder: string): ObjectListing {
    const prefix = this.#prefixOf(folder)
    const found = new Map<string, StoredObject>()
    let nowMs = Number.POSITIVE_INFINITY
    for (const page of this.#pages(prefix, pageKeysMax)) {
      nowMs = Math.min(nowMs, page.nowMs)
      for (const { key, sizeBytes, storedAtMs } of page.objects) {
        const name = key.slice(prefix.length)
        if (name !== '') found.set(name, { name, sizeBytes, storedAtMs })
      }
    }
    const objects = [...found.values()].sort((one, other) => (one.name < other.name ? -1 : 1))
    return { nowMs, objects }
  }

  #readAhead(reads: readonly PlannedRead[]): void {
    const planned = reads.map(({ path, ...read }) => ({ ...read, key: this.#keyOf(path) }))
    // An object with a pending upload or deletion is not read ahead, because the result could be outdated.
    this.#downloads.announce(
      planned.filter(({ key }) => !this.#changes.has((each) => each === key)),
    )
  }

  *#pages(prefix: string, keysMax: number): Generator<ObjectPage> {
    this.#changes.waitSync(() => !this.#changes.has((key) => key.startsWith(prefix)))
    let token: string | undefined
    do {
      const call = this.#requests.start({ kind: 'list', key: prefix, keysMax, token })
      const page: ObjectPage = this.#requests.finish(call)
      yield page
      token = page.next
    } while (token !== undefined)
  }

  #isTemporary(path: string): boolean {
    const isInside = path.startsWith(`${this.#options.folder}/`)
    return isInside && (path.endsWith('.tmp') || folderOf(path) === this.#temporaryFolder)
  }

  #keyOf(path: string): string {
    const { root } = this.#requests
    if (path.startsWith(`${root}/`)) return path.slice(root.length + 1)
    throw new DiskError('ENOENT', path, `it is not in ${root}`)
  }

  #prefixOf(folder: string): string {
    return folder === this.#requests.root ? '' : `${this.#keyOf(folder)}/`
  }
}

/** Wraps a `BucketError` in a `DiskError`, which is all that a disk's callback takes. `quorateErrorOf` unwraps it again. */
function asDiskError(path: string, done: Done): (error: BucketError | undefined) => void {
  return (error) => done(error && new DiskError('OTHER', path, error.message, error))
}
