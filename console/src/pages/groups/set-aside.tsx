// The dialogs that park or forward a group's records, and that replay or drop its parked records and dead letters.
import type { ComponentChildren, VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { ApiError } from '../../api/client.ts'
import {
  type Counted,
  countDeadLetters,
  countSelection,
  type Selection,
  type SelectionRoute,
} from '../../api/selection.ts'
import { command } from '../../text/shell.ts'
import { ActionDialog } from '../../ui/action.tsx'
import { UserText } from '../../ui/figures.tsx'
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
  readonly group: string
  /** Selects these dead letters. Without `ids` and `errorLine`, all are selected. */
  readonly ids?: readonly string[]
  /** Selects the dead letters whose error has exactly this first line. */
  readonly errorLine?: string | undefined
  /** These dead letters are selected instead if the cluster's feature level is too low for `errorLine`. */
  readonly shownIds?: readonly string[]
}

export function TakeDeadLetters({
  route,
  group,
  shownIds,
  ...wanted
}: TakeDeadLettersProps): VNode {
  const [usesShownIds, setUsesShownIds] = useState(false)
  const { ids, errorLine } = usesShownIds ? { ids: shownIds, errorLine: undefined } : wanted
  const count = async (signal: AbortSignal): Promise<Counted> => {
    try {
      return await countDeadLetters(route, { group, ids, errorLine }, signal)
    } catch (error) {
      const isUnsupported = error instanceof ApiError && error.code === 'QUORATE_UNSUPPORTED'
      if (!isUnsupported || shownIds === undefined) throw error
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
  const isAll = !isReplay && ids === undefined && errorLine === undefined
  return (
    <ActionDialog
      title={`${confirm} ${ids === undefined && errorLine === undefined ? 'all ' : ''}dead letters of ${group}`}
      confirm={confirm}
      command={command(isReplay ? 'dlq replay' : 'dlq rm', [group], {
        '--id': ids,
        '--error-line': errorLine,
        '--all': isAll,
      })}
      isFinal={!isReplay}
      {...action}
    >
      <p>
        {isReplay
          ? 'The group receives the messages again, with a fresh count of attempts. Other groups are not affected.'
          : 'The group will never receive these messages again.'}
      </p>
      {errorLine !== undefined && (
        <p>
          This selects every dead letter whose error has exactly the first line{' '}
          <code>
            <UserText text={errorLine} length={512} />
          </code>
          , including older ones that the page has not loaded yet.
        </p>
      )}
    </ActionDialog>
  )
}
