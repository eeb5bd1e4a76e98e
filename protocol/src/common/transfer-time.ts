// The extra time that clients and nodes allow for a request with large records.

import { maxPayloadBytes } from './limits.ts'

/**
 * Returns the time that is added to a timeout for batches of this size: a second for each whole MiB. With a fixed
 * timeout, a slow disk or link could make every attempt fail, although each attempt stores another copy of the batches.
 */
export function transferMs(byteLength: number): number {
  return 1000 * Math.floor(byteLength / maxPayloadBytes)
}
