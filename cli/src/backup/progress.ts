// The progress bar of the backup commands. It is one line on standard error, and is drawn only on a terminal, so that
// logs and pipes stay clean.
import { roughSizeText } from '@quorate/node/text/units'

export interface ProgressBar {
  /** Draws the bar. Call it as often as you like, because it redraws at most ten times per second. */
  show(label: string, doneBytes: number, totalBytes: number): void
  /** Erases the bar. Call it before printing anything else. */
  clear(): void
}

type Terminal = Pick<NodeJS.WriteStream, 'isTTY' | 'columns'> & { write(text: string): unknown }

const redrawMs = 100
const barWidth = 20
const eraseLine = '\r\x1b[K'

export function progressBar(terminal: Terminal = process.stderr): ProgressBar {
  let drawnAtMs: number | undefined
  return {
    show(label, doneBytes, totalBytes) {
      if (!terminal.isTTY) return
      const nowMs = performance.now()
      if (drawnAtMs !== undefined && nowMs - drawnAtMs < redrawMs) return
      drawnAtMs = nowMs
      const share = totalBytes > 0 ? Math.min(1, doneBytes / totalBytes) : 0
      const bar = '#'.repeat(Math.floor(share * barWidth)).padEnd(barWidth, '-')
      const sizes = `${roughSizeText(doneBytes)} of ${roughSizeText(totalBytes)}`
      const line = `${label} [${bar}] ${Math.floor(share * 100)}% ${sizes}`
      // A line that wraps could not be erased.
      terminal.write(eraseLine + line.slice(0, (terminal.columns || 80) - 1))
    },
    clear() {
      if (drawnAtMs !== undefined) terminal.write(eraseLine)
      drawnAtMs = undefined
    },
  }
}
