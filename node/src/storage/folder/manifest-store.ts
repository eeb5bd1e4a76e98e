// The actor that changes the manifest while the node runs. Changes that arrive during a write are
// gathered into the next one. A change's `done` is called once copy A and then copy B are synced.
// The write is retried if the disk is full, no file descriptor is free, or the data directory is
// gone. Any other error stops the node's storage.
import type { Actor, ActorContext } from '@quorate/actors'
import { type Disk, type DiskError, mayRetryCreation } from '../disk/disk.ts'
import { replaceFile } from '../disk/replace-file.ts'
import { encodeManifest, type Manifest, manifestPaths } from './manifest.ts'

export type ManifestChange = (manifest: Manifest) => Manifest

export type ManifestMessage =
  | {
      readonly type: 'change'
      readonly change: ManifestChange
      readonly done: () => void
      /**
       * Receives the error if `change` throws, in which case the manifest stays unchanged. Pass it
       * for work that can be retried.
       */
      readonly failed?: (error: unknown) => void
    }
  | { readonly type: 'flush' }
  /** Calls `done` once all earlier changes are on disk. */
  | { readonly type: 'close'; readonly done: () => void }
  | { readonly type: 'written'; readonly copy: 0 | 1; readonly error: DiskError | undefined }

export interface ManifestOptions {
  readonly disk: Disk
  readonly folder: string
  readonly retryMs: number
  readonly isStopping: () => boolean
  readonly failed: (error: DiskError) => void
  /** Reports a transient error other than a full disk. The write is retried. */
  readonly workFailed: (error: DiskError) => void
  /** Called with true when a write finds the disk full, and with false otherwise. */
  readonly diskFull: (full: boolean) => void
}

export class ManifestActor implements Actor<ManifestMessage> {
  readonly #options: ManifestOptions
  readonly #paths: readonly [string, string]
  /** The manifest with all requested changes, which may not be on disk yet. */
  #manifest: Manifest
  #bytes = new Uint8Array(0)
  #writing: (() => void)[] = []
  #waiting: (() => void)[] = []
  #busy = false
  #flushAsked = false
  #dead = false
  #closing: (() => void) | undefined
  #context!: ActorContext<ManifestMessage>

  constructor(manifest: Manifest, options: ManifestOptions) {
    this.#manifest = manifest
    this.#options = options
    this.#paths = manifestPaths(options.folder)
  }

  /** The size of one copy of the manifest as it was last written, or 0 before the first write. */
  get sizeBytes(): number {
    return this.#bytes.byteLength
  }

  started(context: ActorContext<ManifestMessage>): void {
    this.#context = context
  }

  receive(message: ManifestMessage): void {
    if (this.#dead) return
    switch (message.type) {
      case 'change':
        this.#change(message)
        return
      case 'flush':
        this.#flushAsked = false
        if (!this.#busy) this.#start()
        return
      case 'close':
        this.#closing = message.done
        this.#finishClosing()
        return
      case 'written':
        this.#written(message.copy, message.error)
        return
    }
  }

  #change({ change, done, failed }: Extract<ManifestMessage, { type: 'change' }>): void {
    try {
      this.#manifest = change(this.#manifest)
    } catch (error) {
      if (failed === undefined) throw error
      failed(error)
      return
    }
    this.#waiting.push(done)
    this.#askFlush()
  }

  #finishClosing(): void {
    if (this.#busy || this.#waiting.length > 0 || this.#writing.length > 0) return
    this.#closing?.()
  }

  #askFlush(): void {
    if (this.#busy || this.#flushAsked) return
    this.#flushAsked = true
    this.#context.self.reply({ type: 'flush' })
  }

  #start(): void {
    if (this.#waiting.length === 0 && this.#writing.length === 0) return
    this.#busy = true
    this.#manifest = { ...this.#manifest, sequence: this.#manifest.sequence + 1 }
    this.#bytes = encodeManifest(this.#manifest) as Uint8Array<ArrayBuffer>
    this.#writing = [...this.#writing, ...this.#waiting]
    this.#waiting = []
    this.#write(0)
  }

  #write(copy: 0 | 1): void {
    const { disk } = this.#options
    const { self } = this.#context
    replaceFile(disk, this.#paths[copy], this.#bytes, (error) => {
      self.reply({ type: 'written', copy, error })
    })
  }

  #written(copy: 0 | 1, error: DiskError | undefined): void {
    if (error !== undefined && !mayRetryCreation(error, this.#options.isStopping())) {
      this.#dead = true
      this.#options.failed(error)
      return
    }
    this.#options.diskFull(error?.code === 'ENOSPC')
    if (error !== undefined) {
      if (error.code !== 'ENOSPC') this.#options.workFailed(error)
      // Retry both copies, so that they never differ for longer than one attempt.
      this.#busy = false
      this.#flushAsked = true
      this.#context.setTimer('retry', this.#options.retryMs, { type: 'flush' })
      return
    }
    if (copy === 0) {
      this.#write(1)
      return
    }
    const done = this.#writing
    this.#writing = []
    this.#busy = false
    for (const call of done) call()
    if (this.#waiting.length > 0) this.#askFlush()
    else this.#finishClosing()
  }
}
