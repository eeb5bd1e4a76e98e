// Registers the metrics of the real process: the standard `process_*` metrics that Prometheus dashboards expect, and the
// delay of the event loop. A simulated node has none of them.
import { readdirSync, readFileSync } from 'node:fs'
import { Histogram } from './histogram.ts'
import type { Metrics, ReadSamples } from './metrics.ts'

const probeMs = 100

/**
 * Starts a timer, and returns the histogram of how late it fires. The timer does not keep the process alive. Node's own
 * `monitorEventLoopDelay` is not used, because its percentiles cover either the whole run or the time since a reset,
 * and a reset at each scrape would give wrong values to a second scraper.
 */
export function watchEventLoop(): Histogram {
  const delays = new Histogram()
  let previousMs = performance.now()
  setInterval(() => {
    const nowMs = performance.now()
    delays.observe(Math.max(0, nowMs - previousMs - probeMs) / 1000)
    previousMs = nowMs
  }, probeMs).unref()
  return delays
}

export function registerProcessMetrics(metrics: Metrics, eventLoopDelays: Histogram): void {
  metrics.histogramRead(
    'quorate_event_loop_delay_seconds',
    `How late a timer fires that is due every ${probeMs} ms. Compare the nodes instead of summing them.`,
    () => [{ histogram: eventLoopDelays }],
  )
  metrics.counterRead(
    'process_cpu_seconds_total',
    'User and system CPU time of this process, for all its threads. Sum the values of all nodes for the cluster total.',
    () => {
      const { user, system } = process.cpuUsage()
      return (user + system) / 1e6
    },
  )
  metrics.gauge(
    'process_resident_memory_bytes',
    'Resident memory of this process. Sum the values of all nodes for the cluster total.',
    () => process.memoryUsage.rss(),
  )
  metrics.gauge(
    'process_start_time_seconds',
    'Unix time at which this process started. Do not sum it.',
    () => performance.timeOrigin / 1000,
  )
  metrics.gauge(
    'process_virtual_memory_bytes',
    'Virtual memory of this process, on Linux only. Do not sum it.',
    fromProc(() => 1024 * numberIn('/proc/self/status', /^VmSize:\s+(\d+) kB/m)),
  )
  metrics.gauge(
    'process_open_fds',
    'Open file descriptors, on Linux only. Compare it with `process_max_fds` of the same node.',
    // The listing includes the descriptor that reads it.
    fromProc(() => readdirSync('/proc/self/fd').length - 1),
  )
  metrics.gauge(
    'process_max_fds',
    'The limit on open file descriptors, on Linux only. Do not sum it.',
    fromProc(() => numberIn('/proc/self/limits', /^Max open files\s+(\d+)/m)),
  )
}

/** Returns a reader that gives no sample if the system has no /proc, or if the value is not there. */
function fromProc(read: () => number): ReadSamples {
  return () => {
    try {
      const value = read()
      return Number.isNaN(value) ? [] : value
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return []
      throw error
    }
  }
}

function numberIn(path: string, pattern: RegExp): number {
  return Number(pattern.exec(readFileSync(path, 'utf8'))?.[1])
}
