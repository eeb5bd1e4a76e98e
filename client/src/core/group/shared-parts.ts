// The state that all consumers and sessions of one client share. consumers.ts creates it.
import type { Random } from '@quorate/actors'
import type { LoopReport } from '@quorate/protocol'
import type { CoreEnvironment, LoopTimes } from '../base/environment.ts'
import type { TransactionParts } from '../transact/transaction.ts'
import type { ByteBudget } from './credit-plan.ts'
import type { Stragglers } from './prefetch-buffer.ts'

export interface Flushed {
  flush(nowMs: number): void
}

export interface Planned {
  turn(nowMs: number): void
}

export interface SharedParts extends TransactionParts {
  readonly budget: ByteBudget
  readonly stragglers: Stragglers
  readonly loop: LoopWatch
  /**
   * Returns monotonic time. If the event loop was blocked for a long time, it first emits a warning, gives
   * back prefetched records and asks the nodes to confirm that the sessions still exist.
   */
  nowMs(): number
  /**
   * Schedules `consumer.turn` for the next event loop iteration. Consumers run before sessions are flushed,
   * so that new credit and settlements share one request.
   */
  planSoon(consumer: Planned): void
  flushSoon(session: Flushed): void
  /** Notifies all consumers that an aborted handler no longer blocks its key. */
  keyFreed(): void
}

/** Returns a name of 80 random bits. */
export function randomName(random: Random): string {
  const half = (): string =>
    random
      .integer('client/name', 2 ** 40)
      .toString(32)
      .padStart(8, '0')
  return half() + half()
}

interface Beat {
  readonly atMs: number
  readonly delayMs: number
  readonly times: LoopTimes | undefined
}

const rememberedMs = 10_000

/**
 * Measures event loop delay as the lateness of the consumers' periodic timer. While a consumer has
 * `diagnostics` enabled, it also records the stack of the code that last blocked the loop.
 */
export class LoopWatch {
  readonly #environment: CoreEnvironment
  #beats: readonly Beat[] = []
  #blocked: LoopReport['blocked']

  constructor(environment: CoreEnvironment) {
    this.#environment = environment
  }

  beat(delayMs: number, nowMs: number): void {
    const beat = { atMs: nowMs, delayMs, times: this.#environment.insight?.loopTimes() }
    this.#beats = [...this.#beats.filter(({ atMs }) => nowMs - atMs < rememberedMs), beat]
  }

  /** Samples where the event loop is blocked, until the returned function is called. */
  sample(): (() => void) | undefined {
    const { insight, host } = this.#environment
    return insight?.sampleLoop((stack) => {
      this.#blocked = { timestampMs: host.wallMs(), stack }
    })
  }

  report(): LoopReport {
    const beats = this.#beats
    const [first, last] = [beats[0]?.times, beats.at(-1)?.times]
    const [activeMs, idleMs] =
      first && last ? [last.activeMs - first.activeMs, last.idleMs - first.idleMs] : [0, 0]
    const utilization = Math.round((100 * activeMs) / (activeMs + idleMs)) / 100
    return {
      delayMs: Math.max(0, ...beats.map(({ delayMs }) => delayMs)),
      ...(activeMs + idleMs > 0 && { utilization }),
      ...(this.#blocked && { blocked: this.#blocked }),
    }
  }
}
