// What this process takes of its machine, in the words of a stock NATS server's /varz.
import { availableParallelism, totalmem } from 'node:os'

export interface ProcessUsage {
  /** Resident memory in bytes. */
  readonly mem: number
  readonly cores: number
  /** Percent of one core since the last look. */
  readonly cpu: number
}

/** Each call of what it returns is a look. */
export function processUsage(): () => ProcessUsage {
  let atMs = 0
  let usedMs = 0
  return () => {
    const nowMs = process.uptime() * 1000
    const { user, system } = process.cpuUsage()
    const totalMs = (user + system) / 1000
    const cpu = Math.round((100 * (totalMs - usedMs)) / Math.max(1, nowMs - atMs))
    atMs = nowMs
    usedMs = totalMs
    return { mem: process.memoryUsage.rss(), cores: availableParallelism(), cpu }
  }
}

/** Of the machine, or of the container where that has less. */
export function memoryAllowedBytes(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
}
