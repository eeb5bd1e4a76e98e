// Shows the progress of the backup commands on standard error. A terminal gets a bar on one line. A log gets a line now
// and then, and none for a short transfer.
import { roughSizeText } from '@quorate/node/text/units'

export interface ProgressBar {
  /** Shows the progress. Call it as often as you like, because it redraws at most ten times per second. */
  show(label: string, doneBytes: number, totalBytes: number): void
  /** Erases the bar, and ends the transfer. Call it before printing anything else. */
  clear(): void
}

type Terminal = Pick<NodeJS.WriteStream, 'isTTY' | 'columns'> & { write(text: string): unknown }

const redrawMs = 100
const firstLineMs = 10_000
const nextLineMs = 30_000
const barWidth = 20
const eraseLine = '\r\x1b[K'

let ofProcess: ProgressBar | undefined

/** All callers share the bar of standard error, because the copy and its uploads take turns on the same line. */
export function progressBar(terminal?: Terminal): ProgressBar {
  if (terminal !== undefined) return terminal.isTTY ? drawnBar(terminal) : loggedBar(terminal)
  ofProcess ??= progressBar(process.stderr)
  return ofProcess
}

function drawnBar(terminal: Terminal): ProgressBar {
  let drawnAtMs: number | undefined
  return {
    show(label, doneBytes, totalBytes) {
      const nowMs = performance.now()
      if (drawnAtMs !== undefined && nowMs - drawnAtMs < redrawMs) return
      drawnAtMs = nowMs
      const filled = Math.floor(shareOf(doneBytes, totalBytes) * barWidth)
      const bar = '#'.repeat(filled).padEnd(barWidth, '-')
      const line = `${label} [${bar}] ${amountText(doneBytes, totalBytes)}`
      // A line that wraps could not be erased.
      terminal.write(eraseLine + line.slice(0, (terminal.columns || 80) - 1))
    },
    clear() {
      if (drawnAtMs !== undefined) terminal.write(eraseLine)
      drawnAtMs = undefined
    },
  }
}

function loggedBar(log: Terminal): ProgressBar {
  let dueMs: number | undefined
  return {
    show(label, doneBytes, totalBytes) {
      const nowMs = performance.now()
      dueMs ??= nowMs + firstLineMs
      if (nowMs < dueMs) return
      dueMs = nowMs + nextLineMs
      log.write(`${label}: ${amountText(doneBytes, totalBytes)}\n`)
    },
    clear() {
      dueMs = undefined
    },
  }
}

function amountText(doneBytes: number, totalBytes: number): string {
  const percent = Math.floor(shareOf(doneBytes, totalBytes) * 100)
  return `${percent}% ${roughSizeText(doneBytes)} of ${roughSizeText(totalBytes)}`
}

function shareOf(doneBytes: number, totalBytes: number): number {
  return totalBytes > 0 ? Math.min(1, doneBytes / totalBytes) : 0
}
