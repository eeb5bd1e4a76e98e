// Shows partitions against nodes: which replica leads, which follow, and how far each is behind.
import type { PartitionSummary, ReplicaSummary } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useRef } from 'preact/hooks'
import { allPages } from '../../api/client.ts'
import { type Loaded, type LoadOptions, useLoad } from '../../api/load.ts'
import { formatCount } from '../../text/format.ts'
import { FilterField, Segments, useFilter, useQuery } from '../../ui/fields.tsx'
import { Badge, None } from '../../ui/figures.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Card } from '../../ui/layout.tsx'
import { TopicLink } from '../../ui/links.tsx'
import { setQuery } from '../../ui/location.ts'
import { Await, Empty } from '../../ui/states.tsx'
import { type Column, Table } from '../../ui/table.tsx'

/** Loads the partitions of one topic, or of all of them. */
export function usePartitions(
  topic?: string,
  everyMs = 3000,
  options: LoadOptions = { showsElections: true },
): Loaded<readonly PartitionSummary[]> {
  const load = (signal: AbortSignal): Promise<PartitionSummary[]> =>
    allPages('listPartitions', 'partitions', { topic }, signal)
  return useLoad(`partitions ${topic}`, load, everyMs, options)
}

/** A follower of a busy partition is always a few entries behind, which is no problem. */
const behindMax = 100

interface GridProps {
  readonly partitions: Loaded<readonly PartitionSummary[]>
  readonly nodes: readonly string[]
  readonly hasFilter?: boolean
}

export function PartitionGrid({ partitions, nodes, hasFilter }: GridProps): VNode {
  const matches = useFilter()
  const show = useQuery('show')
  const firstTerms = useRef(new Map<string, number>()).current
  const keyOf = ({ topic, partition }: PartitionSummary): string => `${topic}/${partition}`
  const nodeColumn = (node: string): Column<PartitionSummary> => ({
    title: node,
    cell: (row) => {
      if (!firstTerms.has(keyOf(row))) firstTerms.set(keyOf(row), row.term)
      const replica = row.replicas.find((each) => each.node === node)
      // The key restarts the highlight for each new term.
      return (
        <Replica key={row.term} replica={replica} isNew={row.term > firstTerms.get(keyOf(row))!} />
      )
    },
  })
  return (
    <Card title="Partitions" actions={hasFilter && <Filters />}>
      <Await loaded={partitions}>
        {(all) => {
          const rows = all.filter(
            (row) => matches(row.topic) && (show !== 'problems' || hasProblem(row)),
          )
          if (rows.length === 0)
            return (
              <Empty
                icon="topics"
                title={all.length === 0 ? 'There are no partitions yet' : 'No partition matches'}
              />
            )
          return (
            <div class="grid">
              <Table
                label="Partitions"
                rows={rows}
                keyOf={keyOf}
                rowsAtOnce={24}
                columns={[
                  {
                    title: 'Partition',
                    cell: (row) => (
                      <>
                        <TopicLink topic={row.topic} /> <span class="muted">/</span> {row.partition}{' '}
                        {row.leader === undefined && (
                          <div>
                            <Badge tone="bad">No leader</Badge>
                          </div>
                        )}
                      </>
                    ),
                  },
                  { title: 'Term', kind: 'number', cell: ({ term }) => term },
                  ...nodes.map(nodeColumn),
                ]}
              />
            </div>
          )
        }}
      </Await>
    </Card>
  )
}

function Filters(): VNode {
  return (
    <>
      <FilterField label="Filter by topic" />
      <Segments<string>
        label="Partitions to show"
        value={useQuery('show')}
        choices={[
          ['', 'All'],
          ['problems', 'With problems'],
        ]}
        onInput={(next) => setQuery({ show: next })}
      />
    </>
  )
}

function hasProblem({ leader, replicas }: PartitionSummary): boolean {
  const isWell = ({ role, behind, repairing }: ReplicaSummary): boolean =>
    !repairing &&
    (role === 'leader' || (role === 'follower' && behind !== undefined && behind <= behindMax))
  return leader === undefined || !replicas.every(isWell)
}

const labels = {
  leader: 'Leader',
  follower: 'Follower',
  learner: 'Learner',
  candidate: 'Candidate',
  recovering: 'Recovering',
  halted: 'Halted',
  unreachable: 'Unreachable',
  unknown: 'Unknown',
}

function Replica({
  replica,
  isNew,
}: {
  replica: ReplicaSummary | undefined
  isNew: boolean
}): VNode {
  if (replica === undefined)
    return (
      <span class="replica none">
        <None />
      </span>
    )
  const { role, behind = 0, repairing } = replica
  const isBad = role === 'halted' || role === 'unreachable'
  const isWarning =
    !isBad && (repairing || behind > behindMax || role === 'candidate' || role === 'recovering')
  return (
    <span
      class={`replica ${role} ${isBad ? 'bad' : isWarning ? 'warning' : ''} ${isNew && role === 'leader' ? 'elected' : ''}`}
    >
      {(isBad || isWarning || role === 'leader') && (
        <Icon name={isBad ? 'bad' : isWarning ? 'warning' : 'leader'} />
      )}
      {labels[role]}
      {repairing && ', repairing'}
      {replica.behind === undefined && (role === 'follower' || role === 'learner') && (
        <small>lag unknown</small>
      )}
      {behind > 0 && (
        <small title="Log entries that this replica lacks">{formatCount(behind)} behind</small>
      )}
    </span>
  )
}
