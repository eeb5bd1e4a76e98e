// The inflater of a real node, which batch-decoder.ts uses. It inflates large batches in the thread pool. Snappy and
// LZ4 are decoded in JavaScript, so their large batches take one step in each turn of the event loop instead.

import zlib from 'node:zlib'
import { type Compression, maxDecompressedBytes } from '@quorate/protocol'
import { decodeLz77, decodeLz77InSteps, isLz77Format } from '@quorate/protocol/private'
import type { Steps } from '../../text/steps.ts'
import type { Inflater } from './batch-decoder.ts'

const smallBytesMax = 2 * 1024 * 1024
/** Most large batches fit into this size, so it is tried first. The garbage collector counts a buffer in full. */
const usualBytesMax = 8 * 1024 * 1024

export const inflater: Inflater = {
  small(bytes, compression) {
    try {
      if (isLz77Format(compression)) return decodeLz77(bytes, compression, smallBytesMax)
      const inflate = compression === 'gzip' ? zlib.gunzipSync : zlib.zstdDecompressSync
      return viewOf(inflate(bytes, { maxOutputLength: smallBytesMax }))
    } catch {
      return undefined
    }
  },
  large(bytes, compression, done) {
    if (isLz77Format(compression)) {
      setImmediate(takeStep, decodeLz77InSteps(bytes, compression, maxDecompressedBytes), done)
      return
    }
    inflateInPool(bytes, compression, usualBytesMax, (plain) => {
      if (plain === undefined) inflateInPool(bytes, compression, maxDecompressedBytes, done)
      else done(plain)
    })
  },
}

function takeStep(steps: Steps<Uint8Array>, done: (plain?: Uint8Array) => void): void {
  let step: IteratorResult<void, Uint8Array>
  try {
    step = steps.next()
  } catch {
    done(undefined)
    return
  }
  if (step.done) done(step.value)
  else setImmediate(takeStep, steps, done)
}

/**
 * Inflates into one buffer that is larger than the largest result. zlib would otherwise join its pieces on the event
 * loop, which takes up to 200 ms. The operating system provides memory only for the part that is written.
 */
function inflateInPool(
  bytes: Uint8Array,
  compression: Compression,
  bytesMax: number,
  done: (plain?: Uint8Array) => void,
): void {
  const options = { maxOutputLength: bytesMax, chunkSize: bytesMax + 1 }
  const inflated = (error: Error | null, plain: Buffer): void =>
    done(error === null ? viewOf(plain) : undefined)
  if (compression === 'gzip') zlib.gunzip(bytes, options, inflated)
  else zlib.zstdDecompress(bytes, options, inflated)
}

/** Converts a Buffer to a plain Uint8Array, because a Buffer slices and compares differently. */
function viewOf({ buffer, byteOffset, byteLength }: Buffer): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength)
}
