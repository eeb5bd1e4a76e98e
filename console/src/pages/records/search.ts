// Describes which records the user is looking for, and finds them page by page. The search is kept in the view's
// address, so that a link to it can be shared.
import type { ReadRecord } from '@quorate/protocol/private'
import { useEffect, useState } from 'preact/hooks'
import { type Arguments, call } from '../../api/client.ts'
import { isRefusal } from '../../api/load.ts'
import { command } from '../../text/shell.ts'

export type RecordSearch = Pick<
  Arguments<'readRecords'>,
  'topic' | 'partition' | 'offset' | 'timeMs' | 'key' | 'order'
>

/** A list shows only the beginning of each value. */
export const previewBytes = 512
const pageSize = 50

export function searchOf(topic: string, query: URLSearchParams): RecordSearch {
  const number = (name: string): number | undefined =>
    query.get(name) ? Number(query.get(name)) : undefined
  const [offset, timeMs] = [number('offset'), number('time')]
  const isForwards = offset !== undefined || timeMs !== undefined || query.get('start') === 'oldest'
  return {
    topic,
    partition: number('partition'),
    offset,
    timeMs,
    key: query.get('key') || undefined,
    order: isForwards ? 'oldest' : 'newest',
  }
}

/** Returns the command that prints the same records. */
export function consumeCommand(
  { topic, partition, offset, timeMs, key, order }: RecordSearch,
  isLive = false,
): string {
  const time = timeMs === undefined ? undefined : new Date(timeMs).toJSON()
  const from = isLive
    ? 'latest'
    : (offset ?? time ?? (order === 'newest' && key === undefined ? -pageSize : undefined))
  return command('consume', [String(topic)], {
    '--partition': partition,
    '--from': from,
    '--key': key,
    '--follow': isLive,
    '-o': 'jsonl',
  })
}

export interface SearchResult {
  readonly records: readonly ReadRecord[]
  readonly scanned: number
  /** The number of records that retention deleted before the search reached them. */
  readonly skipped: number
  readonly next?: string | undefined
  readonly ended?: boolean
  readonly error?: Error | undefined
}

const retryMs = 1000
/** A search by key pauses after examining this many records, because it keeps a node busy. */
const scanStep = 1_000_000

/** Reads until a page is full. `isSearching` is true meanwhile, and `more` asks for another page. */
export function useSearch(
  search: RecordSearch,
  round: number,
): SearchResult & { isSearching: boolean; more: () => void } {
  const key = JSON.stringify([search, round])
  const empty = { key, wanted: pageSize, scanEnd: scanStep, records: [], scanned: 0, skipped: 0 }
  const [stored, setState] = useState<
    SearchResult & { key: string; wanted: number; scanEnd: number }
  >(empty)
  const state: typeof stored = stored.key === key ? stored : empty
  const isSearching =
    !state.ended &&
    state.records.length < state.wanted &&
    state.scanned < state.scanEnd &&
    !(state.error && isRefusal(state.error))
  useEffect(() => {
    if (!isSearching) return undefined
    const stopped = new AbortController()
    const request = {
      ...search,
      after: state.next,
      limit: state.wanted - state.records.length,
      maxValueBytes: previewBytes,
    }
    const read = (): Promise<void> =>
      call('readRecords', request, stopped.signal).then(
        ({ records, scanned, skipped = 0, next, ended }) =>
          setState({
            ...state,
            records: [...state.records, ...records],
            scanned: state.scanned + scanned,
            skipped: state.skipped + skipped,
            next,
            ended,
            error: undefined,
          }),
        (error: Error) => void (stopped.signal.aborted || setState({ ...state, error })),
      )
    const timer = setTimeout(read, state.error ? retryMs : 0)
    return () => {
      clearTimeout(timer)
      stopped.abort()
    }
  }, [key, stored])
  return {
    ...state,
    isSearching,
    more: () =>
      setState({
        ...state,
        wanted: state.records.length + pageSize,
        scanEnd: state.scanned + scanStep,
      }),
  }
}
