// One call of `producer.cancel` as a promise, with its arguments checked. Previous stop: producer.ts; next
// stop: core/cancellations.ts.
import { abortable } from './abort.ts'
import { type CallSettings, callSettings } from './admin-call.ts'
import { checkSignal, isGiven } from './arguments.ts'
import type { Cancellations } from './core/cancellations.ts'
import { parseDelayedId } from './delayed-id.ts'
import { durationMs } from './duration.ts'
import { checkOptions } from './options.ts'

export async function cancelDelayed(
  cancellations: Cancellations,
  id: string,
  options: CallSettings,
): Promise<boolean> {
  const name = parseDelayedId(id)
  checkOptions('cancel', options, callSettings)
  const { timeout, signal } = options
  checkSignal('cancel', signal)
  const timeoutMs = isGiven(timeout) ? durationMs('timeout', timeout) : undefined
  return abortable<boolean>(signal ?? undefined, (resolve, reject) =>
    cancellations.add(name, timeoutMs, (result) => {
      if (typeof result === 'boolean') resolve(result)
      else reject(result)
    }),
  )
}
