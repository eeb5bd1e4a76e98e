// Lists a group's parked records. The user can replay or drop a selection of them.
import type { GroupDescription, ParkedRecord } from '@quorate/protocol'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { type ListPage, usePagedLoad } from '../../api/paged.ts'
import { newCallId } from '../../api/selection.ts'
import { counted } from '../../text/format.ts'
import { Time } from '../../ui/figures.tsx'
import { Card } from '../../ui/layout.tsx'
import { Await, Empty } from '../../ui/states.tsx'
import { More, Table } from '../../ui/table.tsx'
import { contentColumns, idColumn, Toolbar, useCheckboxes } from './selectable.tsx'
import { SelectionAction } from './set-aside.tsx'

/** Lists the parked records of one partition. The position `after` is that partition's index and an offset. */
async function parkedPage(
  group: string,
  partitions: readonly { readonly topic: string; readonly partition: number }[],
  after: string | undefined,
  limit: number,
  signal: AbortSignal,
): Promise<ListPage<ParkedRecord>> {
  const [index = 0, firstOffset] = after?.split(' ').map(Number) ?? []
  const place = partitions[index]
  if (place === undefined) return { items: [], next: undefined }
  const {
    records = [],
    ended,
    offset,
  } = await call('listParked', { group, ...place, firstOffset, limit, call: newCallId() }, signal)
  const following = index + 1 < partitions.length ? `${index + 1}` : undefined
  return { items: records, next: ended ? following : `${index} ${offset}` }
}

export function ParkedRecords({
  group,
  topics,
}: {
  group: string
  topics: readonly GroupDescription[]
}): VNode {
  const partitions = topics.flatMap(({ topic, partitions: all }) =>
    all.filter(({ parked }) => parked !== 0).map(({ partition }) => ({ topic, partition })),
  )
  const { loaded, more } = usePagedLoad(
    `${group} ${partitions.length === 0}`,
    50,
    (after, limit, signal) => parkedPage(group, partitions, after, limit, signal),
  )
  const { ids, column } = useCheckboxes(group)
  const selection = ids.length > 0 ? { group, ids } : { group }
  return (
    <>
      {!!loaded.data?.length && (
        <Toolbar
          note="Parked records"
          ids={ids}
          replay={<SelectionAction route="replayParked" selection={selection} />}
          drop={<SelectionAction route="dropParked" selection={selection} />}
        />
      )}
      <Card>
        <Await loaded={loaded}>
          {(records) =>
            records.length === 0 ? (
              <Empty icon="good" title="The group has no parked records">
                <p>Parking sets records aside, so that the rest of a backlog can be handled.</p>
              </Empty>
            ) : (
              <>
                <Table
                  label="Parked records"
                  rows={records}
                  keyOf={({ id }) => id}
                  rowsAtOnce={Number.POSITIVE_INFINITY}
                  columns={[
                    column,
                    idColumn,
                    { title: 'Time', cell: ({ timestampMs }) => <Time ms={timestampMs} /> },
                    ...contentColumns,
                  ]}
                />
                <More note={`Showing ${counted(records.length, 'record')}`} onClick={more} />
              </>
            )
          }
        </Await>
      </Card>
    </>
  )
}
