// A sequence of record headers that stays encoded. A record can have 300,000 headers, and creating an object for each
// would block a node's event loop for longer than its peers wait for a heartbeat. compact-record.ts creates runs, and
// record-codec.ts encodes them. Only nodes use them, so a client never sees one.

import type { RecordHeader } from './record-codec.ts'
import { readUtf8 } from './utf8.ts'
import { skipField, VarintReader } from './varint.ts'

/** Takes the place of one header in a record's list of headers, and stands for `count` of them. */
export class HeaderRun implements RecordHeader {
  readonly key: string = ''
  /** The headers in the format of a batch. */
  readonly value: Uint8Array
  readonly count: number

  constructor(value: Uint8Array, count: number) {
    this.value = value
    this.count = count
  }
}

/** Returns the number of headers, including those in runs. */
export function headerCount(headers: readonly unknown[]): number {
  let count = 0
  for (const header of headers) count += header instanceof HeaderRun ? header.count : 1
  return count
}

export interface SeparatedHeaders {
  readonly named: RecordHeader[]
  readonly others: RecordHeader[]
}

/** Separates the headers with a name, which must be ASCII, from the others. It also takes them out of runs. */
export function separateHeaders(headers: readonly RecordHeader[], name: string): SeparatedHeaders {
  const named: RecordHeader[] = []
  const others: RecordHeader[] = []
  for (const header of headers) {
    if (header instanceof HeaderRun) others.push(takeNamed(header, name, named))
    else if (header.key === name) named.push(header)
    else others.push(header)
  }
  return { named, others }
}

/** Adds the run's headers with this name to `named`, and returns a run of the others. */
function takeNamed(
  { value: bytes, count }: HeaderRun,
  name: string,
  named: RecordHeader[],
): HeaderRun {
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
  return new HeaderRun(rest.subarray(0, restBytes), count - (named.length - namedBefore))
}
