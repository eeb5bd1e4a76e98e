// Saves the records of a search as JSON Lines, in the format that `quorate produce --input jsonl` reads.
import type { ReadRecord } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { ApiError, call } from '../../api/client.ts'
import { counted, formatBytes, formatCount } from '../../text/format.ts'
import { ActionDialog } from '../../ui/action.tsx'
import { consumeCommand, type RecordSearch } from './search.ts'

const recordsMax = 10_000
const bytesMax = 64 * 1024 * 1024

export function Download({ search }: { search: RecordSearch }): VNode {
  const file = `${search.topic}.jsonl`
  const [closed] = useState(() => new AbortController())
  useEffect(
    () => () => closed.abort(new Error('The download was stopped, because its dialog was closed.')),
    [],
  )
  const run = async (): Promise<string> => {
    const { lines, ended } = await linesOf(search, closed.signal)
    const url = URL.createObjectURL(new Blob(lines, { type: 'application/jsonl' }))
    Object.assign(document.createElement('a'), { href: url, download: file }).click()
    setTimeout(() => URL.revokeObjectURL(url), 60_000)
    return `Saved ${counted(lines.length, 'record')}${ended ? '' : '. There are more, which the command line can save'}.`
  }
  return (
    <ActionDialog
      title="Download records"
      confirm="Download"
      command={consumeCommand({ ...search, order: 'oldest' })}
      run={run}
    >
      <p>
        This saves the {search.order} records of this search as JSON Lines, up to{' '}
        {formatCount(recordsMax)} records or {formatBytes(bytesMax)}. Each partition’s records are
        in the order in which they were stored. The command line has no limit.
      </p>
    </ActionDialog>
  )
}

async function linesOf(
  search: RecordSearch,
  signal: AbortSignal,
): Promise<{ lines: string[]; ended: boolean }> {
  const lines: string[] = []
  let bytes = 0
  let after: string | undefined
  let ended = false
  while (!ended && lines.length < recordsMax && bytes < bytesMax) {
    const page = await call(
      'readRecords',
      {
        ...search,
        after,
        limit: Math.min(1000, recordsMax - lines.length),
      },
      signal,
    )
    if (page.skipped)
      throw new Error('Retention has deleted records during the download. Try again.')
    for (const listed of page.records) {
      if (listed.undecodable) throw new Error(`The batch at ${listed.id} cannot be decoded.`)
      const record = listed.truncated || listed.large ? await wholeRecord(listed, signal) : listed
      if (record.truncated || record.large)
        throw new Error(`${record.id} is too large for the console. Use the command line.`)
      lines.push(lineOf(record))
      bytes += listed.valueBytes
    }
    after = page.next
    ended = page.ended
  }
  return { lines: search.order === 'newest' ? lines.reverse() : lines, ended }
}

/** Reads one record with its whole value. */
export async function wholeRecord(
  { topic, partition, offset }: Pick<ReadRecord, 'topic' | 'partition' | 'offset'>,
  signal?: AbortSignal,
): Promise<ReadRecord> {
  const [record] = (await call('readRecords', { topic, partition, offset, limit: 1 }, signal))
    .records
  if (record?.offset === offset) return record
  throw new ApiError(
    `${topic}/${partition}/${offset} does not exist, or has expired.`,
    404,
    undefined,
    false,
  )
}

function lineOf(record: ReadRecord): string {
  const { topic, partition, offset, key, keyBase64, headers, headersBase64, valueBase64 } = record
  // Write a tombstone with an explicit null, because `produce` refuses a line without a value.
  const value = valueBase64 === undefined ? (record.value ?? null) : undefined
  const timestamp = new Date(record.timestampMs).toJSON()
  return `${JSON.stringify({ topic, partition, offset, timestamp, key, keyBase64, headers, headersBase64, value, valueBase64 })}\n`
}
