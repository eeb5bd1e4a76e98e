// The end of all clients' connections when a node stops: one after the other within a short time, so
// that they do not all reach the other nodes at once, and each when its requests are answered.
import type { Host } from '@quorate/actors'
import type { NatsConnection } from './connection.ts'

const stepMs = 10

/** Calls `done` once: when every client is gone, or the time is over. */
export function dismiss(
  host: Pick<Host, 'monotonicMs' | 'setTimer'>,
  connections: ReadonlySet<NatsConnection>,
  overMs: number,
  done: () => void,
): void {
  const untilMs = host.monotonicMs() + 2 * overMs
  const clients = () => [...connections].filter(({ conversation }) => conversation !== undefined)
  const atOnce = Math.ceil((clients().length * stepMs) / overMs)
  const step = (): void => {
    const left = clients()
    if (left.length === 0 || host.monotonicMs() >= untilMs) {
      done()
      return
    }
    host.setTimer(step, stepMs)
    const free = left.filter(({ conversation }) => conversation!.requestsInWork === 0)
    for (const connection of free.slice(0, atOnce)) connection.end('shutdown')
  }
  step()
}
