// Lets a node keep many of a record's headers as bytes, without decoding them. A record can have 300,000 headers, and
// creating an object for each would block the event loop for longer than the node's peers wait for a heartbeat.
// compact-record.ts creates `EncodedHeaders`, and record-codec.ts copies them into a batch. A client never sees them.

import { readUtf8 } from '../bytes/utf8.ts'
import { skipField, VarintReader } from '../bytes/varint.ts'
import type { RecordHeader } from './record-codec.ts'

/** Holds `count` consecutive headers as undecoded bytes. It is a single element of a record's `headers` array. */
export class EncodedHeaders implements RecordHeader {
  readonly key: string = ''
  /** The headers in the format of a batch. */
  readonly value: Uint8Array
  readonly count: number

  constructor(value: Uint8Array, count: number) {
    this.value = value
    this.count = count
  }
}

/** Returns the number of headers, including those inside `EncodedHeaders`. */
export function headerCount(headers: readonly unknown[]): number {
  let count = 0
  for (const header of headers) count += header instanceof EncodedHeaders ? header.count : 1
  return count
}

export interface SeparatedHeaders {
  readonly named: RecordHeader[]
  readonly others: RecordHeader[]
}

/**
 * Splits a record's headers into those that are called `name` and all others. It also looks inside `EncodedHeaders`.
 * `name` must be ASCII.
 */
export function separateHeaders(headers: readonly RecordHeader[], name: string): SeparatedHeaders {
  const named: RecordHeader[] = []
  const others: RecordHeader[] = []
  for (const header of headers) {
    if (header instanceof EncodedHeaders) others.push(takeNamed(header, name, named))
    else if (header.key === name) named.push(header)
    else others.push(header)
  }
  return { named, others }
}

/** Decodes the headers that are called `name` and adds them to `named`. Returns the other headers, still encoded. */
function takeNamed(
  { value: bytes, count }: EncodedHeaders,
  name: string,
  named: RecordHeader[],
): EncodedHeaders {
  const reader = new VarintReader(bytes)
  const rest = new Uint8Array(bytes)
  const namedBefore = named.length
  let restBytes = 0
  let keptFrom = 0
  const keepUpTo = (position: number): void => {
    rest.copyWithin(restBytes, keptFrom, position)
    restBytes += position - keptFrom
  }
  while (reader.remaining > 0) {
    const from = reader.position
    const nameFrom = skipField(reader)
    const nameTo = reader.position
    const valueFrom = skipField(reader)
    if (nameTo - nameFrom !== name.length || readUtf8(bytes, nameFrom, nameTo) !== name) continue
    named.push({
      key: name,
      value: valueFrom < 0 ? null : bytes.subarray(valueFrom, reader.position),
    })
    keepUpTo(from)
    keptFrom = reader.position
  }
  keepUpTo(bytes.length)
  return new EncodedHeaders(rest.subarray(0, restBytes), count - (named.length - namedBefore))
}
