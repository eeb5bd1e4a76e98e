// Sends the records of `quorate produce`. It bounds the number and the bytes of the records in
// flight, prints results in the order of the lines, shows progress, and prints the summary.
import type { DelayedSendResult, Producer, SendResult, Topic } from '@quorate/client'
import { QuorateError } from '@quorate/protocol'
import { checkText, durationMs, timeOfText } from '../common/arguments.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { Output } from '../common/output.ts'
import { percentBar } from '../common/text.ts'
import { LoadProgress, type LoadSettings } from './load.ts'
import type { LineRecord } from './record-line.ts'

const recordsInFlightMax = 20_000
const bytesInFlightMax = 64 * 1024 * 1024
const momentMs = 500

interface SendingSettings extends LoadSettings {
  /** Whether to print a line of JSON for each stored record. */
  readonly perRecord: boolean
  readonly partition: number | undefined
  readonly terms?: ((line: number) => LineTerms) | undefined
  readonly progress: ProgressLine
  /** True if the user types the lines in a terminal. No instructions to resume are then printed after a failure. */
  readonly typed: boolean
}

export class Sending {
  /** The error of the first line that failed. */
  failure: unknown
  /** Called on the first failure, so that reading stops even if it is waiting for more input. */
  failed: () => void = () => {}
  readonly #producer: Producer
  readonly #topic: Topic<Uint8Array | null>
  readonly #settings: SendingSettings
  readonly #load: LoadProgress
  readonly #output = new Output()
  #sent = 0
  #acknowledged = 0
  #duplicates = 0
  #failed = 0
  /** How many of the failed records may have been stored. */
  #unknown = 0
  #bytesInFlight = 0
  /** Resolves when the results of all lines sent so far are known and printed. */
  #printed: Promise<void> = Promise.resolve()
  #wake: (() => void) | undefined

  constructor(producer: Producer, target: Topic<Uint8Array | null>, settings: SendingSettings) {
    this.#producer = producer
    this.#topic = target
    this.#settings = settings
    this.#load = new LoadProgress(settings)
  }

  /** Notes a line that holds no record, such as a blank one. */
  skip(number: number): void {
    this.#load.passed(number)
  }

  /** Notes that the input has ended. */
  complete(): void {
    this.#load.ended()
  }

  /**
   * Sends a record. `line` is the original input, which `LoadProgress` keeps if the send fails, so that it can be saved to
   * a file.
   */
  send(number: number, line: Uint8Array, { value, options }: LineRecord): void {
    this.#sent += 1
    this.#load.passed(number)
    const bytes = line.byteLength
    this.#bytesInFlight += bytes
    const { partition, perRecord, progress, terms, isDelayed } = this.#settings
    const place = partition === undefined ? options : { ...options, partition }
    const all = terms === undefined ? place : { ...place, ...terms(number) }
    const result = this.#producer.send(this.#topic, value, all).then(
      (stored: SendResult | DelayedSendResult) => {
        if (stored.duplicate) this.#duplicates += 1
        this.#acknowledged += 1
        this.#load.stored(number)
        progress.add(bytes + 1)
        this.#settled(bytes)
        return stored
      },
      (error: unknown) => {
        this.#failed += 1
        const outcome = error instanceof QuorateError ? error.outcome : 'unknown'
        if (outcome === 'unknown') this.#unknown += 1
        this.#load.failed({ number, bytes: line, outcome })
        if (this.failure === undefined) {
          this.failure = atLine(error, number)
          this.failed()
        }
        this.#settled(bytes)
        return undefined
      },
    )
    if (perRecord || isDelayed)
      this.#printed = this.#printed.then(async () => this.#print(await result))
    else this.#printed = Promise.all([this.#printed, result]).then(() => {})
  }

  /** Resolves when another line may be sent. */
  async capacity(): Promise<void> {
    while (this.#isFull) await new Promise<void>((resolve) => (this.#wake = resolve))
  }

  /** After Ctrl-C, tells the user if the records in flight take more than a moment to finish. */
  interrupted(): void {
    const say = () => {
      const count = this.#inFlight
      if (count === 0) return
      const records = count === 1 ? 'a record' : `${count} records`
      process.stderr.write(`waiting for ${records} in flight; press Ctrl-C again to exit at once\n`)
    }
    setTimeout(say, momentMs).unref()
  }

  async end(signal: AbortSignal): Promise<void> {
    await this.#printed
    await this.#output.flush()
    await this.#producer.close()
    const { progress, perRecord, typed, isDelayed } = this.#settings
    progress.end()
    const count = `${this.#acknowledged} of ${this.#sent} records acknowledged`
    if (this.failure === undefined && !signal.aborted) {
      if (perRecord) return
      const records = this.#sent === 1 ? 'record' : 'records'
      const known = this.#duplicates === 0 ? '' : `, ${this.#duplicates} stored before`
      // With `--delay`, standard output holds only the ids, so that `id=$(quorate produce …)` works.
      const stream = isDelayed ? process.stderr : process.stdout
      stream.write(`${this.#sent} ${records} to ${this.#topic.name}${known}\n`)
      return
    }
    const later = typed ? [] : this.#load.stepsToGoOn()
    if (this.failure !== undefined) {
      const notStored = this.#failed - this.#unknown
      process.stderr.write(`${count}, ${notStored} not stored, ${this.#unknown} unknown\n`)
      throw new GuidedError(this.failure, { ...correction(this.failure), later })
    }
    const rest = later.map((step) => `\nthen: ${step}`).join('')
    process.stderr.write(`interrupted; ${count}${rest}\n`)
    process.exitCode = 1
  }

  get #inFlight(): number {
    return this.#sent - this.#acknowledged - this.#failed
  }

  get #isFull(): boolean {
    return this.#inFlight >= recordsInFlightMax || this.#bytesInFlight >= bytesInFlightMax
  }

  #settled(bytes: number): void {
    this.#bytesInFlight -= bytes
    if (this.#isFull) return
    this.#wake?.()
    this.#wake = undefined
  }

  #print(stored: SendResult | DelayedSendResult | undefined): Promise<void> | undefined {
    return stored && this.#output.add(Buffer.from(`${this.#lineOf(stored)}\n`))
  }

  #lineOf(stored: SendResult | DelayedSendResult): string {
    const { topic, perRecord, isKeyed } = this.#settings
    if ('id' in stored && !perRecord) return stored.id
    return JSON.stringify({ topic, ...stored, duplicate: isKeyed ? stored.duplicate : undefined })
  }
}

/** Adds the line number to an error, and keeps its code and outcome. A missing topic is not the fault of any line. */
export function atLine(error: unknown, number: number): unknown {
  if (!(error instanceof QuorateError)) return error
  const { code, detail, outcome } = error
  if (code === 'QUORATE_UNKNOWN_TOPIC' && outcome !== 'unknown') return error
  const where = detail === undefined ? `line ${number}` : `line ${number}: ${detail}`
  return new QuorateError(code, `${where} (outcome: ${outcome})`, { cause: error.cause, outcome })
}

/**
 * Returns the advice for an input line that cannot be parsed. The usual advice for QUORATE_DECODE_FAILED is meant
 * for consumers.
 */
function correction(error: unknown): { next?: string } {
  const isLine = error instanceof QuorateError && error.code === 'QUORATE_DECODE_FAILED'
  return isLine ? { next: 'correct the line' } : {}
}

export interface SendFlags {
  readonly delay?: string
  readonly idempotencyKey?: string
  readonly ttl?: string
}

interface LineTerms {
  readonly delay?: number | Date
  readonly idempotencyKey?: string
  readonly ttl?: number
}

/**
 * Returns a function that gives the `delay`, `ttl` and `idempotencyKey` for a line number, or undefined if
 * none of those flags is given. Each line gets its own key, derived from `--idempotency-key`, so repeating
 * the command stores only the missing lines.
 */
export function lineTerms(flags: SendFlags): ((line: number) => LineTerms) | undefined {
  const { delay, idempotencyKey: key, ttl } = flags
  if (delay === undefined && key === undefined && ttl === undefined) return undefined
  const common = {
    ...(delay === undefined ? {} : { delay: delayOf(delay) }),
    ...(ttl === undefined ? {} : { ttl: durationMs('--ttl', ttl) }),
  }
  if (common.ttl === 0)
    throw new UsageError('--ttl is 0, so the records would expire before they could be delivered')
  if (key === undefined) return () => common
  checkText('--idempotency-key', key)
  // The first line uses the key unchanged, so it counts as a duplicate if a program has already sent that key.
  return (line) => ({ ...common, idempotencyKey: line === 1 ? key : `${key}\nline ${line}` })
}

function delayOf(text: string): number | Date {
  const time = timeOfText(text)
  if (time === undefined) return durationMs('--delay', text)
  if (Number.isNaN(time.getTime()))
    throw new UsageError(`--delay: ${text} is not a valid date or time`)
  return time
}

const redrawMs = 100

/** Shows on one line how many records are acknowledged. It prints nothing without a terminal. */
export class ProgressLine {
  readonly #totalBytes: number | undefined
  readonly #terminal: NodeJS.WritableStream | undefined
  readonly #startMs = performance.now()
  #bytes = 0
  #records = 0
  #drawnMs = 0

  constructor(totalBytes: number | undefined, terminal: NodeJS.WritableStream | undefined) {
    this.#totalBytes = totalBytes
    this.#terminal = terminal
  }

  add(bytes: number): void {
    this.#bytes += bytes
    this.#records += 1
    const now = performance.now()
    if (this.#terminal === undefined || now - this.#drawnMs < redrawMs) return
    this.#drawnMs = now
    this.#draw(now)
  }

  end(): void {
    if (this.#terminal === undefined || this.#records === 0) return
    this.#draw(performance.now())
    this.#terminal.write('\n')
  }

  #draw(now: number): void {
    const seconds = Math.max((now - this.#startMs) / 1000, 0.001)
    const rate = Math.round(this.#records / seconds)
    const text = progressText(this.#records, rate, this.#bytes, this.#totalBytes)
    this.#terminal?.write(`\r${text} `)
  }
}

export function progressText(
  records: number,
  rate: number,
  bytes: number,
  totalBytes: number | undefined,
): string {
  const counts = `${records} acknowledged, ${rate}/s`
  if (totalBytes === undefined || totalBytes === 0) return counts
  return `${percentBar(bytes / totalBytes)} ${counts}`
}
