// Shows the nodes, where each partition has its replicas, the moves and repairs that are in progress, and the age of
// the last backup.
import type { ClusterStatus } from '@quorate/protocol'
import type { PartitionSummary } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { useStatus } from '../../api/listings.ts'
import { counted, formatCount, formatDuration } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { ActionButton, ActionDialog } from '../../ui/action.tsx'
import { Unknown, UserText } from '../../ui/figures.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { TopicLink } from '../../ui/links.tsx'
import { Await, current } from '../../ui/states.tsx'
import { Table } from '../../ui/table.tsx'
import { ChangeLog } from './change-log.tsx'
import { PartitionGrid, usePartitions } from './grid.tsx'
import { NodeCard } from './node-card.tsx'
import { clusterProblems, ProblemList } from './problems.tsx'
import { Zones } from './zones.tsx'

export function ClusterPage(): VNode {
  const status = useStatus()
  const partitions = usePartitions()
  const leaderless = current(partitions)?.filter(({ leader }) => leader === undefined).length
  return (
    <Page
      title="Cluster"
      description={
        status.data &&
        `Cluster id ${status.data.clusterId}, feature level ${status.data.level ?? 1}${levelNote(status.data)}`
      }
      actions={<ActionButton opens={<Rebalance />}>Rebalance</ActionButton>}
    >
      <Await loaded={status}>
        {(data) => (
          <>
            <ProblemList problems={clusterProblems(data, leaderless)} />
            <div class="nodes">
              {data.nodes.map((node) => (
                <NodeCard key={node.node} node={node} status={data} />
              ))}
            </div>
            {data.movesCount > 0 && <Moves status={data} partitions={current(partitions) ?? []} />}
            <Repairs status={data} />
            <Zones status={data} />
            <LastBackup status={data} />
            <PartitionGrid
              partitions={partitions}
              nodes={data.nodes.map(({ node }) => node)}
              hasFilter
            />
          </>
        )}
      </Await>
      <ChangeLog />
    </Page>
  )
}

function LastBackup({ status: { lastBackup } }: { status: ClusterStatus }): VNode | null {
  if (lastBackup === undefined) return null
  return (
    <Card title="Backup">
      <p class="pad">
        The newest reported restore point is {formatDuration(lastBackup.ageMs)} old. A continuous
        backup reports once a minute, so it may have stored newer ones.
      </p>
    </Card>
  )
}

function levelNote({ levelHeldBy = [] }: ClusterStatus): string {
  return levelHeldBy.length === 0 ? '' : ` (the next level waits for ${levelHeldBy.join(' and ')})`
}

function Moves({
  status,
  partitions,
}: {
  status: ClusterStatus
  partitions: readonly PartitionSummary[]
}): VNode {
  const progress = ({
    topic,
    partition,
    replicas: targets,
  }: ClusterStatus['moves'][number]): VNode => {
    const replicas = partitions.find(
      (each) => each.topic === topic && each.partition === partition,
    )?.replicas
    const learners = replicas?.filter(
      ({ node, role }) => targets.includes(node) && role !== 'leader' && role !== 'follower',
    )
    if (learners === undefined || learners.some(({ behind }) => behind === undefined))
      return <Unknown />
    const left = learners.reduce((sum, { behind = 0 }) => sum + behind, 0)
    return (
      <>{left === 0 ? 'Copied, handing over' : `${formatCount(left)} log entries left to copy`}</>
    )
  }
  return (
    <Card title={`Moves (${formatCount(status.movesCount)})`}>
      <Table
        label="Moves"
        rows={status.moves}
        keyOf={({ topic, partition }) => `${topic}/${partition}`}
        columns={[
          { title: 'Topic', cell: ({ topic }) => <TopicLink topic={topic} /> },
          { title: 'Partition', kind: 'number', cell: ({ partition }) => partition },
          { title: 'To', cell: ({ replicas }) => replicas.join(', ') },
          { title: 'Away from', cell: ({ removing }) => removing.join(', ') },
          {
            title: 'Progress',
            kind: 'wide',
            cell: progress,
          },
        ]}
      />
    </Card>
  )
}

function Repairs({ status }: { status: ClusterStatus }): VNode | null {
  const rows = status.nodes.flatMap((node) =>
    node.up ? node.damage.map((damage) => ({ ...damage, node: node.node })) : [],
  )
  if (rows.length === 0) return null
  return (
    <Card title="Repairs">
      <Table
        label="Repairs"
        rows={rows}
        keyOf={({ node, file, from, group }) => `${node} ${group} ${file} ${from}`}
        columns={[
          { title: 'Node', cell: ({ node }) => node },
          { title: 'Shard', cell: ({ group }) => group ?? 'whole node' },
          {
            title: 'File',
            cell: ({ file }) => (
              <span class="mono">
                <UserText text={file} />
              </span>
            ),
          },
          {
            title: 'Entries left to fetch',
            kind: 'number',
            cell: ({ firstIndex, lastIndex }) =>
              firstIndex === undefined || lastIndex === undefined ? (
                <Unknown />
              ) : (
                formatCount(lastIndex - firstIndex + 1)
              ),
          },
          {
            title: 'Cause',
            kind: 'wide',
            cell: ({ detail }) => (
              <span class="wrap">
                <UserText text={detail} />
              </span>
            ),
          },
        ]}
      />
    </Card>
  )
}

function Rebalance(): VNode {
  const preview = async (signal: AbortSignal): Promise<string> => {
    const { moves } = await call('rebalance', { dryRun: true }, signal)
    const copied = moves.filter(({ from, to }) => to.some((node) => !from.includes(node))).length
    if (moves.length === 0) return 'The cluster is already balanced.'
    return `This copies ${counted(copied, 'partition')} to other nodes, and changes the preferred leader of ${formatCount(moves.length - copied)} more.`
  }
  const run = async (): Promise<string> =>
    `Started ${counted((await call('rebalance', {})).moves.length, 'move')}.`
  return (
    <ActionDialog
      title="Rebalance the cluster"
      confirm="Rebalance"
      command={command('cluster rebalance', [])}
      preview={preview}
      run={run}
    >
      <p>
        Rebalancing spreads each partition over the zones, if there are any, and replicas and
        preferred leaders evenly over the nodes. Clients keep working meanwhile.
      </p>
    </ActionDialog>
  )
}
