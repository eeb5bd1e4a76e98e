// Creates simulation workers with a low scheduling priority. They run beside the tests with real
// processes, and use the CPU time that those tests leave while they wait.
import { type ChildProcess, fork } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { availableParallelism, setPriority } from 'node:os'
import { simulatorFlags } from '@quorate/laboratory/self-test/runs/simulator-flags'
import { WorkerProcess } from '@quorate/laboratory/self-test/runs/worker-process'

/** Linux gives such a process a tenth of a normal share, so it still advances on a busy machine. */
const niceValue = 10

/** Returns one worker for each core. The caller must stop them. */
export function backgroundWorkers(): readonly WorkerProcess[] {
  return Array.from({ length: availableParallelism() }, () => new WorkerProcess(startInBackground))
}

/**
 * With autogroup scheduling, Linux shares the CPU between sessions first, and each node has a
 * session of its own. The worker therefore gets one too, and that session gets the low priority.
 */
function startInBackground(script: string): ChildProcess {
  const child = fork(script, [], {
    detached: true,
    execArgv: [...simulatorFlags],
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  })
  if (child.pid === undefined) return child
  setPriority(child.pid, niceValue)
  try {
    writeFileSync(`/proc/${child.pid}/autogroup`, String(niceValue))
  } catch {
    // Other systems have no autogroups, and Linux limits how often users other than root change them.
  }
  return child
}
