// The part of the partition machine that remembers the floor, which is the offset below which a client has deleted the
// records. The log itself can start only at the end of a segment, so it keeps them until retention removes their
// segments. A log-start entry raises the floor. This needs feature level 7. The row is big-endian:
//
//   floor = offset:uint64
import type { FieldReader, FieldWriter } from '@quorate/protocol'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { Part, PartKind, PartStep, Section } from './part.ts'

const rowBytes = 8

class FloorPart implements Part<void> {
  /** Invariant: the offset only rises, and is never above the end of the log. */
  offset: number

  constructor(offset: number) {
    this.offset = offset
  }

  get byteLength(): number {
    return this.offset === 0 ? 0 : rowBytes
  }

  objection({ floor: offset = 0, endOffset }: PartStep): string | undefined {
    return offset > endOffset ? `the floor ${offset} is above the end ${endOffset}` : undefined
  }

  apply({ floor: offset = 0 }: PartStep): void {
    this.offset = Math.max(this.offset, offset)
  }

  layer(): FloorPart {
    return new FloorPart(this.offset)
  }

  freeze(): Section<number> {
    const rows = this.offset === 0 ? [] : [this.offset]
    const write = (writer: FieldWriter, offset: number): void => writer.uint64(offset)
    return { count: rows.length, byteLength: this.byteLength, rows, bytesOf: () => rowBytes, write }
  }

  restore(reader: FieldReader): void {
    this.offset = reader.uint64()
  }
}

export const floor: PartKind<FloorPart> = {
  tag: 14,
  entryTypes: [EntryType.logStart],
  rowBytesMax: rowBytes,
  create: () => new FloorPart(0),
}
