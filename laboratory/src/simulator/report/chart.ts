// Draws a period of a timeline as one SVG image for each lane. Horizontal positions are percentages,
// so the chart fits any screen without a script while its text and symbols keep their size.
import { type Content, html, type Markup, numberText, timeText } from './markup.ts'
import {
  type Bucket,
  type LaneEvent,
  type OutcomeKind,
  outcomeKinds,
  type RunTimeline,
  type TimelineLane,
} from './model.ts'
import { mergedBuckets } from './recorder.ts'
import { type PlacedEvent, rowsOf } from './rows.ts'
import { eventText, symbolAt, symbolTable } from './symbols.ts'

export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

export interface ChartOptions {
  readonly period: Period
  /** The word for a violation, and the times at which violations are marked. The first has a label. */
  readonly violations: { readonly word: string; readonly timesMs: readonly number[] }
  /** A part of the period to shade, because another chart shows it in detail. */
  readonly shaded?: Period | undefined
}

export const lanesMax = 40
const rowPixels = 19
const barPixels = 22
const paddingPixels = 6
const columnsMax = 120

export function chart(timeline: RunTimeline, options: ChartOptions): Markup {
  const scale = new TimeScale(options.period, timeline.bucketMs)
  const { violations, shaded } = options
  const marked = violations.timesMs.filter((ms) => scale.shows(ms, ms))
  const behind = [
    shaded !== undefined &&
      html`<rect class="shaded" ${scale.extent(shaded.fromMs, shaded.toMs)} height="100%"/>`,
    scale.ticks.map((ms) => verticalLine('grid', scale.x(ms))),
  ]
  const before = marked.map((ms) => verticalLine('found', scale.x(ms)))
  const lanes = timeline.lanes.slice(0, lanesMax).map((lane) => {
    const events = timeline.events.filter((event) => event.lane === lane.name)
    const drawing = new LaneDrawing(scale, lane, events)
    const role = lane.role !== 'run' && html`<span>${lane.role}</span>`
    return html`<div class="lane"><div class="name"><b>${lane.name}</b> ${role}</div>
<svg height="${drawing.height}" role="img" aria-label="Timeline of ${lane.name}. The tables below have the same data.">${behind}${drawing.shapes}${before}</svg></div>\n`
  })
  return html`<div class="chart">${axis(scale, violations.word, marked[0])}${lanes}</div>`
}

export function verticalLine(style: string, x: string): Markup {
  return html`<line class="${style}" x1="${x}" x2="${x}" y2="100%"/>`
}

export function axis(scale: TimeScale, word: string, violationMs: number | undefined): Markup {
  const height = violationMs === undefined ? 22 : 42
  const ticks = scale.ticks.map((ms, index) => {
    const style = index % 2 === 0 ? 'tick' : 'tick wide'
    return html`<text class="${style}" x="${scale.x(ms)}" y="${height - 7}">${scale.tickText(ms)}</text>`
  })
  const flag = (ms: number): Markup => {
    const [anchor, dx] = scale.share(ms) > 0.5 ? ['end', -10] : ['start', 10]
    return html`${symbolAt('violation', scale.x(ms), 10)}<text class="flag" x="${scale.x(ms)}" dx="${dx}" y="14" text-anchor="${anchor}">${word} at ${timeText(ms)}</text>`
  }
  return html`<div class="lane axis"><div></div><svg height="${height}" aria-hidden="true">${ticks}${violationMs !== undefined && flag(violationMs)}</svg></div>\n`
}

/** The distances between ticks, in milliseconds. Longer runs use whole hours. */
const tickSteps = [1, 2, 5, 10, 20, 50, 100, 200, 500].concat(
  [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_200, 1_800].map((seconds) => seconds * 1_000),
)
const ticksMax = 9
const hourMs = 3_600_000

/** Maps the times of a period to horizontal positions. */
export class TimeScale {
  readonly ticks: number[] = []
  /** The time that one bar of outcomes covers. It is a multiple of `bucketMs`, so that bars are comparable. */
  readonly columnMs: number
  readonly #period: Period
  readonly #lengthMs: number
  readonly #stepMs: number

  constructor(period: Period, bucketMs: number) {
    const { fromMs, toMs } = period
    this.#period = period
    this.#lengthMs = Math.max(1, toMs - fromMs)
    this.columnMs = Math.ceil(this.#lengthMs / columnsMax / bucketMs) * bucketMs
    const leastMs = this.#lengthMs / ticksMax
    const stepMs = tickSteps.find((ms) => ms >= leastMs) ?? Math.ceil(leastMs / hourMs) * hourMs
    this.#stepMs = stepMs
    for (let ms = Math.ceil(fromMs / stepMs) * stepMs; ms <= toMs; ms += stepMs) this.ticks.push(ms)
  }

  shows(fromMs: number, toMs: number): boolean {
    return fromMs <= this.#period.toMs && toMs >= this.#period.fromMs
  }

  /** Returns the position of a time, from 0 at the left edge to 1 at the right edge. */
  share(ms: number): number {
    return Math.min(1, Math.max(0, (ms - this.#period.fromMs) / this.#lengthMs))
  }

  x(ms: number): string {
    return percent(this.share(ms))
  }

  /** Returns the attributes `x` and `width` of a period. Even the shortest period stays visible. */
  extent(fromMs: number, toMs: number): Markup {
    const width = Math.max(0.002, this.share(toMs) - this.share(fromMs))
    return html`x="${this.x(fromMs)}" width="${percent(width)}"`
  }

  tickText(ms: number): string {
    return this.#stepMs >= 60_000 ? `${ms / 60_000} min` : `${ms / 1_000} s`
  }
}

function percent(share: number): string {
  return `${Number((100 * share).toFixed(2))}%`
}

/** The groups of events that a lane shows, from top to bottom. Each group has its own rows. */
const eventGroups = [['leader'], ['fault'], ['crash', 'stop'], ['warning'], ['note']]

/** The shapes of one lane: its events, and below them its outcomes. */
class LaneDrawing {
  readonly shapes: Content[] = []
  readonly #scale: TimeScale
  /** The top of the next free row. */
  #y = paddingPixels

  constructor(scale: TimeScale, lane: TimelineLane, events: readonly LaneEvent[]) {
    this.#scale = scale
    const shown = events.filter(({ atMs, untilMs = atMs }) => scale.shows(atMs, untilMs))
    for (const kinds of eventGroups)
      this.#addEvents(shown.filter(({ kind }) => kinds.includes(kind)))
    const columns = [...mergedBuckets(lane.buckets, scale.columnMs).values()].filter(({ atMs }) =>
      scale.shows(atMs, atMs + scale.columnMs - 1),
    )
    for (const kind of outcomeKinds) this.#addOutcomes(kind, columns)
  }

  get height(): number {
    return Math.max(this.#y, paddingPixels + rowPixels) + paddingPixels - 2
  }

  #addEvents(events: readonly LaneEvent[]): void {
    for (const row of rowsOf(events, (ms) => this.#scale.share(ms))) {
      for (const placed of row) this.#addEvent(placed)
      this.#y += rowPixels
    }
  }

  #addEvent({ event, label, side, fitsNarrow }: PlacedEvent): void {
    const y = this.#y
    const scale = this.#scale
    const { kind, lane, atMs, untilMs } = event
    const when = timeText(atMs) + (untilMs === undefined ? '' : ` to ${timeText(untilMs)}`)
    const span =
      untilMs !== undefined &&
      html`<rect class="span-${kind}" ${scale.extent(atMs, untilMs)} y="${y}" height="16" rx="3"/>`
    const hasSymbol = (untilMs === undefined || kind === 'crash') && scale.shows(atMs, atMs)
    const x = scale.x(side === 'right' ? (untilMs ?? atMs) : atMs)
    const place = side === 'left' ? html`dx="-8" text-anchor="end"` : html`dx="8"`
    const text =
      side !== 'none' &&
      html`<text class="label-${kind}${!fitsNarrow && ' wide'}" x="${x}" ${place} y="${y + 12}">${label}</text>`
    this.shapes.push(
      html`<g><title>${lane}, ${when}\n${eventText(event)}</title>${span}${hasSymbol && symbolAt(kind, scale.x(atMs), y + 8)}${text}</g>`,
    )
  }

  /** Draws frequent outcomes as bars. Failed and unknown sends get symbols, so that even a single one shows. */
  #addOutcomes(kind: OutcomeKind, all: readonly Bucket[]): void {
    const scale = this.#scale
    const columns = all.filter((column) => column[kind] > 0)
    if (columns.length === 0) return
    const isBar = kind === 'acknowledged' || kind === 'consumed'
    const most = Math.max(...columns.map((column) => column[kind]))
    for (const { atMs, [kind]: count } of columns) {
      const height = Math.max(3, Math.round((barPixels * count) / most))
      const shape = isBar
        ? html`<rect class="${kind}" ${scale.extent(atMs, atMs + 0.75 * scale.columnMs)} y="${this.#y + barPixels - height}" height="${height}"/>`
        : symbolAt(kind, scale.x(atMs + scale.columnMs / 2), this.#y + 5)
      const when = `${timeText(atMs)} to ${timeText(atMs + scale.columnMs)}`
      const what = `${numberText(count)} ${symbolTable[kind].name.toLowerCase()}`
      this.shapes.push(html`<g><title>${when}\n${what}</title>${shape}</g>`)
    }
    this.#y += isBar ? barPixels + 4 : 13
  }
}
