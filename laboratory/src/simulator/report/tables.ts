// The tables of a report. They hold the same data as its charts, for searching and for screen readers.
import { lanesMax } from './chart.ts'
import { html, lengthText, type Markup, numberText, shortened, timeText } from './markup.ts'
import { type OutcomeKind, outcomeKinds, type RunReport, type TimelineLane } from './model.ts'
import { eventText, icon, symbolTable } from './symbols.ts'

/** A table with more rows than this starts collapsed. */
const openRowsMax = 40

export function outcomeCount(lanes: readonly TimelineLane[], kind: OutcomeKind): number {
  return lanes.flatMap(({ buckets }) => buckets).reduce((sum, bucket) => sum + bucket[kind], 0)
}

export function outcomeTable(lanes: readonly TimelineLane[]): Markup | false {
  const active = lanes.slice(0, lanesMax).filter(({ buckets }) => buckets.length > 0)
  if (active.length === 0) return false
  const heads = outcomeKinds.map(
    (kind) => html`<th scope="col" class="number">${icon(kind)}${symbolTable[kind].name}</th>`,
  )
  const rows = active.map((lane) => {
    const counts = outcomeKinds.map((kind) => numberText(outcomeCount([lane], kind)))
    const cells = counts.map((count) => html`<td class="number">${count}</td>`)
    return html`<tr><th scope="row">${lane.name}</th>${cells}</tr>\n`
  })
  return html`<section><h2>Client outcomes</h2>
<p class="muted">A failed send is certainly not stored. A send with an unknown outcome may be stored.</p>
<div class="scrolls" tabindex="0" role="region" aria-label="Client outcomes"><table>
<thead><tr><th scope="col">Lane</th>${heads}</tr></thead><tbody>${rows}</tbody></table></div></section>`
}

/** Lists the events and the violations in the order of time. `word` is the name for a violation. */
export function eventTable({ timeline, violations }: RunReport, word: string): Markup {
  const events = timeline.events.map((event) => {
    const { kind, lane, atMs, untilMs } = event
    const length = untilMs === undefined ? '' : lengthText(untilMs - atMs)
    const row = html`<tr><td class="number">${timeText(atMs)}</td><td class="number">${length}</td><td>${lane}</td><td>${icon(kind)}${symbolTable[kind].name}</td><td>${eventText(event)}</td></tr>\n`
    return { atMs, row }
  })
  const marked = violations.map(({ atMs, text }) => {
    const row = html`<tr class="marked"><td class="number">${timeText(atMs)}</td><td></td><td></td><td>${icon('violation')}${word}</td><td>${shortened(text, 240)}</td></tr>\n`
    return { atMs, row }
  })
  const rows = [...events, ...marked].sort((a, b) => a.atMs - b.atMs).map(({ row }) => row)
  return html`<section><h2>Events</h2>
<details${rows.length <= openRowsMax && html` open`}><summary>Table of events (${numberText(rows.length)})</summary>
<div class="scrolls" tabindex="0" role="region" aria-label="Events"><table class="events">
<thead><tr><th scope="col" class="number">Time</th><th scope="col" class="number">Duration</th><th scope="col">Lane</th><th scope="col">Kind</th><th scope="col">What happened</th></tr></thead>
<tbody>${rows}</tbody></table></div></details></section>`
}
