// The uploads and deletions that have been started and are not confirmed yet. They run concurrently, except that two
// changes of one key keep their order. An upload that has failed is kept, and is tried again by the first wait after
// its failure has been reported. A wait therefore never succeeds while an earlier upload is missing.
import type { BucketError } from '../files/bucket-access.ts'
import type { StoreRequest } from './object-store.ts'
import type { BucketCall, BucketRequests } from './requests.ts'

type ChangeRequest = Extract<StoreRequest, { readonly kind: 'put' | 'delete' }>

interface Change {
  readonly request: ChangeRequest
  /** It is undefined while the change waits for its turn. */
  call: BucketCall<undefined> | undefined
  /** True if the call has failed, and a caller has been told so. */
  isReported: boolean
}

interface Waiter {
  isReady(): boolean
  done(error: BucketError | undefined): void
}

const runningMax = 8
/** A writer waits while more changes or bytes than these are pending. They bound the spool's descriptors and space. */
const pendingMax = 32
const defaultPendingBytesMax = 256 * 1024 * 1024

export class BucketChanges {
  readonly #requests: BucketRequests
  /** The pending changes, oldest first. */
  #changes: Change[] = []
  #waiters: Waiter[] = []
  #pendingBytesMax = defaultPendingBytesMax
  /** The size of all uploads that have been confirmed. */
  uploadedBytes = 0

  constructor(requests: BucketRequests) {
    this.#requests = requests
  }

  get pendingBytes(): number {
    return this.#changes.reduce((sum, { request }) => sum + bytesOf(request), 0)
  }

  /** Starts a change, and takes over its spool file. The caller must then wait until `hasRoom` is true. */
  add(request: ChangeRequest): void {
    this.#changes.push({ request, call: undefined, isReported: false })
    this.#startNext()
  }

  hasRoom(): boolean {
    const { length } = this.#changes
    return length <= 1 || (length < pendingMax && this.pendingBytes <= this.#pendingBytesMax)
  }

  /** Lets the pending uploads take this much space, if it is more than the default. */
  allowPendingBytes(bytes: number): void {
    this.#pendingBytesMax = Math.max(defaultPendingBytesMax, bytes)
  }

  /** Returns true if all pending changes can run at the same time. */
  isCaughtUp(): boolean {
    return this.#changes.length <= runningMax
  }

  /** Returns true if a pending change has a key for which `matches` is true. */
  has(matches: (key: string) => boolean = () => true): boolean {
    return this.#changes.some(({ request }) => matches(request.key))
  }

  hasDeletion(): boolean {
    return this.#changes.some(({ request }) => request.kind === 'delete')
  }

  /** Blocks until `isReady` is true. Throws if a change fails before that. */
  waitSync(isReady: () => boolean, stillWaiting?: () => void): void {
    if (!isReady()) this.#retryReported()
    while (!isReady()) {
      const error = this.#reportFailure()
      if (error !== undefined) throw error
      stillWaiting?.()
      this.#requests.store.wait()
    }
  }

  /** Works like `waitSync` without blocking. `done` is called from the event loop. */
  wait(isReady: Waiter['isReady'], done: Waiter['done']): void {
    if (!isReady()) this.#retryReported()
    this.#waiters.push({ isReady, done })
    this.#checkWaiters()
  }

  /** Forgets the pending changes, and deletes their spool files. The store must have stopped. */
  close(): void {
    for (const { request } of this.#changes) if (request.kind === 'put') request.body.close()
    this.#changes = []
    this.#waiters = []
  }

  #startNext(): void {
    let running = this.#changes.filter(({ call }) => call !== undefined && !call.outcome).length
    const earlierKeys = new Set<string>()
    for (const change of this.#changes) {
      if (running >= runningMax) return
      if (change.call === undefined && !earlierKeys.has(change.request.key)) {
        change.call = this.#requests.start(change.request, () => this.#ended(change))
        running += 1
      }
      earlierKeys.add(change.request.key)
    }
  }

  #ended(change: Change): void {
    if (errorOf(change) === undefined) {
      this.#changes = this.#changes.filter((each) => each !== change)
      this.uploadedBytes += bytesOf(change.request)
      if (change.request.kind === 'put') change.request.body.close()
    }
    this.#startNext()
    this.#checkWaiters()
  }

  /** Ends the waiters from the event loop, so that a caller that is blocked now learns of a failure first. */
  #checkWaiters(): void {
    if (this.#waiters.length === 0) return
    this.#requests.store.defer(() => {
      const ready = this.#waiters.filter((waiter) => waiter.isReady())
      const others = this.#waiters.filter((waiter) => !ready.includes(waiter))
      const error = others.length > 0 ? this.#reportFailure() : undefined
      this.#waiters = error === undefined ? others : []
      for (const { done } of ready) done(undefined)
      if (error !== undefined) for (const { done } of others) done(error)
    })
  }

  /** Returns the error of the oldest failed change. Failed deletions are dropped, because their reason may not last. */
  #reportFailure(): BucketError | undefined {
    const failed = this.#changes.filter((change) => errorOf(change) !== undefined)
    for (const change of failed) change.isReported = true
    this.#changes = this.#changes.filter(
      ({ request, isReported }) => request.kind === 'put' || !isReported,
    )
    return failed[0] && errorOf(failed[0])
  }

  #retryReported(): void {
    for (const change of this.#changes) {
      if (change.isReported) Object.assign(change, { call: undefined, isReported: false })
    }
    this.#startNext()
  }
}

function errorOf({ call }: Change): BucketError | undefined {
  return call?.outcome !== undefined && 'error' in call.outcome ? call.outcome.error : undefined
}

function bytesOf(request: ChangeRequest): number {
  return request.kind === 'put' ? request.body.sizeBytes : 0
}
