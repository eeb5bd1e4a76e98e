// Plots what the nodes used during a soak test. Each node has its own row, and the rows of one measure share a scale.
import { axis, TimeScale, verticalLine } from './chart.ts'
import { html, type Markup } from './markup.ts'
import type { UsagePlot } from './model.ts'

/** The vertical axis is capped at this multiple of the median, so that a spike during a fault cannot hide a trend. */
const mediansMax = 4

export function plotSection({ title, unit, series }: UsagePlot, endMs: number): Markup {
  const scale = new TimeScale({ fromMs: 0, toMs: endMs }, 1)
  const values = series.flatMap(({ points }) => points.map(({ value }) => value))
  values.sort((a, b) => a - b)
  const [median = 0, most = 0] = [values[values.length >> 1], values.at(-1)]
  const top = Math.max(1, Math.ceil(Math.min(1.1 * most, mediansMax * median)))
  const amount = (value: number): string =>
    Number.isNaN(value) ? 'unknown' : `${value} ${unit}`.trimEnd()
  const rows = series.map(({ node, before, after, points }) => {
    const line = points.map(({ atMs, value }) =>
      [scale.share(atMs), 1 - Math.min(1, value / top)].map((share) => share.toFixed(4)).join(),
    )
    return html`<div class="lane"><div class="name"><b>${node}</b> <span>early: ${amount(before)}</span> <span>late: ${amount(after)}</span></div>
<svg height="90" role="img" aria-label="${title} of ${node} over time">${scale.ticks.map((ms) => verticalLine('grid', scale.x(ms)))}
<svg viewBox="0 0 1 1" preserveAspectRatio="none"><polyline class="plotted" points="${line.join(' ')}"/></svg></svg></div>\n`
  })
  return html`<section class="usage"><h2>${title}</h2>
<p class="muted">Each row spans 0 to ${amount(top)}, and the highest sample is ${amount(most)}.
The early and the late value are the medians of the second and the last quarter of the run.</p>
<div class="chart">${axis(scale, '', undefined)}${rows}</div></section>\n`
}
