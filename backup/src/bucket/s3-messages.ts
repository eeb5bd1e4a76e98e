// What the main thread and the S3 worker tell each other. The main thread may be blocked, so the worker also changes a
// shared counter, on which the main thread can wait.
import type { MessagePort } from 'node:worker_threads'
import type { StoreOutcome, StoreRequest } from './object-store.ts'

export interface S3WorkerData {
  readonly bucket: string
  readonly port: MessagePort
  /** The worker increments the only element after each message, and every `heartbeatMs`. */
  readonly signals: Int32Array
  /** The time for which a request may transfer nothing. */
  readonly idleMs: number
}

/** The threads of a process share their file descriptors, so an upload names its spool file by one. */
export type S3Request =
  | Exclude<StoreRequest, { readonly kind: 'put' }>
  | {
      readonly kind: 'put'
      readonly key: string
      readonly fd: number
      readonly sizeBytes: number
      readonly md5: string
    }

export interface S3Order {
  readonly id: number
  readonly request: S3Request
  readonly delayMs: number
}

export type S3Report =
  { readonly id: number; readonly outcome: StoreOutcome } | { readonly crash: string }

export const heartbeatMs = 1000
