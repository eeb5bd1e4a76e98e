// Shows a dead letter's own copy of its record, which remains after retention has deleted the original.
import type { ListedDeadLetter } from '@quorate/protocol'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { useLoad } from '../../api/load.ts'
import { placeOf } from '../../api/selection.ts'
import { command } from '../../text/shell.ts'
import { ActionButton, Dialog } from '../../ui/action.tsx'
import { Attempts } from '../../ui/attempts.tsx'
import { HeadersView, Preformatted, ValueView } from '../../ui/code.tsx'
import { RecordLink } from '../../ui/links.tsx'
import { errorText, Notice } from '../../ui/states.tsx'
import { TakeDeadLetters } from './set-aside.tsx'

export function InspectDeadLetter({ letter }: { letter: ListedDeadLetter }): VNode {
  const { id, group, error, large, headers } = letter
  const replay = (
    <ActionButton
      class="primary"
      opens={<TakeDeadLetters route="replayDeadLetters" selection={{ group, ids: [id] }} />}
    >
      Replay
    </ActionButton>
  )
  return (
    <Dialog title={`Dead letter ${id}`} command={command('dlq show', [group, id])} submit={replay}>
      <Preformatted text={error} />
      <AttemptsOf letter={letter} />
      {large ? (
        <Notice tone="neutral">
          The record is too large to list. Open <RecordLink id={id} /> to see it.
        </Notice>
      ) : (
        <div class="card">
          <ValueView {...letter} />
        </div>
      )}
      {Object.keys(headers).length > 0 && (
        <div class="card">
          <HeadersView {...letter} />
        </div>
      )}
    </Dialog>
  )
}

function AttemptsOf({ letter: { id, group } }: { letter: ListedDeadLetter }): VNode {
  const { data, error } = useLoad(id, (signal) => call('traceRecord', placeOf(id), signal), 'once')
  if (error !== undefined)
    return <p class="muted">The attempts cannot be shown. {errorText(error)}</p>
  const failures = data?.groups.find((each) => each.group === group)?.failures
  if (failures?.length === 0)
    return <p class="muted">The nodes no longer remember who made the attempts.</p>
  return <Attempts failures={failures ?? []} />
}
