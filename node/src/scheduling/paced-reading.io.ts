// Limits the time that reading one socket takes in a turn of the event loop. Node.js reads up to 2 MiB in one turn, which
// can be 50,000 small requests. Even refusing them all at once would delay heartbeats long enough to cause an election.
import type { Readable } from 'node:stream'
import { turnMs } from './time-shares.ts'

/** The clock is read after each slice of this size. */
const sliceBytes = 8 * 1024

/**
 * Returns a `data` listener for `socket` that passes the input to `read` in slices. When `read` has used up the time of a
 * turn, the listener puts the rest back and pauses the socket until the next turn.
 */
export function pacedListener(
  socket: Readable,
  read: (slice: Buffer) => void,
): (chunk: Buffer) => void {
  /** The time that `read` has taken in this turn. It is undefined until the turn's first chunk arrives. */
  let spentMs: number | undefined
  const endTurn = (): void => {
    spentMs = undefined
    socket.resume()
  }
  return (chunk) => {
    if (spentMs === undefined) {
      spentMs = 0
      setImmediate(endTurn)
    }
    for (let at = 0; at < chunk.length && !socket.destroyed; at += sliceBytes) {
      if (spentMs >= turnMs) {
        socket.pause().unshift(chunk.subarray(at))
        return
      }
      const fromMs = performance.now()
      read(chunk.subarray(at, at + sliceBytes))
      spentMs += performance.now() - fromMs
    }
  }
}
