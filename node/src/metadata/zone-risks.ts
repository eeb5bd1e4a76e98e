// Lists the shards that would lose their quorum if one zone failed, each with what would fix that. It judges the
// desired placement, as if all nodes were up and all moves were finished. `can-stop` judges the replicas as they are.
import type { ClusterStatus } from '@quorate/protocol'
import type { ReplicaPlace } from '../replication/places.ts'
import { stayingNodes } from './execute-nodes.ts'
import type { MetadataState } from './state.ts'
import { machineOf, Topology } from './topology.ts'

type ZoneRisk = NonNullable<ClusterStatus['zoneRisks']>[number]

/**
 * Returns the shards at risk, or undefined if the nodes have no failure domains. Without zones, it judges the loss of a
 * machine. The shards that rebalancing would fix come first, so that a truncated list still has them.
 */
export function zoneRisks(state: MetadataState): ZoneRisk[] | undefined {
  const topology = new Topology(state.nodes.values())
  if (!topology.hasDomains) return undefined
  const domains = new Map(
    [...state.nodes].map(([id, { zone, address }]) => [
      id,
      topology.hasZones ? zone : machineOf(address),
    ]),
  )
  const staying = stayingNodes(state)
  const survivable = [3, 4, 5].filter((count) => topology.canSurvive(count, staying))
  const risks: ZoneRisk[] = []
  const check = (topic: string | null, partition: number, places: readonly ReplicaPlace[]) => {
    const voters = places.length
    const zones = places.map(({ nodeId }) => domains.get(nodeId))
    const countIn = (zone: string) => zones.filter((each) => each === zone).length
    const zone = zones.find((each) => each !== undefined && 2 * countIn(each) >= voters)
    if (zone === undefined) return
    const remedy = remedyFor(topic, voters, survivable)
    risks.push({ topic, partition, zone, voters, inZone: countIn(zone), remedy })
  }
  check(null, 0, state.metadataPlaces.voters)
  for (const { name, partitions } of state.topics.sorted()) {
    for (const { partition, replicas } of partitions) check(name, partition, replicas)
  }
  const rank = ({ remedy }: ZoneRisk) => ['rebalance', 'start-nodes'].indexOf(remedy)
  return risks.sort((a, b) => rank(b) - rank(a))
}

/** Returns what would fix a shard. `survivable` lists the voter counts with which it could survive a zone's loss. */
function remedyFor(
  topic: string | null,
  voters: number,
  survivable: readonly number[],
): ZoneRisk['remedy'] {
  // The planner moves the metadata voters by itself, but only to nodes that are up.
  if (topic === null) return survivable.includes(Math.max(3, voters)) ? 'start-nodes' : 'add-zones'
  if (!survivable.includes(3)) return 'add-zones'
  return survivable.includes(voters) ? 'rebalance' : 'three-replicas'
}
