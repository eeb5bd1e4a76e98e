// Limits the events that connections without a login, or a faulty fabric, can cause, so that they cannot fill the disk
// with log lines. The door's metrics still count every case of its own.

import type { EventLog } from '../../observe/log.ts'

const periodMs = 60_000
const linesPerPeriod = 20

/** Returns a log that writes each event at most 20 times a minute, and drops the rest. */
export function rationedLog(
  log: EventLog,
  monotonicMs: () => number,
): Pick<EventLog, 'info' | 'warn'> {
  const periods = new Map<string, { readonly endMs: number; lines: number }>()
  const admits = (event: string): boolean => {
    const nowMs = monotonicMs()
    let period = periods.get(event)
    if (period === undefined || nowMs >= period.endMs) {
      period = { endMs: nowMs + periodMs, lines: 0 }
      periods.set(event, period)
    }
    period.lines += 1
    return period.lines <= linesPerPeriod
  }
  return {
    info: (event, fields) => {
      if (admits(event)) log.info(event, fields)
    },
    warn: (event, fields) => {
      if (admits(event)) log.warn(event, fields)
    },
  }
}
