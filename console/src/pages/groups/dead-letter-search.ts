// Counts all dead letters that match a filter by their error, and lists the newest of them.
import type { DeadLettersReply, ListedDeadLetter } from '@quorate/protocol'
import { useEffect } from 'preact/hooks'
import { call } from '../../api/client.ts'
import { isVisible } from '../../api/load.ts'
import { olderNodeError, type Scan, useScan } from '../../api/scan.ts'
import type { DeadLetterSelection } from '../../api/selection.ts'
import { useStore } from '../../store.ts'
import { completedActions } from '../../ui/action.tsx'

export type ErrorCount = NonNullable<DeadLettersReply['errors']>[number]

interface Position {
  readonly next?: string | undefined
  readonly ended?: boolean
}

interface Counts extends Position {
  readonly total: number
  readonly errors: ReadonlyMap<string, ErrorCount>
}

interface Listing extends Position {
  readonly letters: readonly ListedDeadLetter[]
}

export interface FoundDeadLetters {
  readonly counts: Counts
  readonly listing: Listing
  /** The number of dead letters to list. */
  readonly wanted: number
  /** The number of steps so far. Setting it to 0 restarts the search, and the results stay until there are new ones. */
  readonly steps: number
  readonly startedMs?: number
}

export const pageSize = 50
/** Further errors count only towards the total, which bounds the memory if all errors are different. */
export const errorsMax = 10_000
const refreshMs = 5000
const empty: FoundDeadLetters = {
  counts: { total: 0, errors: new Map() },
  listing: { letters: [] },
  wanted: pageSize,
  steps: 0,
}

export function useDeadLetters(selection: DeadLetterSelection): Scan<FoundDeadLetters> {
  const scan = useScan(
    JSON.stringify([selection, useStore(completedActions)]),
    empty,
    (found) => found.steps === 0 || !found.counts.ended || unlisted(found) > 0,
    async (before, signal) => {
      const found =
        before.steps > 0 ? before : { ...empty, wanted: before.wanted, startedMs: Date.now() }
      const counts = await countMore(selection, found, signal)
      const listing = await listMore(selection, found, counts, signal)
      return { ...found, counts, listing, steps: found.steps + 1 }
    },
  )
  // A search reads every dead letter, so it repeats by itself only if one step was enough.
  const repeats =
    useStore(isVisible) && scan.found.steps === 1 && !scan.isRunning && !scan.isStopped
  useEffect(() => {
    const timer = repeats ? setTimeout(() => scan.resume({ steps: 0 }), refreshMs) : undefined
    return () => clearTimeout(timer)
  }, [repeats, scan.found])
  return scan
}

function unlisted({ listing, wanted }: FoundDeadLetters): number {
  return listing.ended ? 0 : wanted - listing.letters.length
}

async function countMore(
  selection: DeadLetterSelection,
  { counts }: FoundDeadLetters,
  signal: AbortSignal,
): Promise<Counts> {
  if (counts.ended) return counts
  const request = { ...selection, countErrors: true, after: counts.next }
  const page = await call('listDeadLetters', request, signal)
  if (page.errors === undefined) throw olderNodeError()
  const errors = new Map(counts.errors)
  for (const each of page.errors) {
    const newer = errors.get(each.errorLine)
    if (newer !== undefined)
      errors.set(each.errorLine, { ...newer, count: newer.count + each.count })
    else if (errors.size < errorsMax) errors.set(each.errorLine, each)
  }
  const total = page.errors.reduce((sum, { count }) => sum + count, counts.total)
  return { total, errors, next: page.next, ended: page.next === undefined }
}

async function listMore(
  selection: DeadLetterSelection,
  found: FoundDeadLetters,
  counts: Counts,
  signal: AbortSignal,
): Promise<Listing> {
  const { listing } = found
  if (unlisted(found) <= 0) return listing
  // If counting has just found no match on the same page, the nodes need not read it again.
  const isSamePage = !found.counts.ended && listing.next === found.counts.next
  if (isSamePage && counts.total === found.counts.total)
    return { ...listing, next: counts.next, ended: counts.next === undefined }
  const request = { ...selection, limit: unlisted(found), after: listing.next }
  const { deadLetters, next } = await call('listDeadLetters', request, signal)
  return { letters: [...listing.letters, ...deadLetters], next, ended: next === undefined }
}
