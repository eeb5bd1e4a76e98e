// Decides which nodes stay down when the faults are over. These are the nodes that can no longer
// start and, in a fault plan that heals only a majority, as many more as the cluster must be able
// to lose. It also lists the problems that the cluster's status shows for the other nodes. These
// functions are pure, and faults.ts carries out the healing.
import type { Random } from '@quorate/actors'
import type { ClusterStatus } from '@quorate/protocol'
import type { FaultAtlas } from '../../simulator/cluster/atlas.ts'
import type { Plan } from '../../simulator/plan/plan.ts'
import type { MembershipFaults } from './membership.ts'

export interface Healing {
  readonly nodes: readonly string[]
  readonly heal: NonNullable<Plan['heal']>
  readonly atlas: Pick<FaultAtlas, 'out' | 'canMiss'>
  /** Whether the node will come back, because an operator is adding or replacing it with an empty disk. */
  readonly returns: (node: string) => boolean
  readonly random: Random
  /** The current leader. With `heal: 'bridge'`, it is the preferred choice for the node that is cut off. */
  readonly leader?: string | undefined
}

/** A node that keeps running although it is cut off from the majority, and the only peer that it can reach. */
export interface Bridge {
  readonly node: string
  readonly peer: string
}

/** Chooses the nodes that stay down. The atlas must know the current state of the disks. */
export function staysAway({
  nodes,
  heal,
  atlas,
  returns,
  random,
  leader,
}: Healing): ReadonlySet<string> {
  const out = nodes.filter((node) => atlas.out.has(node) && !returns(node))
  if (heal === 'all') return new Set(out)
  const most = Math.floor((nodes.length - 1) / 2)
  const others = nodes.filter((node) => !out.includes(node) && !returns(node))
  const first = random.integer('heal/first', Math.max(others.length, 1))
  const turned = [...others.slice(first), ...others.slice(0, first)]
  if (heal === 'bridge') turned.sort((a, b) => Number(b === leader) - Number(a === leader))
  const away = [...out]
  for (const node of turned) {
    if (away.length < most && atlas.canMiss([...away, node])) away.push(node)
  }
  return new Set(away)
}

/**
 * Chooses one absent node to run with a link to only one peer. Returns undefined unless exactly two of five
 * nodes are away, because the node and its peer must not form a majority.
 */
export function bridgeOf(
  { nodes, leader }: Pick<Healing, 'nodes' | 'leader'>,
  away: ReadonlySet<string>,
  isWhole: (node: string) => boolean,
): Bridge | undefined {
  const peer = nodes.find((node) => !away.has(node))
  const candidates = [...away].filter(isWhole)
  const node = candidates.find((each) => each === leader) ?? candidates[0]
  const isMinority = nodes.length === 5 && away.size === 2
  return isMinority && node !== undefined && peer !== undefined ? { node, peer } : undefined
}

export interface Expected {
  readonly nodes: readonly string[]
  readonly away: ReadonlySet<string>
  readonly membership: Pick<MembershipFaults, 'leaving' | 'unfinished'>
}

/** Lists what is wrong in the cluster's status. It must become empty once the faults are over. */
export function healthProblems(status: ClusterStatus, expected: Expected): string[] {
  const { nodes, away, membership } = expected
  const gone = (node: string) => away.has(node) || membership.leaving.has(node)
  const known = new Map(status.nodes.map((node) => [node.node, node]))
  const unwell = nodes.flatMap((name) => {
    const node = known.get(name)
    if (gone(name)) return []
    if (node?.up !== true) return [`${name} is down`]
    if (!node.ready) return [`${name} is not ready`]
    return [...node.halted, ...node.amnesiac].map((shard) => `${name} has lost ${shard}`)
  })
  const missing = status.underReplicated.flatMap(({ topic, partition, missing: without }) =>
    without
      .filter((node) => !gone(node))
      .map((node) => `${topic ?? 'metadata'}/${partition} misses ${node}`),
  )
  return [...unwell, ...missing, ...membership.unfinished(status)]
}
