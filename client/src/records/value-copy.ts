// Copies a value into a buffer of its own, without provoking full garbage collections of the program's heap. V8 starts a
// full collection whenever buffers have grown by 64 MiB. A minor collection would free dead buffers for a fraction of that
// cost, but on Node 24 it starts only after up to 64 MiB of ordinary objects. A library must not change V8's flags, so
// this file allocates short-lived arrays at the same pace as buffers, which makes the minor collection come first.

/** The approximate size of the ordinary objects that the client allocates for a record anyway. */
const objectBytes = 1024
const [ballastBytes, slotBytes] = [16 * 1024, 8]

/** The latest array is kept, because the compiler would remove an unused allocation. */
const ballast: { owedBytes: number; latest: unknown } = { owedBytes: 0, latest: undefined }

export function copyOfValue(stored: Uint8Array): Uint8Array {
  // The value counts twice, because it has also arrived in a buffer.
  ballast.owedBytes += Math.max(2 * stored.length - objectBytes, 0)
  for (; ballast.owedBytes >= ballastBytes; ballast.owedBytes -= ballastBytes) {
    ballast.latest = new Array(ballastBytes / slotBytes)
  }
  const copy = new Uint8Array(stored.length)
  copy.set(stored)
  return copy
}
