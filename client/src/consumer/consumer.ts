// Runs the handler of a `consume` call for each message or batch that `ConsumerCore` starts. A handler
// that returns acknowledges its messages, and one that throws fails them. No promise is allocated for a
// synchronous handler.

import { isGiven } from '../common/arguments.ts'
import type { ConsumerSettings } from '../core/group/consumer-settings.ts'
import type { Lease, Work } from '../core/group/lease.ts'
import { isLater, type Topic } from '../records/topic.ts'
import { AttemptSteps } from './attempts.ts'
import type { ConsumeBatchOptions, ConsumeOptions } from './group-options.ts'
import { type ConsumerHome, ConsumerLifecycle } from './lifecycle.ts'
import { MarkedAttempt, type Marking } from './marked-attempt.ts'
import { RetryingStore } from './marks/retrying-store.ts'
import { UnsentRecords } from './marks/unsent-records.ts'
import { GivenManualMessage, GivenMessage, type Message, type Settle } from './message.ts'
import { traceAttempt } from './process-span.ts'

/** A running member of a consumer group, as returned by `client.consume`. */
export interface Consumer extends AsyncDisposable {
  /**
   * Resolves when the consumer has been closed. Rejects only if the consumer cannot continue: its topic
   * was deleted, access was refused, or a reset changed `orderBy`. If you do not handle the rejection,
   * Node.js ends the process, so a consumer never stops unnoticed.
   *
   * An unreachable cluster does not reject it. The consumer keeps trying, and emits a process warning
   * after 10 seconds.
   */
  readonly closed: Promise<void>
  /**
   * Stops taking messages until you call `resume`. Running handlers continue, and the other members of
   * the group are not affected.
   */
  pause(): void
  /** Starts taking messages again after `pause`. */
  resume(): void
  /**
   * Stops taking messages, waits for the running handlers, commits their acknowledgements, and leaves
   * the group. Aborting `signal` ends the wait immediately, and the unsettled messages go to other members.
   */
  close(options?: { readonly signal?: AbortSignal }): Promise<void>
}

export type Handler<Value> = (given: Message<Value> | readonly Message<Value>[]) => unknown

const isStarted = ({ state }: Lease): boolean => state === 'started'

export class HandlerRunner<Value> {
  readonly #lifecycle: ConsumerLifecycle
  readonly #attempts: AttemptSteps<Value>
  readonly #handler: Handler<Value>
  readonly #isBatch: boolean
  readonly #marking: Marking<Value> | undefined
  /** Runs an attempt in the asynchronous context of `consume`, and in a consumer span if tracing is on. */
  readonly #enter: (run: () => unknown, work: Work) => unknown

  constructor(
    home: ConsumerHome,
    topic: Topic<never, Value>,
    settings: ConsumerSettings,
    options: ConsumeOptions<Value, unknown> & Partial<ConsumeBatchOptions<Value>>,
    handler: Handler<Value>,
  ) {
    this.#handler = handler
    this.#isBatch = isGiven(options.batch)
    this.#lifecycle = new ConsumerLifecycle(home, settings, {
      ready: () => this.#pump(),
      notCommitted: (lease, thrown) => this.#attempts.tell([lease], thrown),
      timedOut: (leases, error) => this.#attempts.tell(leases, error),
      cleanUp: () => this.#marking?.unsent.close(),
    })
    const { core } = this.#lifecycle
    const { host, tracing } = home.client.environment
    this.#attempts = new AttemptSteps(core, host, topic, settings, options.onError, tracing)
    const { inContext } = this.#attempts
    const traced = tracing && {
      tracing,
      group: settings.group,
      topic: topic.name,
      isBatch: this.#isBatch,
    }
    this.#enter = traced
      ? (run, work) => inContext(() => traceAttempt(traced, work, run))
      : inContext
    if (isGiven(options.store)) {
      const { client } = home
      const { group } = settings
      const store = new RetryingStore(options.store, client.environment, group)
      const idempotencyKey = options.idempotencyKey ?? undefined
      const attempts = this.#attempts
      const unsent = new UnsentRecords(client, core, store, group)
      this.#marking = { client, core, attempts, group, store, unsent, idempotencyKey, handler }
      // Both promises reject only when the consumer ends.
      this.#lifecycle.started.then(() => inContext(() => unsent.run())).catch(() => {})
    }
    this.#lifecycle.whenAborted(options.signal, () => core.close())
  }

  async consumer(): Promise<Consumer> {
    const lifecycle = this.#lifecycle
    await lifecycle.started
    return {
      closed: lifecycle.ended.then((error) => {
        if (error !== undefined) throw error
      }),
      pause: () => lifecycle.core.pause(),
      resume: () => lifecycle.core.resume(),
      close: (options) => lifecycle.close(options),
      [Symbol.asyncDispose]: () => lifecycle.close(),
    }
  }

  #pump(finishedMs?: number): void {
    const { core } = this.#lifecycle
    let work = core.start(finishedMs)
    while (work !== undefined) work = core.start(this.#run(work))
  }

  /** Calls the handler. If it succeeds synchronously, returns the result of `ConsumerCore.finish`. */
  #run(work: Work): number | undefined {
    try {
      const result = this.#enter(() => this.#begin(work), work)
      if (!isLater(result)) return this.#returned(work)
      void this.#await(work, result)
    } catch (error) {
      this.#threw(work, error)
    }
    return undefined
  }

  #begin(work: Work): unknown {
    const checks = this.#decode(work)
    if (checks === undefined) return this.#callHandler(work)
    return Promise.all(checks).then(() => this.#callHandler(work))
  }

  async #await(work: Work, result: PromiseLike<unknown>): Promise<void> {
    let finishedMs: number | undefined
    try {
      await result
      finishedMs = this.#returned(work)
    } catch (error) {
      this.#threw(work, error)
    }
    this.#pump(finishedMs)
  }

  #decode({ leases }: Work): Promise<void>[] | undefined {
    const { clock } = this.#attempts
    if (!this.#isBatch) {
      const check = this.#attempts.decode(leases[0]!, new GivenMessage<Value>(leases[0]!, clock))
      return check && [check]
    }
    // Create all messages before decoding any, because a decoding failure can abort the later messages of the
    // batch.
    const messages = leases.map(
      (lease) => new GivenManualMessage<Value>(lease, clock, this.#settle),
    )
    let checks: Promise<void>[] | undefined
    for (let position = 0; position < leases.length; position += 1) {
      const check = this.#attempts.decode(leases[position]!, messages[position]!)
      if (check === undefined) continue
      checks ??= []
      checks.push(check)
    }
    return checks
  }

  /** Do not rename this method: `errorText` looks for its name to remove the library's frames from stack traces. */
  #callHandler({ leases }: Work): unknown {
    const handler = this.#handler
    if (!leases.some(isStarted)) return undefined
    if (this.#marking !== undefined) return new MarkedAttempt(this.#marking, leases[0]!).run()
    if (!this.#isBatch) return handler(leases[0]!.message as Message<Value>)
    return handler(leases.filter(isStarted).map(({ message }) => message as Message<Value>))
  }

  #returned(work: Work): number | undefined {
    for (const lease of work.leases) this.#attempts.ack(lease)
    return this.#lifecycle.core.finish(work)
  }

  #threw(work: Work, thrown: unknown): void {
    const failed = this.#attempts.fail(work.leases, thrown)
    this.#lifecycle.core.finish(work)
    if (failed.length > 0) this.#attempts.tell(failed, thrown)
    else if (work.abortedMs === undefined) this.#attempts.tellTooLate(work, thrown)
  }

  readonly #settle: Settle = (lease, failure, done) => {
    if (failure === undefined) return this.#attempts.ack(lease, done)
    const failed = this.#attempts.fail([lease], failure.thrown, done)
    this.#attempts.tell(failed, failure.thrown)
    return failed.length > 0
  }
}
