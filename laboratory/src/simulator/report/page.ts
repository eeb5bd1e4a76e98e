// Renders the report of a chaos run as one HTML page. The page has no script and loads nothing, so it
// can be attached to a bug report or kept as a CI artifact. The same report always gives the same text.
import { createHash } from 'node:crypto'
import { counted } from '@quorate/node/text/units'
import { chart, lanesMax, type Period } from './chart.ts'
import { html, lengthText, type Markup, numberText, shortened, timeText } from './markup.ts'
import {
  type EventKind,
  type LaneEvent,
  outcomeKinds,
  type ReportedViolation,
  type RunReport,
  type RunTimeline,
} from './model.ts'
import { plotSection } from './plots.ts'
import { styleSheet } from './style.ts'
import { eventText, icon, patterns, symbolTable } from './symbols.ts'
import { eventTable, outcomeCount, outcomeTable } from './tables.ts'

const violationsMax = 10
const violationLengthMax = 4_000
const causesMax = 5
/** The enlarged chart shows at least this much time. */
const zoomLeastMs = 300

/** `word` is the page's name for a violation. For a test it is `Failure`, because no guarantee need be broken. */
export function reportPage(whole: RunReport, word = 'Violation'): string {
  const report = { ...whole, violations: whole.violations.slice(0, violationsMax) }
  const { introduction, replay, facts, timeline, plots = [] } = report
  const usage = plots.map((plot) => plotSection(plot, timeline.endMs))
  const title = shortened(report.title, 200)
  const styleHash = createHash('sha256').update(styleSheet).digest('base64')
  return html`<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'sha256-${styleHash}'; base-uri 'none'; form-action 'none'">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${report.violations.length === 0 ? 'Passed' : 'Failed'}: ${title}</title>
<style>${{ markup: styleSheet }}</style></head>
<body><main>${patterns}
<header><div class="brand"><b>quorate</b> chaos report</div><h1>${title}</h1>
<p class="muted">${introduction}</p></header>
${verdict(whole, word)}
${timeline.lanes.length > 0 && [tiles(timeline), usage, charts(report, word)]}
<section><h2>Replay</h2><pre class="command">${replay.command}</pre>
<p class="muted">${replay.explanation}</p></section>
<section><h2>About this run</h2>
<dl class="facts">${facts.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl></section>
${outcomeTable(timeline.lanes)}
${eventTable(report, word)}
</main></body></html>
`.markup
}

function verdict({ violations, timeline }: RunReport, word: string): Markup {
  const [first, ...others] = violations
  if (first === undefined) {
    return html`<section class="passed"><h2><span aria-hidden="true">✓</span> No guarantee was violated</h2></section>`
  }
  const causes = causesOf(timeline, first.atMs).map((event) => {
    const { kind, lane, atMs, untilMs } = event
    const length = untilMs === undefined ? '' : ` for ${lengthText(untilMs - atMs)}`
    // The detail of a lasting fault is its definition, which is too long for this list.
    const isLasting = kind === 'fault' && untilMs !== undefined
    const what = `${isLasting ? event.label : eventText(event)}${kind === 'crash' ? ', down' : ''}${length}`
    return moment(atMs, html`${icon(kind)}<b>${lane}</b> ${shortened(what, 240)}`)
  })
  const listed = others.slice(0, violationsMax - 1)
  const unlisted = others.length - listed.length
  return html`<section class="violated"><h2>${icon('violation')}${word} at ${timeText(first.atMs)}</h2>
${explained(first)}
${causes.length > 0 && html`<h3>The last faults and warnings before it</h3><ul class="moments">${causes}</ul>`}
${
  others.length > 0 &&
  html`<details><summary>${counted(others.length, 'more violation')}</summary>
${listed.map((each) => html`<h3>At ${timeText(each.atMs)}</h3>${explained(each)}`)}
${unlisted > 0 && html`<p>The output of the command lists the other ${unlisted}.</p>`}</details>`
}</section>`
}

function explained({ text, explanation, evidence = [] }: ReportedViolation): Markup {
  const moments = evidence.map((each) => moment(each.atMs, html`${shortened(each.text, 200)}`))
  return html`<pre>${shortened(text, violationLengthMax)}</pre><p>${explanation}</p>
${moments.length > 0 && html`<h3>The operations that show it</h3><ul class="moments">${moments}</ul>`}`
}

function moment(atMs: number, what: Markup): Markup {
  return html`<li><span class="muted">${timeText(atMs)}</span><span>${what}</span></li>`
}

/** Returns the last events up to `ms` that may have led to a violation. */
function causesOf({ events }: RunTimeline, ms: number): LaneEvent[] {
  const kinds: readonly EventKind[] = ['fault', 'crash', 'warning']
  return events.filter(({ kind, atMs }) => kinds.includes(kind) && atMs <= ms).slice(-causesMax)
}

function tiles({ endMs, lanes }: RunTimeline): Markup {
  const outcomes = outcomeKinds.map((kind) => {
    const count = numberText(outcomeCount(lanes, kind))
    const name = symbolTable[kind].name + (kind === 'consumed' ? '' : ' sends')
    return html`<div><dt>${name}</dt><dd>${count}</dd></div>`
  })
  return html`<dl class="tiles"><div><dt>Duration</dt><dd>${lengthText(endMs)}</dd></div>${outcomes}</dl>`
}

function charts(report: RunReport, word: string): Markup {
  const { timeline } = report
  const { endMs, lanes, omitted } = timeline
  const violations = { word, timesMs: report.violations.map(({ atMs }) => atMs) }
  const zoom = zoomOf(report, word)
  const hidden = lanes.length - lanesMax
  return html`<section><h2>Timeline</h2>${legend(report, word)}
${chart(timeline, { period: { fromMs: 0, toMs: endMs }, violations, shaded: zoom })}
<p class="muted">Point at a shape for its details. A leader is shown until the next election or until it goes down.
Bars compare counts within their own row.
${zoom !== undefined && 'The shaded part is enlarged below.'}
${omitted > 0 && `This run is long, so the page leaves out ${counted(omitted, 'older event')}.`}
${hidden > 0 && `The chart leaves out ${counted(hidden, 'lane')}.`}</p></section>
${
  zoom !== undefined &&
  html`<section><h2>${zoom.title}</h2>
<p class="muted">From ${timeText(zoom.fromMs)} to ${timeText(zoom.toMs)}.</p>
${chart(timeline, { period: zoom, violations })}</section>`
}`
}

/**
 * Chooses the period to enlarge: from the last fault to the first violation, or only that fault if the
 * violation showed much later. Returns undefined if the period would be most of the run.
 */
function zoomOf(
  { violations: [first], timeline }: RunReport,
  word: string,
): (Period & { readonly title: string }) | undefined {
  if (first === undefined) return undefined
  const { endMs, events } = timeline
  const around = (title: string, fromMs: number, toMs: number) => {
    const marginMs = Math.max(zoomLeastMs, (toMs - fromMs) / 4)
    return { title, fromMs: Math.max(0, fromMs - marginMs), toMs: Math.min(endMs, toMs + marginMs) }
  }
  const { atMs: foundMs } = first
  const last = events.findLast(
    ({ kind, atMs }) => (kind === 'fault' || kind === 'crash') && atMs <= foundMs,
  )
  const title = `Around the ${word.toLowerCase()}`
  const periods = [around(title, last?.atMs ?? foundMs, foundMs)]
  if (last !== undefined) {
    periods.push(around('Around the last fault', last.atMs, last.untilMs ?? last.atMs))
    periods.push(around(title, foundMs, foundMs))
  }
  return periods.find(({ fromMs, toMs }) => toMs - fromMs < endMs / 2)
}

/** Explains the symbols that occur in this report. */
function legend({ timeline: { events, lanes }, violations }: RunReport, word: string): Markup {
  const spans = { leader: 'Leader', fault: 'Fault', crash: 'Down', stop: 'Stopped' }
  const marks = { crash: 'Crash', fault: 'Instant fault', warning: 'Warning', note: 'Note' }
  const occurs = (wanted: string, isSpan: boolean): boolean =>
    events.some(({ kind, untilMs }) => kind === wanted && (untilMs !== undefined) === isSpan)
  const swatch = (kind: string): Markup =>
    html`<svg class="swatch" aria-hidden="true"><rect class="span-${kind}" y="2" width="26" height="12" rx="3"/></svg>`
  const items = [
    ...Object.entries(spans).map(([kind, name]) => occurs(kind, true) && [swatch(kind), name]),
    ...Object.entries(marks).map(
      ([kind, name]) => occurs(kind, kind === 'crash') && [icon(kind as EventKind), name],
    ),
    ...outcomeKinds.map(
      (kind) => outcomeCount(lanes, kind) > 0 && [icon(kind), symbolTable[kind].name],
    ),
    violations.length > 0 && [icon('violation'), word],
  ]
  return html`<ul class="legend" aria-label="Legend">${items.map((item) => item && html`<li>${item}</li>`)}</ul>`
}
