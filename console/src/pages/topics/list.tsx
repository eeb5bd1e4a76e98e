// Lists the topics with their rate, their size, and the lag of their groups.
import type { GroupSummary, TopicSummary } from '@quorate/protocol'
import type { TopicUsage } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useGroups, useTopics, useUsage } from '../../api/listings.ts'
import { formatBytes, formatRate } from '../../text/format.ts'
import { ActionButton } from '../../ui/action.tsx'
import { FilterField, useFilter } from '../../ui/fields.tsx'
import { Badge, Figure, None, Unknown } from '../../ui/figures.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { GroupLink, TopicLink } from '../../ui/links.tsx'
import { href } from '../../ui/location.ts'
import { Await, current, Empty } from '../../ui/states.tsx'
import { type Column, figureColumn, Table } from '../../ui/table.tsx'
import { CreateTopic } from './dialogs.tsx'

export function TopicsPage(): VNode {
  const topics = useTopics()
  const usage = current(useUsage())
  const groups = current(useGroups())
  const groupsOf = groups && Map.groupBy(groups, ({ topic }) => topic)
  const matches = useFilter()
  const columns = columnsOf(usage, groupsOf)
  return (
    <Page
      title="Topics"
      actions={
        <>
          <FilterField label="Filter topics" />
          <ActionButton class="primary" icon="plus" opens={<CreateTopic />}>
            Create topic
          </ActionButton>
        </>
      }
    >
      <Card>
        <Await loaded={topics}>
          {(all) => {
            const rows = all.filter(({ topic }) => matches(topic))
            if (rows.length > 0)
              return (
                <Table label="Topics" rows={rows} keyOf={({ topic }) => topic} columns={columns} />
              )
            if (all.length > 0) return <Empty icon="search" title="No topic matches the filter" />
            return (
              <Empty icon="topics" title="There are no topics yet">
                <p>A topic is a replicated log of records. Create one to start sending.</p>
              </Empty>
            )
          }}
        </Await>
      </Card>
    </Page>
  )
}

function columnsOf(
  usage: ReadonlyMap<string, TopicUsage> | undefined,
  groupsOf: ReadonlyMap<string, readonly GroupSummary[]> | undefined,
): Column<TopicSummary>[] {
  return [
    {
      title: 'Topic',
      sortBy: ({ topic }) => topic,
      cell: ({ topic, closing }) => (
        <span class="name">
          <TopicLink topic={topic} /> {closing && <Badge tone="warning">Being deleted</Badge>}
        </span>
      ),
    },
    figureColumn('Partitions', ({ partitions }) => partitions),
    { title: 'Replicas', kind: 'number', cell: ({ replicas }) => replicas },
    figureColumn('Records', ({ topic }) => usage?.get(topic)?.records),
    figureColumn('Size', ({ topic }) => usage?.get(topic)?.sizeBytes, formatBytes),
    figureColumn('Rate', ({ topic }) => usage?.get(topic)?.recordsPerSecond, formatRate),
    {
      title: 'Groups and their lag',
      kind: 'wide',
      cell: ({ topic }) =>
        groupsOf ? <GroupLags topic={topic} groups={groupsOf.get(topic) ?? []} /> : <Unknown />,
    },
    {
      title: 'Actions',
      kind: 'controls',
      cell: ({ topic }) => (
        <a class="button small" href={href(['topics', topic, 'records'])}>
          Records
        </a>
      ),
    },
  ]
}

const groupsShown = 3

/** Shows the groups that are furthest behind. */
function GroupLags({ topic, groups }: { topic: string; groups: readonly GroupSummary[] }): VNode {
  if (groups.length === 0) return <None />
  const shown =
    groups.length <= groupsShown
      ? groups
      : groups.toSorted((a, b) => (b.lag ?? 0) - (a.lag ?? 0)).slice(0, groupsShown)
  return (
    <span class="chips">
      {shown.map(({ group, lag }) => (
        <span key={group} class="chip">
          <GroupLink group={group} />{' '}
          <b>
            <Figure value={lag} />
          </b>
        </span>
      ))}
      {groups.length > groupsShown && (
        <a href={href(['topics', topic])}>{groups.length - groupsShown} more</a>
      )}
    </span>
  )
}
