// Lists the schedules of all topics, and pauses, resumes and runs them. It shows no values, so it needs no right to
// read records.

import { durationText } from '@quorate/protocol/browser'
import type { ListedSchedule } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { allPages, call } from '../../api/client.ts'
import { useLoad } from '../../api/load.ts'
import { useTimerRefusal } from '../../api/rights.ts'
import { compareNames, counted, formatCount } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { visible } from '../../text/user-text.ts'
import { ActionButton, ActionDialog } from '../../ui/action.tsx'
import { FilterField, Segments, useFilter, useQuery } from '../../ui/fields.tsx'
import { Badge, Bytes, Time, UserText } from '../../ui/figures.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { href, setQuery } from '../../ui/location.ts'
import { Await, Empty } from '../../ui/states.tsx'
import { type Column, Table } from '../../ui/table.tsx'

async function loadSchedules(signal: AbortSignal): Promise<ListedSchedule[]> {
  const all = await allPages('listSchedules', 'schedules', {}, signal)
  return all.sort((a, b) => compareNames(a.topic, b.topic) || compareNames(a.timer, b.timer))
}

export function SchedulesPage(): VNode {
  const loaded = useLoad('schedules', loadSchedules, 5000)
  const matches = useFilter()
  const state = useQuery('state') === 'paused' ? 'paused' : ''
  const matching = loaded.data?.filter(({ topic, timer }) => matches(topic) || matches(timer)) ?? []
  const paused = matching.filter((schedule) => schedule.paused)
  const rows = state === 'paused' ? paused : matching
  const hasAny = Boolean(loaded.data?.length)
  return (
    <Page
      title="Schedules"
      description="A schedule adds a record to its topic at recurring times, which are called ticks."
      actions={<FilterField label="Filter schedules" />}
    >
      <Card
        title={hasAny && counted(matching.length, 'schedule')}
        actions={
          hasAny && (
            <Segments
              label="Schedules to show"
              value={state}
              choices={[
                ['', 'All'],
                ['paused', `Paused (${formatCount(paused.length)})`],
              ]}
              onInput={(chosen) => setQuery({ state: chosen })}
            />
          )
        }
      >
        <Await loaded={loaded}>
          {() => {
            if (!hasAny) return <NoSchedules />
            if (rows.length === 0)
              return <Empty icon="search" title="No schedule matches the filter" />
            return (
              <Table
                label="Schedules"
                rows={rows}
                keyOf={({ id }) => id}
                rowsAtOnce={50}
                columns={columns}
              />
            )
          }}
        </Await>
      </Card>
    </Page>
  )
}

function NoSchedules(): VNode {
  return (
    <Empty icon="calendar" title="There are no schedules yet">
      <p>
        Set one with <code>producer.schedule</code>, or in a topic's tab Delayed.
      </p>
    </Empty>
  )
}

/** Shows a time, and below it how far away it is. */
export function TimeCell({ ms }: { ms: number | undefined }): VNode {
  return (
    <>
      <Time ms={ms} />
      <div class="muted">
        <Time ms={ms} isRelative />
      </div>
    </>
  )
}

export function PausedBadge(): VNode {
  return (
    <Badge tone="warning" icon="pause">
      Paused
    </Badge>
  )
}

export function ScheduleRule({
  cron = '',
  timeZone = '',
  everyMs,
}: Pick<ListedSchedule, 'cron' | 'timeZone' | 'everyMs'>): VNode {
  if (everyMs !== undefined) return <>Every {durationText(everyMs)}</>
  return (
    <>
      <Bytes text={cron} base64={undefined} length={60} /> in <UserText text={timeZone} />
    </>
  )
}

const columns: readonly Column<ListedSchedule>[] = [
  {
    title: 'Name and topic',
    kind: 'wide',
    sortBy: ({ timer }) => timer,
    cell: ({ topic, timer, setBy }) => (
      <>
        <a class="name" href={href(['topics', topic, 'delayed'], { timer })} title={visible(timer)}>
          <UserText text={timer} />
        </a>
        <br />
        <span class="muted">
          {topic}
          {setBy !== undefined && `, set by ${setBy}`}
        </span>
      </>
    ),
  },
  {
    title: 'Next tick',
    // Numbers are sorted from the largest down, and the earliest tick should come first.
    sortBy: ({ nextTickMs = Number.MAX_SAFE_INTEGER }) => -nextTickMs,
    cell: ({ paused, nextTickMs }) => (paused ? <PausedBadge /> : <TimeCell ms={nextTickMs} />),
  },
  {
    title: 'Last tick',
    sortBy: ({ lastTickMs = 0 }) => lastTickMs,
    cell: ({ lastTickMs }) =>
      lastTickMs === undefined ? (
        <span class="muted">No tick yet</span>
      ) : (
        <TimeCell ms={lastTickMs} />
      ),
  },
  {
    title: 'Repeats',
    cell: (schedule) => (
      <>
        <ScheduleRule {...schedule} />
        {schedule.ttlMs !== undefined && (
          <div class="muted">Time to live {durationText(schedule.ttlMs)}</div>
        )}
      </>
    ),
  },
  { title: 'Actions', kind: 'controls', cell: (schedule) => <ScheduleButtons {...schedule} /> },
]

function ScheduleButtons(schedule: ListedSchedule): VNode {
  const refusal = useTimerRefusal(schedule.topic)
  return (
    <div class="row">
      {(['run', schedule.paused ? 'resume' : 'pause'] as const).map((action, position) => (
        // With the position as its key, Pause keeps the focus when it turns into Resume.
        <ActionButton
          key={position}
          class="small"
          refusal={refusal}
          opens={<ChangeSchedule action={action} {...schedule} />}
        >
          {actions[action].label}
        </ActionButton>
      ))}
    </div>
  )
}

const actions = {
  pause: {
    route: 'pauseSchedule',
    label: 'Pause',
    title: 'Pause a schedule',
    effect:
      'will write no ticks until you resume it, even if a deployment sets it again. The ticks that it misses are never written.',
    done: 'Paused',
  },
  resume: {
    route: 'resumeSchedule',
    label: 'Resume',
    title: 'Resume a schedule',
    effect:
      'will continue with its next regular tick. The ticks that it has missed are never written.',
    done: 'Resumed',
  },
  run: {
    route: 'fireDelayed',
    label: 'Run now',
    title: 'Run a schedule now',
    effect:
      'will write one additional tick with the current time, unless a tick is overdue already. Its regular ticks do not change, and a paused schedule stays paused.',
    done: 'Triggered',
  },
} as const

interface ChangeProps extends Pick<ListedSchedule, 'topic' | 'timer' | 'id'> {
  readonly action: keyof typeof actions
}

export function ChangeSchedule({ action, topic, timer, id }: ChangeProps): VNode {
  const { route, label, title, effect, done } = actions[action]
  const run = async (): Promise<VNode> => {
    // Firing by name would deliver a timer that has replaced the schedule in the meantime.
    const { found } = await call(route, action === 'run' ? { topic, id } : { topic, timer })
    if (!found)
      throw new Error('Nothing was changed, because the schedule has been cancelled or replaced.')
    return (
      <>
        {done} <UserText text={timer} />.
      </>
    )
  }
  return (
    <ActionDialog
      title={title}
      confirm={label}
      isFinal={action === 'run'}
      command={command(`schedule ${action}`, [topic, timer])}
      run={run}
    >
      <p>
        The schedule{' '}
        <code>
          <UserText text={timer} />
        </code>{' '}
        in {topic} {effect}
      </p>
    </ActionDialog>
  )
}
