// Checks the records of a topic that has gained partitions. The only exception to the usual guarantees is that a key may
// move: its records keep their order within each partition, but not across partitions. growth-traffic.ts calls these
// pure functions. Guarantee 87.
import { partitionForKey } from '@quorate/protocol'
import { groupBy } from '@quorate/protocol/private'
import type { GrownRecord } from '../../simulator/cluster/growth-witness.ts'

/** One send, or one transaction. */
export interface GrownSend {
  readonly values: readonly string[]
  /** The producer of a plain send. Its sends are listed in the order of the calls. */
  readonly producer: number | undefined
  outcome: 'unknown' | 'acked' | 'not-applied'
  /** Where a plain send was acknowledged, as `partition@offset`. */
  place?: string
}

export function placeOfGrown({
  partition,
  offset,
}: Pick<GrownRecord, 'partition' | 'offset'>): string {
  return `${partition}@${offset}`
}

/** Compares the sends with the stored records. `counts` are the numbers of partitions that the topic has had. */
export function checkGrownSends(
  sends: readonly GrownSend[],
  stored: readonly GrownRecord[],
  counts: readonly number[],
): string[] {
  const wrong: string[] = []
  const byValue = groupBy(stored, ({ value }) => value)
  const lastOffsets = new Map<string, number>()
  for (const { values, producer, outcome, place } of sends) {
    const found = values.flatMap((value) => byValue.get(value) ?? [])
    const isWhole = values.every((value) => byValue.get(value)?.length === 1)
    const isRight = isWhole ? outcome !== 'not-applied' : found.length === 0 && outcome !== 'acked'
    if (!isRight) wrong.push(`${values} is ${outcome}, and stored at [${found.map(placeOfGrown)}]`)
    const [record] = found
    if (record === undefined || producer === undefined) continue
    if (place !== undefined && place !== placeOfGrown(record))
      wrong.push(`${record.value} was acknowledged at ${place}, but is at ${placeOfGrown(record)}`)
    if (outcome !== 'acked') continue
    const lane = `${producer} ${record.partition}`
    if (record.offset < (lastOffsets.get(lane) ?? 0))
      wrong.push(`${record.value} overtakes an earlier send within partition ${record.partition}`)
    lastOffsets.set(lane, record.offset)
  }
  for (const { key, partition, value } of stored) {
    if (key !== undefined && !counts.some((count) => partitionForKey(key, count) === partition))
      wrong.push(`${value} is in partition ${partition}, to which its key has never belonged`)
  }
  return wrong
}

/** Returns a violation unless a reader has received exactly the `due` records of each partition, in order. */
export function checkGrownRead(
  reader: string,
  read: readonly Pick<GrownRecord, 'partition' | 'offset' | 'value'>[],
  due: readonly GrownRecord[],
): string[] {
  const sorted = (records: typeof read): string[] =>
    records
      .toSorted((one, other) => one.partition - other.partition)
      .map((record) => `${placeOfGrown(record)} (${record.value})`)
  const [got, wanted] = [sorted(read), sorted(due)]
  const at = wanted.findIndex((each, index) => got[index] !== each)
  if (at !== -1) return [`${reader} of the growing topic skips or repeats at ${wanted[at]}`]
  return got.slice(wanted.length).map((each) => `${reader} of the growing topic invents ${each}`)
}
