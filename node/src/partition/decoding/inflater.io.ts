// The inflater of a real node, which batch-decoder.ts uses. It inflates large batches in the thread pool. Snappy and
// LZ4 are decoded in JavaScript, so their large batches take one step in each turn of the event loop instead.

import { buffer } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import zlib from 'node:zlib'
import { type Compression, maxDecompressedBytes, QuorateError } from '@quorate/protocol'
import {
  decodeLz77InSteps,
  decompress,
  isLz77Format,
  type StoredCompression,
  zstdFrames,
} from '@quorate/protocol/private'
import type { Inflater } from './batch-decoder.ts'
import { InflatedMemory } from './inflated-memory.io.ts'

const smallBytesMax = 2 * 1024 * 1024
const smallFramesMax = 8
/**
 * The sizes of the buffers that are tried in order. The garbage collector counts a buffer in full, so a result should not
 * get a much larger one than it needs.
 */
const batchSizes = [8 * 1024 * 1024, maxDecompressedBytes]
const frameSizes = [1024 * 1024, ...batchSizes]
/**
 * A zstd frame up to this size is inflated on the event loop. A batch can have 100,000 frames, and a trip to the thread
 * pool for each would hold up all other large batches for minutes.
 */
const smallFrameBytesMax = 64 * 1024
const framesPerTurn = smallBytesMax / smallFrameBytesMax

const memory = new InflatedMemory()

export const inflater: Inflater = {
  small(bytes, compression) {
    try {
      return decompress(bytes, compression, smallBytesMax, smallFramesMax)
    } catch {
      return undefined
    }
  },
  large(bytes, compression, done) {
    // `done` runs outside the promise, so that what it throws is not taken for a failure to inflate.
    memory
      .run(() => inflateLarge(bytes, compression))
      .then(
        (plain) => process.nextTick(done, plain),
        (error: unknown) => process.nextTick(done, refusalOf(error, compression)),
      )
  },
  free(plain) {
    memory.freed(plain)
    free(plain)
  },
  deflate({ pieces }, compression, done) {
    const stream = compression === 'zstd' ? zlib.createZstdCompress() : zlib.createGzip()
    for (const piece of pieces) stream.write(piece)
    buffer(stream.end()).then(
      (bytes) => process.nextTick(done, viewOf(bytes)),
      () => process.nextTick(done),
    )
  },
}

function free(plain: Uint8Array): void {
  // A small result may lie in the pool that Node.js shares between buffers.
  if (plain.buffer.byteLength > smallBytesMax) (plain.buffer as ArrayBuffer).transfer(0)
}

async function inflateLarge(
  bytes: Uint8Array,
  compression: StoredCompression,
): Promise<Uint8Array> {
  // The caller may free the result, so it must be a copy.
  if (compression === 'none') return new Uint8Array(bytes)
  if (compression === 'zstd') return inflateFrames(bytes)
  if (!isLz77Format(compression)) return inflateInPool(bytes, compression, batchSizes)
  const steps = decodeLz77InSteps(bytes, compression, maxDecompressedBytes)
  for (;;) {
    await nextTurn()
    const step = steps.next()
    if (step.done) return step.value
  }
}

async function inflateFrames(bytes: Uint8Array): Promise<Uint8Array> {
  const [first, second] = zstdFrames(bytes)
  if (first !== undefined && second === undefined) return inflateInPool(first, 'zstd', batchSizes)
  const joined = new Uint8Array(maxDecompressedBytes)
  let [length, count] = [0, 0]
  for (const frame of zstdFrames(bytes)) {
    if (count++ % framesPerTurn === 0) await nextTurn()
    const part = inflateIfSmall(frame) ?? (await inflateInPool(frame, 'zstd', frameSizes))
    if (length + part.length > joined.length) throw new RangeError(tooLarge)
    joined.set(part, length)
    length += part.length
    free(part)
  }
  return joined.subarray(0, length)
}

function inflateIfSmall(frame: Uint8Array): Uint8Array | undefined {
  try {
    return zlib.zstdDecompressSync(frame, { maxOutputLength: smallFrameBytesMax })
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') return undefined
    throw error
  }
}

/**
 * Inflates into one buffer that is larger than the result. zlib would otherwise join its pieces on the event loop, which
 * takes up to 200 ms. The operating system provides memory only for the part that is written.
 */
async function inflateInPool(
  bytes: Uint8Array,
  compression: Compression,
  sizes: readonly number[],
): Promise<Uint8Array> {
  const inflate: (bytes: Uint8Array, options: object, done: zlib.CompressCallback) => void =
    compression === 'gzip' ? zlib.gunzip : zlib.zstdDecompress
  for (const bytesMax of sizes) {
    const outcome = await new Promise<Buffer | NodeJS.ErrnoException>((resolve) =>
      inflate(bytes, { maxOutputLength: bytesMax, chunkSize: bytesMax + 1 }, (error, plain) =>
        resolve(error ?? plain),
      ),
    )
    if (outcome instanceof Uint8Array) return viewOf(outcome)
    if (outcome.code !== 'ERR_BUFFER_TOO_LARGE') throw outcome
  }
  throw new RangeError(tooLarge)
}

/** The decoders of snappy and LZ4 use the same words. */
const tooLarge = `the result has more than ${maxDecompressedBytes} bytes`

function refusalOf(error: unknown, compression: StoredCompression): QuorateError {
  const text = error instanceof Error ? error.message : 'failed'
  const code = text === tooLarge ? 'QUORATE_BATCH_TOO_LARGE' : 'QUORATE_CORRUPT_BATCH'
  return new QuorateError(code, `${compression}: ${text}`)
}

/** Converts a Buffer to a plain Uint8Array, because a Buffer slices and compares differently. */
function viewOf({ buffer, byteOffset, byteLength }: Buffer): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength)
}
