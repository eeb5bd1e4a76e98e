// Converts the keys, header values and encoded values that a program passes into bytes that the library
// owns. Each is encoded or copied once, during the call, so the caller can reuse its memory immediately.
import { isAnyArrayBuffer } from 'node:util/types'
import { allocate } from '@quorate/protocol'
import { utf8ByteLength, writeUtf8 } from '@quorate/protocol/private'
import { invalid, shown } from '../common/arguments.ts'

/**
 * Returns the bytes of a buffer or view without copying them. Returns undefined for any other value,
 * and for a buffer that was transferred to another thread. Buffers of other realms, such as a test
 * runner's, are accepted.
 */
export function viewOfBytes(value: unknown): Uint8Array | undefined {
  // Reading `buffer` calls into the runtime, so the usual case avoids it.
  if (value instanceof Uint8Array && ArrayBuffer.isView(value) && value.length > 0) return value
  if (ArrayBuffer.isView(value)) {
    const { buffer, byteOffset, byteLength } = value
    if (byteLength === 0 && isDetached(buffer)) return undefined
    return value instanceof Uint8Array ? value : new Uint8Array(buffer, byteOffset, byteLength)
  }
  return isAnyArrayBuffer(value) && !isDetached(value) ? new Uint8Array(value) : undefined
}

function isDetached(buffer: ArrayBufferLike): boolean {
  if (buffer.byteLength > 0) return false
  try {
    new Uint8Array(buffer)
    return false
  } catch {
    return true
  }
}

/** Encodes a string or copies bytes. Throws for any other value, with `what` as the argument's name. */
export function takeBytes(what: string, value: unknown): Uint8Array {
  if (typeof value === 'string') {
    const encoded = room(utf8ByteLength(value))
    // The memory is reused, so a short write would send the bytes of an earlier value.
    if (writeUtf8(encoded, 0, value) !== encoded.length)
      throw new Error(`${what} was encoded incompletely`)
    return encoded
  }
  const given = viewOfBytes(value)
  if (given === undefined) throw invalid(`${what} is ${shown(value)}, not a string or bytes`)
  const taken = room(given.byteLength)
  taken.set(given)
  return taken
}

/** A buffer that holds the copies of many small values. */
interface Slab {
  readonly buffer: ArrayBuffer
  /** The number of copies in this slab that have not been released. */
  copies: number
}

/** The size of a slab. Allocating a buffer for each small value would cost more than the copy. */
const slabBytes = 16 * 1024
/**
 * The maximum number of empty slabs that are kept for reuse. Reuse matters because V8 starts a full garbage
 * collection whenever the memory of buffers has grown by 64 MiB.
 */
const spareSlabsMax = 256
const slabs = new WeakMap<ArrayBufferLike, Slab>()
const spareSlabs: Slab[] = []
let current: Slab | undefined
let usedBytes = 0

function room(byteLength: number): Uint8Array {
  if (byteLength > slabBytes / 4) return allocate(byteLength)
  if (current === undefined || usedBytes + byteLength > slabBytes) {
    if (current?.copies !== 0) current = spareSlabs.pop() ?? newSlab()
    usedBytes = 0
  }
  current.copies += 1
  usedBytes += byteLength
  return new Uint8Array(current.buffer, usedBytes - byteLength, byteLength)
}

function newSlab(): Slab {
  const slab: Slab = { buffer: new ArrayBuffer(slabBytes), copies: 0 }
  slabs.set(slab.buffer, slab)
  return slab
}

/**
 * Allows a result of `takeBytes` to be overwritten. Call it at most once, when nothing will read the bytes again.
 * The garbage collector frees bytes that are never released.
 */
export function releaseBytes(bytes: Uint8Array | null): void {
  const slab = bytes === null ? undefined : slabs.get(bytes.buffer)
  if (slab === undefined) return
  slab.copies -= 1
  if (slab.copies > 0 || slab === current) return
  if (spareSlabs.length < spareSlabsMax) spareSlabs.push(slab)
}
