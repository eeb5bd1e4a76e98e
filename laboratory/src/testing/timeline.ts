// A readable log of a run: faults, elections, the starts and ends of processes, and the test's own
// notes. Only the latest entries of a long run are kept.
import { counted } from '@quorate/node/text/units'

/** One event in the timeline of a test cluster. */
export interface TimelineEntry {
  /** When the event happened, in virtual milliseconds since the cluster was started. */
  readonly atMs: number
  /** A description of the event for people to read. */
  readonly text: string
}

const entriesMax = 2_000

export class Timeline {
  readonly #entries: { readonly atMs: number; readonly text: () => string }[] = []

  get entries(): readonly TimelineEntry[] {
    return this.#entries.map(({ atMs, text }) => ({ atMs, text: text() }))
  }

  /**
   * Adds an entry. `text` may be a function, which is called when the timeline is read, because a topic's
   * name may not be known yet.
   */
  add(atMs: number, text: string | (() => string)): void {
    if (this.#entries.length === entriesMax) this.#entries.shift()
    const lazy = typeof text === 'string' ? () => text : text
    this.#entries.push({ atMs: Math.floor(atMs), text: lazy })
  }
}

/** Formats the last entries, one per line, each preceded by its time. */
export function timelineText(entries: readonly TimelineEntry[], linesMax = 60): string {
  const shown = entries.slice(-linesMax)
  const lines = shown.map(({ atMs, text }) => `${String(atMs).padStart(8)} ms  ${text}`)
  const left = entries.length - shown.length
  return left === 0
    ? lines.join('\n')
    : [`(${counted(left, 'earlier line')} omitted)`, ...lines].join('\n')
}
