// Follows the new records of a topic as they arrive.
import type { ReadRecord } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { call } from '../../api/client.ts'
import { isVisible, useLoad } from '../../api/load.ts'
import { useStream } from '../../api/stream.ts'
import { useStore } from '../../store.ts'
import { counted } from '../../text/format.ts'
import { Badge } from '../../ui/figures.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Card } from '../../ui/layout.tsx'
import { Empty, Failure, Notice } from '../../ui/states.tsx'
import { More } from '../../ui/table.tsx'
import { previewBytes, type RecordSearch } from './search.ts'
import { RecordTable } from './table.tsx'

const tailLength = 100
/** The tail pauses itself above this rate, at which nobody can read along and the node would work for nothing. */
const tailRecordsPerSecondMax = 500

interface TailState {
  readonly mode: 'live' | 'paused' | 'too-fast'
  readonly records: readonly ReadRecord[]
  readonly isOpen: boolean
  readonly error: Error | undefined
  toggle(): void
}

/** Collects the new records, and renders them four times a second at most. */
function useTail({ topic, partition, key, contains }: RecordSearch): TailState {
  const [mode, setMode] = useState<TailState['mode']>('live')
  const [records, setRecords] = useState<readonly ReadRecord[]>([])
  const [arrived] = useState<{ records: ReadRecord[]; excess: number }>({ records: [], excess: 0 })
  const isLive = useStore(isVisible) && mode === 'live'
  // An ordinary request finds the end of the topic, so that a stream that breaks before its first record misses none.
  const start = useLoad(
    `${isLive}`,
    (signal) => call('readRecords', { topic, partition, key, contains, from: 'latest' }, signal),
    'once',
  )
  const { isOpen, error } = useStream(
    'tailRecords',
    { topic, partition, key, contains, maxValueBytes: previewBytes, after: start.data?.next },
    isLive && start.data !== undefined,
    (reply) => {
      arrived.records = [...arrived.records, ...reply.records].slice(-tailLength)
      arrived.excess += reply.records.length
      if (arrived.excess > 4 * tailRecordsPerSecondMax) setMode('too-fast')
    },
  )
  useEffect(() => {
    const timer = setInterval(() => {
      arrived.excess = Math.max(0, arrived.excess - tailRecordsPerSecondMax / 4)
      const fresh = arrived.records.splice(0).reverse()
      if (fresh.length > 0) setRecords((shown) => [...fresh, ...shown].slice(0, tailLength))
    }, 250)
    return () => clearInterval(timer)
  }, [])
  const toggle = (): void => setMode(mode === 'live' ? 'paused' : 'live')
  return { mode, records, isOpen, error: start.error ?? error, toggle }
}

export function Tail({ search }: { search: RecordSearch }): VNode {
  const { mode, records, isOpen, error, toggle } = useTail(search)
  if (error)
    return (
      <Card>
        <Failure error={error} />
      </Card>
    )
  const actions = (
    <>
      {mode !== 'live' ? (
        <Badge tone="neutral" icon="pause">
          Paused
        </Badge>
      ) : isOpen ? (
        <Badge tone="good">Live</Badge>
      ) : (
        <Badge tone="warning">Connecting</Badge>
      )}
      <button type="button" class="button small" onClick={toggle}>
        <Icon name={mode === 'live' ? 'pause' : 'play'} />
        {mode === 'live' ? 'Pause' : 'Resume'}
      </button>
    </>
  )
  return (
    <Card title="Live tail" actions={actions}>
      {mode === 'too-fast' && (
        <Notice tone="neutral">
          The tail has paused, because more than {tailRecordsPerSecondMax} records per second
          arrive. Narrow it down to a partition or a key.
        </Notice>
      )}
      {records.length === 0 ? (
        <Empty icon="clock" title="Waiting for new records" />
      ) : (
        <RecordTable records={records} />
      )}
      {records.length > 0 && (
        <More
          note={`The latest ${counted(records.length, 'record')}. Those that arrive during a pause, or while this tab is hidden, are not shown.`}
        />
      )}
    </Card>
  )
}
