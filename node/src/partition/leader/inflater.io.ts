// The inflater of a real node, which batch-decoder.ts uses. It inflates large batches in the thread pool.

import zlib from 'node:zlib'
import { maxDecompressedBytes } from '@quorate/protocol'
import type { Inflater } from './batch-decoder.ts'

const smallBytesMax = 2 * 1024 * 1024
/**
 * A large result is written into one buffer that is larger than any result. zlib would otherwise join its pieces on the
 * event loop, which takes up to 200 ms. The operating system provides memory only for the part that is written.
 */
const bufferBytes = maxDecompressedBytes + 1

export const inflater: Inflater = {
  small(bytes, compression) {
    const inflate = compression === 'gzip' ? zlib.gunzipSync : zlib.zstdDecompressSync
    try {
      return viewOf(inflate(bytes, { maxOutputLength: smallBytesMax }))
    } catch {
      return undefined
    }
  },
  large(bytes, compression, done) {
    const options = { maxOutputLength: maxDecompressedBytes, chunkSize: bufferBytes }
    const inflated = (error: Error | null, plain: Buffer): void =>
      done(error === null ? viewOf(plain) : undefined)
    if (compression === 'gzip') zlib.gunzip(bytes, options, inflated)
    else zlib.zstdDecompress(bytes, options, inflated)
  },
}

/** Converts a Buffer to a plain Uint8Array, because a Buffer slices and compares differently. */
function viewOf({ buffer, byteOffset, byteLength }: Buffer): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength)
}
