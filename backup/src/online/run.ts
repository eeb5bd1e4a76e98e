// What the parts of one online backup share: requests to nodes, timers, and the end of the run. Every callback passes
// through here, so an exception anywhere fails the run once, and nothing touches the directory after the run has ended.
import type { Host, TimerHandle } from '@quorate/actors'
import type { Respond } from '@quorate/node/api/request'
import { type Chunks, type ErrorCode, joinChunks, QuorateError } from '@quorate/protocol'
import {
  type NodeRequest,
  operationOf,
  type ReplyOf,
  type RequestNode,
  validated,
} from '@quorate/protocol/private'

export type RunHost = Pick<Host, 'monotonicMs' | 'setTimer' | 'clearTimer'>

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

type Target = Omit<NodeRequest, 'timeoutMs'>

export class Run {
  readonly #host: RunHost
  readonly #request: RequestNode
  readonly #failed: (error: unknown) => void
  readonly #timers = new Set<TimerHandle>()
  #hasEnded = false

  /** `failed` is called with the first exception of a callback. */
  constructor(host: RunHost, request: RequestNode, failed: (error: unknown) => void) {
    this.#host = host
    this.#request = request
    this.#failed = failed
  }

  nowMs(): number {
    return this.#host.monotonicMs()
  }

  /** Cancels the timers, and ignores all replies from now on. */
  end(): void {
    this.#hasEnded = true
    for (const timer of this.#timers) this.#host.clearTimer(timer)
    this.#timers.clear()
  }

  after(delayMs: number, run: () => void): void {
    const timer = this.#host.setTimer(() => {
      this.#timers.delete(timer)
      this.#guard(run)
    }, delayMs)
    this.#timers.add(timer)
  }

  /** Sends a request once. An error that cannot pass fails the run instead of reaching `done`. */
  send(target: Target, done: Respond<Chunks>): void {
    this.#request({ ...target, timeoutMs: requestTimeoutMs }, (error, reply) =>
      this.#guard(() => {
        if (error?.code === 'QUORATE_UNKNOWN_SUBJECT') {
          const detail = 'online backups need a newer version of quorate on every node'
          throw new QuorateError('QUORATE_UNSUPPORTED', detail)
        }
        if (error !== undefined && finalCodes.has(error.code)) throw error
        done(error === undefined ? { value: reply! } : { error })
      }),
    )
  }

  /** Works like `send` for an operation with a JSON reply, which it validates. */
  call<Each extends 'backup-logs' | 'backup-cut'>(
    target: Target & { readonly verb: Each },
    done: Respond<ReplyOf<Each>>,
  ): void {
    const { verb } = target
    this.send(target, (outcome) => {
      if ('error' in outcome) done(outcome)
      else {
        const json: unknown = JSON.parse(new TextDecoder().decode(joinChunks(outcome.value)))
        done({ value: validated(operationOf(verb).reply, json, `the reply to ${verb}`) })
      }
    })
  }

  /**
   * Repeats an attempt every `delayMs` until it succeeds. After `giveUpMs` the run fails with an error that starts with
   * `failure` and names the last obstacle.
   */
  retry<Value>(
    failure: string,
    attempt: (waitedMs: number, done: Respond<Value>) => void,
    done: (value: Value) => void,
    delayMs: number = retryMs,
  ): void {
    const sinceMs = this.nowMs()
    const again = (): void =>
      attempt(this.nowMs() - sinceMs, (outcome) => {
        if ('value' in outcome) done(outcome.value)
        else if (this.nowMs() - sinceMs < giveUpMs) this.after(delayMs, again)
        else throw incomplete(`${failure} for 1 minute: ${obstacleOf(outcome.error)}`)
      })
    again()
  }

  #guard(run: () => void): void {
    if (this.#hasEnded) return
    try {
      run()
    } catch (error) {
      // An exception after the end comes from the caller's own `done`, which must not be called a second time.
      if (this.#hasEnded) throw error
      this.#failed(error)
    }
  }
}

export function incomplete(detail: string): QuorateError {
  return new QuorateError('QUORATE_BACKUP_INCOMPLETE', detail)
}

/** Returns the part of an error's message that says what stands in the way. */
export function obstacleOf({ code, detail, message }: QuorateError): string {
  const isWhole = code === 'QUORATE_BACKUP_INCOMPLETE' || code === 'QUORATE_CONNECTION_FAILED'
  return isWhole ? (detail ?? message) : message
}
