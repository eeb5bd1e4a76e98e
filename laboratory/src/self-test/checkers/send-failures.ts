// Checks that no send of a native producer fails merely because its token has expired or a rate has slowed it.

import type { History } from '../../simulator/history/event.ts'

/** The errors of a refused login, which no fault excuses, because each client always gets a valid token in the end. */
const refusals = /AUTHENTICATION|PERMISSION/

/** Returns a violation for the first send that has failed before `disturbedFromMs`, or with a refusal at any time. */
export function checkSendFailures({ events }: History, disturbedFromMs: number): string[] {
  for (const event of events) {
    if (event.type !== 'fail' && event.type !== 'info') continue
    if (event.f !== 'send' || !event.process.startsWith('producer-')) continue
    const { code = 'no error code' } = event.value
    // Some handlers crash their own process, without any step of the plan.
    if (code === 'crashed') continue
    if (event.timeMs < disturbedFromMs || refusals.test(code))
      return [
        `a send of ${event.process} fails with ${code} at ${event.timeMs} ms, which no fault explains`,
      ]
  }
  return []
}
