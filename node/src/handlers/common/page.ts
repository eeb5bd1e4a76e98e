// Paging keeps replies below the payload limit, however many topics, groups, members and dead letters there are. What
// does not fit goes on the next page, which the client requests by passing the reply's `next` as `after`.

import type { PageRequest } from '@quorate/protocol'
import { invalidRequest } from '../../api/request.ts'
import { limits } from '../../limits/limits.ts'
import { jsonBytes } from '../../metadata/group-settings.ts'
import type { TopicMetadata } from '../../metadata/machine.ts'
import { finished, type Steps } from '../../scheduling/steps.ts'

/** Returns the longest prefix of `items` whose total weight is within `bound`. The first item is always included. */
export function firstWithin<Item>(
  items: Iterable<Item>,
  bound: number = limits.pageBytesMax,
  weightOf: (item: Item) => number = jsonBytes,
): Item[] {
  return finished(firstWithinInSteps(items, bound, weightOf))
}

/** Works like `firstWithin`, but may pause after each item. */
export function* firstWithinInSteps<Item>(
  items: Iterable<Item>,
  bound: number = limits.pageBytesMax,
  weightOf: (item: Item) => number = jsonBytes,
): Steps<Item[]> {
  const taken: Item[] = []
  let weight = 0
  for (const item of items) {
    weight += weightOf(item)
    if (weight > bound && taken.length > 0) break
    taken.push(item)
    yield
  }
  return taken
}

/** The maximum total number of partitions that one page of a report may cover. */
const pagePartitionsMax = 2 * limits.partitionsPerTopicMax
/** Each item costs the nodes about as much as this many partitions, however few its topic has. */
const itemPartitionsMin = 8

/**
 * Returns the first items for which the nodes are asked in one page of a report. Every node must answer well within the
 * timeout of a peer request, so the page is limited by that work.
 */
export function firstToAsk<Item>(
  items: Iterable<Item>,
  topicOf: (item: Item) => Pick<TopicMetadata, 'partitions'>,
): Item[] {
  return firstWithin(items, pagePartitionsMax, (item) =>
    Math.max(itemPartitionsMin, topicOf(item).partitions.length),
  )
}

/** Splits a list into pages with a bounded number of partitions, so that an RPC about one page fits into a message. */
export function* pagesOfPartitions<Item>(
  items: readonly Item[],
  partitionsOf: (item: Item) => number,
): Iterable<Item[]> {
  for (const left = [...items]; left.length > 0;)
    yield left.splice(0, firstWithin(left, 4 * limits.partitionsPerTopicMax, partitionsOf).length)
}

/**
 * Parses the paging token `after`, which consists of `count` numbers joined by `-`. Returns undefined for the first
 * page.
 */
export function pageStart({ after }: PageRequest, count: number): number[] | undefined {
  if (after === undefined) return undefined
  const parts = after.split('-', count + 1)
  const isNumber = (part: string): boolean => /^\d+$/.test(part) && Number.isSafeInteger(+part)
  if (parts.length === count && parts.every(isNumber)) return parts.map(Number)
  throw invalidRequest('after must be the value of next in the previous page')
}

/** Truncates the text so that it takes at most `bytesMax` bytes in JSON. */
export function cutText(text: string, bytesMax: number): string {
  if (jsonBytes(text) <= bytesMax) return text
  const characters = firstWithin(text, bytesMax - jsonBytes('…'), (each) => jsonBytes(each) - 2)
  return `${characters.join('')}…`
}

/** Truncates a name from a request's body for an error message. Every valid name is short enough to stay whole. */
export function shownName(name: string): string {
  return cutText(name, 300)
}

/** Compares two sort keys number by number. The result is negative if `one` sorts before `other`. */
export function compareRanks(one: readonly number[], other: readonly number[]): number {
  const at = one.findIndex((part, index) => part !== other[index])
  return at === -1 ? 0 : one[at]! - other[at]!
}

/** A row of a list, with its sort key. */
interface Ranked {
  readonly rank: readonly number[]
}

export function byRank(one: Ranked, other: Ranked): number {
  return compareRanks(one.rank, other.rank)
}

/**
 * Merges the sorted lists of several nodes into one page. The page ends at the earliest point at which a node's list
 * was truncated, because rows after that point may be missing.
 */
export function mergedPage<Row extends Ranked>(
  answers: readonly { readonly rows: readonly Row[]; readonly isCut: boolean }[],
  bytesMax: number = limits.pageBytesMax,
  rowsMax?: number,
): { readonly rows: Row[]; readonly next?: string } {
  const [until] = answers.flatMap(({ rows, isCut }) => (isCut ? rows.slice(-1) : [])).sort(byRank)
  // While a leader changes, two nodes may answer for one partition.
  const distinct = new Map(answers.flatMap(({ rows }) => rows).map((row) => [row.rank.join(), row]))
  const certain = [...distinct.values()]
    .filter((row) => byRank(row, until ?? row) <= 0)
    .sort(byRank)
  const rows = firstWithin(certain.slice(0, rowsMax), Math.min(limits.pageBytesMax, bytesMax))
  const last = rows.length < certain.length ? rows.at(-1) : until
  return { rows, ...(last && { next: last.rank.join('-') }) }
}

const namedMax = 10

/** Formats a list for an error message: the first `namedMax` names, followed by "and N more" if there are more. */
export function some(names: readonly (string | number)[]): string {
  const more = names.length > namedMax ? ` and ${names.length - namedMax} more` : ''
  return names.slice(0, namedMax).join(', ') + more
}
