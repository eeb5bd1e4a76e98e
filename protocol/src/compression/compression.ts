// Compresses and decompresses the records inside a batch. This is mostly the clients' work. A node stores batches
// unchanged, and decompresses one only to check it or to get at its records, for example to deliver them to a group.

// A named import of zstd would keep this file from loading on versions of Node.js that lack it.
import zlib from 'node:zlib'
import { joinChunks } from '../bytes/chunks.ts'
import { maxDecompressedBytes } from '../common/limits.ts'
import { QuorateError } from '../errors/error.ts'
import { decodeLz77, isLz77Format, type Lz77Format } from './lz77/decode.ts'
import { zstdFrames } from './zstd-frames.ts'

/** How the records of a batch are compressed. `zstd` needs Node.js 22.15 or newer. */
export type Compression = 'none' | 'gzip' | 'zstd'

/** How the records of a stored batch are compressed. Only Kafka producers write snappy and lz4. */
export type StoredCompression = Compression | Lz77Format

/** The formats in the order of Kafka's codes, which are bits 0 to 2 of the attributes. */
const compressions: readonly StoredCompression[] = ['none', 'gzip', 'snappy', 'lz4', 'zstd']

export function compressionNumber(compression: Compression): number {
  return compressions.indexOf(compression)
}

export function compressionOfNumber(number: number): StoredCompression {
  const compression = compressions[number]
  if (compression !== undefined) return compression
  throw new QuorateError('QUORATE_CORRUPT_BATCH', `compression ${number}`)
}

const zstdNeeds = 'zstd needs Node.js 22.15 or newer'

function isKnownHere(compression: StoredCompression): boolean {
  return compression !== 'zstd' || typeof zlib.zstdCompressSync === 'function'
}

/** Throws QUORATE_UNSUPPORTED if this version of Node.js cannot compress in this format. */
export function checkCompression(compression: Compression): void {
  if (isKnownHere(compression)) return
  throw new QuorateError('QUORATE_UNSUPPORTED', `${zstdNeeds}; use gzip`)
}

export function compress(bytes: Uint8Array, compression: Compression): Uint8Array {
  checkCompression(compression)
  if (compression === 'gzip') return zlib.gzipSync(bytes)
  return compression === 'zstd' ? zlib.zstdCompressSync(bytes) : bytes
}

/**
 * Throws QUORATE_CORRUPT_BATCH if the bytes are damaged or exceed a limit. Each zstd frame takes a call into zlib, so a
 * caller that must not block for long sets `framesMax`.
 */
export function decompress(
  bytes: Uint8Array,
  compression: StoredCompression,
  bytesMax: number = maxDecompressedBytes,
  framesMax: number = Number.POSITIVE_INFINITY,
): Uint8Array {
  if (!isKnownHere(compression)) {
    const detail = `${zstdNeeds}, and these records are stored with it; let producers use gzip`
    throw new QuorateError('QUORATE_UNSUPPORTED', detail)
  }
  try {
    if (isLz77Format(compression)) return decodeLz77(bytes, compression, bytesMax)
    if (compression === 'gzip') return plain(zlib.gunzipSync(bytes, { maxOutputLength: bytesMax }))
    return compression === 'zstd' ? decompressZstd(bytes, bytesMax, framesMax) : bytes
  } catch (cause) {
    const text = cause instanceof Error ? cause.message : 'failed'
    throw new QuorateError('QUORATE_CORRUPT_BATCH', `${compression}: ${text}`, { cause })
  }
}

function decompressZstd(bytes: Uint8Array, bytesMax: number, framesMax: number): Uint8Array {
  const parts: Uint8Array[] = []
  let leftBytes = bytesMax
  for (const frame of zstdFrames(bytes)) {
    if (parts.length === framesMax)
      throw new RangeError(`the data has more than ${framesMax} frames`)
    const part = zlib.zstdDecompressSync(frame, { maxOutputLength: Math.max(1, leftBytes) })
    leftBytes -= part.byteLength
    if (leftBytes < 0) throw new RangeError(`the result has more than ${bytesMax} bytes`)
    // A short result is a view of a 16 KiB buffer, which thousands of frames must not keep alive.
    parts.push(parts.length === 0 ? plain(part) : new Uint8Array(part))
  }
  if (parts.length === 0) return new Uint8Array()
  return joinChunks({ pieces: parts, byteLength: bytesMax - leftBytes })
}

/** Converts a Buffer to a plain Uint8Array, because a Buffer slices and compares differently. */
function plain(buffer: Buffer): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength)
}
