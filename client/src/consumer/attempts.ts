// The steps of an attempt that `consume` handlers and `for await` loops share: decoding and validating the
// value, settling the message, and reporting a failure to the program. A value that cannot be decoded fails
// its attempt like any other error.
import type { Clock } from '@quorate/actors'
import type { StandardSchemaV1 } from '@standard-schema/spec'
import type { InContext } from '../common/callback.ts'
import { pauseText } from '../common/duration.ts'
import { DecodeFailedError } from '../common/errors.ts'
import { errorText, verdictOf } from '../common/handler-errors.ts'
import { printError } from '../common/warning.io.ts'
import type { ConsumerCore } from '../core/group/consumer-core.ts'
import type { ConsumerSettings } from '../core/group/consumer-settings.ts'
import { idsOf, type Lease, type Settled, type Verdict, type Work } from '../core/group/lease.ts'
import type { Collector } from '../producer/collector.ts'
import { isLater, issuesText, type Topic } from '../records/topic.ts'
import { captureDetached, type Tracing } from '../tracing/tracing.ts'
import type { ConsumeOptions } from './group-options.ts'
import { GivenMessage } from './message.ts'

const acknowledged: Verdict = { kind: 'ack' }
const acknowledgedWithRecords: Verdict = { kind: 'ack', records: 'later' }

export class AttemptSteps<Value> {
  readonly #core: ConsumerCore
  readonly clock: Clock
  readonly #topic: Topic<never, Value>
  readonly #settings: ConsumerSettings
  readonly #onError: ConsumeOptions<Value>['onError']
  /** Runs user code in the asynchronous context of the call that joined the group. */
  readonly inContext: InContext

  constructor(
    core: ConsumerCore,
    clock: Clock,
    topic: Topic<never, Value>,
    settings: ConsumerSettings,
    onError?: ConsumeOptions<Value>['onError'],
    tracing?: Tracing,
  ) {
    this.inContext = captureDetached(tracing)
    this.#core = core
    this.clock = clock
    this.#topic = topic
    this.#settings = settings
    this.#onError = onError ?? undefined
  }

  /**
   * Decodes and validates the message's value, and fails the attempt if the value is invalid. If the schema
   * validates asynchronously, returns a promise that never rejects. Otherwise returns undefined.
   */
  decode(lease: Lease, message: GivenMessage<Value>): Promise<void> | undefined {
    try {
      const stored = lease.taken.record.value
      const value = stored === null ? null : this.#topic.codec.decode(stored)
      const checked = this.#topic.schema?.['~standard'].validate(value)
      if (isLater(checked)) return this.#checkLater(lease, message, checked)
      message.value = checked === undefined ? (value as Value) : checkedValue(checked)
    } catch (error) {
      this.#unreadable(lease, error)
    }
    return undefined
  }

  ack(lease: Lease, done?: Settled): boolean {
    const collector = GivenMessage.collectorOf(lease)
    const verdict = collector === undefined ? acknowledged : acknowledgedWithRecords
    if (!this.#core.settle(lease, verdict, done)) return false
    // A prefetched lease may be in V8's old generation. If it kept the message, the decoded value would get there
    // too, and only a full garbage collection would free it.
    if (collector === undefined) lease.message = undefined
    else void this.#supply(lease, collector)
    return true
  }

  /** Fails the attempts, and returns the leases whose failure `ConsumerCore.settle` accepted. */
  fail(leases: readonly Lease[], thrown: unknown, done?: Settled): readonly Lease[] {
    const verdict = verdictOf(thrown, this.clock.wallMs())
    // A TerminalError from a batch does not say which message is bad, so it counts as an ordinary
    // failure. The messages are then retried one at a time.
    const started = leases.filter(({ state }) => state === 'started')
    const used: Verdict = started.length > 1 ? { ...verdict, kind: 'fail' } : verdict
    for (const lease of started) GivenMessage.traceFailure(lease, thrown)
    return leases.filter((lease) => this.#core.settle(lease, used, done))
  }

  /** Makes the message a dead letter immediately, whatever the class of the error. */
  bury(lease: Lease, error: Error): void {
    const verdict: Verdict = { ...verdictOf(error, this.clock.wallMs()), kind: 'terminal' }
    GivenMessage.traceFailure(lease, error)
    if (this.#core.settle(lease, verdict)) this.tell([lease], error)
  }

  /**
   * Reports failed attempts to the `onError` callback. If there is no such callback, prints a single error
   * for all of them.
   */
  tell(leases: readonly Lease[], thrown: unknown): void {
    const [first] = leases
    if (first === undefined) return
    if (this.#onError !== undefined) {
      for (const lease of leases) void this.#callOnError(lease, thrown)
      return
    }
    const { group, retry } = this.#settings
    const { attempt } = first.taken
    const pauseMs = first.afterMs ?? retry.backoffMs[attempt - 1] ?? retry.backoffMs.at(-1)!
    const next = isDead(first)
      ? `now a dead letter, see: quorate dlq ls ${group}`
      : `retrying in ${pauseText(pauseMs)}`
    printError(
      `${group}: attempt ${attempt} of ${idsOf([{ leases }])} failed; ${next}`,
      errorText(thrown),
    )
  }

  tellTooLate(work: Work, thrown: unknown): void {
    const what = `the handler threw after it had settled ${idsOf([work])}, so the error is ignored`
    printError(`${this.#settings.group}: ${what}`, errorText(thrown))
  }

  async #supply(lease: Lease, collector: Collector): Promise<void> {
    const { commits } = this.#core
    try {
      const records = collector.end()
      commits.supply(lease, isLater(records) ? await records : records)
    } catch (thrown) {
      commits.fail(lease, verdictOf(thrown, this.clock.wallMs()), thrown)
    }
  }

  async #callOnError(lease: Lease, thrown: unknown): Promise<void> {
    try {
      const message = lease.message as GivenMessage<Value>
      const next = isDead(lease) ? 'dead-letter' : 'retry'
      await this.inContext(() => this.#onError!.call(undefined, thrown, message, next))
    } catch (error) {
      printError(`${this.#settings.group}: onError threw for ${lease.id}`, errorText(error))
    }
  }

  async #checkLater(
    lease: Lease,
    message: GivenMessage<Value>,
    checking: PromiseLike<StandardSchemaV1.Result<Value>>,
  ): Promise<void> {
    try {
      message.value = checkedValue(await checking)
    } catch (error) {
      this.#unreadable(lease, error)
    }
  }

  #unreadable(lease: Lease, cause: unknown): void {
    const { topic, partition, record } = lease.original
    const error = new DecodeFailedError(topic, partition, record.offset, cause)
    this.tell(this.fail([lease], error), error)
  }
}

function checkedValue<Value>(checked: StandardSchemaV1.Result<Value>): Value {
  if (checked.issues === undefined) return checked.value
  throw new Error(issuesText(checked.issues))
}

function isDead({ kind, taken }: Lease): boolean {
  return kind === 'terminal' || taken.last
}
