// Records a history in memory. The caller supplies the time of each event, so the recorder works
// with both simulated and real time.
import { QuorateError } from '@quorate/protocol'
import type {
  Answers,
  History,
  HistoryEvent,
  HistoryFunction,
  HistoryHeader,
  HistorySetting,
  Invocations,
} from './event.ts'

export class HistoryRecorder implements History {
  readonly header: HistoryHeader
  readonly events: HistoryEvent[] = []

  constructor(setting: HistorySetting) {
    this.header = { history: 1, ...setting }
  }

  /** Records the start of an operation. Returns the index to pass as `of` with its outcome. */
  invoke<F extends HistoryFunction>(
    f: F,
    process: string,
    timeMs: number,
    value: Invocations[F],
  ): number {
    return this.#add({ index: this.events.length, process, timeMs, type: 'invoke', f, value })
  }

  /** Records that the operation took effect. */
  ok<F extends HistoryFunction>(f: F, of: number, timeMs: number, value: Answers[F]): number {
    const { process } = this.events[of]!
    return this.#add({ index: this.events.length, process, timeMs, type: 'ok', f, of, value })
  }

  /** Records that the operation had no effect and never will. */
  fail(of: number, timeMs: number, code?: string): number {
    return this.#unanswered('fail', of, timeMs, code)
  }

  /** Records that the outcome is unknown: the operation may have taken effect, or may still do so. */
  info(of: number, timeMs: number, code?: string): number {
    return this.#unanswered('info', of, timeMs, code)
  }

  /** Records that a send was stored. A negative offset means that the offset is no longer known. */
  stored(of: number, timeMs: number, partition: number, offset: number): void {
    this.ok('send', of, timeMs, offset < 0 ? { partition } : { partition, offset })
  }

  /** Records an error as `fail` if it proves that nothing took effect, and as `info` otherwise. */
  refused(of: number, timeMs: number, error: unknown): 'fail' | 'info' {
    const known = error instanceof QuorateError ? error : undefined
    const type = known?.outcome === 'not-applied' ? 'fail' : 'info'
    this.#unanswered(type, of, timeMs, known?.code ?? String(error))
    return type
  }

  /** Records a poll without an invocation, for records that the broker pushed to the client, as in a subscription. */
  delivered(process: string, timeMs: number, value: Answers['poll']): number {
    return this.#add({ index: this.events.length, process, timeMs, type: 'ok', f: 'poll', value })
  }

  #unanswered(type: 'fail' | 'info', of: number, timeMs: number, code: string | undefined): number {
    const { process, f } = this.events[of]!
    const value = code === undefined ? {} : { code }
    return this.#add({ index: this.events.length, process, timeMs, type, f, of, value })
  }

  /**
   * Appends an event and returns its index. The cast is safe because each caller passes a `value` whose type
   * matches the event's operation, `f`.
   */
  #add<E extends { readonly index: number }>(event: E): number {
    this.events.push(event as unknown as HistoryEvent)
    return event.index
  }
}
