// Buffer allocation and big-endian 64-bit fields for this package's codecs. A 64-bit integer is a
// Number that is read and written as two 32-bit halves, because a BigInt costs eight times as much
// per field. Values beyond 2^53 - 1 are refused in both directions and never rounded.

const high = 0x1_0000_0000

export function writeUint64(view: DataView, position: number, value: number): void {
  if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`not a uint53: ${value}`)
  view.setUint32(position, Math.floor(value / high))
  view.setUint32(position + 4, value >>> 0)
}

/** Reads a big-endian uint64. Throws RangeError if it exceeds 2^53 - 1. */
export function readUint64(view: DataView, position: number): number {
  const value = joinHalves(view.getUint32(position), view.getUint32(position + 4))
  if (value > Number.MAX_SAFE_INTEGER) throw new RangeError('integer above 2^53 - 1')
  return value
}

export function writeInt64(view: DataView, position: number, value: number): void {
  if (!Number.isSafeInteger(value)) throw new RangeError(`not a safe integer: ${value}`)
  const upper = Math.floor(value / high)
  view.setInt32(position, upper)
  view.setUint32(position + 4, value - upper * high)
}

/** Reads a big-endian int64. Throws RangeError if it is outside ±(2^53 - 1). */
export function readInt64(view: DataView, position: number): number {
  const value = joinHalves(view.getInt32(position), view.getUint32(position + 4))
  if (!Number.isSafeInteger(value)) throw new RangeError('integer outside of ±(2^53 - 1)')
  return value
}

/**
 * Returns `upper * 2^32 + lower`. A small result avoids the multiplication, after which V8 would treat it as a
 * floating-point number. Every object field that has once held such a number then needs an allocation of its own.
 */
export function joinHalves(upper: number, lower: number): number {
  return upper === (lower | 0) >> 31 ? lower | 0 : upper * high + lower
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

/** Allocations up to this size are cut from a shared block. */
const smallBytesMax = 512
/** A block is just small enough to come from Node's own pool, which cannot be transferred to another thread. */
const blockBytes = 4088
/** The unused part of the current block. No byte of a block is handed out twice. */
const block = { buffer: new ArrayBuffer(0) as ArrayBufferLike, position: 0, end: 0 }

/**
 * Allocates memory without clearing it, so the caller must write every byte. Clearing would cost
 * more than encoding. Small allocations come from a shared pool.
 */
export function allocate(byteLength: number): Uint8Array {
  if (!(byteLength > 0 && byteLength <= smallBytesMax)) {
    const { buffer, byteOffset } = Buffer.allocUnsafe(byteLength)
    return new Uint8Array(buffer, byteOffset, byteLength)
  }
  if (block.position + byteLength > block.end) {
    const { buffer, byteOffset } = Buffer.allocUnsafe(blockBytes)
    block.buffer = buffer
    block.position = byteOffset
    block.end = byteOffset + blockBytes
  }
  const { position } = block
  // Keep the alignment of 8 bytes that Node's pool has.
  block.position += (byteLength + 7) & ~7
  return new Uint8Array(block.buffer, position, byteLength)
}
