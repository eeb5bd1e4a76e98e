// The part of the partition machine that remembers the offsets that restores have skipped. It keeps a gap even after
// retention has passed it, because a reader may still have stored the gap's start as its position. This needs feature
// level 6. The row is big-endian:
//
//   gap = from:uint64 to:uint64
import type { FieldReader, FieldWriter } from '@quorate/protocol'
import { type OffsetGap, OffsetGaps } from '@quorate/protocol/private'
import { EntryType } from '../../storage/log/log-entry.ts'
import type { Part, PartKind, PartStep, Section } from './part.ts'

const rowBytes = 16

export class GapsPart implements Part<void> {
  gaps: OffsetGaps

  constructor(gaps: OffsetGaps = OffsetGaps.none) {
    this.gaps = gaps
  }

  get byteLength(): number {
    return rowBytes * this.gaps.all.length
  }

  objection({ entry, restore, endOffset }: PartStep): string | undefined {
    if (restore === undefined) return undefined
    if (restore.offset <= endOffset)
      return `the restore's offset ${restore.offset} is not above ${endOffset}`
    const isStamped = entry.baseOffset === restore.offset && entry.nextOffset === restore.offset
    return isStamped ? undefined : `offset ${entry.baseOffset} does not match the restore`
  }

  apply({ gaps }: PartStep): void {
    this.gaps = gaps
  }

  layer(): GapsPart {
    return new GapsPart(this.gaps)
  }

  freeze(): Section<OffsetGap> {
    const rows = this.gaps.all
    return { count: rows.length, byteLength: this.byteLength, rows, bytesOf: () => rowBytes, write }
  }

  restore(reader: FieldReader): void {
    this.gaps = new OffsetGaps([...this.gaps.all, { from: reader.uint64(), to: reader.uint64() }])
  }
}

export const gaps: PartKind<GapsPart> = {
  tag: 13,
  entryTypes: [EntryType.restore],
  rowBytesMax: rowBytes,
  create: () => new GapsPart(),
}

function write(writer: FieldWriter, { from, to }: OffsetGap): void {
  writer.uint64(from)
  writer.uint64(to)
}
