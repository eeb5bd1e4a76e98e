// Decompresses snappy and LZ4, which Kafka producers use and Node.js lacks. quorate never writes these formats.

import { type DecoderSteps, Lz77Cursor } from './cursor.ts'
import { readLz4 } from './lz4.ts'
import { readSnappy } from './snappy.ts'

export type Lz77Format = 'snappy' | 'lz4'

export function isLz77Format(compression: string): compression is Lz77Format {
  return compression === 'snappy' || compression === 'lz4'
}

/**
 * Decompresses in steps. Throws a RangeError if the input is malformed or the result exceeds `bytesMax`. A first pass
 * validates and measures, so no memory is allocated for a size that the input only claims.
 */
export function* decodeLz77InSteps(
  input: Uint8Array,
  format: Lz77Format,
  bytesMax: number,
): DecoderSteps<Uint8Array> {
  const read = format === 'snappy' ? readSnappy : readLz4
  const measured = new Lz77Cursor(input, bytesMax)
  yield* read(measured)
  const output = new Uint8Array(measured.written)
  yield* read(new Lz77Cursor(input, bytesMax, output))
  return output
}

/** Works like `decodeLz77InSteps`, but takes all steps at once. */
export function decodeLz77(input: Uint8Array, format: Lz77Format, bytesMax: number): Uint8Array {
  const steps = decodeLz77InSteps(input, format, bytesMax)
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}
