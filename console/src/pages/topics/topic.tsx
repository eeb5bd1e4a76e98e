// Shows one topic, with tabs for its records, its partitions and its delayed records.
import type { TopicSummary } from '@quorate/protocol'
import { isIgnoredOption, topicOptionList, topicOptionText } from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { useGroups, useUsage } from '../../api/listings.ts'
import { useLoad } from '../../api/load.ts'
import { useProduceRefusal } from '../../api/rights.ts'
import { formatBytes, formatRate } from '../../text/format.ts'
import { optionLabel } from '../../text/topic-options.ts'
import { ActionButton } from '../../ui/action.tsx'
import { Badge, Figure } from '../../ui/figures.tsx'
import { History } from '../../ui/history.tsx'
import { Card, Page, Properties, Stat, Tabs } from '../../ui/layout.tsx'
import { href } from '../../ui/location.ts'
import { Await, current, Empty } from '../../ui/states.tsx'
import { figureColumn, Table } from '../../ui/table.tsx'
import { GroupTable } from '../groups/list.tsx'
import { RecordBrowser } from '../records/browser.tsx'
import { SendRecord } from '../records/send.tsx'
import { DelayedRecords } from './delayed.tsx'
import { AddPartitions, AlterTopic, DeleteTopic } from './dialogs.tsx'

const tabs = { '': 'Overview', records: 'Records', partitions: 'Partitions', delayed: 'Delayed' }

export function TopicPage({ topic, tab }: { topic: string; tab: string }): VNode {
  // A listing is much cheaper than a description, which has the state of every replica. Only the description says
  // why a topic is not in the listing.
  const loaded = useLoad<TopicSummary>(
    topic,
    async (signal) => {
      const { topics } = await call('listTopics', { pattern: topic }, signal).catch(() => ({
        topics: [],
      }))
      return topics.find((each) => each.topic === topic) ?? call('describeTopic', { topic }, signal)
    },
    10_000,
  )
  const refusal = useProduceRefusal(topic)
  // A dead-letter queue is managed through its group.
  const actions = loaded.data && !topic.startsWith('$dlq.') && (
    <>
      <ActionButton
        class="primary"
        icon="send"
        refusal={refusal}
        opens={<SendRecord topic={topic} />}
      >
        Send a record
      </ActionButton>
      <ActionButton opens={<AlterTopic topic={loaded.data} />}>Change</ActionButton>
      <ActionButton opens={<AddPartitions topic={loaded.data} />}>Add partitions</ActionButton>
      <ActionButton opens={<DeleteTopic topic={topic} />}>Delete</ActionButton>
    </>
  )
  return (
    <Page title={topic} parents={[{ label: 'Topics', href: href(['topics']) }]} actions={actions}>
      <Tabs
        tabs={Object.entries(tabs).map(([name, label]) => ({
          label,
          href: href(['topics', topic, name]),
          isCurrent: name === tab,
        }))}
      />
      <Await loaded={loaded}>
        {(summary) => {
          if (tab === 'records') return <RecordBrowser topic={summary} />
          if (tab === 'partitions') return <Partitions topic={topic} />
          return tab === 'delayed' ? (
            <DelayedRecords topic={topic} refusal={refusal} />
          ) : (
            <TopicOverview summary={summary} />
          )
        }}
      </Await>
    </Page>
  )
}

function TopicOverview({ summary }: { summary: TopicSummary }): VNode {
  const { topic, partitions, replicas } = summary
  const usage = current(useUsage())?.get(topic)
  const options = topicOptionList.map((option) => [
    optionLabel(option),
    isIgnoredOption(option, summary.cleanupPolicy)
      ? 'ignored'
      : topicOptionText(option, summary[option.name] ?? option.default),
  ])
  return (
    <>
      <dl class="stats">
        <Stat label="Records" value={usage?.records} />
        <Stat label="Size">
          <Figure value={usage?.sizeBytes} format={formatBytes} />
        </Stat>
        <Stat label="Rate">
          <Figure value={usage?.recordsPerSecond} format={formatRate} />
        </Stat>
        <Stat label="Partitions" value={partitions} />
        <Stat label="Replicas">{replicas}</Stat>
      </dl>
      <History
        of={{ topic }}
        plots={[
          { title: 'Records', unit: 'rate', series: { produced: 'Produced' } },
          { title: 'Bytes', unit: 'byteRate', series: { producedBytes: 'Produced' } },
        ]}
      />
      <Card title="Groups">
        <Await loaded={useGroups()}>
          {(all) => {
            const groups = all.filter((group) => group.topic === topic)
            return groups.length > 0 ? (
              <GroupTable groups={groups} />
            ) : (
              <Empty icon="groups" title="No group consumes this topic" />
            )
          }}
        </Await>
      </Card>
      <Card title="Options">
        <div class="spread">
          <Properties rows={Object.fromEntries(options)} />
        </div>
      </Card>
    </>
  )
}

function Partitions({ topic }: { topic: string }): VNode {
  const loaded = useLoad(
    topic,
    async (signal) => {
      const { partitionStates } = await call('describeTopic', { topic }, signal)
      return partitionStates.map((state) => {
        const own = state.replicas.find(({ node }) => node === state.leader)
        // The description names the last known leader, which may be gone.
        return own?.role === 'leader'
          ? { ...state, log: own }
          : { ...state, leader: null, log: undefined }
      })
    },
    5000,
  )
  return (
    <Card>
      <Await loaded={loaded}>
        {(rows) => (
          <Table<(typeof rows)[number]>
            label="Partitions"
            rows={rows}
            keyOf={({ partition }) => partition}
            columns={[
              {
                title: 'Partition',
                cell: ({ partition }) => (
                  <a href={href(['topics', topic, 'records'], { partition })}>
                    Partition {partition}
                  </a>
                ),
              },
              {
                title: 'Leader',
                cell: ({ leader }) => leader ?? <Badge tone="bad">No leader</Badge>,
              },
              {
                title: 'Replicas',
                cell: ({ replicas }) =>
                  replicas
                    .map(({ node, role }) =>
                      role === 'leader' || role === 'follower' ? node : `${node} (${role})`,
                    )
                    .join(', '),
              },
              { title: 'Term', kind: 'number', cell: ({ term }) => term },
              {
                title: 'Oldest offset',
                kind: 'number',
                cell: ({ log }) => <Figure value={log?.startOffset} />,
              },
              figureColumn('End offset', ({ log }) => log?.endOffset),
              figureColumn('Size', ({ log }) => log?.sizeBytes, formatBytes),
            ]}
          />
        )}
      </Await>
    </Card>
  )
}
