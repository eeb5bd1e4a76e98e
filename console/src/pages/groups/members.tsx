// Shows the members of a group with what their handlers are doing, and the messages that are in flight.
import type { InFlightRecord, MemberDescription } from '@quorate/protocol'
import type { VNode } from 'preact'
import { allPages, call } from '../../api/client.ts'
import { useLoad } from '../../api/load.ts'
import { counted, formatDuration } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { headline } from '../../text/user-text.ts'
import { ActionButton } from '../../ui/action.tsx'
import { CommandLine, Preformatted } from '../../ui/code.tsx'
import { Segments, useQuery } from '../../ui/fields.tsx'
import { Badge, Bytes, Figure, None, Time, UserText } from '../../ui/figures.tsx'
import { Card } from '../../ui/layout.tsx'
import { RecordLink } from '../../ui/links.tsx'
import { setQuery } from '../../ui/location.ts'
import { Await, Empty } from '../../ui/states.tsx'
import { type Column, figureColumn, Table } from '../../ui/table.tsx'
import { SelectionAction } from './set-aside.tsx'

const handlerColumns: Column<MemberDescription>[] = [
  {
    title: 'Busy handlers',
    kind: 'number',
    sortBy: ({ working }) => working,
    cell: ({ working, concurrency }) => `${working} of ${concurrency}`,
  },
  figureColumn('Handler median', ({ handler }) => handler?.p50Ms, formatDuration),
  figureColumn('Handler p99', ({ handler }) => handler?.p99Ms, formatDuration),
  figureColumn('Event-loop delay', ({ loop }) => loop?.delayMs, formatDuration),
]

export function Members({ group, isKafka }: { group: string; isKafka: boolean }): VNode {
  const loaded = useLoad(group, (signal) => allPages('listMembers', 'members', { group }, signal))
  return (
    <>
      <Card title="Members">
        <Await loaded={loaded}>
          {(members) =>
            members.length === 0 ? (
              <Empty icon="users" title="No member is connected">
                <p>Start a consumer with this group’s name.</p>
              </Empty>
            ) : (
              <Table<MemberDescription>
                label="Members"
                rows={members}
                keyOf={({ member, process }) => `${member} ${process}`}
                columns={[
                  {
                    title: 'Member',
                    cell: ({ member, paused }) => (
                      <>
                        <UserText text={member} length={48} />{' '}
                        {paused && (
                          <Badge tone="warning" icon="pause">
                            Paused
                          </Badge>
                        )}
                      </>
                    ),
                  },
                  {
                    title: 'Process',
                    cell: ({ process }) => <UserText text={process} length={48} />,
                  },
                  ...(isKafka ? [] : handlerColumns),
                ]}
              />
            )
          }
        </Await>
      </Card>
      {!isKafka && !!loaded.data?.length && <Handlers members={loaded.data} />}
      <CommandLine text={command(isKafka ? 'group describe' : 'group stacks', [group])} />
    </>
  )
}

function Handlers({ members }: { members: readonly MemberDescription[] }): VNode {
  const rows = members
    .flatMap(({ member, running = [] }) => running.map((handler) => ({ ...handler, member })))
    .sort((a, b) => b.runningMs - a.runningMs)
  const blocked = members.filter(({ loop }) => loop?.blocked !== undefined).slice(0, 10)
  return (
    <Card title="Where the handlers are waiting">
      {rows.length === 0 ? (
        <Empty icon="good" title="No member reports a running handler" />
      ) : (
        <Table
          label="Running handlers"
          rows={rows}
          keyOf={({ member, id }) => `${member} ${id}`}
          rowsAtOnce={25}
          columns={[
            { title: 'Message', cell: ({ id }) => <RecordLink id={id} /> },
            { title: 'Member', cell: ({ member }) => <UserText text={member} length={48} /> },
            { title: 'Attempt', kind: 'number', cell: ({ attempt }) => attempt },
            {
              title: 'Running for',
              kind: 'number',
              cell: ({ runningMs }) => formatDuration(runningMs),
            },
            {
              title: 'Step',
              kind: 'wide',
              cell: ({ step, stepMs = 0, stepStack }) => {
                if (step === undefined)
                  return <span class="muted">The handler has not called message.step.</span>
                const text = (
                  <>
                    <UserText text={step} /> <span class="muted">for {formatDuration(stepMs)}</span>
                  </>
                )
                return stepStack === undefined ? (
                  text
                ) : (
                  <details>
                    <summary>{text}</summary>
                    <Preformatted text={stepStack} />
                  </details>
                )
              },
            },
          ]}
        />
      )}
      {blocked.map(({ member, loop }) => (
        <details key={member} class="pad">
          <summary>
            The event loop of <UserText text={member} /> was blocked{' '}
            <Time ms={loop!.blocked!.timestampMs} isRelative />
          </summary>
          <Preformatted text={loop!.blocked!.stack} />
        </details>
      ))}
    </Card>
  )
}

const inFlightMax = 100

export function InFlight({ group }: { group: string }): VNode {
  const sort = useQuery('sort') === 'age' ? 'age' : 'attempts'
  const loaded = useLoad(
    `${group} ${sort}`,
    (signal) => call('listInFlight', { group, sort, limit: inFlightMax }, signal),
    2000,
  )
  const count = loaded.data?.records.length
  return (
    <Card
      title={
        count
          ? `${count === inFlightMax ? 'The first ' : ''}${counted(count, 'message')} in flight`
          : 'In flight'
      }
      actions={
        <Segments<string>
          label="Order"
          value={sort}
          choices={[
            ['attempts', 'Most attempts'],
            ['age', 'Oldest'],
          ]}
          onInput={(next) => setQuery({ sort: next })}
        />
      }
    >
      <Await loaded={loaded}>
        {({ records }) =>
          records.length === 0 ? (
            <Empty icon="good" title="Nothing is in flight">
              <p>
                Messages appear here while a member handles them, or while they wait for a retry.
              </p>
            </Empty>
          ) : (
            <Table
              label="Messages in flight"
              rows={records}
              keyOf={({ id, replayed }) => `${id} ${replayed}`}
              columns={inFlightColumns(group)}
            />
          )
        }
      </Await>
    </Card>
  )
}

function inFlightColumns(group: string): Column<InFlightRecord>[] {
  return [
    { title: 'Message', cell: ({ id }) => <RecordLink id={id} /> },
    {
      title: 'Key',
      cell: ({ key, keyBase64 }) => <Bytes text={key} base64={keyBase64} length={24} />,
    },
    {
      title: 'State',
      cell: ({ state, nextAttemptTimestampMs: dueMs }) =>
        state === 'leased' ? (
          <Badge tone="neutral">Being handled</Badge>
        ) : (
          <Badge tone="warning">
            Retry{' '}
            {dueMs !== undefined && dueMs > Date.now() ? <Time ms={dueMs} isRelative /> : 'pending'}
          </Badge>
        ),
    },
    { title: 'Attempt', kind: 'number', cell: ({ attempt }) => attempt },
    {
      title: 'Age',
      kind: 'number',
      cell: ({ ageMs }) => <Figure value={ageMs} format={formatDuration} />,
    },
    {
      title: 'Member',
      cell: ({ member }) =>
        member === undefined ? <None /> : <UserText text={member} length={24} />,
    },
    {
      title: 'Last error',
      kind: 'wide',
      cell: ({ error }) => <Bytes text={error && headline(error)} base64={undefined} />,
    },
    {
      title: 'Actions',
      kind: 'controls',
      cell: ({ id, replayed }) =>
        !replayed && (
          <ActionButton
            class="small"
            opens={<SelectionAction route="parkRecords" selection={{ group, ids: [id] }} />}
          >
            Park
          </ActionButton>
        ),
    },
  ]
}
