// Lists and formats schedules for the commands that show them.
import type { Client } from '@quorate/client'
import { durationText } from '@quorate/node/text/units'
import { callOperation, type ListedSchedule } from '@quorate/protocol/private'
import type { OutputRow } from './output.ts'
import { printable, timeText } from './text.ts'

/** Returns the schedules of all pages, by topic and name. `timeout` applies to each page. */
export async function listSchedules(
  admin: Client['admin'],
  filter: { readonly topic?: string | undefined; readonly setBy?: string | undefined },
  options: { readonly timeout?: string } = {},
): Promise<ListedSchedule[]> {
  const schedules: ListedSchedule[] = []
  let after: string | undefined
  do {
    const body = { ...filter, after }
    const page = await callOperation(admin, { verb: 'schedule-list', body }, options)
    schedules.push(...page.schedules)
    after = page.next
  } while (after !== undefined)
  return schedules.sort(
    (one, other) => one.topic.localeCompare(other.topic) || one.timer.localeCompare(other.timer),
  )
}

export function scheduleRow(schedule: ListedSchedule): OutputRow {
  const { id, topic, timer, lastTickMs, nextTickMs, setBy } = schedule
  return {
    topic,
    timer: printable(timer),
    schedule: scheduleText(schedule),
    lastTick: lastTickMs === undefined ? undefined : timeText(lastTickMs),
    nextTick: nextTickMs === undefined ? 'paused' : timeText(nextTickMs),
    setBy,
    id,
  }
}

/** Says when a schedule ticks, and what its ttl is. */
export function scheduleText(
  schedule: Pick<ListedSchedule, 'cron' | 'timeZone' | 'everyMs' | 'ttlMs'>,
): string {
  const { cron, timeZone, everyMs, ttlMs } = schedule
  const rule = everyMs === undefined ? `${cron} in ${timeZone}` : `every ${durationText(everyMs)}`
  return printable(ttlMs === undefined ? rule : `${rule}, ttl ${durationText(ttlMs)}`)
}
