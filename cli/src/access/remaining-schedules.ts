// Tells whoever removes a user which of its schedules keep running. They are not cancelled with the user, because
// replacing one user with another must not stop a service's jobs.

import { counted } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import type { ListedSchedule } from '@quorate/protocol/private'
import { type ClientOptions, targetFlags } from '../common/connection.ts'
import { table } from '../common/output.ts'
import { scheduleRow } from '../common/schedules.ts'

const shownMax = 20

/** `schedules` is an error if they could not be listed. The text is empty if the user has set none. */
export function remainingText(
  user: string,
  schedules: readonly ListedSchedule[] | Error,
  options: ClientOptions,
): string {
  const list = `quorate schedule ls --set-by=${user}${targetFlags(options)}`
  if (schedules instanceof QuorateError && schedules.code === 'QUORATE_UNSUPPORTED')
    return `note: any schedules that ${user} set keep running. The cluster does not record who set them until all its nodes are upgraded; quorate delayed ls TOPIC lists those of a topic\n`
  if (schedules instanceof Error)
    return `warning: any schedules that ${user} set keep running, and they could not be listed: ${schedules.message}\nnext: ${list}\n`
  if (schedules.length === 0) return ''
  const verb = schedules.length === 1 ? 'keeps' : 'keep'
  const lines = [
    `warning: ${counted(schedules.length, 'schedule')} that ${user} set ${verb} running:`,
    table(schedules.slice(0, shownMax).map(scheduleRow)),
    ...(schedules.length > shownMax ? [`to see all of them: ${list}`] : []),
    `next, to cancel one: quorate cancel ID${targetFlags(options)}`,
  ]
  return `${lines.join('\n')}\n`
}
