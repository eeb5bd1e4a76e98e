// Lists a group's dead letters by error, and its parked records. The user can replay or drop a selection of either.
import type { GroupDescription, ListedDeadLetter, ParkedRecord } from '@quorate/protocol'
import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { call } from '../../api/client.ts'
import { type ListPage, usePagedLoad } from '../../api/paged.ts'
import { newCallId } from '../../api/selection.ts'
import { counted } from '../../text/format.ts'
import { headline } from '../../text/user-text.ts'
import { ActionButton, completedActions } from '../../ui/action.tsx'
import { Preformatted } from '../../ui/code.tsx'
import { Bytes, Time, UserText } from '../../ui/figures.tsx'
import { Card } from '../../ui/layout.tsx'
import { RecordLink } from '../../ui/links.tsx'
import { Await, Empty } from '../../ui/states.tsx'
import { type Column, More, Table, valueColumn } from '../../ui/table.tsx'
import { InspectDeadLetter } from './inspect.tsx'
import { SelectionAction, TakeDeadLetters } from './set-aside.tsx'

/** The API takes at most this many ids in one request. */
const idsMax = 1000
const errorsShown = 20

interface Checkboxes {
  /** The ids of the checked records. They stay checked when newer records push them off the list. */
  readonly ids: readonly string[]
  readonly column: Column<ParkedRecord>
}

function useCheckboxes(group: string): Checkboxes {
  const [ids, setChecked] = useState<readonly string[]>([])
  useEffect(() => completedActions.subscribe(() => setChecked([])), [])
  // Another group may have set the same messages aside, and they must not be selected there unseen.
  useEffect(() => setChecked([]), [group])
  const toggle = (id: string): void =>
    setChecked(ids.includes(id) ? ids.filter((each) => each !== id) : [...ids, id].slice(0, idsMax))
  const cell = ({ id }: ParkedRecord): VNode => (
    <input
      type="checkbox"
      aria-label={`Select ${id}`}
      checked={ids.includes(id)}
      onInput={() => toggle(id)}
    />
  )
  return { ids, column: { title: 'Selected', kind: 'controls', cell } }
}

const contentColumns: readonly Column<ParkedRecord>[] = [
  {
    title: 'Key',
    cell: ({ key, keyBase64 }) => <Bytes text={key} base64={keyBase64} length={32} />,
  },
  valueColumn,
]
const idColumn: Column<ParkedRecord> = {
  title: 'Message',
  cell: ({ id }) => <RecordLink id={id} />,
}

function Toolbar({
  note,
  ids,
  replay,
  drop,
}: {
  note: string
  ids: readonly string[]
  replay: VNode
  drop: VNode
}): VNode {
  const what = ids.length > 0 ? `${ids.length} selected` : 'all'
  return (
    <div class="section-head">
      <h2>{note}</h2>
      <div class="row">
        <ActionButton class="primary" opens={replay}>
          Replay {what}
        </ActionButton>
        <ActionButton opens={drop}>Drop {what}</ActionButton>
      </div>
    </div>
  )
}

export function DeadLetters({ group }: { group: string }): VNode {
  const { loaded, more } = usePagedLoad(group, 100, async (after, limit, signal) => {
    const { deadLetters, next } = await call('listDeadLetters', { group, after, limit }, signal)
    return { items: deadLetters, next }
  })
  const { ids, column } = useCheckboxes(group)
  const [shown, setShown] = useState(errorsShown)
  const letters = loaded.data ?? []
  if (letters.length === 0) {
    return (
      <Card>
        <Await loaded={loaded}>
          {() => (
            <Empty icon="good" title="The group has no dead letters">
              <p>A message becomes a dead letter when its last attempt fails.</p>
            </Empty>
          )}
        </Await>
      </Card>
    )
  }
  const errors = [...Map.groupBy(letters, ({ error }) => headline(error))].sort(
    ([, a], [, b]) => b.length - a.length,
  )
  const selection = ids.length > 0 ? { group, ids } : { group }
  const note = `${more ? 'The newest ' : ''}${counted(letters.length, 'dead letter')}, with ${counted(errors.length, 'distinct error')}`
  return (
    <Await loaded={loaded}>
      {() => (
        <>
          <Toolbar
            note={note}
            ids={ids}
            replay={<TakeDeadLetters route="replayDeadLetters" {...selection} />}
            drop={<TakeDeadLetters route="dropDeadLetters" {...selection} />}
          />
          {errors.slice(0, shown).map(([error, rows]) => (
            <SameError key={error} group={group} error={error} rows={rows} column={column} />
          ))}
          {(more || errors.length > shown) && (
            <Card>
              <More
                note="There are more dead letters."
                onClick={errors.length > shown ? () => setShown(shown + errorsShown) : more}
              />
            </Card>
          )}
        </>
      )}
    </Await>
  )
}

interface SameErrorProps {
  readonly group: string
  readonly error: string
  readonly rows: readonly ListedDeadLetter[]
  readonly column: Column<ParkedRecord>
}

/** Lists the dead letters whose errors begin with the same line. */
function SameError({ group, error, rows, column }: SameErrorProps): VNode {
  return (
    <Card
      title={
        <>
          <span class="tag">{rows.length}</span>{' '}
          <span class="mono">
            <UserText text={error || 'No error text'} length={512} />
          </span>
        </>
      }
      actions={
        error !== '' && (
          <ActionButton
            class="small"
            opens={
              <TakeDeadLetters
                route="replayDeadLetters"
                group={group}
                errorLine={error}
                shownIds={rows.slice(0, idsMax).map(({ id }) => id)}
              />
            }
          >
            Replay all with this error
          </ActionButton>
        )
      }
    >
      {rows[0]!.error !== error && (
        <details class="pad">
          <summary>Stack trace of the latest</summary>
          <Preformatted text={rows[0]!.error} />
        </details>
      )}
      <Table
        label={`Dead letters like ${rows[0]!.id}`}
        rows={rows}
        keyOf={({ id, failedTimestampMs }) => `${id} ${failedTimestampMs}`}
        rowsAtOnce={10}
        columns={[
          column,
          idColumn,
          {
            title: 'Failed',
            cell: ({ failedTimestampMs }) => <Time ms={failedTimestampMs} isRelative />,
          },
          { title: 'Attempts', kind: 'number', cell: ({ attempts }) => attempts },
          ...contentColumns,
          {
            title: 'Actions',
            kind: 'controls',
            cell: (letter) => (
              <ActionButton class="small" onlyReads opens={<InspectDeadLetter letter={letter} />}>
                Inspect
              </ActionButton>
            ),
          },
        ]}
      />
    </Card>
  )
}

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
