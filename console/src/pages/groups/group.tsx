// Shows one group: its backlog and what causes it, with tabs for its members, messages and dead letters.
import type { Diagnosis, GroupDescription, GroupPartition } from '@quorate/protocol'
import type { VNode } from 'preact'
import { describeGroup, sumOf, useDiagnoses } from '../../api/listings.ts'
import { useLoad } from '../../api/load.ts'
import { formatCount, formatDuration } from '../../text/format.ts'
import { ActionButton } from '../../ui/action.tsx'
import { Figure, None, Unknown, UserText } from '../../ui/figures.tsx'
import { History } from '../../ui/history.tsx'
import { Card, Page, Properties, Stat, Tabs } from '../../ui/layout.tsx'
import { TopicLink } from '../../ui/links.tsx'
import { href } from '../../ui/location.ts'
import { Await } from '../../ui/states.tsx'
import { type Column, figureColumn, Table } from '../../ui/table.tsx'
import { DeadLetters } from './dead-letters.tsx'
import { DeleteGroup, PauseGroup, ResetGroup, SelectRecords } from './dialogs.tsx'
import { Findings } from './findings.tsx'
import { Age, GroupState, isKafkaGroup, knownMembers } from './list.tsx'
import { InFlight, Members } from './members.tsx'
import { ParkedRecords } from './parked.tsx'

export function GroupPage({ group, tab }: { group: string; tab: string }): VNode {
  const loaded = useLoad(group, (signal) => describeGroup(group, signal))
  const topics = loaded.data
  const count = (name: 'deadLetters' | 'parked'): string | undefined => {
    const sum = topics && sumOf(topics, (topic) => topic[name])
    return sum ? formatCount(sum) : undefined
  }
  const isKafka = isKafkaGroup(topics)
  const nativeTabs = [
    ['in-flight', 'In flight'],
    ['dead-letters', 'Dead letters', count('deadLetters')],
    ['parked', 'Parked', count('parked')],
  ] as const
  const tabs = [['', 'Overview'], ['members', 'Members'], ...(isKafka ? [] : nativeTabs)] as const
  const paused = topics?.some((topic) => topic.paused) === true
  return (
    <Page
      title={group}
      parents={[{ label: 'Groups', href: href(['groups']) }]}
      badge={
        topics && (
          <GroupState
            paused={paused}
            members={sumOf(topics, ({ members }) => members)!}
            lag={sumOf(topics, ({ lag }) => lag)}
          />
        )
      }
      description={
        isKafka &&
        'This is a Kafka group. Its lag is measured from the offsets that it has committed.'
      }
      actions={topics && <Actions group={group} topics={topics} />}
    >
      <Tabs
        tabs={tabs.map(([name, label, count]) => ({
          label,
          count,
          href: href(['groups', group, name]),
          isCurrent: name === tab,
        }))}
      />
      <Await loaded={loaded}>
        {(data) => {
          if (tab === 'members') return <Members group={group} isKafka={isKafka} />
          if (isKafka) return <Backlog group={group} topics={data} />
          if (tab === 'in-flight') return <InFlight group={group} />
          if (tab === 'dead-letters') return <DeadLetters group={group} />
          return tab === 'parked' ? (
            <ParkedRecords group={group} topics={data} />
          ) : (
            <Backlog group={group} topics={data} />
          )
        }}
      </Await>
    </Page>
  )
}

function Actions({ group, topics }: { group: string; topics: readonly GroupDescription[] }): VNode {
  const paused = topics.some((topic) => topic.paused)
  const remove = (
    <ActionButton opens={<DeleteGroup group={group} topics={topics} />}>Delete</ActionButton>
  )
  if (topics.length === 0) return remove
  const reset = (
    <ActionButton opens={<ResetGroup group={group} topics={topics} />}>Reset</ActionButton>
  )
  if (isKafkaGroup(topics))
    return (
      <>
        {reset}
        {remove}
      </>
    )
  return (
    <>
      <ActionButton
        icon={paused ? 'play' : 'pause'}
        opens={<PauseGroup group={group} resumes={paused} />}
      >
        {paused ? 'Resume' : 'Pause'}
      </ActionButton>
      {reset}
      <ActionButton opens={<SelectRecords route="parkRecords" group={group} topics={topics} />}>
        Park
      </ActionButton>
      <ActionButton opens={<SelectRecords route="forwardRecords" group={group} topics={topics} />}>
        Forward
      </ActionButton>
      {remove}
    </>
  )
}

function Backlog({ group, topics }: { group: string; topics: readonly GroupDescription[] }): VNode {
  const diagnosed = useDiagnoses(group)
  // A topic may have the same name as the group.
  const diagnoses = diagnosed.data?.filter((diagnosis) => diagnosis.group === group)
  const lag = sumOf(topics, (topic) => topic.lag)
  const oldest = topics.flatMap(({ oldestTimestampMs }) => oldestTimestampMs ?? [])
  return (
    <>
      <dl class="stats">
        <Stat label="Lag" note="unsettled records" value={lag} />
        <Stat label="Oldest" note="unsettled record">
          <Age
            lag={lag}
            oldestTimestampMs={lag && oldest.length > 0 ? Math.min(...oldest) : undefined}
          />
        </Stat>
        <Stat label="Time to drain" note="at the current rates">
          {lag === 0 ? <None /> : <DrainTime diagnoses={diagnoses} />}
        </Stat>
        <Stat label="Members">
          <Figure
            value={knownMembers({
              lag,
              members: Math.max(0, ...topics.map(({ members }) => members)),
            })}
          />
        </Stat>
      </dl>
      <Card title="Findings">
        <Await loaded={{ ...diagnosed, data: diagnoses }}>
          {(data) => <Findings diagnoses={data} />}
        </Await>
      </Card>
      <History
        of={{ group }}
        plots={[
          { title: 'Lag in records', unit: 'count', series: { lag: 'Unsettled' } },
          {
            title: 'Lag in time',
            unit: 'duration',
            series: { lagAgeMs: 'Age of the oldest' },
          },
          {
            title: 'Throughput',
            unit: 'rate',
            series: isKafkaGroup(topics)
              ? { acknowledged: 'Committed' }
              : { acknowledged: 'Handled', failed: 'Failed' },
          },
        ]}
      />
      {topics.slice(0, topicsShown).map((topic) => (
        <TopicProgress key={topic.topic} description={topic} />
      ))}
      {topics.length > topicsShown && (
        <a href={href(['groups'], { filter: group })}>
          List all {formatCount(topics.length)} topics of this group
        </a>
      )}
    </>
  )
}

const topicsShown = 10

function DrainTime({ diagnoses }: { diagnoses: readonly Diagnosis[] | undefined }): VNode {
  const times = diagnoses
    ?.filter(({ evidence }) => evidence.lag !== 0)
    .map(({ evidence }) => evidence.drainMs)
  if (times?.includes('never')) return <>never</>
  if (times === undefined || times.length === 0 || times.includes(undefined)) return <Unknown />
  return <>{formatDuration(Math.max(...(times as number[])))}</>
}

const figureColumns: Column<GroupPartition>[] = [
  figureColumn('Lag', (row) => row.lag),
  figureColumn('Being handled', (row) => row.leased),
  figureColumn('Waiting for a retry', (row) => row.waiting),
  figureColumn('Blocked', (row) => row.blocked),
  figureColumn('Dead letters', (row) => row.deadLetters),
]

const kafkaColumns: Column<GroupPartition>[] = [
  figureColumn('Lag', (row) => row.lag),
  {
    title: 'Member',
    cell: ({ member }) => (member ? <UserText text={member} length={64} /> : <None />),
  },
]

function settingsRows({
  protocol,
  orderBy,
  retry,
  rate,
}: GroupDescription): Record<string, string | number> {
  if (protocol === 'kafka') return { Protocol: 'Kafka' }
  return { 'Ordered by': orderBy, Attempts: retry.attempts, 'Rate limit': rate ?? 'none' }
}

function TopicProgress({ description }: { description: GroupDescription }): VNode {
  const { topic, protocol, filter, partitions, unhandled } = description
  const left = Object.entries(unhandled ?? {}).filter(([, count]) => count > 0)
  return (
    <Card
      title={
        <>
          Topic <TopicLink topic={topic} />
        </>
      }
    >
      <div class="spread">
        <Properties
          rows={{
            ...settingsRows(description),
            Filter: filter && (
              <span class="mono">
                <UserText text={JSON.stringify(filter)} />
              </span>
            ),
            'Left unhandled':
              left.length > 0 &&
              left.map(([reason, count]) => `${formatCount(count)} ${reason}`).join(', '),
          }}
        />
      </div>
      <Table
        label={`Partitions of ${topic}`}
        rows={partitions}
        keyOf={({ partition }) => partition}
        rowsAtOnce={12}
        columns={[
          {
            title: 'Partition',
            cell: ({ partition, stopped }) => (
              <>
                {partition}{' '}
                {stopped && (
                  <span class="muted">
                    (<UserText text={stopped} length={80} />)
                  </span>
                )}
              </>
            ),
          },
          {
            title: 'Offset',
            kind: 'number',
            cell: ({ partition, offset, lag }) => {
              if (offset === undefined) return lag === undefined ? <Unknown /> : <None />
              return (
                <a href={href(['topics', topic, 'records'], { partition, offset })}>
                  {formatCount(offset)}
                </a>
              )
            },
          },
          ...(protocol === 'kafka' ? kafkaColumns : figureColumns),
          { title: 'Oldest', kind: 'number', cell: (row) => <Age {...row} /> },
        ]}
      />
    </Card>
  )
}
