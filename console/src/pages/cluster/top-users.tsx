// Shows the users that send and read most, so that an operator can find the source of a flood.
import type { UserUsage } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { useLoad } from '../../api/load.ts'
import { formatBytes } from '../../text/format.ts'
import { Badge, None } from '../../ui/figures.tsx'
import { Card } from '../../ui/layout.tsx'
import { type Column, figureColumn, Table } from '../../ui/table.tsx'

const formatByteRate = (bytes: number): string => `${formatBytes(bytes)}/s`

function Limited({ usage }: { usage: UserUsage }): VNode {
  const { produceThrottled, consumeThrottled, diskBytes = 0, maxDiskBytes = Infinity } = usage
  const limits = [
    produceThrottled && 'produce rate',
    consumeThrottled && 'consume rate',
    diskBytes >= maxDiskBytes && 'disk cap',
  ].filter(Boolean)
  return limits.length === 0 ? <None /> : <Badge tone="warning">{limits.join(', ')}</Badge>
}

const columns: readonly Column<UserUsage>[] = [
  {
    title: 'User',
    sortBy: ({ user }) => user,
    cell: ({ user }) => <span class="name">{user}</span>,
  },
  { title: 'Limited by', kind: 'wide', cell: (usage) => <Limited usage={usage} /> },
  figureColumn('Sends', (usage) => usage.produceBytesPerSecond, formatByteRate),
  figureColumn('Reads', (usage) => usage.consumeBytesPerSecond, formatByteRate),
  figureColumn('Connections', (usage) => usage.connections),
  {
    title: 'Disk',
    kind: 'number',
    cell: ({ diskBytes = 0, maxDiskBytes }) =>
      maxDiskBytes === undefined ? (
        <None />
      ) : (
        `${formatBytes(diskBytes)} of ${formatBytes(maxDiskBytes)}`
      ),
  },
]

/** Shows nothing while no user is active, as on a cluster without users. With `only`, it shows just that user. */
export function TopUsers({ only }: { only?: string }): VNode | null {
  const { data } = useLoad('top users', (signal) => call('listTopUsers', {}, signal))
  const users = data?.users.filter(({ user }) => user === (only ?? user)) ?? []
  if (data === undefined || users.length === 0) return null
  const title = only === undefined ? 'Busiest users' : 'Current use'
  const lacking = data.missing.length === 0 ? '' : `, without ${data.missing.join(' and ')}`
  return (
    <Card title={title + lacking}>
      <Table
        label={title}
        rows={users}
        rowsAtOnce={10}
        keyOf={({ user }) => user}
        columns={columns}
      />
    </Card>
  )
}
