// Shows one record: its value and headers, and what each group has done with it.
import type { GroupTrace, RecordState } from '@quorate/protocol'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { useLoad } from '../../api/load.ts'
import { placeOf } from '../../api/selection.ts'
import { counted, formatBytes } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { ActionButton } from '../../ui/action.tsx'
import { Attempts } from '../../ui/attempts.tsx'
import { CommandLine, HeadersView, Preformatted, ValueView } from '../../ui/code.tsx'
import { Badge, Bytes, Time, type Tone, Unknown, UserText } from '../../ui/figures.tsx'
import { Card, Page, Properties } from '../../ui/layout.tsx'
import { GroupLink, RecordLink } from '../../ui/links.tsx'
import { href } from '../../ui/location.ts'
import { Await, Empty, Notice } from '../../ui/states.tsx'
import { SelectionAction, TakeDeadLetters } from '../groups/set-aside.tsx'
import { wholeRecord } from './download.tsx'

export function RecordPage({ id }: { id: string }): VNode {
  const place = placeOf(id)
  const record = useLoad(id, (signal) => wholeRecord(place, signal), 'once')
  const trace = useLoad(id, (signal) => call('traceRecord', place, signal))
  const { sender, storedTimestampMs, origin } = trace.data ?? {}
  const parents = [
    { label: 'Topics', href: href(['topics']) },
    { label: place.topic, href: href(['topics', place.topic, 'records']) },
  ]
  return (
    <Page title={id} parents={parents}>
      <Card title="Record">
        <Await loaded={record}>
          {({ key, keyBase64, timestampMs, valueBytes, truncated, undecodable, ...content }) => (
            <>
              <Properties
                rows={{
                  Key: content.large ? (
                    'The key and the headers are too large to show.'
                  ) : (
                    <Bytes text={key} base64={keyBase64} length={4096} />
                  ),
                  Timestamp: <Time ms={timestampMs} />,
                  Stored: storedTimestampMs !== undefined && <Time ms={storedTimestampMs} />,
                  'Sent by': sender && <UserText text={`${sender.peer} to ${sender.node}`} />,
                  'Forwarded from': origin && <RecordLink id={origin} />,
                }}
              />
              {truncated && (
                <Notice tone="neutral">
                  This is only the beginning of a value of {formatBytes(valueBytes)}.
                </Notice>
              )}
              {undecodable === undefined ? (
                <ValueView {...content} />
              ) : (
                <Notice tone="bad">The batch that holds this record cannot be decoded.</Notice>
              )}
            </>
          )}
        </Await>
      </Card>
      {record.data && !record.data.large && (
        <Card title="Headers">
          <HeadersView {...record.data} />
        </Card>
      )}
      <Card title="State in each group">
        <Await loaded={trace}>
          {({ groups }) =>
            groups.length === 0 ? (
              <Empty icon="groups" title="No group consumes this topic" />
            ) : (
              <ul class="items">
                {groups.map((group) => (
                  <GroupState key={group.group} id={id} trace={group} />
                ))}
              </ul>
            )
          }
        </Await>
      </Card>
      <CommandLine text={command('trace', [id])} />
    </Page>
  )
}

const states: Readonly<Partial<Record<RecordState, readonly [Tone, string]>>> = {
  ready: ['neutral', 'Ready'],
  leased: ['neutral', 'Being handled'],
  waiting: ['warning', 'Waiting for a retry'],
  blocked: ['warning', 'Blocked'],
  settled: ['good', 'Acknowledged'],
  parked: ['warning', 'Parked'],
  'dead-letter': ['bad', 'Dead letter'],
  'before-start': ['neutral', 'Before the group’s start'],
  lost: ['bad', 'Lost to retention'],
  unknown: ['neutral', 'Finished, outcome unknown'],
}

function GroupState({ id, trace }: { id: string; trace: GroupTrace }): VNode {
  const { group, state, attempts, member, error, failures, blockedBy, nextAttemptTimestampMs } =
    trace
  const [tone, label] =
    state === undefined
      ? []
      : (states[state] ?? ['neutral', state.charAt(0).toUpperCase() + state.slice(1)])
  const selection = { group, ids: [id] }
  return (
    <li>
      <div class="item-head">
        <span class="name">
          <GroupLink group={group} />
        </span>
        {tone ? <Badge tone={tone}>{label}</Badge> : <Unknown />}
        <span class="muted grow">
          {!!attempts && `${counted(attempts, 'failed attempt')}. `}
          {state === 'leased' && member && (
            <>
              Leased to <UserText text={member} />.{' '}
            </>
          )}
          {nextAttemptTimestampMs !== undefined && (
            <>
              The next attempt is <Time ms={nextAttemptTimestampMs} isRelative />.{' '}
            </>
          )}
          {blockedBy && (
            <>
              It waits for <RecordLink id={blockedBy.id} />.
            </>
          )}
        </span>
        {state === 'dead-letter' && (
          <ActionButton
            class="small"
            opens={<TakeDeadLetters route="replayDeadLetters" selection={selection} />}
          >
            Replay
          </ActionButton>
        )}
        {state === 'parked' && (
          <ActionButton
            class="small"
            opens={<SelectionAction route="replayParked" selection={selection} />}
          >
            Replay
          </ActionButton>
        )}
        {state === 'waiting' && (
          <ActionButton
            class="small"
            opens={<SelectionAction route="parkRecords" selection={selection} />}
          >
            Park
          </ActionButton>
        )}
      </div>
      {failures.length === 0 && error !== undefined && <Preformatted text={error} />}
      <Attempts failures={failures} />
    </li>
  )
}
