// Collects diagnostics about this process: the program's call stack, the utilization of the event loop,
// and the code that blocks it. All consumers share one thread (loop-sampler.io.ts) to find blocking
// code.
import { extname } from 'node:path'
import { performance } from 'node:perf_hooks'
import { clearInterval, setInterval } from 'node:timers'
import { isMainThread, Worker } from 'node:worker_threads'
import { keptError } from '@quorate/protocol'
import { errorText } from '../common/handler-errors.ts'
import { warn } from '../common/warning.io.ts'
import type { Insight } from '../core/base/environment.ts'

const tickMs = 100
/** The number of frames to capture, including the library's own frames at the top. */
const framesMax = 16
const listeners = new Set<(stack: string) => void>()
let stopSampler: (() => void) | undefined

export const nodeInsight: Insight = {
  callStack: () => {
    const { stackTraceLimit } = Error
    const site: { stack?: unknown } = {}
    // Use `Reflect.set`, because a plain assignment would throw under Node's `--frozen-intrinsics`.
    Reflect.set(Error, 'stackTraceLimit', framesMax)
    Error.captureStackTrace(site)
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
    return () => ofProgram(String(site.stack))
  },
  loopTimes: () => {
    // Other runtimes may lack `eventLoopUtilization`. The times then stay 0, and reports omit the utilization.
    const { active, idle } = performance.eventLoopUtilization?.() ?? { active: 0, idle: 0 }
    return { activeMs: active, idleMs: idle }
  },
  sampleLoop: (blocked) => {
    listeners.add(blocked)
    stopSampler ??= startSampler()
    return () => {
      listeners.delete(blocked)
      if (listeners.size > 0) return
      stopSampler?.()
      stopSampler = undefined
    }
  },
}

/**
 * Removes the frames of Node and of the library from a stack. The first frame is in this file, so its path
 * gives the library's root directory.
 */
function ofProgram(stack: string): string {
  const frames = stack.match(/(?<=^ {4})at .*/gm) ?? []
  const folder = /([^( ]*[/\\])host[/\\]insight\.io\./.exec(frames[0] ?? '')?.[1]
  const isOwn = (frame: string): boolean =>
    (folder !== undefined && frame.includes(folder)) || /[( ]node:|<anonymous>\)$/.test(frame)
  return keptError(frames.filter((frame) => !isOwn(frame)).join('\n'))
}

function startSampler(): () => void {
  const ticks = new Int32Array(new SharedArrayBuffer(4))
  const failed = (error: unknown): void =>
    warn('QUORATE_UNSUPPORTED', `diagnostics cannot watch the event loop: ${errorText(error)}`)
  try {
    if (!isMainThread) throw new Error('only the event loop of the main thread can be sampled')
    const script = new URL(`./loop-sampler.io${extname(import.meta.url)}`, import.meta.url)
    // The thread must not inherit the program's options, such as a loader or --input-type.
    const worker = new Worker(script, { workerData: { ticks, tickMs }, execArgv: [] })
    const timer = setInterval(() => Atomics.add(ticks, 0, 1), tickMs).unref()
    worker.on('error', failed).on('message', (stack: string) => {
      for (const listener of listeners) listener(keptError(stack))
    })
    worker.unref()
    return () => {
      clearInterval(timer)
      void worker.terminate()
    }
  } catch (error) {
    failed(error)
    return () => {}
  }
}
