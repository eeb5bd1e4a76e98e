// The public API of half messages. The record is stored first, and then the program's `work` runs. If `work`
// returns, the record is committed, and if it throws a `TerminalError`, the record is rolled back. Any other
// error leaves the message undecided. When the cluster asks about an undecided message, the program's `check`
// receives the record, decoded in the same way as in a stream. Any answer that is not a decision counts as
// `unknown`.
import { type Decision, decodeBatch, QuorateError } from '@quorate/protocol'
import { abortable } from '../common/abort.ts'
import { checkFunction, checkSignal, invalid, shown } from '../common/arguments.ts'
import { refuseGenerator } from '../common/callback.ts'
import { keptErrorText, verdictOf } from '../common/handler-errors.ts'
import { checkOptions, endingSignal } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import type { Half, HoldOptions } from '../core/half/half.ts'
import type { Asked, Checker, HalfMember } from '../core/half/half-member.ts'
import { checkOneTopic, checkValid, type Topic } from '../records/topic.ts'
import { type StreamRecord, streamRecord } from '../stream/stream-record.ts'
import { captureDetached, type Tracing } from '../tracing/tracing.ts'
import { Collector, type TransactionalSendOptions } from './collector.ts'
import { abortReason } from './send.ts'
import { transactionSpans } from './send-spans.ts'

/** Options of `client.halfMessages`. */
export interface HalfMessageOptions<Value> {
  /**
   * The name of the producer group. The cluster may call the `check` of any process in the group about any of
   * the group's half messages. The name has 1 to 128 characters from `A-Z a-z 0-9 . _ -`.
   */
  readonly producerGroup: string
  /**
   * Finds out whether the work of a half message was done. The cluster calls it when the outcome is
   * unknown: after a crash, or after the work threw an error other than a `TerminalError`.
   *
   * Return `'commit'` to deliver the record, or `'rollback'` to drop it. Return `'rollback'` only if
   * the work can no longer succeed. If `check` returns `'unknown'`, throws, or takes more than 10
   * seconds, it is called again later.
   */
  readonly check: (message: HalfMessage<Value>) => Decision | Promise<Decision>
}

/** An undecided record, as `check` receives it. It is stored, but no reader can see it yet. */
export interface HalfMessage<Value> extends Omit<StreamRecord<Value>, 'offset'> {
  /** The id that was passed to the `work` callback of `send`. Use it to look up whether that work was done. */
  readonly id: string
  /** How many times the cluster has asked about this message, including this time. */
  readonly attempt: number
}

const decisions: readonly Decision[] = ['commit', 'rollback', 'unknown']
const decisionsText = "'commit', 'rollback' or 'unknown'"

/** Validates the options, and wraps `check` so that it always answers with a decision. */
function checkerOf<Value>(
  topic: Topic<never, Value>,
  options: HalfMessageOptions<Value>,
  tracing: Tracing | undefined,
): Checker {
  checkOptions('halfMessages', options, { producerGroup: true, check: true })
  const { producerGroup, check } = options
  if (typeof producerGroup !== 'string' || !/^[\w.-]{1,128}$/.test(producerGroup)) {
    throw invalid(
      `producerGroup is ${shown(producerGroup)}, not 1 to 128 characters from A-Z a-z 0-9 . _ -`,
    )
  }
  checkFunction('check', check, ` that returns ${decisionsText}`)
  refuseGenerator('check', check)
  const inContext = captureDetached(tracing)
  const decide = async (asked: Asked): Promise<Decision> =>
    check.call(options, await messageOf(topic, asked))
  return async (asked, answer) => {
    try {
      const decision = await inContext(() => decide(asked))
      if (decisions.includes(decision)) answer(decision)
      else answer('unknown', `check returned ${shown(decision)}, not ${decisionsText}`)
    } catch (thrown) {
      answer('unknown', keptErrorText(thrown))
    }
  }
}

async function messageOf<Value>(
  { name, codec, schema }: Topic<never, Value>,
  { id, partition, attempt, batch }: Asked,
): Promise<HalfMessage<Value>> {
  const record = decodeBatch(batch!)[0]!
  const decoded = record.value === null ? null : codec.decode(record.value)
  const checked = await schema?.['~standard'].validate(decoded)
  checkValid(name, checked)
  const value = (checked === undefined ? decoded : checked.value) as Value
  const { offset: _offset, topic: _topic, ...fields } = streamRecord(record, name, partition, value)
  return { ...fields, id, attempt }
}

/**
 * Sends records that are delivered only if some other work succeeds. `client.halfMessages` creates it.
 */
export interface HalfMessages<Input> extends AsyncDisposable {
  /**
   * Stores the record as a half message, which readers cannot see, and then runs `work` with its id.
   * - If `work` returns, the record is delivered, and the call resolves with the work's result.
   * - If it throws a `TerminalError`, the record is dropped, and the call rejects with that error.
   * - If it throws anything else, `check` decides, and the call rejects with QUORATE_UNDECIDED, whose
   *   `cause` is the error. `check` also decides if this process dies.
   *
   * Aborting `signal` rejects the call. It does not stop work that has begun, and the outcome of that
   * work still decides whether the record is delivered.
   *
   * @example
   * await half.send({ order: 'o1' }, (id) => bank.refund(id))
   */
  send<Result>(
    value: Input,
    work: (id: string) => Result | Promise<Result>,
    options?: TransactionalSendOptions & { readonly signal?: AbortSignal },
  ): Promise<Result>
  /**
   * Waits for the running sends, and then closes the sender. Other processes of the producer group
   * answer the checks for its undecided messages. Aborting `signal` closes it immediately, and rejects the
   * call with the signal's reason.
   */
  close(options?: { readonly signal?: AbortSignal }): Promise<void>
}

/** The state of one `send` call. */
interface Call<Result> {
  readonly half: Half
  readonly work: (id: string) => Result | Promise<Result>
  readonly resolve: (result: Result) => void
  readonly reject: (error: unknown) => void
  hasWorked: boolean
}

type Open = Set<Pick<HalfMessages<never>, 'close'>>

export class HalfMessageSender<Input, Output> implements HalfMessages<Input> {
  readonly #core: ClientCore
  readonly #topic: Topic<Input, Output>
  readonly #member: HalfMember
  readonly #holding: HoldOptions
  /** The client's set of open senders. `client.close()` closes all of them. */
  readonly #open: Open
  #closed = false

  constructor(
    core: ClientCore,
    topic: Topic<Input, Output>,
    options: HalfMessageOptions<Output>,
    open: Open,
  ) {
    checkOneTopic('halfMessages', topic)
    const checker = checkerOf(topic, options, core.environment.tracing)
    this.#core = core
    this.#topic = topic
    this.#member = core.halfMember(
      { producerGroup: options.producerGroup, topic: topic.name },
      checker,
    )
    this.#holding = { timeoutMs: core.environment.limits.callDeadlineMs, ordered: false }
    this.#open = open.add(this)
  }

  async opened(): Promise<HalfMessages<Input>> {
    const error = await new Promise<QuorateError | undefined>((done) => this.#member.ready(done))
    if (error === undefined) return this
    await this.close()
    throw error
  }

  send<Result>(
    value: Input,
    work: (id: string) => Result | Promise<Result>,
    options?: TransactionalSendOptions & { readonly signal?: AbortSignal },
  ): Promise<Result> {
    const signal = options?.signal ?? undefined
    let stopListening: (() => void) | undefined
    const spans = transactionSpans(this.#core.environment.tracing)
    const outcome = new Promise<Result>((resolve, reject) => {
      if (this.#closed)
        throw new QuorateError('QUORATE_CLOSED', 'halfMessages', { outcome: 'not-applied' })
      checkFunction('send: work', work)
      refuseGenerator('send: work', work)
      checkSignal('send', signal)
      if (signal?.aborted) throw abortReason(signal, true)
      const collector = new Collector(this.#core.environment.host, spans)
      const ofRecord = options?.signal === undefined ? options : { ...options, signal: undefined }
      collector.send(this.#topic, value, ofRecord)
      const records = collector.end()
      const call = { half: this.#member.begin(), work, resolve, reject, hasWorked: false }
      stopListening = signal && giveUpWith(signal, call)
      this.#run(call, records).catch(reject)
    })
    const sent = spans?.endWith(outcome) ?? outcome
    return stopListening === undefined ? sent : sent.finally(stopListening)
  }

  async close(options: { readonly signal?: AbortSignal } = {}): Promise<void> {
    const { signal } = endingSignal('close', options)
    this.#closed = true
    try {
      await abortable<void>(signal, (resolve) => {
        this.#member.close(resolve)
      })
    } finally {
      this.#member.destroy()
      this.#open.delete(this)
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /**
   * Stores the half message, runs its work, and commits or rolls back. It uses `await` instead of callbacks,
   * so that the work runs in the asynchronous context of the `send` call.
   */
  async #run<Result>(call: Call<Result>, records: ReturnType<Collector['end']>): Promise<void> {
    const { half, work, resolve, reject } = call
    let result: Result
    try {
      const checked = records instanceof Promise ? await records : records
      const refusal = await new Promise((done) => half.hold(checked, this.#holding, done))
      if (refusal !== undefined) throw refusal
      // The signal was aborted after the record was stored, so the work must not start.
      if (half.decision !== undefined) return
      call.hasWorked = true
      result = await work(half.id)
    } catch (cause) {
      if (!call.hasWorked || verdictOf(cause, 0).kind === 'terminal') {
        half.rollback(() => reject(cause))
        return
      }
      half.leave()
      throw new QuorateError(
        'QUORATE_UNDECIDED',
        `the work of ${half.id} threw, so \`check\` will decide whether its record is delivered`,
        { cause },
      )
    }
    half.commit((_outcome, error) => (error === undefined ? resolve(result) : reject(error)))
  }
}

/** Rejects the call when the signal is aborted. Returns a function that removes the listener. */
function giveUpWith<Result>(signal: AbortSignal, call: Call<Result>): () => void {
  const onAbort = (): void => {
    if (!call.hasWorked) call.half.rollback()
    call.reject(abortReason(signal, !call.hasWorked))
  }
  signal.addEventListener('abort', onAbort, { once: true })
  return () => signal.removeEventListener('abort', onAbort)
}
