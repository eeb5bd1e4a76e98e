// How the commands that copy a running cluster wait, and what they print while they do.
import type { BackupRunOptions } from '@quorate/backup/online/run'
import { printable } from '../common/text.ts'
import type { ProgressBar } from './progress.ts'

/** A wait shorter than this is usually an election, and is not mentioned. */
export const quietMs = 3000

export const timerHost: BackupRunOptions['host'] = {
  monotonicMs: () => performance.now(),
  setTimer: (fire, delayMs) => setTimeout(fire, delayMs),
  clearTimer: (timer) => clearTimeout(timer as NodeJS.Timeout),
}

export interface WaitingNotes {
  waiting(obstacle: string): void
  progressed(): void
  hasTold(): boolean
}

/** Prints what the backup is waiting for, once for each obstacle, and only if the wait lasts. */
export function waitingNotes(bar: ProgressBar): WaitingNotes {
  const told = new Set<string>()
  let sinceMs: number | undefined
  return {
    waiting(obstacle) {
      sinceMs ??= performance.now()
      if (performance.now() - sinceMs < quietMs || told.has(obstacle)) return
      told.add(obstacle)
      bar.clear()
      process.stderr.write(`waiting: ${printable(obstacle)}\n`)
    },
    hasTold: () => told.size > 0,
    progressed() {
      sinceMs = undefined
    },
  }
}
