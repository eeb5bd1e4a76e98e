// The interface of an object store, as far as a backup needs one. s3-store.io.ts implements it for S3, and the
// laboratory has a simulated one. A store makes each request once, and requests.ts decides about retries.

/** A local file that holds an object until it has been uploaded. It has no name, so it vanishes with the process. */
export interface SpoolFile {
  readonly sizeBytes: number
  /** Appends bytes. `position` must be the current size. */
  write(bytes: Uint8Array, position: number): void
  /** Deletes the file. No upload of it may be running. */
  close(): void
}

/** `length` bytes from `start`, or the last `length` bytes if there is no `start`. An object may have fewer. */
export interface ObjectRange {
  readonly start?: number
  readonly length: number
}

export interface ObjectPart {
  /** The caller owns the whole buffer of these bytes. */
  readonly bytes: Uint8Array
  /** The size of the whole object. */
  readonly sizeBytes: number
}

export interface ListedObject {
  readonly key: string
  readonly sizeBytes: number
  readonly storedAtMs: number
}

/** One page of the keys that start with a prefix and have no slash after it. The keys may be in any order. */
export interface ObjectPage {
  /** The time of the reply, by the store's clock. */
  readonly nowMs: number
  readonly objects: readonly ListedObject[]
  /** The prefixes of the deeper keys, each up to and including its next slash. */
  readonly folders: readonly string[]
  /** The token for the next page. The last page has none. */
  readonly next?: string | undefined
}

export type StoreRequest =
  | { readonly kind: 'put'; readonly key: string; readonly body: SpoolFile }
  | { readonly kind: 'get'; readonly key: string; readonly range: ObjectRange }
  | { readonly kind: 'delete'; readonly key: string }
  | {
      readonly kind: 'list'
      /** The prefix, which is empty or ends with a slash. */
      readonly key: string
      readonly keysMax: number
      readonly token?: string | undefined
    }

export interface StoreReplies {
  readonly put: undefined
  /** It is undefined only if the store has said that the bucket has no such key. */
  readonly get: ObjectPart | undefined
  /** Deleting a key that does not exist succeeds. */
  readonly delete: undefined
  readonly list: ObjectPage
}

export interface StoreFailure {
  /** What went wrong, as a clause such as `the bucket does not exist`. */
  readonly reason: string
  /** What the user should do about it. */
  readonly advice: string
  /** True if the same request may succeed soon. A change that has failed in this way may still take effect. */
  readonly isTransient: boolean
}

export type StoreOutcome<Kind extends StoreRequest['kind'] = StoreRequest['kind']> =
  { readonly value: StoreReplies[Kind] } | { readonly failure: StoreFailure }

export interface ObjectStore {
  monotonicMs(): number
  createSpoolFile(): SpoolFile
  /** Returns the further space that large spool files may take now. It is negative if they should give some back. */
  spareSpoolBytes(): number
  /** Sends a request after `delayMs`. Every request has a deadline. `done` is called from the event loop or from `wait`. */
  send(request: StoreRequest, delayMs: number, done: (outcome: StoreOutcome) => void): void
  /** Blocks until a request has ended or about a second has passed, and calls `done` of those that have ended. */
  wait(): void
  /** Calls `run` from the event loop, and never from `wait`. */
  defer(run: () => void): void
}
