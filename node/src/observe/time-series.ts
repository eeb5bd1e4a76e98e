// Stores the last hour of one figure in a fixed amount of memory. Time is divided into steps of wall-clock time, which
// are the same on every node. The last five minutes keep one value for each step, and the rest one for ten steps.

export const stepMs = 2000
/** The number of steps in one coarse interval. */
export const coarseSteps = 10
const fineStepsShown = 150
const hourSteps = 1800
/** How many steps a value may lie in the future, because another node's clock is ahead, without evicting a shown one. */
export const stepsAheadMax = 30
const fineCells = fineStepsShown + stepsAheadMax
const coarseCells = (hourSteps + stepsAheadMax) / coarseSteps + 1

/** The time that one sample covers. */
export interface SampleInterval {
  readonly lastStep: number
  /** The length of the interval, which is 1 or `coarseSteps`. */
  readonly steps: number
}

export function stepAt(wallMs: number): number {
  return Math.floor(wallMs / stepMs)
}

/** Returns the intervals that end in the steps from `firstStep` to `lastStep`, for at most an hour, oldest first. */
export function intervalsOf(firstStep: number, lastStep: number): SampleInterval[] {
  const firstFine = Math.ceil((lastStep + 1 - fineStepsShown) / coarseSteps) * coarseSteps
  const intervals: SampleInterval[] = []
  for (let step = Math.max(0, firstStep, lastStep + 1 - hourSteps); step <= lastStep; step += 1) {
    if (step >= firstFine) intervals.push({ lastStep: step, steps: 1 })
    else if ((step + 1) % coarseSteps === 0) intervals.push({ lastStep: step, steps: coarseSteps })
  }
  return intervals
}

/** One hour of a count or a gauge. A step for which nothing was stored has the value 0. */
export class TimeSeries {
  /** Holds two ring buffers: first the recent samples at high resolution, and then the older ones at low resolution. */
  readonly #cells = new Float32Array(fineCells + coarseCells)
  /** The latest step that has a value. Cells after it hold old values, and are cleared when a write reaches them. */
  #lastStep: number

  constructor(step: number) {
    this.#lastStep = step
  }

  /** Adds to a count. The step may lie in the past. */
  add(step: number, amount: number): void {
    this.#advance(step)
    const fine = this.#fineCell(step)
    const coarse = this.#coarseCell(step)
    if (fine !== -1) this.#cells[fine]! += amount
    if (coarse !== -1) this.#cells[coarse]! += amount
  }

  /** Sets a gauge. A coarse interval keeps the value of its last step. */
  set(step: number, value: number): void {
    this.#advance(step)
    const fine = this.#fineCell(step)
    const coarse = this.#coarseCell(step)
    if (fine !== -1) this.#cells[fine] = value
    if (coarse !== -1 && (step + 1) % coarseSteps === 0) this.#cells[coarse] = value
  }

  in({ lastStep, steps }: SampleInterval): number {
    const cell = steps === 1 ? this.#fineCell(lastStep) : this.#coarseCell(lastStep)
    return cell === -1 ? 0 : this.#cells[cell]!
  }

  /** Returns true if nothing was stored during the hour before `step`. */
  isEmptyAt(step: number): boolean {
    return step - this.#lastStep > hourSteps + coarseSteps
  }

  #fineCell(step: number): number {
    const age = this.#lastStep - step
    return age >= 0 && age < fineCells ? step % fineCells : -1
  }

  #coarseCell(step: number): number {
    const position = Math.floor(step / coarseSteps)
    const age = Math.floor(this.#lastStep / coarseSteps) - position
    return age >= 0 && age < coarseCells ? fineCells + (position % coarseCells) : -1
  }

  #advance(step: number): void {
    if (step <= this.#lastStep) return
    this.#clear(0, fineCells, this.#lastStep, step)
    const [from, to] = [Math.floor(this.#lastStep / coarseSteps), Math.floor(step / coarseSteps)]
    this.#clear(fineCells, coarseCells, from, to)
    this.#lastStep = step
  }

  /** Clears the positions after `from`, up to and including `to`, in the ring buffer that begins at cell `start`. */
  #clear(start: number, length: number, from: number, to: number): void {
    for (let position = Math.max(from + 1, to + 1 - length); position <= to; position += 1) {
      this.#cells[start + (position % length)] = 0
    }
  }
}
