// The dialogs that park or forward a group's records, and that replay or drop its parked records and dead letters.
import type { ComponentChildren, VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { ApiError } from '../../api/client.ts'
import {
  type Counted,
  countDeadLetters,
  countSelection,
  type DeadLetterSelection,
  type Selection,
  type SelectionRoute,
} from '../../api/selection.ts'
import { command } from '../../text/shell.ts'
import { ActionDialog } from '../../ui/action.tsx'
import { Time, UserText } from '../../ui/figures.tsx'
import { Properties } from '../../ui/layout.tsx'
import { Notice } from '../../ui/states.tsx'
import { countedAction, wordings } from './counted-action.ts'

interface SelectionActionProps {
  readonly route: SelectionRoute
  readonly selection: Selection
  readonly isReady?: boolean
  readonly children?: ComponentChildren
}

export function SelectionAction({
  route,
  selection,
  isReady = true,
  children,
}: SelectionActionProps): VNode {
  const { verbs, confirm, done, effect } = wordings[route]
  const { group, topic, ids, keys, attempts, to } = selection
  const action = countedAction(
    { confirm, done, noun: 'record' },
    (signal) => countSelection(route, selection, signal),
    useRef<Counted | undefined>(undefined),
  )
  const isAll = route === 'dropParked' && ids === undefined
  return (
    <ActionDialog
      title={`${confirm} records of ${group}`}
      confirm={confirm}
      command={command(verbs, [group], {
        '--topic': topic,
        '--id': ids,
        '--key': keys,
        '--attempts': attempts,
        '--to': to,
        '--all': isAll,
      })}
      isFinal={route === 'dropParked' || route === 'forwardRecords'}
      isReady={isReady}
      {...action}
    >
      <p>{effect}</p>
      {children}
    </ActionDialog>
  )
}

interface TakeDeadLettersProps {
  readonly route: 'replayDeadLetters' | 'dropDeadLetters'
  /** It is one object, because JSX would take a spread `key` for itself, and so select too much. */
  readonly selection: DeadLetterSelection
  /** These dead letters are selected instead if the cluster's feature level is too low for `errorLine`. */
  readonly shownIds?: readonly string[]
}

export function TakeDeadLetters({
  route,
  selection: { group, ...wanted },
  shownIds,
}: TakeDeadLettersProps): VNode {
  const [usesShownIds, setUsesShownIds] = useState(false)
  const filter: typeof wanted = usesShownIds ? { ids: shownIds } : wanted
  const { ids, key, error, errorLine, sinceMs, untilMs } = filter
  const count = async (signal: AbortSignal): Promise<Counted> => {
    try {
      return await countDeadLetters(route, { group, ...filter }, signal)
    } catch (failure) {
      const isUnsupported = failure instanceof ApiError && failure.code === 'QUORATE_UNSUPPORTED'
      if (!isUnsupported || !shownIds?.length) throw failure
      setUsesShownIds(true)
      return countDeadLetters(route, { group, ids: shownIds }, signal)
    }
  }
  const isReplay = route === 'replayDeadLetters'
  const confirm = isReplay ? 'Replay' : 'Drop'
  const action = countedAction(
    { confirm, done: isReplay ? 'Replayed' : 'Dropped', noun: 'dead letter' },
    count,
    useRef<Counted | undefined>(undefined),
  )
  const isAll = Object.values(filter).every((value) => value === undefined)
  return (
    <ActionDialog
      title={`${confirm} ${isAll ? 'all ' : ''}dead letters of ${group}`}
      confirm={confirm}
      command={command(isReplay ? 'dlq replay' : 'dlq rm', [group], {
        '--id': ids,
        '--key': key,
        '--error': error,
        '--error-line': errorLine,
        '--since': sinceMs === undefined ? undefined : new Date(sinceMs).toJSON(),
        '--until': untilMs === undefined ? undefined : new Date(untilMs).toJSON(),
        '--all': isAll && !isReplay,
      })}
      isFinal={!isReplay}
      {...action}
    >
      <p>
        {isReplay
          ? 'The group receives the messages again, with a fresh count of attempts. Other groups are not affected.'
          : 'The group will never receive these messages again.'}
      </p>
      {!isAll && ids === undefined && <Conditions selection={{ group, ...filter }} />}
      {usesShownIds && (
        <Notice tone="warning">
          Until all nodes are upgraded, this selects only the dead letters that the page has loaded.
        </Notice>
      )}
    </ActionDialog>
  )
}

function Conditions({ selection }: { selection: DeadLetterSelection }): VNode {
  const { key, error, errorLine, sinceMs, untilMs } = selection
  const quoted = (text: string | undefined): VNode | false =>
    text !== undefined && (
      <code>
        <UserText text={text} length={512} />
      </code>
    )
  return (
    <div class="card">
      <Properties
        rows={{
          Error: errorLine === '' ? 'No error text' : quoted(errorLine),
          'Error contains': quoted(error),
          Key: quoted(key),
          'Failed since': sinceMs !== undefined && <Time ms={sinceMs} />,
          'Failed before': untilMs !== undefined && <Time ms={untilMs} />,
        }}
      />
    </div>
  )
}
