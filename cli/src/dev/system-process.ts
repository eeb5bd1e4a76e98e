// Queries the state of a process, and sends signals to it. On Linux it reads /proc, because small container images
// have no `ps`. On other systems it runs `ps`.
import { spawnSync } from 'node:child_process'
import { readFileSync, realpathSync } from 'node:fs'
import { isAbsolute } from 'node:path'

/** `frozen` means stopped by a signal. A zombie counts as `gone`. */
type ProcessState = 'running' | 'frozen' | 'gone'

const hasProc = process.platform === 'linux'

export function processState(pid: number): ProcessState {
  // In /proc/PID/stat, the state follows the program's name in parentheses. The name itself may contain parentheses.
  const text = hasProc ? readProc(pid, 'stat').replace(/^.*\) /s, '') : ps(pid, 'state')
  if (text === '' || /^[ZX]/.test(text)) return 'gone'
  return /^T/.test(text) ? 'frozen' : 'running'
}

/**
 * Whether the process is a `quorate server start` on this data directory. A pid file does not prove
 * that: it may be stale, and `quorate storage verify` writes one too. The directory is compared only
 * on Linux, and only if it was given as a flag.
 */
export function isServerProcess(pid: number, data: string): boolean {
  const words = hasProc ? readProc(pid, 'cmdline').split('\0') : ps(pid, 'args').split(' ')
  if (!words.some((word, at) => word === 'server' && words[at + 1] === 'start')) return false
  const split = words.flatMap((word) => (/^--data=/.test(word) ? ['--data', word.slice(7)] : word))
  const given = split.includes('--data') ? split[split.lastIndexOf('--data') + 1] : undefined
  if (!hasProc || given === undefined) return true
  try {
    const path = isAbsolute(given) ? given : `/proc/${pid}/cwd/${given}`
    return realpathSync.native(path) === realpathSync.native(data)
  } catch {
    return false
  }
}

export function signalProcess(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name)
  } catch {
    // The process has ended in the meantime.
  }
}

function readProc(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, 'utf8')
  } catch {
    return ''
  }
}

function ps(pid: number, column: string): string {
  const words = ['-ww', '-o', `${column}=`, '-p', String(pid)]
  const { stdout, error } = spawnSync('ps', words, { encoding: 'utf8' })
  if (error !== undefined) throw error
  return stdout.trim()
}
