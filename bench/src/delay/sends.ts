// The load of the benchmark of delays and keys: records of 200 bytes, many on their way at once.
import { perSecond } from '../keyed-load.ts'

export const value: Uint8Array = new Uint8Array(200).fill(0x78)
const sendsAtOnce = 4000

/** Sends `count` records and returns the rate per second. */
export async function sendAll(
  count: number,
  send: (record: number) => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now()
  let next = 0
  const sendOn = async (): Promise<void> => {
    while (next < count) await send(next++)
  }
  await Promise.all(Array.from({ length: sendsAtOnce }, sendOn))
  return perSecond(count, startMs)
}

/** Permutes the numbers below `count`. The factor is a prime that is larger than any count. */
export function scattered(record: number, count: number): number {
  return (record * 2_654_435_761) % count
}
