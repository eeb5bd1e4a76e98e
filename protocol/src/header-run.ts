// A sequence of record headers that stays encoded. A record can have 300,000 headers, and creating an object for each
// would block a node's event loop for longer than its peers wait for a heartbeat. compact-record.ts creates runs, and
// record-codec.ts encodes them. Only nodes use them, so a client never sees one.

import { skipField } from './record-index.ts'
import { readUtf8 } from './utf8.ts'
import { VarintReader } from './varint.ts'

/** Takes the place of one header in a record's list of headers, and stands for `count` of them. */
export class HeaderRun {
  readonly key: string = ''
  /** The headers in the format of a batch. */
  readonly value: Uint8Array
  readonly count: number

  constructor(value: Uint8Array, count: number) {
    this.value = value
    this.count = count
  }

  /** Returns whether a header has this name, which must be ASCII. */
  has(name: string): boolean {
    const reader = new VarintReader(this.value)
    while (reader.remaining > 0) {
      const from = skipField(reader)
      const to = reader.position
      if (to - from === name.length && readUtf8(this.value, from, to) === name) return true
      skipField(reader)
    }
    return false
  }
}

/** Returns the number of headers, including those in runs. */
export function headerCount(headers: readonly unknown[]): number {
  let count = 0
  for (const header of headers) count += header instanceof HeaderRun ? header.count : 1
  return count
}

/** Returns whether a header has this name, which must be ASCII. It also searches runs. */
export function hasHeaderNamed(headers: readonly { key: string }[], name: string): boolean {
  return headers.some((each) => (each instanceof HeaderRun ? each.has(name) : each.key === name))
}
