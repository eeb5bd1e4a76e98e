// The shapes, patterns and names with which a report draws each kind of event and outcome. Each kind
// has its own shape or pattern, so that colour is never the only difference between two kinds.
import { html, type Markup, shortened } from './markup.ts'
import type { EventKind, LaneEvent, OutcomeKind } from './model.ts'

export type SymbolKind = EventKind | OutcomeKind | 'violation'

interface SymbolRow {
  readonly name: string
  /** An SVG path of about 10 by 10 pixels around the origin. */
  readonly path: string
}

export const symbolTable: Readonly<Record<SymbolKind, SymbolRow>> = {
  leader: { name: 'Leader', path: 'M-7-4h14v8h-14z' },
  fault: { name: 'Fault', path: 'M2-6L-4 1h3.5L-2 6l6-7H.5z' },
  crash: { name: 'Crash', path: 'M-4-4l8 8M4-4l-8 8' },
  stop: { name: 'Stopped', path: 'M-3.5-3.5h7v7h-7z' },
  warning: { name: 'Warning', path: 'M0-5l5 9h-10z' },
  note: { name: 'Note', path: 'M-3 0a3 3 0 106 0a3 3 0 10-6 0' },
  acknowledged: { name: 'Acknowledged', path: 'M-6 5v-6h3v6zM-1.5 5v-10h3v10zM3 5v-8h3v8z' },
  failed: { name: 'Failed', path: 'M0 4l4-8h-8z' },
  unknown: { name: 'Unknown', path: 'M0-4l4 4l-4 4l-4-4z' },
  consumed: {
    name: 'Read or handled, by any client',
    path: 'M-6 5v-6h3v6zM-1.5 5v-10h3v10zM3 5v-8h3v8z',
  },
  violation: { name: 'Violation', path: 'M-4 6V-6h9L2-3l3 3h-7.5v6z' },
}

/** The fill patterns of faults and of processes that are down. A page must contain them once. */
export const patterns: Markup = html`<svg class="patterns" aria-hidden="true"><defs>
<pattern id="stripes" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
<rect width="6" height="6"/><path d="M1 0v6"/></pattern>
<pattern id="dots" width="4" height="4" patternUnits="userSpaceOnUse">
<rect width="4" height="4"/><circle cx="2" cy="2" r=".7"/></pattern>
</defs></svg>`

/** Draws a symbol in a chart. `x` is a percentage of the chart's width. */
export function symbolAt(kind: SymbolKind, x: string, y: number): Markup {
  return html`<svg class="at" x="${x}" y="${y}"><path class="${kind}" d="${symbolTable[kind].path}"/></svg>`
}

/** Draws a symbol in a line of text. */
export function icon(kind: SymbolKind): Markup {
  return html`<svg class="icon" viewBox="-8 -8 16 16" aria-hidden="true"><path class="${kind}" d="${symbolTable[kind].path}"/></svg>`
}

const eventLengthMax = 240

/** Describes an event in one line, without its lane and its time. */
export function eventText({ kind, label, detail = '' }: LaneEvent): string {
  const what = kind === 'leader' ? `leads ${label}` : label
  return shortened(detail === '' ? what : `${what}: ${detail}`, eventLengthMax)
}
