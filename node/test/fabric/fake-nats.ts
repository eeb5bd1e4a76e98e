// A NATS server in memory, whose connections have the shape of those of the official client. It runs in real time, so
// that `connect` can be tested with real TLS.
import { EventEmitter, on } from 'node:events'
import type { FabricConnection } from '@quorate/client'
import { subjectMatches } from '@quorate/protocol'

type Subscriber = Parameters<FabricConnection['subscribe']>[1]
interface Subscription extends Subscriber {
  readonly pattern: string
  readonly owner: FakeConnection
}

export class FakeNats {
  readonly subscriptions = new Set<Subscription>()
  /** Every payload that was published, as an eavesdropper sees it. */
  traffic = ''
}

export class FakeConnection implements FabricConnection {
  readonly options: { inboxPrefix?: string } = {}
  /** The subjects for which this connection lacks a permission. */
  denied: RegExp | undefined
  closed = false
  readonly #nats: FakeNats
  readonly #events = new EventEmitter()

  constructor(nats: FakeNats) {
    this.#nats = nats
  }

  /** The subjects and status listeners that users of the connection have not given up. */
  get inUse(): string[] {
    const own = [...this.#nats.subscriptions].filter(({ owner }) => owner === this)
    const listeners = this.#events.listeners('status').map(() => 'status')
    return [...own.map(({ pattern }) => pattern), ...listeners]
  }

  publish(subject: string, data: Uint8Array, { reply }: { reply?: string }): void {
    if (this.#isRefused('publish', subject)) return
    this.#nats.traffic += Buffer.from(data).toString('latin1')
    if (this.#deliver({ subject, reply, data }) || reply === undefined) return
    this.#deliver({ subject: reply, data: new Uint8Array(), headers: { code: 503 } })
  }

  subscribe(pattern: string, subscriber: Subscriber): { unsubscribe(): void } {
    const subscription = { ...subscriber, pattern, owner: this }
    if (!this.#isRefused('subscription', pattern)) this.#nats.subscriptions.add(subscription)
    return { unsubscribe: () => void this.#nats.subscriptions.delete(subscription) }
  }

  status(): ReturnType<FabricConnection['status']> {
    const events = on(this.#events, 'status')
    const statuses = (async function* () {
      for await (const [status] of events) yield status
    })()
    return Object.assign(statuses, { stop: () => void events.return?.() })
  }

  isClosed(): boolean {
    return this.closed
  }

  #deliver(message: Parameters<Subscriber['callback']>[1]): boolean {
    const receivers = [...this.#nats.subscriptions].filter(({ pattern }) =>
      subjectMatches(pattern, message.subject),
    )
    for (const { callback } of receivers) setImmediate(callback, null, message)
    return receivers.length > 0
  }

  #isRefused(operation: string, subject: string): boolean {
    if (this.denied?.test(subject) !== true) return false
    setImmediate(() =>
      this.#events.emit('status', { type: 'error', error: { operation, subject } }),
    )
    return true
  }
}
