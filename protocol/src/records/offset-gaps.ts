// The ranges of offsets that restores have skipped in a partition, and the arithmetic on offsets that takes them into
// account. A restore advances the next offset, so that no offset of the lost history names a second record.
//
// A *position* lies between two records, and is written as the offset of the next one. Both ends of a gap are valid
// positions and mean the same. A position strictly inside a gap comes from the lost history.

/** The offsets from `from` up to, but not including, `to`, which a restore has skipped. */
export interface OffsetGap {
  readonly from: number
  readonly to: number
}

export class OffsetGaps {
  static readonly none: OffsetGaps = new OffsetGaps()
  /** Invariant: the gaps are sorted, disjoint and not empty. Two of them touch if no record lies between them. */
  readonly all: readonly OffsetGap[]

  constructor(all: readonly OffsetGap[] = []) {
    this.all = all
  }

  /** Returns the gap that contains the offset. */
  at(offset: number): OffsetGap | undefined {
    return this.all.find(({ from, to }) => from <= offset && offset < to)
  }

  /** Returns the gap that the position is strictly inside of. */
  around(position: number): OffsetGap | undefined {
    return this.all.find(({ from, to }) => from < position && position < to)
  }

  /** Returns the lowest offset at or after `offset` that is in no gap. */
  after(offset: number): number {
    let next = offset
    for (const { from, to } of this.all) if (from <= next && next < to) next = to
    return next
  }

  /** Moves a position back over the gaps that directly precede it. */
  before(position: number): number {
    return this.back(position, 0)
  }

  /** Returns the lowest position that has `records` records between itself and `position`. It may be negative. */
  back(position: number, records: number): number {
    let earlier = position - records
    for (let at = this.all.length - 1; at >= 0; at -= 1) {
      const { from, to } = this.all[at]!
      if (from < position && earlier <= to) earlier -= Math.min(to, position) - from
    }
    return earlier
  }

  /** Counts the offsets from `from` up to `to` that are in no gap. */
  recordsBetween(from: number, to: number): number {
    let records = Math.max(0, to - from)
    for (const gap of this.all)
      records -= Math.max(0, Math.min(to, gap.to) - Math.max(from, gap.from))
    return records
  }

  /** Returns the optional field `gaps` of a reply. */
  asField(): { readonly gaps?: readonly OffsetGap[] } {
    return this.all.length === 0 ? {} : { gaps: this.all }
  }
}

/** Says why an offset in this gap cannot be used, for QUORATE_OFFSET_OUT_OF_RANGE. */
export function gapText({ from, to }: OffsetGap): string {
  return `a restore from a backup skipped offsets ${from} to ${to - 1}, so any records there are lost; the partition continues at offset ${to}`
}
