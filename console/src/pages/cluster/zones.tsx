// Shows the zones with their nodes, and the logs that would not survive the loss of one zone. In a cluster without
// zones, it shows the logs that would not survive the loss of one machine.
import type { ClusterStatus } from '@quorate/protocol'
import type { VNode } from 'preact'
import { counted } from '../../text/format.ts'
import { ActionButton } from '../../ui/action.tsx'
import { UserText } from '../../ui/figures.tsx'
import { Card } from '../../ui/layout.tsx'
import { TopicLink } from '../../ui/links.tsx'
import { Table } from '../../ui/table.tsx'
import { CanStop } from './can-stop.tsx'

type ZoneRisk = NonNullable<ClusterStatus['zoneRisks']>[number]

const risksShown = 20

const advice: Readonly<Record<ZoneRisk['remedy'], string>> = {
  'start-nodes': 'Start the nodes that are down. The voters then move by themselves.',
  rebalance: 'Rebalance the cluster while all nodes are up.',
  'three-replicas': 'Give the topic three replicas.',
  'add-zones': 'Run nodes in at least three zones.',
}

export function Zones({ status }: { status: ClusterStatus }): VNode | null {
  const { nodes, zoneRisks, zoneRisksCount = 0 } = status
  if (zoneRisks === undefined) return null
  const zones = [...new Set(nodes.flatMap(({ zone }) => zone ?? []))].sort()
  if (zones.length === 0)
    return zoneRisksCount > 0 ? (
      <Risks risks={zoneRisks} count={zoneRisksCount} domain="machine" />
    ) : null
  const nodesIn = (zone: string): string[] =>
    nodes.filter((each) => each.zone === zone).map(({ node }) => node)
  return (
    <>
      <Card title="Zones">
        <Table
          label="Zones"
          rows={zones}
          keyOf={(zone) => zone}
          columns={[
            { title: 'Zone', cell: (zone) => <UserText text={zone} /> },
            { title: 'Nodes', kind: 'wide', cell: (zone) => nodesIn(zone).join(', ') },
            {
              title: 'Maintenance',
              cell: (zone) => (
                <ActionButton class="small" onlyReads opens={<CanStop kind="zone" name={zone} />}>
                  Can the zone be stopped?
                </ActionButton>
              ),
            },
          ]}
        />
      </Card>
      {zoneRisksCount > 0 && <Risks risks={zoneRisks} count={zoneRisksCount} domain="zone" />}
    </>
  )
}

interface RisksProps {
  readonly risks: readonly ZoneRisk[]
  readonly count: number
  readonly domain: 'zone' | 'machine'
}

function Risks({ risks, count, domain }: RisksProps): VNode {
  const isZone = domain === 'zone'
  const remedies = isZone
    ? advice
    : { ...advice, 'add-zones': 'Run nodes on at least three machines.' }
  const rows = risks.slice(0, risksShown)
  return (
    <Card title={`${counted(count, 'log')} would not survive the loss of a ${domain}`}>
      <Table
        label="Logs at risk"
        rows={rows}
        keyOf={({ topic, partition }) => `${topic ?? ''}/${partition}`}
        columns={[
          {
            title: 'Topic',
            cell: ({ topic }) =>
              topic === null ? 'The metadata log' : <TopicLink topic={topic} />,
          },
          {
            title: 'Partition',
            kind: 'number',
            cell: ({ topic, partition }) => (topic === null ? '' : partition),
          },
          { title: isZone ? 'Zone' : 'Machine', cell: ({ zone }) => <UserText text={zone} /> },
          {
            title: isZone ? 'Voters in the zone' : 'Voters on the machine',
            cell: ({ inZone, voters }) => `${inZone} of ${voters}`,
          },
          { title: 'What to do', kind: 'wide', cell: ({ remedy }) => remedies[remedy] },
        ]}
      />
      {count > rows.length && <p class="pad muted">Showing the first {rows.length}.</p>}
    </Card>
  )
}
