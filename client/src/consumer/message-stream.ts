// Delivers the messages of a group as an AsyncIterable. An attempt starts when the loop asks for a
// message, and runs until the message is acknowledged or failed. Decoding failures and timeouts are
// printed, because the loop cannot see them.

import type { ConsumerSettings } from '../core/group/consumer-settings.ts'
import type { Lease } from '../core/group/lease.ts'
import type { Topic } from '../records/topic.ts'
import { AttemptSteps } from './attempts.ts'
import { type ConsumerHome, ConsumerLifecycle } from './lifecycle.ts'
import { GivenManualMessage, type ManualMessage, type Settle } from './message.ts'

/**
 * The messages of a group, as returned by `client.stream` with the option `group`. Call `ack()` or
 * `fail(error)` on each message. When you leave the loop, unsettled messages return to the group immediately.
 *
 * An iterator cannot tell `break` from an exception. If loops keep ending with the same message unsettled,
 * the first three times do not count, and each further time counts as a failed attempt. To return a message
 * without ever using up an attempt, call `void stream.close()` before `break`.
 */
export interface MessageStream<Value>
  extends AsyncIterableIterator<ManualMessage<Value>, undefined>,
    AsyncDisposable {
  /**
   * Resolves when the group has a start position in every partition, so that it gets every record sent
   * afterwards.
   */
  ready(): Promise<void>
  /**
   * Ends the loop after its current message, and resolves when every message that the loop has received
   * is settled. Aborting `signal` returns the unsettled messages to the group immediately.
   */
  close(options?: { readonly signal?: AbortSignal }): Promise<void>
}

type Result<Value> = IteratorResult<ManualMessage<Value>, undefined>

interface Waiter<Value> {
  readonly resolve: (result: Result<Value>) => void
  readonly reject: (error: unknown) => void
}

export class GroupStream<Value> implements MessageStream<Value> {
  readonly #lifecycle: ConsumerLifecycle
  readonly #attempts: AttemptSteps<Value>
  readonly #waiters: Waiter<Value>[] = []
  /** The messages that an asynchronous schema is validating. Each is reserved for one pending `next` call. */
  readonly #checking = new Set<Lease>()
  #isEnded = false
  /** The error that the next call of `next` throws. */
  #error: { readonly thrown: unknown } | undefined

  constructor(
    home: ConsumerHome,
    topic: Topic<never, Value>,
    settings: ConsumerSettings,
    signal: AbortSignal | undefined,
  ) {
    this.#lifecycle = new ConsumerLifecycle(home, settings, {
      ready: () => this.#pump(),
      notCommitted: (lease, thrown) => this.#attempts.tell([lease], thrown),
      timedOut: (leases, error) => {
        this.#attempts.tell(leases, error)
        for (const lease of leases) this.#checked(lease)
      },
      closing: (thrown) => this.#end(thrown && { thrown }),
    })
    this.#attempts = new AttemptSteps(
      this.#lifecycle.core,
      home.client.environment.host,
      topic,
      settings,
    )
    this.#lifecycle.whenAborted(signal, () => {
      this.#end({ thrown: signal!.reason })
      void this.close()
    })
  }

  async ready(): Promise<void> {
    await this.#lifecycle.started
  }

  next(): Promise<Result<Value>> {
    return new Promise((resolve, reject) => {
      this.#waiters.push({ resolve, reject })
      this.#pump()
    })
  }

  async return(): Promise<Result<Value>> {
    // If the program closed the stream first, it left the loop on purpose, so its messages do not count as abandoned.
    if (!this.#isEnded) this.#markAbandoned()
    this.#giveBack()
    await this.close()
    return { done: true, value: undefined }
  }

  close(options?: { readonly signal?: AbortSignal }): Promise<void> {
    return this.#lifecycle.close(options)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return()
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  #end(error: { readonly thrown: unknown } | undefined): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#error = error
    for (const lease of this.#checking) this.#checked(lease)
    this.#pump()
  }

  #pump(): void {
    while (this.#waiters.length > this.#checking.size) {
      if (this.#isEnded) {
        this.#giveEnd(this.#waiters.shift()!)
        continue
      }
      const lease = this.#lifecycle.core.start()?.leases[0]
      if (lease === undefined) return
      const message = new GivenManualMessage<Value>(lease, this.#attempts.clock, this.#settle)
      const check = this.#attempts.decode(lease, message)
      if (check === undefined) this.#give(lease)
      else this.#checking.add(lease)
      void check?.then(() => this.#checked(lease))
    }
  }

  #checked(lease: Lease): void {
    if (!this.#checking.delete(lease)) return
    this.#give(lease)
    this.#pump()
  }

  #give({ state, message, work }: Lease): void {
    if (state !== 'started' || this.#isEnded) this.#lifecycle.core.finish(work!)
    else this.#waiters.shift()!.resolve({ done: false, value: message as ManualMessage<Value> })
  }

  #giveEnd(waiter: Waiter<Value>): void {
    const error = this.#error
    this.#error = undefined
    if (error === undefined) waiter.resolve({ done: true, value: undefined })
    else {
      waiter.reject(error.thrown)
      this.#giveBack()
    }
  }

  /**
   * Flags as abandoned every message that the loop has received but not settled. Any of them may have caused
   * the loop to end, because a reader such as `Readable.from` asks for the next message before it handles the
   * previous one.
   */
  #markAbandoned(): void {
    for (const lease of [...this.#lifecycle.core.running].flatMap(({ leases }) => leases)) {
      if (lease.state !== 'started' || this.#checking.has(lease)) continue
      lease.abandoned = lease.run.member.session.countsAbandoned
    }
  }

  /**
   * Returns the unsettled messages to the group. Call it only after the loop has ended, so that no other
   * member receives messages with the same keys while the loop body is still running.
   */
  #giveBack(): void {
    const { core } = this.#lifecycle
    for (const work of core.running) core.finish(work)
  }

  readonly #settle: Settle = (lease, failure, done) => {
    const counts =
      failure === undefined
        ? this.#attempts.ack(lease, done)
        : this.#attempts.fail([lease], failure.thrown, done).length > 0
    this.#lifecycle.core.finish(lease.work!)
    this.#pump()
    return counts
  }
}
