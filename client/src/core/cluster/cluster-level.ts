// Finds out whether the cluster has a feature level, before the client sends a format that older nodes cannot read.
// Such a node would refuse the whole request, including the records in it that need no new feature.
import { QuorateError } from '@quorate/protocol'
import { timersLevel } from '@quorate/protocol/private'
import { Waiters } from '../base/waiters.ts'
import { type Calls, callApi } from './calls.ts'

interface Waiter {
  readonly level: number
  readonly untilMs: number
  readonly done: (error?: QuorateError) => void
}

const notApplied = { outcome: 'not-applied' } as const

export class LevelCheck {
  readonly #calls: Calls
  readonly #waiters: Waiters<Waiter>
  /** The highest level that a node has confirmed. A cluster's level never falls. */
  #confirmed = 0
  #isAsking = false

  constructor(calls: Calls) {
    this.#calls = calls
    this.#waiters = new Waiters(calls.environment.host, ({ done }) => {
      const detail = "no node has reported the cluster's feature level"
      done(new QuorateError('QUORATE_TIMEOUT', detail, notApplied))
    })
  }

  /**
   * Calls `done` once the cluster is known to have this level, and synchronously if that is known already. Otherwise
   * `done` gets QUORATE_UNSUPPORTED, or another error by the monotonic time `untilMs`.
   */
  when(level: number, untilMs: number, done: Waiter['done']): void {
    if (level <= this.#confirmed) {
      done()
      return
    }
    this.#waiters.add({ level, untilMs, done })
    this.#ask(level)
  }

  #ask(level: number): void {
    if (this.#isAsking) return
    this.#isAsking = true
    const { callDeadlineMs } = this.#calls.environment.limits
    callApi(this.#calls, { verb: 'clock', body: { level } }, callDeadlineMs, (error, reply) => {
      this.#isAsking = false
      if (reply?.level === level) {
        this.#confirmed = Math.max(this.#confirmed, level)
        this.#tell((waiter) => waiter.level <= level)
      } else if (!error?.retriable)
        this.#tell((waiter) => waiter.level >= level, refusal(level, error))
      const [next] = this.#waiters.list()
      if (next !== undefined) this.#ask(next.level)
    })
  }

  #tell(isAnswered: (waiter: Waiter) => boolean, error?: QuorateError): void {
    for (const waiter of this.#waiters.list())
      if (isAnswered(waiter) && this.#waiters.delete(waiter)) waiter.done(error)
  }
}

/** `cause` is undefined if the node is so old that it has ignored the question. */
function refusal(level: number, cause: QuorateError | undefined): QuorateError {
  const options = { cause, ...notApplied }
  const isOld = cause === undefined || cause.code === 'QUORATE_UNKNOWN_SUBJECT'
  if (!isOld && cause.code !== 'QUORATE_UNSUPPORTED')
    return new QuorateError(cause.code, cause.detail, options)
  const features = level > timersLevel ? 'cancellations' : 'timers, schedules and delays'
  const what = `${features} in transactions need a newer version on every node`
  return new QuorateError('QUORATE_UNSUPPORTED', isOld ? what : `${what}; ${cause.detail}`, options)
}
