// A worker thread that watches the main thread's event loop. When the loop has been blocked for a
// second, it pauses the main thread briefly, as a debugger would. It writes the stack directly to
// standard error, because the blocked loop cannot print. insight.io.ts starts the thread, and
// receives the stack once the loop runs again.
import { writeSync } from 'node:fs'
import { type Debugger, Session } from 'node:inspector'
import { parentPort, workerData } from 'node:worker_threads'

const { ticks, tickMs } = workerData as { readonly ticks: Int32Array; readonly tickMs: number }
const [blockedMs, againMs] = [1000, 30_000]
const framesMax = 8
/** The root folder of this library. */
const ownFolder = new URL('..', import.meta.url).href

let seen = -1
/**
 * How long the event loop has been blocked. It adds up this thread's timer ticks instead of reading a clock,
 * so that time in which the whole process was suspended does not count.
 */
let stillMs = 0
let dueMs = blockedMs
let isSampling = false

setInterval(() => {
  const now = Atomics.load(ticks, 0)
  stillMs = now === seen ? stillMs + tickMs : 0
  seen = now
  if (stillMs === 0) dueMs = blockedMs
  if (stillMs < dueMs || isSampling) return
  dueMs += againMs
  sample(now)
}, tickMs)

function sample(tick: number): void {
  const session = new Session()
  const urls = new Map<string, string>()
  isSampling = true
  session.connectToMainThread()
  session.on('Debugger.scriptParsed', ({ params }) => urls.set(params.scriptId, params.url))
  session.once('Debugger.paused', ({ params }) => {
    // If the loop has ticked in the meantime, the paused code is not the code that blocked it.
    const stack = Atomics.load(ticks, 0) === tick ? stackOf(params.callFrames, urls) : ''
    if (stack !== '') tell(stack)
    session.post('Debugger.resume', () => {
      session.disconnect()
      isSampling = false
    })
  })
  session.post('Debugger.enable')
  session.post('Debugger.pause')
}

function stackOf(frames: readonly Debugger.CallFrame[], urls: ReadonlyMap<string, string>): string {
  const lines: string[] = []
  for (const { functionName, location } of frames) {
    const { scriptId, lineNumber, columnNumber = 0 } = location
    const url = urls.get(scriptId) ?? ''
    // Stop at the first library frame below the program's frames. The rest only shows how the library called
    // the program.
    if (url.startsWith(ownFolder) && lines.length > 0) break
    if (url.startsWith(ownFolder) || url.startsWith('node:internal')) continue
    const place = `${url}:${lineNumber + 1}:${columnNumber + 1}`
    lines.push(functionName === '' ? `at ${place}` : `at ${functionName} (${place})`)
  }
  return lines.slice(0, framesMax).join('\n')
}

function tell(stack: string): void {
  parentPort!.postMessage(stack)
  const heading = `quorate: QUORATE_EVENT_LOOP_BLOCKED: the event loop has been blocked for ${stillMs} ms`
  try {
    writeSync(2, `${heading}\n${stack.replace(/^/gm, '    ')}\n`)
  } catch {
    // Standard error is closed or full. The stack is still reported to the nodes.
  }
}
