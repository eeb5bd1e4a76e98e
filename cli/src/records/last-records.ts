// Finds the offsets at which the last records of each partition begin, for `quorate consume --from -10`. Compaction and
// expiry leave offsets without a record, so the records are counted by reading them.

import type { Client, Topic } from '@quorate/client'
import { OffsetGaps } from '@quorate/protocol/private'

interface Search {
  readonly partition: number
  readonly start: number
  readonly end: number
  readonly gaps: OffsetGaps
}

/** Each round reads this many times as many offsets as the one before. */
const growth = 4

/** Returns, for each partition, the offset from which it has `count` records, or else its first offset. */
export async function startsOfLast(
  client: Pick<Client, 'admin' | 'stream'>,
  topic: Topic<never, unknown>,
  count: number,
  options: { readonly partitions?: readonly number[]; readonly signal: AbortSignal },
): Promise<Map<number, number>> {
  const [earliest, latest] = await Promise.all([
    client.admin.offsets(topic.name, { at: 'earliest', ...options }),
    client.admin.offsets(topic.name, { at: 'latest', ...options }),
  ])
  let open = latest.map(({ partition, offset: end, gaps }, index): Search => {
    return { partition, start: earliest[index]!.offset, end, gaps: new OffsetGaps(gaps) }
  })
  const starts = new Map<number, number>()
  for (let span = count; ; span *= growth) {
    for (const { partition, start, end, gaps } of open)
      starts.set(partition, Math.max(start, gaps.back(end, span)))
    // In the first round, a partition that is read from its start cannot have too many records.
    if (span === count)
      open = open.filter(({ partition, start }) => starts.get(partition) !== start)
    if (open.length === 0) return starts
    const found = await lastOffsets(client, topic, open, starts, count, options.signal)
    open = open.filter(({ partition, start }) => {
      const first = found.get(partition)!.at(-count)
      if (first !== undefined) starts.set(partition, first)
      return first === undefined && starts.get(partition) !== start
    })
  }
}

/** Reads the partitions from `starts` on. Returns at least the last `count` offsets of each, if it has as many. */
async function lastOffsets(
  client: Pick<Client, 'stream'>,
  topic: Topic<never, unknown>,
  searches: readonly Search[],
  starts: ReadonlyMap<number, number>,
  count: number,
  signal: AbortSignal,
): Promise<Map<number, number[]>> {
  const ends = new Map(searches.map(({ partition, end }) => [partition, end]))
  const partitions = [...ends.keys()]
  const found = new Map(partitions.map((partition) => [partition, [] as number[]]))
  const offsets = new Map(partitions.map((partition) => [partition, starts.get(partition)!]))
  const range = { from: { offsets }, partitions, until: 'end', overtaken: 'skip', signal } as const
  for await (const { partition, offset } of client.stream(topic, range)) {
    const last = found.get(partition)!
    if (offset < ends.get(partition)! && last.push(offset) >= 2 * count) last.splice(0, count)
  }
  return found
}
