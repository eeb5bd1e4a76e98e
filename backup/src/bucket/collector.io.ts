// Frees the buffers that have carried a transfer. V8 would let about 64 MiB of them pile up in each thread, because
// they count for little on its heap. A collection of the young generation takes less than a millisecond.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const collectionBytes = 4 * 1024 * 1024

setFlagsFromString('--expose-gc')
const collect: (options: { type: 'minor' }) => void = runInNewContext('gc')
let uncollectedBytes = 0

/** Call this for each buffer that is about to become garbage. */
export function countGarbage(bytes: number): void {
  uncollectedBytes += bytes
  if (uncollectedBytes < collectionBytes) return
  uncollectedBytes = 0
  collect({ type: 'minor' })
}
