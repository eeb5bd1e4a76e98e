// Tracks the processes that this process has started or adopted, and kills them by id when it
// exits. A test that fails or is interrupted therefore leaves nothing running.
import { constants } from 'node:os'

const owned = new Set<number>()

process.on('exit', killOwnProcesses)

export function killOwnProcesses(): void {
  for (const pid of owned) signalProcess(pid, 'SIGKILL')
  owned.clear()
}

export function ownProcess(pid: number): void {
  if (owned.size === 0) exitOnSignals()
  owned.add(pid)
}

export function disownProcess(pid: number): void {
  owned.delete(pid)
}

/** Sends a signal to a process. Returns false if there is no such process. */
export function signalProcess(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    process.kill(pid, signal)
    return true
  } catch {
    return false
  }
}

export function isRunning(pid: number): boolean {
  return signalProcess(pid, 0)
}

/**
 * Makes termination signals call `process.exit`. By default, they would end this process without running its
 * `exit` handlers.
 */
function exitOnSignals(): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    if (process.listenerCount(signal) > 0) continue
    process.once(signal, () => process.exit(128 + constants.signals[signal]))
  }
}
