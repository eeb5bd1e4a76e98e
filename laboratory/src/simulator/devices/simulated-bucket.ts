// A deterministic object store with the faults of a real one: it fails requests, loses replies, stalls, applies changes
// after their caller has given up, and lists keys out of order and in short pages. Each process gets its own connection
// from `process`, and this class holds the objects, which survive the processes.
//
// A request of an asynchronous caller takes simulated time. A blocking caller cannot let the simulation run, so its
// requests end at once, and their duration is added to the clock of that connection alone.
import type { Random } from '@quorate/actors'
import { type EventOwner, eventClass } from '@quorate/actors/testing'
import { BucketDisk, type BucketDiskOptions } from '@quorate/backup/bucket/bucket-disk'
import type {
  ObjectPage,
  ObjectStore,
  SpoolFile,
  StoreFailure,
  StoreOutcome,
  StoreRequest,
} from '@quorate/backup/bucket/object-store'
import type { DiskScheduler } from './simulated-disk.ts'

export interface SimulatedBucketOptions {
  /** The name of the bucket, as in `s3://name/prefix`. It prefixes the keys of the bucket's random numbers. */
  readonly name: string
  readonly scheduler: Pick<DiskScheduler, 'nowMs' | 'at'>
  readonly random: Random
}

/** Each share is the probability, from 0 to 1, with which a request meets that fault. */
export interface BucketFaults {
  /** The request fails and has no effect. */
  readonly failShare?: number
  /** The request takes effect, but fails. */
  readonly lostReplyShare?: number
  /** The request takes up to `stallMsMax` longer. It fails without an effect if it misses its deadline. */
  readonly stallShare?: number
  readonly stallMsMax?: number
  /** An upload or a deletion fails, and takes effect up to `lateMsMax` later. */
  readonly lateShare?: number
  readonly lateMsMax?: number
  /** If true, listings are out of order and their pages are short or empty. */
  readonly shufflesListings?: boolean
  /** If it is set, every request fails. Only `unreachable` is retried. */
  readonly outage?: 'unreachable' | 'refused' | undefined
  /** If it is set, the faults apply only to the requests for which it returns true. */
  only?(request: StoreRequest): boolean
}

export interface SimulatedObject {
  readonly bytes: Uint8Array
  readonly storedAtMs: number
}

/** A blocking call throws this once its process has been killed. */
export class BucketUserKilled extends Error {}

/** What will happen to one request. */
interface Fate {
  readonly durationMs: number
  readonly effect: 'now' | 'late' | 'none'
  readonly failure?: StoreFailure
}

const deadlineMs = 20_000
const latencyMinMs = 5
const latencyMaxMs = 60

export class SimulatedBucket {
  readonly options: SimulatedBucketOptions
  /** The objects by their keys. A test may change them. */
  readonly objects = new Map<string, SimulatedObject>()
  /** Counts the requests of each kind, and those that have met a fault. */
  readonly counters = { put: 0, get: 0, list: 0, delete: 0, faults: 0 }
  faults: BucketFaults = {}
  /** The store's clock is the simulated time plus this. A test may change it to let days pass. */
  clockOffsetMs = 1_700_000_000_000
  /** Called just before a request takes effect. A test can run another process in it, as if this one were paused. */
  beforeEffect: ((request: StoreRequest) => void) | undefined
  /** Called as soon as an upload or a deletion has taken effect. */
  afterEffect: ((request: StoreRequest) => void) | undefined
  /** The changes that will take effect late, oldest first. */
  readonly #late = new Set<() => void>()

  constructor(options: SimulatedBucketOptions) {
    this.options = options
  }

  get nowMs(): number {
    return Math.floor(this.options.scheduler.nowMs + this.clockOffsetMs)
  }

  /** Starts a process that uses `s3://name/prefix`. If `owner` is given, the process pauses and crashes with it. */
  process(
    prefix: string,
    options: Pick<BucketDiskOptions, 'waiting' | 'uploading'> & { owner?: EventOwner } = {},
  ): { readonly disk: BucketDisk; readonly folder: string; readonly store: BucketConnection } {
    const folder = `s3://${this.options.name}${prefix === '' ? '' : `/${prefix}`}`
    const store = new BucketConnection(this, options.owner)
    return { disk: new BucketDisk({ ...options, store, folder }), folder, store }
  }

  /** Applies the late changes now, for a test in which no simulated time passes. */
  applyLateChanges(): void {
    for (const apply of this.#late) apply()
  }

  /** Counts a request, and draws its fate. */
  receive(request: StoreRequest): Fate {
    this.counters[request.kind] += 1
    const faults = this.faults.only?.(request) === false ? {} : this.faults
    const latencyMs = latencyMinMs + this.#integer('latency', latencyMaxMs - latencyMinMs)
    const fate = this.#faultOf(request, faults, latencyMs)
    if (fate !== undefined) this.counters.faults += 1
    return fate ?? { durationMs: latencyMs, effect: 'now' }
  }

  /** Carries a request out as its fate says. `body` is the content of an upload. */
  answer(request: StoreRequest, body: Uint8Array, { effect, failure }: Fate): StoreOutcome {
    if (effect === 'late') {
      const apply = (): void => void (this.#late.delete(apply) && this.#apply(request, body))
      this.#late.add(apply)
      const { scheduler } = this.options
      const lateMs = this.#integer('late-ms', this.faults.lateMsMax ?? 30_000)
      scheduler.at(scheduler.nowMs + lateMs, eventClass.network, apply)
    }
    const outcome = effect === 'now' ? this.#apply(request, body) : { value: undefined }
    return failure === undefined ? outcome : { failure }
  }

  #faultOf({ kind }: StoreRequest, faults: BucketFaults, durationMs: number): Fate | undefined {
    const failing = (effect: Fate['effect'], reason: string, isTransient = true): Fate => ({
      durationMs,
      effect,
      failure: { reason, advice: 'check the simulated bucket', isTransient },
    })
    if (faults.outage === 'refused') return failing('none', 'access is denied', false)
    if (faults.outage === 'unreachable') return failing('none', 'the connection was refused')
    if (this.#happens('fail', faults.failShare)) return failing('none', 'the server has failed')
    if (this.#happens('lose', faults.lostReplyShare)) return failing('now', 'the reply was lost')
    if ((kind === 'put' || kind === 'delete') && this.#happens('late', faults.lateShare))
      return failing('late', 'the connection was reset')
    if (!this.#happens('stall', faults.stallShare)) return undefined
    const stalledMs = durationMs + this.#integer('stall-ms', faults.stallMsMax ?? 30_000)
    if (stalledMs < deadlineMs) return { durationMs: stalledMs, effect: 'now' }
    return { ...failing('none', 'the request has timed out'), durationMs: deadlineMs }
  }

  #apply(request: StoreRequest, body: Uint8Array): StoreOutcome {
    this.beforeEffect?.(request)
    if (request.kind === 'list') return { value: this.#page(request) }
    if (request.kind === 'put')
      this.objects.set(request.key, { bytes: body, storedAtMs: this.nowMs })
    if (request.kind === 'delete') this.objects.delete(request.key)
    if (request.kind !== 'get') this.afterEffect?.(request)
    const bytes = this.objects.get(request.key)?.bytes
    if (request.kind !== 'get' || bytes === undefined) return { value: undefined }
    const { length, start = Math.max(0, bytes.byteLength - length) } = request.range
    return {
      value: {
        bytes: new Uint8Array(bytes.subarray(start, start + length)),
        sizeBytes: bytes.byteLength,
      },
    }
  }

  /** A token names the order of its listing and the last key, so a key that exists throughout is listed exactly once. */
  #page({ key: prefix, keysMax, token }: Extract<StoreRequest, { kind: 'list' }>): ObjectPage {
    const isShuffled = token?.startsWith('s') ?? this.faults.shufflesListings === true
    const rank = (key: string): string => (isShuffled ? [...key].reverse().join('') : key)
    const keys = [...this.objects.keys()]
      .filter((key) => key.startsWith(prefix))
      .map((key) => key.slice(0, key.indexOf('/', prefix.length) + 1 || undefined))
    const after = token?.slice(1) ?? ''
    const left = [...new Set(keys)]
      .map((key) => ({ key, rank: rank(key) }))
      .filter((each) => each.rank > after)
      .sort((one, other) => (one.rank < other.rank ? -1 : 1))
    const shortened = (): number => this.#integer('page', Math.min(keysMax, left.length) + 1)
    const page = left.slice(0, isShuffled ? shortened() : keysMax)
    const isFolder = (key: string): boolean => key.endsWith('/') && key !== prefix
    const objects = page.flatMap(({ key }) => {
      const found = isFolder(key) ? undefined : this.objects.get(key)
      return found ? [{ key, sizeBytes: found.bytes.byteLength, storedAtMs: found.storedAtMs }] : []
    })
    const folders = page.map(({ key }) => key).filter(isFolder)
    const next = `${isShuffled ? 's' : 'o'}${page.at(-1)?.rank ?? after}`
    return {
      nowMs: this.nowMs,
      objects,
      folders,
      next: page.length < left.length ? next : undefined,
    }
  }

  #happens(fault: string, share = 0): boolean {
    return share > 0 && this.#integer(fault, 1_000_000) < share * 1_000_000
  }

  #integer(purpose: string, bound: number): number {
    return this.options.random.integer(`${this.options.name}/${purpose}`, bound)
  }
}

interface RunningRequest {
  /** The time of the request's next step, by the clock of its connection. */
  readonly dueMs: number
  step(): void
}

/** One process's connection to a simulated bucket. */
export class BucketConnection implements ObjectStore {
  /** The number of requests that this process has sent. */
  requests = 0
  /** The time for which this process has been blocked in all. */
  blockedMs = 0
  isKilled = false
  /** The spool files that have not been closed. */
  readonly spool = new Set<SpoolFile>()
  /** The space that the spool files may take together. A test may change it. */
  spoolBytesMax: number = Number.POSITIVE_INFINITY
  readonly #bucket: SimulatedBucket
  readonly #owner: EventOwner | undefined
  readonly #running = new Set<RunningRequest>()
  #kill: { readonly atRequest: number; killed?: (() => void) | undefined } | undefined

  constructor(bucket: SimulatedBucket, owner: EventOwner | undefined) {
    this.#bucket = bucket
    this.#owner = owner
  }

  get runningRequests(): number {
    return this.#running.size
  }

  /** Kills the process as it sends its `count`-th request from now on, and then calls `killed`. */
  killAtRequest(count: number, killed?: () => void): void {
    this.#kill = { atRequest: this.requests + count, killed }
  }

  /** From now on no callback is called, and a blocking call throws. Each running request may still take effect. */
  kill(): void {
    if (this.isKilled) return
    this.isKilled = true
    const { name, random } = this.#bucket.options
    for (const { step } of [...this.#running]) if (random.integer(`${name}/kill`, 2) === 0) step()
    this.#running.clear()
  }

  monotonicMs(): number {
    return this.#bucket.options.scheduler.nowMs + this.blockedMs
  }

  createSpoolFile(): SpoolFile {
    const file = new MemorySpoolFile(() => this.spool.delete(file))
    this.spool.add(file)
    return file
  }

  spareSpoolBytes(): number {
    return [...this.spool].reduce((left, { sizeBytes }) => left - sizeBytes, this.spoolBytesMax)
  }

  send(request: StoreRequest, delayMs: number, done: (outcome: StoreOutcome) => void): void {
    if (this.isKilled) return
    const body =
      request.kind === 'put' ? (request.body as MemorySpoolFile).copy() : new Uint8Array()
    const fate = this.#bucket.receive(request)
    const step = (): void => {
      if (!this.#running.delete(running)) return
      const outcome = this.#bucket.answer(request, body, fate)
      if (!this.isKilled) done(outcome)
    }
    const running = { dueMs: this.monotonicMs() + delayMs + fate.durationMs, step }
    this.#running.add(running)
    this.#after(delayMs + fate.durationMs, step)
    this.requests += 1
    if (this.requests !== this.#kill?.atRequest) return
    this.kill()
    this.#kill.killed?.()
  }

  wait(): void {
    if (this.isKilled) throw new BucketUserKilled('the process was killed')
    if (this.#running.size === 0) throw new Error('the process would wait forever for no request')
    const first = [...this.#running].reduce((one, other) => (other.dueMs < one.dueMs ? other : one))
    this.blockedMs += Math.max(0, first.dueMs - this.monotonicMs())
    first.step()
  }

  defer(run: () => void): void {
    this.#after(0, () => {
      if (!this.isKilled) run()
    })
  }

  #after(delayMs: number, run: () => void): void {
    const { scheduler } = this.#bucket.options
    scheduler.at(scheduler.nowMs + delayMs, eventClass.network, run, this.#owner)
  }
}

class MemorySpoolFile implements SpoolFile {
  sizeBytes = 0
  readonly #closed: () => void
  /** It is undefined once the file is closed. */
  #writes: { readonly bytes: Uint8Array; readonly position: number }[] | undefined = []

  constructor(closed: () => void) {
    this.#closed = closed
  }

  write(bytes: Uint8Array, position: number): void {
    this.#open().push({ bytes: new Uint8Array(bytes), position })
    this.sizeBytes = Math.max(this.sizeBytes, position + bytes.byteLength)
  }

  copy(): Uint8Array {
    const all = new Uint8Array(this.sizeBytes)
    for (const { bytes, position } of this.#open()) all.set(bytes, position)
    return all
  }

  close(): void {
    this.#open()
    this.#writes = undefined
    this.#closed()
  }

  #open(): { readonly bytes: Uint8Array; readonly position: number }[] {
    if (this.#writes === undefined) throw new Error('the spool file is closed')
    return this.#writes
  }
}
