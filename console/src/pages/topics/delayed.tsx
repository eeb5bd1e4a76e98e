// Lists the delayed records, timers and schedules of a topic, and fires or cancels them.

import { durationText } from '@quorate/protocol/browser'
import type { DelayedRecord, TopicUsage } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { call } from '../../api/client.ts'
import { useUsage } from '../../api/listings.ts'
import { usePagedLoad } from '../../api/paged.ts'
import { useTimerRefusal } from '../../api/rights.ts'
import { counted } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { visible } from '../../text/user-text.ts'
import { ActionButton, ActionDialog } from '../../ui/action.tsx'
import { TextField, useQuery } from '../../ui/fields.tsx'
import { Bytes, None, Time, UserText } from '../../ui/figures.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { go, href } from '../../ui/location.ts'
import { Await, Empty } from '../../ui/states.tsx'
import { type Column, figureColumn, More, Table, valueColumn } from '../../ui/table.tsx'
import { SendRecord } from '../records/send.tsx'
import { ChangeSchedule, PausedBadge, ScheduleRule, TimeCell } from './schedules.tsx'

interface TopicProps {
  readonly topic: string
  /** The reason why the user may not set anything in this topic. */
  readonly refusal: string | undefined
}

function NothingDelayed(): VNode {
  return (
    <Empty icon="clock" title="No records are waiting">
      <p>
        A delayed record or a timer appears here until it is due, and a schedule until it is
        cancelled.
      </p>
    </Empty>
  )
}

export function DelayedPage(): VNode {
  return (
    <Page
      title="Delayed records"
      description="These topics have schedules, or records that are stored but not due yet."
    >
      <Card>
        <Await loaded={useUsage()}>
          {(usage) => {
            const rows = [...usage.values()].filter(({ delayed }) => delayed !== 0)
            if (rows.length === 0) return <NothingDelayed />
            return (
              <Table<TopicUsage>
                label="Topics with delayed records"
                rows={rows}
                keyOf={({ topic }) => topic}
                columns={[
                  {
                    title: 'Topic',
                    kind: 'wide',
                    sortBy: ({ topic }) => topic,
                    cell: ({ topic }) => (
                      <a class="name" href={href(['topics', topic, 'delayed'])}>
                        {topic}
                      </a>
                    ),
                  },
                  figureColumn('Delayed records', ({ delayed }) => delayed),
                ]}
              />
            )
          }}
        </Await>
      </Card>
    </Page>
  )
}

export function DelayedRecords({ topic, refusal }: TopicProps): VNode {
  const timer = useQuery('timer') || undefined
  const timerRefusal = useTimerRefusal(topic)
  const { loaded, more } = usePagedLoad(
    `${topic}/${timer ?? ''}`,
    50,
    async (after, limit, signal) => {
      const { records, next } = await call('listDelayed', { topic, timer, after, limit }, signal)
      return { items: records, next }
    },
  )
  return (
    <>
      <TimerForm key={timer} topic={topic} refusal={refusal} found={timer} />
      <Card>
        <Await loaded={loaded}>
          {(records) => {
            if (records.length === 0 && timer === undefined) return <NothingDelayed />
            if (records.length === 0)
              return (
                <Empty icon="search" title="No pending timer or schedule has this name">
                  <p>It may have been delivered or cancelled. The whole name must match.</p>
                </Empty>
              )
            return (
              <>
                <Table
                  label="Delayed records"
                  rows={records}
                  keyOf={({ id }) => id}
                  rowsAtOnce={Number.POSITIVE_INFINITY}
                  columns={columnsFor(records, timerRefusal)}
                />
                <More
                  note={`Showing the next ${counted(records.length, 'record')}`}
                  onClick={more}
                />
              </>
            )
          }}
        </Await>
      </Card>
    </>
  )
}

function TimerForm({ topic, refusal, found }: TopicProps & { found: string | undefined }): VNode {
  const [timer, setTimer] = useState(found ?? '')
  const timerRefusal = useTimerRefusal(topic)
  const submit = (event: Event): void => {
    event.preventDefault()
    go(href(['topics', topic, 'delayed'], { timer }))
  }
  return (
    <form class="search" aria-label="Find a timer" onSubmit={submit}>
      <TextField
        label="Timer or schedule"
        placeholder="Any name"
        value={timer}
        onInput={setTimer}
      />
      <button type="submit" class="button">
        <Icon name="search" />
        Look up
      </button>
      {/* A user who may produce but not consume sees no rows, and can cancel only here. */}
      <ActionButton
        refusal={timerRefusal}
        disabled={timer === ''}
        opens={<CancelTimer topic={topic} timer={timer} />}
      >
        Cancel by name
      </ActionButton>
      {!topic.startsWith('$dlq.') && (
        <ActionButton
          icon="clock"
          refusal={refusal}
          opens={<SendRecord topic={topic} first="timer" />}
        >
          Set a timer or schedule
        </ActionButton>
      )}
    </form>
  )
}

const scheduleColumn: Column<DelayedRecord> = {
  title: 'Schedule',
  cell: ({ schedule }) => {
    if (schedule === undefined) return <None />
    const { ttlMs, lastTickMs, setBy } = schedule
    return (
      <>
        <ScheduleRule {...schedule} />
        <div class="muted">
          {lastTickMs === undefined ? (
            'No tick yet'
          ) : (
            <>
              Last tick <Time ms={lastTickMs} />
            </>
          )}
          {ttlMs !== undefined && <div>Time to live {durationText(ttlMs)}</div>}
          {setBy !== undefined && <div>Set by {setBy}</div>}
        </div>
      </>
    )
  },
}

function columnsFor(
  records: readonly DelayedRecord[],
  refusal: string | undefined,
): Column<DelayedRecord>[] {
  return [
    {
      title: 'Due',
      cell: ({ deliverAtMs, schedule }) =>
        schedule?.paused ? <PausedBadge /> : <TimeCell ms={deliverAtMs} />,
    },
    {
      // The name of a timer is its key, so one column shows both.
      title: 'Name or key, and id',
      cell: ({ id, timer, schedule, key, keyBase64 }) => (
        <>
          {timer !== undefined && <span class="tag">{schedule ? 'schedule' : 'timer'}</span>}{' '}
          <span title={timer && visible(timer)}>
            <Bytes text={timer ?? key} base64={keyBase64} length={32} />
          </span>
          <div class="mono muted">{id}</div>
        </>
      ),
    },
    ...(records.some(({ schedule }) => schedule !== undefined) ? [scheduleColumn] : []),
    valueColumn,
    {
      title: 'Actions',
      kind: 'controls',
      cell: ({ topic, id, timer, schedule, deliverAtMs }) => (
        <div class="row">
          <ActionButton
            class="small"
            refusal={refusal}
            opens={
              schedule !== undefined && timer !== undefined ? (
                <ChangeSchedule action="run" topic={topic} timer={timer} id={id} />
              ) : (
                <FireRecord topic={topic} timer={timer} id={id} dueMs={deliverAtMs} />
              )
            }
          >
            {schedule ? 'Run now' : 'Fire now'}
          </ActionButton>
          <ActionButton
            class="small"
            refusal={refusal}
            opens={
              timer === undefined ? (
                <CancelRecord topic={topic} id={id} dueMs={deliverAtMs} />
              ) : (
                <CancelTimer topic={topic} timer={timer} id={id} />
              )
            }
          >
            Cancel
          </ActionButton>
        </div>
      ),
    },
  ]
}

interface FireProps {
  readonly topic: string
  readonly id: string
  readonly timer: string | undefined
  readonly dueMs: number
}

/** Fires only the record that a row shows, and not a newer timer that has taken its name. */
function FireRecord({ topic, id, timer, dueMs }: FireProps): VNode {
  const kind = timer === undefined ? 'delayed record' : 'timer'
  const run = async (): Promise<VNode> => {
    const { found } = await call('fireDelayed', { topic, id })
    if (!found)
      throw new Error(
        `Nothing was fired, because the ${kind} has already been delivered or no longer exists.`,
      )
    return (
      <>
        Fired <UserText text={timer ?? id} />.
      </>
    )
  }
  return (
    <ActionDialog
      title={`Fire a ${kind} now`}
      confirm="Fire now"
      isFinal
      command={command('delayed fire', [topic], { '--id': id })}
      run={run}
    >
      <p>
        The {kind}{' '}
        <code>
          <UserText text={timer ?? id} />
        </code>{' '}
        is due <Time ms={dueMs} isRelative />. If you fire it, it will be delivered now instead.
      </p>
    </ActionDialog>
  )
}

/** With `id`, it cancels only the timer that a row shows, and not a newer one that has taken its name. */
function CancelTimer({ topic, timer, id }: { topic: string; timer: string; id?: string }): VNode {
  const run = async (): Promise<VNode> => {
    const { cancelled } = await call(
      'cancelDelayed',
      id === undefined ? { topic, timer } : { topic, id },
    )
    if (!cancelled)
      throw new Error(
        'Nothing was cancelled, because the timer has already been delivered or replaced, or does not exist.',
      )
    return (
      <>
        Cancelled <UserText text={timer} />.
      </>
    )
  }
  return (
    <ActionDialog
      title="Cancel a timer or schedule"
      confirm="Cancel it"
      isFinal
      command={
        id === undefined
          ? command('cancel', [], { '--topic': topic, '--timer': timer })
          : command('cancel', [id])
      }
      run={run}
    >
      <p>
        If you cancel{' '}
        <code>
          <UserText text={timer} />
        </code>
        , it will add no further record to {topic}. The records that it has already added stay.
      </p>
    </ActionDialog>
  )
}

function CancelRecord({ topic, id, dueMs }: { topic: string; id: string; dueMs: number }): VNode {
  const run = async (): Promise<string> => {
    const { cancelled } = await call('cancelDelayed', { topic, id })
    if (!cancelled)
      throw new Error(
        'The record was not cancelled, because it has already been delivered or no longer exists.',
      )
    return `Cancelled ${id}.`
  }
  return (
    <ActionDialog
      title="Cancel a delayed record"
      confirm="Cancel the record"
      isFinal
      command={command('cancel', [id])}
      run={run}
    >
      <p>
        The record <code>{id}</code> is due <Time ms={dueMs} isRelative />. If you cancel it, it
        will never be delivered.
      </p>
    </ActionDialog>
  )
}
