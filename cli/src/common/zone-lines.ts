// Describes the zones for `quorate cluster status` and `quorate doctor`: which nodes lack one, and which shards would not
// survive the loss of one. A line starts with `!` if the operator can fix it with the nodes and topics as they are.
// It starts with `~` if it follows from the number of zones or replicas, so that `--check` does not fail for ever in a
// cluster that has two zones on purpose. In a cluster without zones, the lines are about machines instead.
// Those always start with `~`, because an upgrade must not make the health check of an unchanged cluster fail.
import type { ClusterStatus } from '@quorate/client'
import { sizeLevel, zonesLevel } from '@quorate/node/limits/level'
import { counted } from '@quorate/node/text/units'
import { printable } from './text.ts'

type ZoneRisk = NonNullable<ClusterStatus['zoneRisks']>[number]

const namesMax = 10

const remedies: Readonly<Record<ZoneRisk['remedy'], readonly [mark: string, advice: string]>> = {
  'start-nodes': ['!', 'start the nodes that are down, and the voters move by themselves'],
  rebalance: ['!', 'run quorate cluster rebalance while all nodes are up'],
  'three-replicas': ['~', 'run quorate topic alter TOPIC --replicas 3'],
  'add-zones': ['~', 'run nodes in at least three zones'],
}

const addMachines = 'run nodes on at least three machines'

export function zoneLines(status: ClusterStatus): string[] {
  const { nodes, leaving, level = 1, zoneRisks = [], zoneRisksCount = 0 } = status
  const hasZones = nodes.some(({ zone }) => zone !== undefined)
  const domain = hasZones ? 'zone' : 'machine'
  if (hasZones && level < zonesLevel)
    return [`~ zones take effect when the cluster reaches feature level ${zonesLevel}`]
  // A metadata leader of an earlier version ignores machines, so no remedy is sure to work during an upgrade.
  if (!hasZones && level < sizeLevel) return []
  // A node that is down may be a new one, which reports its zone when it first starts.
  const lacking = nodes
    .filter(({ node, up, zone }) => up && !zone && !leaving.some((each) => each.node === node))
    .map(({ node }) => node)
  const unlisted = zoneRisksCount - zoneRisks.length
  return [
    ...(!hasZones || lacking.length === 0
      ? []
      : [`! no zone is set for ${lacking.join(', ')}; start every node with --zone`]),
    ...[...Map.groupBy(zoneRisks, ({ remedy }) => remedy)].map(([remedy, risks]) => {
      const [mark, advice] = remedies[remedy]
      return `${hasZones ? mark : '~'} ${risksText(risks, domain)}; ${!hasZones && remedy === 'add-zones' ? addMachines : advice}`
    }),
    ...(unlisted > 0
      ? [`~ and ${counted(unlisted, 'more partition')} would not survive the loss of a ${domain}`]
      : []),
  ]
}

function risksText(risks: readonly ZoneRisk[], domain: string): string {
  const names = risks.slice(0, namesMax).map(({ topic, partition, zone }) => {
    return `${topic === null ? 'metadata' : `${topic}/${partition}`} (${domain} ${printable(zone)})`
  })
  const more = risks.length > names.length ? ` and ${risks.length - names.length} more` : ''
  return `${counted(risks.length, 'shard')} would not survive the loss of a ${domain}: ${names.join(', ')}${more}`
}
