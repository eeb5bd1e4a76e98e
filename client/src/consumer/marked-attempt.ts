// Runs one attempt to handle a message in a consumer that has a store. The handler runs in a transaction of the
// store. The same transaction saves a mark, which records the message as handled and holds the records that the
// handler passed to `send`. After COMMIT, those records go to the cluster with the acknowledgement. If an
// earlier attempt already saved the mark, the handler is skipped, and the records in that mark are sent.
// marks/unsent-records.ts sends them if the message is never acknowledged.
import { QuorateError, type Verdict } from '@quorate/protocol'
import { cancellingDueMs, sizeOf } from '@quorate/protocol/private'
import { abortable } from '../common/abort.ts'
import { invalid, shown } from '../common/arguments.ts'
import type { ClientCore } from '../core/client-core.ts'
import { isLargeRecord } from '../core/cluster/record-sizes.ts'
import type { ConsumerCore } from '../core/group/consumer-core.ts'
import type { Lease } from '../core/group/lease.ts'
import { isDeploymentFault } from '../core/group/refused-sends.ts'
import { isDelayed, type PartitionShare, type TransactionRecord } from '../core/transact/shares.ts'
import type { AttemptSteps } from './attempts.ts'
import {
  decodeMark,
  encodeMark,
  findMark,
  type Maker,
  type MarkNames,
  type Marks,
  markNames,
  type StoredMark,
  sendsOf,
} from './marks/mark.ts'
import type { Asking, RetryingStore } from './marks/retrying-store.ts'
import type { UnsentRecords } from './marks/unsent-records.ts'
import { GivenMessage, type Message } from './message.ts'

/** The dependencies that every `MarkedAttempt` of one consumer shares. */
export interface Marking<Value> {
  readonly client: ClientCore
  readonly core: ConsumerCore
  readonly attempts: AttemptSteps<Value>
  readonly group: string
  readonly store: RetryingStore
  readonly unsent: UnsentRecords
  readonly idempotencyKey: ((value: Value, message: Message<Value>) => string) | undefined
  readonly handler: (message: Message<Value>, tx: unknown) => unknown
  /** Whether the consumer has warned that `idempotencyKey` makes it skip ticks. */
  hasWarnedOfTicks?: boolean
}

export class MarkedAttempt<Value> {
  readonly #marking: Marking<Value>
  readonly #lease: Lease
  readonly #key: string | undefined
  readonly #names: MarkNames
  #message: GivenMessage<Value>
  /** The promise of the most recent handler call. */
  #call: Promise<unknown> | undefined
  /** The records of the most recent handler call, if their check has not succeeded. */
  #unchecked: readonly TransactionRecord[] | undefined
  /** The note for the records of the most recent handler call, if it sent any. */
  #note: { readonly key: string; readonly markKey: string } | undefined

  constructor(marking: Marking<Value>, lease: Lease) {
    const { group, idempotencyKey } = marking
    this.#marking = marking
    this.#lease = lease
    this.#message = lease.message as GivenMessage<Value>
    this.#key = idempotencyKey && checkedKey(idempotencyKey(this.#message.value, this.#message))
    this.#names = markNames(group, lease, this.#key)
  }

  /**
   * Runs the handler in a store transaction unless the message already has a mark, and settles the message.
   * Rejects if the attempt fails, unless it has already timed out or lost its lease.
   */
  async run(): Promise<void> {
    const { core, attempts, store } = this.#marking
    const lease = this.#lease
    const marks: Marks = {
      find: (key) => this.#find(key),
      findOrMake: (key, maker) => this.#once(key, (tx) => this.#work(tx, key, maker)),
      findOrAlias: (key, maker) => this.#once(key, async () => encodeMark({ ...maker, sends: [] })),
    }
    try {
      const found = await findMark(marks, this.#names)
      if ('mark' in found) this.#acknowledge(found.mark)
      else if (found.isSameValue) {
        if (this.#names.isTick) this.#warnOfSkippedTick(found.earlierId)
        core.settle(lease, { kind: 'ack', records: [] })
      } else {
        const detail = `${found.earlierId} had the same idempotency key ${shown(this.#key)}, but a different value`
        attempts.bury(lease, new QuorateError('QUORATE_IDEMPOTENCY_MISMATCH', detail))
      }
    } catch (error) {
      if (this.#note !== undefined) this.#marking.unsent.searchSoon()
      // Wait for the handler even though its transaction has ended, so that the next message with this key
      // does not start while the handler is still running.
      await this.#call?.catch(() => {})
      if (store.isDead) await new Promise(() => {})
      if (lease.state !== 'started') return
      const sends = this.#unchecked
      if (sends === undefined) throw error
      await this.#untilAccepted(sends, error)
      await this.run()
    }
  }

  /**
   * Repeats the check of the records until it succeeds, without a transaction of the store. The handler then runs only
   * once more, however long the cluster refuses its records. Rejects if waiting cannot help.
   */
  async #untilAccepted(sends: readonly TransactionRecord[], thrown: unknown): Promise<void> {
    const { refused } = this.#marking.core
    const lease = this.#lease
    try {
      for (let error = thrown; this.#unchecked !== undefined && lease.state === 'started';) {
        if (!(error instanceof QuorateError && isDeploymentFault(error))) throw error
        const refusal = error
        await abortable<void>(this.#message.signal, (resolve) => {
          refused.wait(lease, refusal, resolve)
          return undefined
        })
        error = await this.#checked(sends).catch((again: unknown) => again)
      }
      this.#message.signal.throwIfAborted()
    } finally {
      refused.end(lease)
    }
  }

  #warnOfSkippedTick(earlierId: string): void {
    const marking = this.#marking
    if (marking.hasWarnedOfTicks) return
    marking.hasWarnedOfTicks = true
    const { id, key } = this.#message
    marking.client.environment.warn?.(
      'QUORATE_IDEMPOTENCY_MISMATCH',
      `${marking.group}: the tick ${id} of the schedule ${shown(key)} is skipped, because idempotencyKey returned ${shown(this.#key)} for ${earlierId} too. ` +
        'Remove idempotencyKey, since a store recognises a repeated tick without it, or include the key and the timestamp of the message, which is its second argument',
    )
  }

  /** Acknowledges the message together with the records of its mark, and then deletes their note. */
  #acknowledge(mark: StoredMark): void {
    const { core, unsent } = this.#marking
    const lease = this.#lease
    const verdict = { kind: 'ack', records: sendsOf(mark) } as const
    if (verdict.records.length === 0) {
      core.settle(lease, verdict)
      return
    }
    const noteKey = unsent.keyOf(lease, mark, mark.key)
    const done = (isCommitted: boolean): void =>
      isCommitted ? unsent.remove(noteKey) : unsent.searchSoon()
    if (!core.settle(lease, verdict, done)) done(false)
  }

  async #find(key: string): Promise<StoredMark | undefined> {
    const done = await this.#marking.store.find(this.#asking(key))
    return done && { ...decodeMark(done.result), key, signature: done.signature }
  }

  async #once(key: string, work: Asking['work']): Promise<StoredMark> {
    const { store, unsent } = this.#marking
    const noteKey: Asking['noteKey'] = (table) =>
      this.#note?.markKey === key && unsent.uses(table) ? this.#note.key : undefined
    const done = await store.once({ ...this.#asking(key), work, noteKey })
    return { ...decodeMark(done.result), key, signature: done.signature }
  }

  #asking(key: string): Omit<Asking, 'work'> {
    const { id, signal } = this.#message
    const waits = (error?: string): void =>
      this.#marking.core.waitForStore(this.#lease.work!, error)
    return { key, signature: this.#names.signature, id, signal, waits }
  }

  async #work(tx: unknown, markKey: string, maker: Maker): Promise<string> {
    const { core, attempts, unsent } = this.#marking
    const lease = this.#lease
    this.#note = undefined
    core.proceed(lease.work!)
    if (this.#call !== undefined) {
      // If the store reruns the handler after a rollback, create a fresh message. The previous run may have
      // called `send` or modified the value.
      this.#message = new GivenMessage(lease, attempts.clock)
      await attempts.decode(lease, this.#message)
    }
    if (lease.state !== 'started') throw new QuorateError('QUORATE_LEASE_LOST', lease.id)
    const collector = GivenMessage.collecting(this.#message)
    const after = `the handler of ${this.#message.id} returned: is an \`await\` missing?`
    this.#call = this.#callHandler(tx).finally(() => collector.close(after))
    await this.#call
    let sends = await collector.end()
    if (sends.length > 0 && lease.state === 'started') sends = await this.#checked(sends)
    // `#checked` is skipped after the lease is lost. A mark cannot be saved without the due times that it gives, or
    // with a record that may be too large for its topic.
    else if (sends.some((each) => isDelayed(each) || isLargeRecord(sizeOf(each))))
      throw new QuorateError('QUORATE_LEASE_LOST', lease.id)
    if (sends.length > 0) {
      this.#note = { key: unsent.keyOf(lease, maker, markKey), markKey }
      unsent.add(this.#note.key)
    }
    return encodeMark({ ...maker, sends })
  }

  /** Do not rename this method: `errorText` looks for its name to remove the library's frames from stack traces. */
  async #callHandler(tx: unknown): Promise<unknown> {
    const { handler } = this.#marking
    return handler(this.#message, tx)
  }

  /**
   * Checks that every record's topic and partition exist, and that the cluster accepts its size and delay. Otherwise
   * the store would commit a record that can never be sent. Returns the records with their due times.
   */
  async #checked(sends: readonly TransactionRecord[]): Promise<readonly TransactionRecord[]> {
    const { placement, environment } = this.#marking.client
    this.#unchecked = sends
    const untilMs = environment.host.monotonicMs() + environment.limits.callDeadlineMs
    const shares = await new Promise<PartitionShare[]>((resolve, reject) => {
      placement.place(sends, 'none', untilMs, (placed) =>
        placed instanceof QuorateError ? reject(placed) : resolve(placed),
      )
    })
    const hasDelays = sends.some(isDelayed)
    const timed = hasDelays ? sends.map((record) => placement.withDueTime(record)) : sends
    if (hasDelays) await Promise.all(shares.map((share) => this.#checkDelays(share, untilMs)))
    this.#unchecked = undefined
    return timed
  }

  async #checkDelays(share: PartitionShare, untilMs: number): Promise<void> {
    if (share.delayed.length === 0) return
    const times = share.delayed.map(({ delay }) => delay.dueMs)
    const dueMs = Math.max(0, ...times.filter((timeMs) => timeMs !== cancellingDueMs))
    const result = await new Promise<Verdict | QuorateError>((resolve) => {
      this.#marking.client.line.submit(share, { kind: 'check-delay', dueMs }, untilMs, resolve)
    })
    if (result instanceof QuorateError) throw result
  }
}

function checkedKey(key: unknown): string {
  if (typeof key === 'string' && key !== '') return key
  throw invalid(`idempotencyKey returned ${shown(key)}, not a non-empty string`)
}
