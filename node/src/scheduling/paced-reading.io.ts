// Limits the time that reading one socket takes in a turn of the event loop. Node.js reads up to 2 MiB in one turn, which
// can be 50,000 small requests. Even refusing them all at once would delay heartbeats long enough to cause an election.
import type { Readable } from 'node:stream'
import { type Payer, TimeShares } from './time-shares.ts'

/** The clock is read after each slice of this size. */
const sliceBytes = 8 * 1024
/** The socket's input has not been parsed yet, so all of it is charged to one account. */
const allInput: Payer = { login: undefined, door: 'fabric', peer: 'all input' }

/**
 * Returns a `data` listener for `socket` that passes the input to `read` in slices. When `read` has used up the time of a
 * turn, the listener puts the rest back and pauses the socket until the next turn.
 */
export function pacedListener(
  socket: Readable,
  read: (slice: Buffer) => void,
): (chunk: Buffer) => void {
  const shares = new TimeShares({ monotonicMs: () => performance.now(), nextTurn: setImmediate })
  return (chunk) => {
    for (let at = 0; at < chunk.length && !socket.destroyed; at += sliceBytes) {
      if (shares.isSpent) {
        socket.pause().unshift(chunk.subarray(at))
        shares.run(allInput, () => socket.resume())
        return
      }
      shares.measure(() => read(chunk.subarray(at, at + sliceBytes)))
    }
  }
}
