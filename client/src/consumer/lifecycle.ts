// Turns the start and the end of one consumer into promises. The client keeps track of every running
// consumer, so that it can close them before anything else.
import { QuorateError } from '@quorate/protocol'
import { endingSignal } from '../common/options.ts'
import type { ClientCore } from '../core/client-core.ts'
import type { ConsumerCore } from '../core/group/consumer-core.ts'
import type { ConsumerListener, ConsumerSettings } from '../core/group/consumer-settings.ts'
import { unlessAborted } from '../stores/caller.ts'
import { GivenMessage } from './message.ts'

export interface ConsumerHome {
  readonly client: ClientCore
  readonly lifecycles: Set<ConsumerLifecycle>
}

export interface LifecycleListener
  extends Pick<ConsumerListener, 'ready' | 'timedOut' | 'notCommitted'> {
  /** Called when the consumer will deliver no more messages. It may be called more than once. */
  closing?(error?: QuorateError): void
  /** Called once, when the consumer has ended. `close` waits for the result, which must not reject. */
  cleanUp?(): Promise<void> | undefined
}

export class ConsumerLifecycle {
  readonly core: ConsumerCore
  /**
   * Resolves when the group has a start position in every partition. If it rejects, Node does not report an
   * unhandled rejection.
   */
  readonly started: Promise<void>
  /**
   * Resolves when the consumer has ended: with the error that ended it, or with undefined after
   * `close`.
   */
  readonly ended: Promise<QuorateError | undefined>
  readonly #refuseStart: (reason: unknown) => void
  #cleaning: Promise<void> | undefined

  constructor(
    { client, lifecycles }: ConsumerHome,
    settings: ConsumerSettings,
    listener: LifecycleListener,
  ) {
    const started = deferred<void>()
    const ended = deferred<QuorateError | undefined>()
    this.started = started.promise
    this.started.catch(() => {})
    this.ended = ended.promise
    this.#refuseStart = started.reject
    this.core = client.consumer(settings, {
      started: () => {
        started.resolve()
        listener.ready()
      },
      ready: listener.ready,
      timedOut: listener.timedOut,
      committed: (lease) => GivenMessage.collectorOf(lease)?.spans?.end(),
      notCommitted: (lease, thrown) => {
        GivenMessage.traceFailure(lease, thrown)
        listener.notCommitted?.(lease, thrown)
      },
      aborted: GivenMessage.abort,
      draining: () => listener.closing?.(),
      ended: (error) => {
        lifecycles.delete(this)
        this.#cleaning = listener.cleanUp?.()
        started.reject(error ?? new QuorateError('QUORATE_CLOSED', 'consumer'))
        ended.resolve(error)
        listener.closing?.(error)
      },
    })
    lifecycles.add(this)
  }

  /**
   * Calls `act` if the signal is aborted before the consumer ends. The abort also rejects `started`, if it is
   * still pending, with the signal's reason.
   */
  whenAborted(signal: AbortSignal | undefined, act: () => void): void {
    const aborted = (): void => {
      this.#refuseStart(signal!.reason)
      act()
    }
    if (signal?.aborted) aborted()
    else signal?.addEventListener('abort', aborted, { once: true })
    void this.ended.then(() => signal?.removeEventListener('abort', aborted))
  }

  async close(options?: { readonly signal?: AbortSignal }): Promise<void> {
    const { signal } = endingSignal('close', options)
    this.core.close()
    this.whenAborted(signal, () => this.core.destroy())
    await this.ended
    const cleaning = this.#cleaning
    if (cleaning !== undefined) await unlessAborted(signal, () => cleaning).catch(() => {})
  }
}

interface Deferred<Value> {
  promise: Promise<Value>
  resolve: (value: Value) => void
  reject: (reason: unknown) => void
}

function deferred<Value>(): Deferred<Value> {
  const made = {} as Deferred<Value>
  made.promise = new Promise((resolve, reject) => Object.assign(made, { resolve, reject }))
  return made
}
