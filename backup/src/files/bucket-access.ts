// What a bucket offers besides the `Disk` as which it is presented. The backup code works on any disk, and asks for
// this only where a bucket needs other treatment than a directory: it has no lock, and each read has a high latency.
import type { Disk } from '@quorate/node/storage/disk/disk'
import { QuorateError } from '@quorate/protocol'

export interface StoredObject {
  /** The name within the listed folder. */
  readonly name: string
  readonly sizeBytes: number
  /** The time of the upload, by the store's clock. */
  readonly storedAtMs: number
}

export interface ObjectListing {
  /** The time at which the listing began, by the store's clock. */
  readonly nowMs: number
  /** The objects, sorted by name. */
  readonly objects: readonly StoredObject[]
}

export interface PlannedRead {
  readonly path: string
  /** If it is given, only this many bytes at the end of the file will be read. Otherwise the whole file will. */
  readonly tailBytes?: number
  /** The size of the file, if it is known. More small files are then downloaded at a time. */
  readonly sizeBytes?: number
}

export interface BucketAccess {
  /** Lists the objects that lie directly in a folder. It always asks the store. */
  listObjects(folder: string): ObjectListing
  /**
   * Announces the next reads in their order, so that they can be downloaded concurrently. It replaces the earlier
   * announcement. The caller may skip reads and make others, which affects only the speed.
   */
  readAhead(reads: readonly PlannedRead[]): void
  /**
   * Returns the size of a large file for which there is temporary space now, if eight are written at a time. From then
   * on, `renameSync` does not block a writer that calls `whenCaughtUp` between its writes.
   */
  spaceForFile(): number
  /** Calls `done` from the event loop once no upload waits for its turn, or one has failed. */
  whenCaughtUp(done: (error: BucketError | undefined) => void): void
}

/** A request to a bucket has failed. This says nothing about the files in the bucket. */
export class BucketError extends QuorateError {
  /** What the user should do. */
  readonly advice: string

  constructor(detail: string, advice: string) {
    super('QUORATE_BUCKET_FAILED', detail)
    this.advice = advice
  }
}

/** Returns undefined if the disk is a file system. */
export function bucketOf(disk: Disk): BucketAccess | undefined {
  return (disk as Disk & { readonly bucket?: BucketAccess }).bucket
}
