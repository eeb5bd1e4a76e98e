// Lowers the scheduling priority of V8's helper threads, which compile code and help to collect garbage.
//
// A new kind of request makes V8 compile hundreds of functions on four threads at once. On a machine with few cores, the
// event loop would then have to wait for a core, and one user's traffic would delay the sends of all others. V8's flag for
// the number of these threads works only on the command line.
import { readdirSync, readFileSync } from 'node:fs'
import { constants, getPriority, setPriority } from 'node:os'

/** With this difference in nice values, a helper gets about a tenth of a core for which it competes with the event loop. */
const niceIncrement = 10

/** Has an effect only on Linux, where each thread has a priority of its own. A failure leaves the priorities as they are. */
export function lowerHelperPriority(): void {
  try {
    if (mayBeKilledForIt()) return
    const nice = Math.min(getPriority() + niceIncrement, constants.priority.PRIORITY_LOW)
    for (const thread of readdirSync('/proc/self/task')) {
      const name = readFileSync(`/proc/self/task/${thread}/comm`, 'utf8')
      if (name.includes('V8Worker')) setPriority(Number(thread), nice)
    }
  } catch {
    // The system has no /proc, or forbids the change. The node is correct without it.
  }
}

/** True in a systemd service that filters system calls. With `SystemCallFilter=~@resources`, the call would end the process. */
function mayBeKilledForIt(): boolean {
  const isService = process.env['INVOCATION_ID'] !== undefined
  return isService && /^Seccomp:\s*2$/m.test(readFileSync('/proc/self/status', 'utf8'))
}
