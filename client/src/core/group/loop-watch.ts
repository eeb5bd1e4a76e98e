// How the event loop of this process keeps time, as the beat of its consumers finds it. While a consumer has
// `diagnostics`, it also knows where the loop stood still last. Told by consumers.ts; next stop: session.ts.
import type { LoopReport } from '@quorate/protocol'
import type { Environment, LoopTimes } from '../environment.ts'

interface Beat {
  readonly atMs: number
  readonly delayMs: number
  readonly times: LoopTimes | undefined
}

const rememberedMs = 10_000

export class LoopWatch {
  readonly #environment: Environment
  #beats: readonly Beat[] = []
  #blocked: LoopReport['blocked']

  constructor(environment: Environment) {
    this.#environment = environment
  }

  beat(delayMs: number, nowMs: number): void {
    const beat = { atMs: nowMs, delayMs, times: this.#environment.insight?.loopTimes() }
    this.#beats = [...this.#beats.filter(({ atMs }) => nowMs - atMs < rememberedMs), beat]
  }

  /** Until what it returns is called. */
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
