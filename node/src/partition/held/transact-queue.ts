// Tracks requests on their way through held-service.ts. A request is queued until the next proposal, is then
// decided and waits for its entry to commit, and finally waits briefly for its records to become readable. Each
// request is answered once. If leadership ends while its entry is uncommitted, the outcome is unknown.
import type { ErrorCode, TransactResult } from '@quorate/protocol'
import { limits } from '../../limits/limits.ts'
import { outOfBounds, required } from '../../observe/invariants.ts'
import { type Task, waitFor } from '../../scheduling/task.ts'
import { takeApplied } from '../service/take-applied.ts'
import type { HeldOperation, Transacted } from './node-holds.ts'

export interface Request {
  readonly operations: readonly HeldOperation[]
  readonly done: Transacted
  readonly byteLength: number
  readonly results: TransactResult[]
  /** The index of the entry that must be committed before the results may be sent. */
  index: number
  /** The number of leading elements of `results` that are no longer waiting for their records to become readable. */
  through: number
  untilMs: number
}

/** The estimated size of an operation without its batch. */
const operationBytes = 256

export function batchBytesOf(operation: HeldOperation): number {
  return 'batch' in operation ? operation.batch.byteLength : 0
}

export function allRefused(operations: readonly unknown[], error: ErrorCode): TransactResult[] {
  return operations.map(() => ({ error }))
}

/** Waits for the result of a request that has one operation. */
export function* transactOne(send: (done: Transacted) => void): Task<TransactResult> {
  const [result] = yield* waitFor<readonly TransactResult[]>(send)
  return required(result, 'each operation has a result')
}

export class TransactQueue {
  #gathered: Request[] = []
  readonly #judged: Request[] = []
  readonly #releasing = new Set<Request>()
  #byteLength = 0

  get gathered(): readonly Request[] {
    return this.#gathered
  }
  get waits(): boolean {
    return this.#byteLength > 0
  }
  get isFull(): boolean {
    return this.#byteLength > limits.gatheredWriteBytesMax
  }

  gather(operations: readonly HeldOperation[], done: Transacted): void {
    const byteLength = operations.reduce(
      (sum, each) => sum + operationBytes + batchBytesOf(each),
      0,
    )
    this.#byteLength += byteLength
    this.#gathered.push({
      operations,
      done,
      byteLength,
      results: [],
      index: 0,
      through: 0,
      untilMs: 0,
    })
  }

  /** Removes and returns the queued requests. The caller must set their `results` and `index` synchronously. */
  takeGathered(): readonly Request[] {
    const taken = this.#gathered
    this.#gathered = []
    for (const request of taken) this.#judged.push(request)
    return taken
  }

  /** Answers the requests that are ready, and returns the time at which to call again. */
  answer(
    appliedIndex: number,
    nowMs: number,
    isReleasing: (operation: HeldOperation) => boolean,
  ): number {
    for (const request of takeApplied(this.#judged, appliedIndex)) {
      request.untilMs = nowMs + limits.releaseWaitMs
      this.#releasing.add(request)
    }
    let nextMs = Number.POSITIVE_INFINITY
    for (const request of this.#releasing) {
      const { operations, results, untilMs } = request
      const waits = (at: number): boolean =>
        results[at] === 'committed' && isReleasing(operations[at] ?? outOfBounds())
      while (request.through < results.length && !waits(request.through)) request.through += 1
      if (request.through < results.length && nowMs < untilMs) nextMs = Math.min(nextMs, untilMs)
      else {
        for (let at = request.through; at < results.length; at += 1)
          if (waits(at)) results[at] = 'releasing'
        this.#releasing.delete(request)
        this.#byteLength -= request.byteLength
        request.done(results)
      }
    }
    return nextMs
  }

  close(): void {
    for (const { operations, done } of this.#gathered.splice(0))
      done(allRefused(operations, 'QUORATE_NOT_LEADER'))
    for (const { operations, done } of this.#judged.splice(0))
      done(allRefused(operations, 'QUORATE_UNKNOWN_OUTCOME'))
    this.answer(0, Number.POSITIVE_INFINITY, () => true)
  }
}
