// Shows a dead letter's own copy of its record, which remains after retention has deleted the original.
import type { ListedDeadLetter } from '@quorate/protocol'
import type { VNode } from 'preact'
import { command } from '../../text/shell.ts'
import { ActionButton, Dialog } from '../../ui/action.tsx'
import { HeadersView, Preformatted, ValueView } from '../../ui/code.tsx'
import { RecordLink } from '../../ui/links.tsx'
import { Notice } from '../../ui/states.tsx'
import { TakeDeadLetters } from './set-aside.tsx'

export function InspectDeadLetter({ letter }: { letter: ListedDeadLetter }): VNode {
  const { id, group, error, large, headers } = letter
  const replay = (
    <ActionButton
      class="primary"
      opens={<TakeDeadLetters route="replayDeadLetters" group={group} ids={[id]} />}
    >
      Replay
    </ActionButton>
  )
  return (
    <Dialog title={`Dead letter ${id}`} command={command('dlq show', [group, id])} submit={replay}>
      <Preformatted text={error} />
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
