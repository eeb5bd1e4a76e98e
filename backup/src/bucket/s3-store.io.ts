// The object store of a real bucket. A worker thread makes the requests, and this side either receives their outcomes
// from the event loop or blocks for them. If the worker crashes or hangs, its requests fail as transient, and the next
// request starts a new worker.
import { extname } from 'node:path'
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { countGarbage } from './collector.io.ts'
import type { ObjectStore, SpoolFile, StoreOutcome, StoreRequest } from './object-store.ts'
import {
  heartbeatMs,
  type S3Order,
  type S3Report,
  type S3Request,
  type S3WorkerData,
} from './s3-messages.ts'
import { LocalSpoolFile, spareSpoolBytes } from './spool.io.ts'

export interface S3StoreOptions {
  readonly bucket: string
  /** The time for which a request may transfer nothing, and the worker may show no sign of life. The default is 20 s. */
  readonly idleMs?: number
  /** The worker's script, which tests replace. */
  readonly script?: URL
  /** Called about once a second while the caller is blocked and no request has succeeded for a while. */
  readonly stalled?: () => void
}

interface Thread {
  readonly worker: Worker
  readonly port: MessagePort
  readonly signals: Int32Array
  /** The number of heartbeats that a blocked caller has missed in a row. */
  missedBeats: number
}

/** A blocked caller counts as stalled after this long without a successful request. */
const stallMs = 2000
const workerScript = new URL(`./s3-worker.io${extname(import.meta.url)}`, import.meta.url)
/** A small young generation makes the worker collect its network buffers often, which keeps the memory low. */
const resourceLimits = { maxYoungGenerationSizeMb: 4 }

export class S3Store implements ObjectStore {
  readonly #options: Required<S3StoreOptions>
  readonly #pending = new Map<number, (outcome: StoreOutcome) => void>()
  #thread: Thread | undefined
  #lastId = 0
  /** The time for which the caller has been blocked since the last request that succeeded. */
  #blockedMs = 0
  #isClosed = false

  constructor(options: S3StoreOptions) {
    this.#options = { idleMs: 20_000, script: workerScript, stalled: () => {}, ...options }
  }

  monotonicMs(): number {
    return performance.now()
  }

  createSpoolFile(): SpoolFile {
    return new LocalSpoolFile()
  }

  spareSpoolBytes(): number {
    return spareSpoolBytes()
  }

  send(request: StoreRequest, delayMs: number, done: (outcome: StoreOutcome) => void): void {
    if (this.#isClosed) throw new Error(`the bucket ${this.#options.bucket} is closed`)
    this.#thread ??= this.#start()
    this.#lastId += 1
    this.#pending.set(this.#lastId, done)
    const order: S3Order = { id: this.#lastId, request: sendable(request), delayMs }
    this.#thread.port.postMessage(order)
  }

  wait(): void {
    const thread = this.#thread
    if (thread === undefined) throw new Error('there is no request to wait for')
    const seen = Atomics.load(thread.signals, 0)
    if (this.#receiveAll(thread)) return
    if (this.#blockedMs >= stallMs) this.#options.stalled()
    const sinceMs = this.monotonicMs()
    // Missed heartbeats are counted instead of time, because the whole process may have been suspended.
    const isSilent = Atomics.wait(thread.signals, 0, seen, heartbeatMs) === 'timed-out'
    this.#blockedMs += this.monotonicMs() - sinceMs
    thread.missedBeats = isSilent ? thread.missedBeats + 1 : 0
    if (this.#receiveAll(thread) || thread.missedBeats * heartbeatMs <= this.#options.idleMs) return
    this.#lose(thread, 'it does not respond')
  }

  defer(run: () => void): void {
    setImmediate(run)
  }

  /** Ends the worker, which aborts the running requests. Their callbacks are not called. */
  async close(): Promise<void> {
    const thread = this.#thread
    this.#isClosed = true
    this.#thread = undefined
    this.#pending.clear()
    thread?.port.close()
    await thread?.worker.terminate()
  }

  #start(): Thread {
    const { bucket, idleMs, script } = this.#options
    const { port1: port, port2 } = new MessageChannel()
    const signals = new Int32Array(new SharedArrayBuffer(4))
    const workerData: S3WorkerData = { bucket, idleMs, signals, port: port2 }
    // The thread must not inherit the program's options, such as a loader or --input-type.
    const worker = new Worker(script, {
      workerData,
      transferList: [port2],
      execArgv: [],
      resourceLimits,
    })
    const thread = { worker, port, signals, missedBeats: 0 }
    port.on('message', (report: S3Report) => this.#receive(thread, report))
    worker.on('error', (error) => this.#lose(thread, String(error)))
    worker.on('exit', () => this.#lose(thread, 'it has ended'))
    return thread
  }

  /** Returns true if the worker has reported anything. */
  #receiveAll(thread: Thread): boolean {
    for (let count = 0; ; count += 1) {
      const received = thread === this.#thread ? receiveMessageOnPort(thread.port) : undefined
      if (received === undefined) return count > 0
      this.#receive(thread, received.message)
    }
  }

  #receive(thread: Thread, report: S3Report): void {
    if ('crash' in report) {
      this.#lose(thread, report.crash)
      return
    }
    const done = this.#pending.get(report.id)
    this.#pending.delete(report.id)
    if ('value' in report.outcome) this.#blockedMs = 0
    done?.(report.outcome)
    // The reader copies these bytes into buffers of its own, which it soon drops.
    const value = 'value' in report.outcome ? report.outcome.value : undefined
    if (value !== undefined && 'bytes' in value) countGarbage(value.bytes.byteLength)
  }

  #lose(thread: Thread, why: string): void {
    if (thread !== this.#thread) return
    this.#thread = undefined
    thread.port.close()
    void thread.worker.terminate()
    const reason = `the thread that makes the requests has failed (${why})`
    const failure = { reason, advice: 'run the command again', isTransient: true }
    const lost = [...this.#pending.values()]
    this.#pending.clear()
    for (const done of lost) done({ failure })
  }
}

function sendable(request: StoreRequest): S3Request {
  if (request.kind !== 'put') return request
  const { fd, sizeBytes, md5 } = request.body as LocalSpoolFile
  return { kind: 'put', key: request.key, fd, sizeBytes, md5 }
}
