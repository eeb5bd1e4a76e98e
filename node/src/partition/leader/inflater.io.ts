// The inflater of a real node, which batch-decoder.ts uses. It inflates large batches in the thread pool.

import zlib from 'node:zlib'
import { maxDecompressedBytes } from '@quorate/protocol'
import type { Inflater } from './batch-decoder.ts'

const smallBytesMax = 2 * 1024 * 1024
/** The event loop handles each piece of a large result, so larger pieces cost it less. */
const pieceBytes = 1024 * 1024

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
    const options = { maxOutputLength: maxDecompressedBytes, chunkSize: pieceBytes }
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
