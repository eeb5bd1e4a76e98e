// What the parts of one online backup share: requests to nodes, timers, and the end of the run. No reply or timer
// reaches a task after the run has ended, so nothing touches the directory from then on.
import type { Host, TimerHandle } from '@quorate/actors'
import type { CallResult } from '@quorate/node/api/request'
import { sleep, type Task, type TaskHost, waitFor } from '@quorate/node/scheduling/task'
import { type Chunks, type ErrorCode, joinChunks, QuorateError } from '@quorate/protocol'
import {
  type OperationAttempt,
  operationOf,
  type ReplyOf,
  type RequestNode,
  validated,
} from '@quorate/protocol/private'

export interface BackupRunOptions {
  readonly host: Pick<Host, 'monotonicMs' | 'setTimer' | 'clearTimer'>
  readonly request: RequestNode
  /** Called each time that a step has failed and will be retried. */
  waiting?(obstacle: string): void
}

/** How long a step is retried without progress before the backup fails. */
export const giveUpMs = 60_000
/** The pause between two attempts of a step. */
export const retryMs = 1000
const requestTimeoutMs = 10_000

/** The errors that no other attempt and no other node would avoid. */
const finalCodes: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_AUTHENTICATION',
  'QUORATE_CLOSED',
  'QUORATE_PERMISSION',
  'QUORATE_UNSUPPORTED',
])

type Target = Omit<OperationAttempt, 'timeoutMs'>

export class BackupRun implements TaskHost {
  readonly #options: BackupRunOptions
  readonly #timers = new Set<TimerHandle>()
  #hasEnded = false

  constructor(options: BackupRunOptions) {
    this.#options = options
  }

  monotonicMs(): number {
    return this.#options.host.monotonicMs()
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /** Cancels the timers, and ignores all replies from now on. */
  end(): void {
    this.#hasEnded = true
    for (const timer of this.#timers) this.#options.host.clearTimer(timer)
    this.#timers.clear()
  }

  after(delayMs: number, run: () => void): void {
    if (this.#hasEnded) return
    const timer = this.#options.host.setTimer(() => {
      this.#timers.delete(timer)
      run()
    }, delayMs)
    this.#timers.add(timer)
  }

  /** Sends a request once. It returns an error that another attempt may avoid, and throws any other. */
  *send(target: Target): Task<CallResult<Chunks>> {
    const outcome = yield* waitFor<CallResult<Chunks>>((resume) =>
      this.#options.request({ ...target, timeoutMs: requestTimeoutMs }, (error, reply) => {
        if (!this.#hasEnded) resume(error === undefined ? { value: reply! } : { error })
      }),
    )
    if ('value' in outcome) return outcome
    if (outcome.error.code === 'QUORATE_UNKNOWN_SUBJECT') {
      const detail = 'online backups need a newer version of quorate on every node'
      throw new QuorateError('QUORATE_UNSUPPORTED', detail)
    }
    if (isFinal(outcome.error)) throw outcome.error
    return outcome
  }

  /** Works like `send` for an operation with a JSON reply, which it validates. */
  *call<Each extends 'backup-logs' | 'backup-cut'>(
    target: Target & { readonly verb: Each },
  ): Task<CallResult<ReplyOf<Each>>> {
    const { verb } = target
    const outcome = yield* this.send(target)
    if ('error' in outcome) return outcome
    const json: unknown = JSON.parse(new TextDecoder().decode(joinChunks(outcome.value)))
    return { value: validated(operationOf(verb).reply, json, `the reply to ${verb}`) }
  }

  /**
   * Repeats an attempt every `delayMs` until it succeeds. After `giveUpMs` it throws an error that starts with
   * `failure` and names the last obstacle.
   */
  *retry<Value>(
    failure: string,
    attempt: (waitedMs: number) => Task<CallResult<Value>>,
    delayMs = (): number => retryMs,
  ): Task<Value> {
    const sinceMs = this.monotonicMs()
    for (;;) {
      const outcome = yield* attempt(this.monotonicMs() - sinceMs)
      if ('value' in outcome) return outcome.value
      const obstacle = obstacleOf(outcome.error)
      this.#options.waiting?.(obstacle)
      if (this.monotonicMs() - sinceMs >= giveUpMs)
        throw incomplete(`${failure} for 1 minute: ${obstacle}`)
      yield* sleep(delayMs())
    }
  }
}

export function isFinal({ code }: QuorateError): boolean {
  return finalCodes.has(code)
}

export function incomplete(detail: string): QuorateError {
  return new QuorateError('QUORATE_BACKUP_INCOMPLETE', detail)
}

/** Returns the part of an error's message that says what stands in the way. */
export function obstacleOf({ code, detail, message }: QuorateError): string {
  const isWhole = code === 'QUORATE_BACKUP_INCOMPLETE' || code === 'QUORATE_CONNECTION_FAILED'
  return isWhole ? (detail ?? message) : message
}
