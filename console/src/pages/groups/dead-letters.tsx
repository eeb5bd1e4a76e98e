// Shows a group's dead letters, and how many have each error. The user can replay or drop those with one error, those
// that match a filter, or single ones.
import type { ListedDeadLetter } from '@quorate/protocol'
import { hasErrorLine } from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { isRefusal } from '../../api/load.ts'
import type { Scan } from '../../api/scan.ts'
import type { DeadLetterSelection } from '../../api/selection.ts'
import { useStore } from '../../store.ts'
import { counted, formatCount } from '../../text/format.ts'
import { headline } from '../../text/user-text.ts'
import { ActionButton } from '../../ui/action.tsx'
import { Time, UserText } from '../../ui/figures.tsx'
import { Card } from '../../ui/layout.tsx'
import { address } from '../../ui/location.ts'
import { Progress } from '../../ui/progress.tsx'
import { Empty, errorText, Failure, Notice, Skeleton } from '../../ui/states.tsx'
import { type Column, More, Table } from '../../ui/table.tsx'
import { FilterForm, hasFilter, linkTo, selectionOf } from './dead-letter-filter.tsx'
import {
  type ErrorCount,
  errorsMax,
  type FoundDeadLetters,
  pageSize,
  useDeadLetters,
} from './dead-letter-search.ts'
import { InspectDeadLetter } from './inspect.tsx'
import { contentColumns, idColumn, idsMax, Toolbar, useCheckboxes } from './selectable.tsx'
import { TakeDeadLetters } from './set-aside.tsx'

const errorsAtOnce = 8

interface ResultProps {
  readonly selection: DeadLetterSelection
  readonly scan: Scan<FoundDeadLetters>
}

export function DeadLetters({ group }: { group: string }): VNode {
  const selection = selectionOf(group, useStore(address).query)
  return <Search key={linkTo(selection)} selection={selection} />
}

function Search({ selection }: { selection: DeadLetterSelection }): VNode {
  const scan = useDeadLetters(selection)
  return (
    <>
      <FilterForm selection={selection} onRepeat={() => scan.resume({ steps: 0 })} />
      <Results selection={selection} scan={scan} />
    </>
  )
}

function Results({ selection, scan }: ResultProps): VNode {
  const { group } = selection
  const { error, found } = scan
  const { counts, listing } = found
  const { ids, column } = useCheckboxes(String(group))
  if (found.startedMs === undefined || (error && isRefusal(error)))
    return <Card>{error ? <Failure error={error} /> : <Skeleton />}</Card>
  if (counts.ended && counts.total === 0)
    return (
      <Card>{error ? <Failure error={error} /> : <NoDeadLetters selection={selection} />}</Card>
    )
  const chosen = ids.length > 0 ? { group, ids } : selection
  const more = (): void => scan.resume({ wanted: listing.letters.length + pageSize })
  return (
    <>
      {error && <Notice tone="warning">This may be out of date. {errorText(error)}</Notice>}
      <Toolbar
        note={summaryOf(found)}
        ids={ids}
        isFiltered={hasFilter(selection)}
        replay={<TakeDeadLetters route="replayDeadLetters" selection={chosen} />}
        drop={<TakeDeadLetters route="dropDeadLetters" selection={chosen} />}
      />
      <Errors selection={selection} scan={scan} />
      {listing.letters.length > 0 && (
        <Card title="Newest first">
          <Table
            label="Dead letters"
            rows={listing.letters}
            keyOf={({ id, failedTimestampMs }) => `${id} ${failedTimestampMs}`}
            rowsAtOnce={Number.POSITIVE_INFINITY}
            columns={[column, ...columns]}
          />
          <More
            note={`Showing ${counted(listing.letters.length, 'dead letter')}`}
            onClick={listing.ended ? undefined : more}
          />
        </Card>
      )}
    </>
  )
}

function summaryOf({ counts: { total, errors, ended } }: FoundDeadLetters): string {
  if (!ended) return `${counted(total, 'dead letter')} so far`
  const bound = errors.size >= errorsMax ? 'at least ' : ''
  return `${counted(total, 'dead letter')}, with ${bound}${counted(errors.size, 'distinct error')}`
}

function NoDeadLetters({ selection }: { selection: DeadLetterSelection }): VNode {
  return hasFilter(selection) ? (
    <Empty icon="search" title="No dead letter matches">
      {selection.errorLine !== undefined && (
        <p>
          The search is limited to the error{' '}
          <code>
            <UserText text={selection.errorLine} length={512} />
          </code>
          .
        </p>
      )}
      <p>A key must be given in full, and the search is case-sensitive.</p>
    </Empty>
  ) : (
    <Empty icon="good" title="The group has no dead letters">
      <p>A message becomes a dead letter when its last attempt fails.</p>
    </Empty>
  )
}

const columns: readonly Column<ListedDeadLetter>[] = [
  idColumn,
  { title: 'Failed', cell: ({ failedTimestampMs }) => <Time ms={failedTimestampMs} isRelative /> },
  { title: 'Attempts', kind: 'number', cell: ({ attempts }) => attempts },
  {
    title: 'Error',
    kind: 'wide',
    cell: ({ error }) => <UserText text={headline(error)} length={160} />,
  },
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
]

/** Lists the groups of errors, the largest first. */
function Errors({ selection, scan }: ResultProps): VNode {
  const [shown, setShown] = useState(errorsAtOnce)
  const { counts, startedMs } = scan.found
  const errors = [...counts.errors.values()].sort((a, b) => b.count - a.count)
  const actions = (
    <>
      {startedMs !== undefined && (
        <small class="muted">
          Counted at <Time ms={startedMs} />
        </small>
      )}
      {selection.errorLine !== undefined && (
        <a class="button small" href={linkTo({ ...selection, errorLine: undefined })}>
          Show all errors
        </a>
      )}
      <button type="button" class="button small" onClick={() => scan.resume({ steps: 0 })}>
        Refresh
      </button>
    </>
  )
  return (
    <Card title="Errors" actions={actions}>
      {!counts.ended && (
        <Progress
          note={
            scan.isRunning
              ? 'Counting older dead letters…'
              : 'The search has stopped, so the counts are incomplete.'
          }
          share={undefined}
          isRunning={scan.isRunning}
          onStop={scan.stop}
          onContinue={() => scan.resume()}
        />
      )}
      <ul class="items" aria-label="Errors">
        {errors.slice(0, shown).map((each) => (
          <ErrorGroup key={each.errorLine} selection={selection} scan={scan} errors={each} />
        ))}
      </ul>
      <More
        note="In an error, * stands for an id or a number."
        onClick={errors.length > shown ? () => setShown(shown + 50) : undefined}
      />
    </Card>
  )
}

function ErrorGroup({ selection, scan, errors }: ResultProps & { errors: ErrorCount }): VNode {
  const { errorLine, count, failedTimestampMs } = errors
  // The address may name one exact line, and the buttons must not widen that to its group.
  const narrowed = { ...selection, errorLine: selection.errorLine ?? errorLine }
  const Take = ({ route }: { route: 'replayDeadLetters' | 'dropDeadLetters' }): VNode => {
    const loaded = scan.found.listing.letters.filter(({ error }) => hasErrorLine(error, errorLine))
    const shownIds = loaded.slice(0, idsMax).map(({ id }) => id)
    return <TakeDeadLetters route={route} selection={narrowed} shownIds={shownIds} />
  }
  return (
    <li>
      <div class="item-head">
        <b class="error-count">{formatCount(count)}</b>
        <span class="error-line">
          {errorLine === '' ? (
            'No error text'
          ) : (
            <a class="mono" href={linkTo(narrowed)}>
              <UserText text={errorLine} length={512} />
            </a>
          )}
        </span>
        <small class="muted">
          Latest <Time ms={failedTimestampMs} isRelative />
        </small>
        <ActionButton class="small" opens={<Take route="replayDeadLetters" />}>
          Replay
        </ActionButton>
        <ActionButton class="small" opens={<Take route="dropDeadLetters" />}>
          Drop
        </ActionButton>
      </div>
    </li>
  )
}
