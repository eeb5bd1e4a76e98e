// The delayed records that the clients of a test cluster were promised, by their ids. One that was
// cancelled counts as refused: it must never get an offset. One that is due soon is worth waiting for.
// Fed by tracked-client.ts; asked by test-waits.ts.
import type { DelayedSendResult } from '@quorate/client'
import type { PromisedSend } from './kept-promises.ts'

type Send = { -readonly [Name in keyof PromisedSend]: PromisedSend[Name] }

export class DelayedSends {
  /** `send` is absent while only repetitions of it were answered. */
  readonly #byId = new Map<string, { readonly dueMs: number; readonly send: Send | undefined }>()

  held(send: Send, { id, deliverAt, duplicate }: DelayedSendResult): void {
    const [, partition, number] = /\/(\d+)\/h(\d+)/.exec(id)!
    send.partition = Number(partition)
    send.delayNumber = Number(number)
    if (duplicate) send.outcome = 'repeated'
    if (duplicate && this.#byId.has(id)) return
    this.#byId.set(id, { dueMs: deliverAt.getTime(), send: duplicate ? undefined : send })
  }

  cancelled(id: string): void {
    const send = this.#byId.get(id)?.send
    if (send !== undefined) send.outcome = 'failed'
    this.#byId.delete(id)
  }

  /** Infinite when there is none. */
  firstDueAfter(wallMs: number): number {
    let firstMs = Number.POSITIVE_INFINITY
    for (const { dueMs } of this.#byId.values())
      if (dueMs > wallMs) firstMs = Math.min(firstMs, dueMs)
    return firstMs
  }
}
