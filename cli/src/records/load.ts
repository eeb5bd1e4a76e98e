// Tracks which input lines of `quorate produce` are stored, and says how to resume after a failure without
// duplicating or skipping a line. Lines are sent to several partitions at once, so lines after a failed one may
// already be stored. If so, or if a line's outcome is unknown, the failed lines are saved to files: one for those
// that were not stored, and one for those with an unknown outcome. With `--idempotency-key` no files are written,
// because the whole input can safely be sent again.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Outcome } from '@quorate/protocol'
import { shellWord } from '@quorate/protocol/private'

interface OpenLine {
  readonly number: number
  readonly bytes: Uint8Array
  readonly outcome: Outcome
}

export interface LoadSettings {
  readonly topic: string
  /** The number of the first input line to send, from `--from-line`. */
  readonly firstLine: number
  /**
   * The options that make `quorate consume` print records in the same form as the input lines, so that the
   * two can be compared. Undefined if that is not possible.
   */
  readonly consumeOptions: string | undefined
  /** The wall-clock time at which `produce` started. */
  readonly startedMs: number
  /** True if `--delay` was given. The records then do not appear in the topic until they are due. */
  readonly isDelayed?: boolean
  /**
   * True if `--idempotency-key` was given. Each line then has its own idempotency key, derived from its line
   * number.
   */
  readonly isKeyed?: boolean
}

export class LoadProgress {
  readonly #settings: LoadSettings
  /** The number of the first line that has been neither sent nor skipped. */
  #next: number
  #lastStored = 0
  #ended = false
  /** The lines that were not stored or whose outcome is unknown. */
  readonly #failed: OpenLine[] = []

  constructor(settings: LoadSettings) {
    this.#settings = settings
    this.#next = settings.firstLine
  }

  /** Records that every line up to this one has been sent or skipped. */
  passed(number: number): void {
    this.#next = number + 1
  }

  /** Records that the input has ended. */
  ended(): void {
    this.#ended = true
  }

  stored(number: number): void {
    this.#lastStored = Math.max(this.#lastStored, number)
  }

  failed(line: OpenLine): void {
    this.#failed.push(line)
  }

  /**
   * Returns instructions for sending the remaining lines, and writes any files that the instructions refer to. Call
   * it after every send has finished. Returns an empty list if every line is stored, or if it is certain that none
   * is and the same command can simply be repeated.
   */
  stepsToGoOn(folder = '.'): string[] {
    const { topic, firstLine } = this.#settings
    const open = this.#failed.toSorted((one, other) => one.number - other.number)
    const first = open[0]?.number ?? this.#next
    const rest = (line: number) => [`run the same command with --from-line ${line}`]
    const unsure = open.filter(({ outcome }) => outcome === 'unknown')
    const missing = open.filter(({ outcome }) => outcome !== 'unknown')
    // With no gap and no unknown outcome, it is enough to resume at the first missing line.
    if (this.#lastStored < first && unsure.length === 0) {
      return first === firstLine || (this.#ended && open.length === 0) ? [] : rest(first)
    }
    if (this.#settings.isKeyed) {
      return [
        "run the same command within the topic's idempotency window; no line will be stored twice",
      ]
    }
    return [
      ...(missing.length === 0 ? [] : [this.#withFile(keep(folder, `unsent-${topic}`, missing))]),
      ...(unsure.length === 0 ? [] : this.#lookUp(keep(folder, `unsure-${topic}`, unsure))),
      ...(this.#ended ? [] : rest(this.#next)),
    ]
  }

  /** Returns instructions for checking which of the lines with an unknown outcome were stored. */
  #lookUp(file: string): string[] {
    const { topic, consumeOptions, startedMs } = this.#settings
    if (this.#settings.isDelayed) {
      return [`when they are due, look in the topic for the lines of ${file}, which may be stored`]
    }
    if (consumeOptions === undefined) {
      return [
        `look in the topic for the lines of ${file}, which may be stored, and send what is missing`,
      ]
    }
    const since = new Date(startedMs - clockDifferenceMs).toISOString()
    const stored = `quorate consume ${topic} --from ${since}${consumeOptions}`
    const missing = file.replace('unsure-', 'missing-')
    return [
      `${stored} | grep -vxFf - ${file} > ${missing}`,
      `${this.#withFile(missing)}, to send the lines that turned out to be missing`,
    ]
  }

  /**
   * Returns the instruction to rerun the command with `file` as input. It overrides any `--from-line`, which would
   * skip lines of that file.
   */
  #withFile(file: string): string {
    const all = this.#settings.firstLine === 1 ? '' : ' --from-line 1'
    return `run the same command with --file ${file}${all}`
  }
}

/** How far before `startedMs` the search for stored lines begins, because a node's clock may be behind ours. */
const clockDifferenceMs = 600_000

/**
 * Writes the lines to a new file, and returns its name. If that fails, returns a text that lists their line
 * numbers instead.
 */
function keep(folder: string, name: string, lines: readonly OpenLine[]): string {
  const bytes = Buffer.concat(lines.flatMap((line) => [line.bytes, Buffer.from('\n')]))
  for (let copy = 1; ; copy += 1) {
    const file = join(folder, `${name}${copy === 1 ? '' : `-${copy}`}.txt`)
    try {
      writeFileSync(file, bytes, { mode: 0o600, flag: 'wx' })
      return shellWord(file)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') {
        return `FILE, made of these lines of the input: ${rangesText(lines.map(({ number }) => number))}`
      }
    }
  }
}

/** Formats line numbers as ranges, such as `1-3,7`. */
export function rangesText(numbers: readonly number[]): string {
  const ranges: { first: number; last: number }[] = []
  for (const number of numbers) {
    const range = ranges.at(-1)
    if (range?.last === number - 1) range.last = number
    else ranges.push({ first: number, last: number })
  }
  return ranges.map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`)).join()
}
