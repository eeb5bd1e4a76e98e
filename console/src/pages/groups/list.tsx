// Lists the consumer groups, and those of them that have dead letters or parked records.
import type { GroupSummary } from '@quorate/protocol'
import type { VNode } from 'preact'
import { useGroups } from '../../api/listings.ts'
import { formatDuration } from '../../text/format.ts'
import { FilterField, useFilter } from '../../ui/fields.tsx'
import { Badge, Figure, None, Unknown } from '../../ui/figures.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { GroupLink, TopicLink } from '../../ui/links.tsx'
import { href } from '../../ui/location.ts'
import { Await, Empty } from '../../ui/states.tsx'
import { type Column, figureColumn, Table } from '../../ui/table.tsx'

export function GroupsPage(): VNode {
  const matches = useFilter()
  return (
    <Page title="Groups" actions={<FilterField label="Filter groups" />}>
      <Card>
        <Await loaded={useGroups()}>
          {(all) => {
            const groups = all.filter(({ group, topic }) => matches(group) || matches(topic))
            if (groups.length > 0) return <GroupTable groups={groups} />
            if (all.length > 0) return <Empty icon="search" title="No group matches the filter" />
            return (
              <Empty icon="groups" title="There are no groups yet">
                <p>
                  A group shares the records of a topic among its members. It is created when its
                  first consumer starts.
                </p>
              </Empty>
            )
          }}
        </Await>
      </Card>
    </Page>
  )
}

export function DeadLettersPage(): VNode {
  return (
    <Page
      title="Dead letters"
      description="These groups have messages that failed their last attempt, or records that were parked."
    >
      <Card>
        <Await loaded={useGroups()}>
          {(all) => {
            const groups = all.filter(
              ({ protocol, deadLetters, parked }) =>
                protocol !== 'kafka' && (deadLetters !== 0 || parked),
            )
            if (groups.length === 0)
              return <Empty icon="good" title="No group has dead letters or parked records" />
            const group: Column<GroupSummary> = {
              ...groupColumn,
              cell: (row) => (
                <a
                  class="name"
                  href={href([
                    'groups',
                    row.group,
                    row.deadLetters === 0 ? 'parked' : 'dead-letters',
                  ])}
                >
                  {row.group}
                </a>
              ),
            }
            return (
              <Table
                label="Groups with dead letters"
                rows={groups}
                keyOf={keyOf}
                columns={[group, { ...topicColumn, kind: 'wide' }, ...setAsideColumns]}
              />
            )
          }}
        </Await>
      </Card>
    </Page>
  )
}

export function isKafkaGroup(topics: readonly GroupSummary[] | undefined): boolean {
  return topics?.[0]?.protocol === 'kafka'
}

export function GroupState({
  paused,
  members,
  lag,
}: Pick<GroupSummary, 'paused' | 'members'> & { lag?: number | undefined }): VNode {
  if (paused)
    return (
      <Badge tone="warning" icon="pause">
        Paused
      </Badge>
    )
  if (members > 0) return <Badge tone="good">Active</Badge>
  if (lag === undefined) return <Unknown />
  return <Badge tone={lag > 0 ? 'warning' : 'neutral'}>No members</Badge>
}

/** If the lag is unknown, some node has not answered, and members may be connected to it. */
export function knownMembers({
  members,
  lag,
}: {
  members: number
  lag?: number | undefined
}): number | undefined {
  return members === 0 && lag === undefined ? undefined : members
}

/** Shows the age of the oldest unsettled record. */
export function Age({
  lag,
  oldestTimestampMs,
}: {
  lag?: number | undefined
  oldestTimestampMs?: number | undefined
}): VNode {
  if (lag === 0) return <None />
  if (oldestTimestampMs === undefined) return <Unknown />
  return (
    <span title={new Date(oldestTimestampMs).toJSON()}>
      {formatDuration(Math.max(0, Date.now() - oldestTimestampMs))}
    </span>
  )
}

const keyOf = ({ group, topic }: GroupSummary): string => `${group} ${topic}`
const groupColumn: Column<GroupSummary> = {
  title: 'Group',
  sortBy: ({ group }) => group,
  cell: ({ group, protocol }) => (
    <span class="name">
      <GroupLink group={group} /> {protocol === 'kafka' && <span class="tag">Kafka</span>}
    </span>
  ),
}
const topicColumn: Column<GroupSummary> = {
  title: 'Topic',
  sortBy: ({ topic }) => topic,
  cell: ({ topic }) => <TopicLink topic={topic} />,
}

const setAsideColumns = (
  [
    ['Dead letters', 'deadLetters', 'dead-letters'],
    ['Parked', 'parked', 'parked'],
  ] as const
).map(
  ([title, name, tab]): Column<GroupSummary> => ({
    title,
    kind: 'number',
    sortBy: (row) => row[name],
    cell: (row) =>
      row[name] ? (
        <a href={href(['groups', row.group, tab])}>
          <Figure value={row[name]} />
        </a>
      ) : (
        <Figure value={row[name]} />
      ),
  }),
)

export function GroupTable({ groups }: { groups: readonly GroupSummary[] }): VNode {
  return (
    <Table<GroupSummary>
      label="Groups"
      rows={groups}
      keyOf={keyOf}
      columns={[
        groupColumn,
        topicColumn,
        { title: 'State', cell: (row) => <GroupState {...row} /> },
        {
          title: 'Members',
          kind: 'number',
          sortBy: ({ members }) => members,
          cell: (row) => <Figure value={knownMembers(row)} />,
        },
        figureColumn('Lag', ({ lag }) => lag),
        {
          title: 'Oldest',
          kind: 'number',
          sortBy: ({ lag, oldestTimestampMs }) =>
            lag === 0 ? Number.NEGATIVE_INFINITY : oldestTimestampMs && -oldestTimestampMs,
          cell: (row) => <Age {...row} />,
        },
        ...setAsideColumns,
      ]}
    />
  )
}
