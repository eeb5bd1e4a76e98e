// Arranges the events of a lane in rows, and decides where their labels go. Positions are shares of the
// chart's width, from 0 to 1. The width in pixels is not known, so labels are placed for a wide screen,
// and a narrow screen shows only those that still fit.
import { shortened } from './markup.ts'
import type { LaneEvent } from './model.ts'

export interface PlacedEvent {
  readonly event: LaneEvent
  readonly label: string
  readonly left: number
  readonly right: number
  /** Where the label is, relative to the event's shape. */
  side: 'inside' | 'left' | 'right' | 'none'
  fitsNarrow: boolean
}

/** Events that do not fit into this many rows overlap in the last one. */
const rowsMax = 8
/** The smallest widths of a chart on a wide and on a narrow screen. style.ts switches between the two. */
const widePixels = 860
const narrowPixels = 290
const characterPixels = 6.4
const labelLengthMax = 32

/** Puts each event into the first row that has space for it. The events must be ordered by their start. */
export function rowsOf(
  events: readonly LaneEvent[],
  share: (ms: number) => number,
): PlacedEvent[][] {
  const all = events.map((event): PlacedEvent => {
    const [left, right] = [share(event.atMs), share(event.untilMs ?? event.atMs)]
    const label = shortened(event.label, labelLengthMax)
    return { event, label, left, right, side: 'none', fitsNarrow: false }
  })
  // In a crowded lane, labels beside the shapes would need too many rows.
  const isCrowded = all.reduce((sum, placed) => sum + labelShare(placed, widePixels), 0) > 2
  const rows: PlacedEvent[][] = []
  for (const placed of all) {
    const width = labelShare(placed, widePixels)
    if (placed.right - placed.left >= width) placed.side = 'inside'
    else if (!isCrowded && placed.event.kind !== 'leader') {
      placed.side = placed.right + width > 1 ? 'left' : 'right'
    }
    const [start] = extentOf(placed, widePixels)
    const free = rows.find((row) => extentOf(row.at(-1)!, widePixels)[1] <= start)
    if (free !== undefined) free.push(placed)
    else if (rows.length < rowsMax) rows.push([placed])
    else rows.at(-1)!.push({ ...placed, side: 'none' })
  }
  for (const row of rows) chooseNarrowLabels(row)
  return rows
}

function chooseNarrowLabels(row: readonly PlacedEvent[]): void {
  let used = 0
  for (const [index, placed] of row.entries()) {
    const [start, end] = extentOf(placed, narrowPixels)
    const limit = placed.side === 'inside' ? placed.right : (row[index + 1]?.left ?? 1)
    placed.fitsNarrow = start >= used && end <= limit
    used = placed.fitsNarrow ? end : placed.right
  }
}

function labelShare({ label }: PlacedEvent, chartPixels: number): number {
  return (label.length * characterPixels + 14) / chartPixels
}

/** Returns where an event and its label begin and end. */
function extentOf(placed: PlacedEvent, chartPixels: number): [start: number, end: number] {
  const { left, right, side } = placed
  const width = labelShare(placed, chartPixels)
  if (side === 'inside') return [left, Math.max(right, left + width)]
  return [side === 'left' ? left - width : left, side === 'right' ? right + width : right]
}
