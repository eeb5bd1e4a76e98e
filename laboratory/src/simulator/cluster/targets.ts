// Resolves the target of a fault to nodes or a client, at the moment when the fault happens. If no
// node has the role, or the shard does not exist, the result is empty and the fault does nothing.
import type { OneTarget, PlanTarget, TargetShard } from '../plan/target-grammar.ts'

/** What `aim` needs to know about the cluster. */
export interface Aim {
  /** The names of the nodes, in the order of their numbers. */
  readonly nodeNames: readonly string[]
  readonly clientNames: readonly string[]
  leaderOf(shard: TargetShard): string | undefined
  /** Returns the nodes that have a replica of the shard. */
  membersOf(shard: TargetShard): readonly string[]
  /** Returns the nodes of the n-th zone. A cluster without zones need not have this method. */
  nodesInZone?(number: number): readonly string[]
}

/** A resolved target: some nodes, the two ends of a path, or a client. */
export interface Hit {
  readonly nodes: readonly string[]
  readonly client?: string
  readonly pair?: readonly [first: string, second: string]
}

export function aim(target: PlanTarget, at: Aim): Hit {
  switch (target.kind) {
    case 'all':
      return { nodes: at.nodeNames }
    case 'client':
      return { nodes: [], client: at.clientNames[target.number % at.clientNames.length]! }
    case 'minority':
      if (target.isZone) return { nodes: at.nodesInZone?.(target.number) ?? [] }
      return { nodes: minorityOf(at.nodeNames, target.number) }
    case 'one': {
      const node = aimAtOne(target, at)
      return { nodes: node === undefined ? [] : [node] }
    }
    case 'pair': {
      const { first, second } = target
      const one =
        first.kind === 'client'
          ? at.clientNames[first.number % at.clientNames.length]
          : aimAtOne(first, at)
      const other = aimAtOne(second, at)
      if (one === undefined || other === undefined || one === other) return { nodes: [] }
      return { nodes: [one, other], pair: [one, other] }
    }
  }
}

function aimAtOne(target: OneTarget, at: Aim): string | undefined {
  if (target.role === 'node') return at.nodeNames[target.number % at.nodeNames.length]
  const leader = at.leaderOf(target.group)
  if (target.role === 'leader') return leader
  const others = at.membersOf(target.group).filter((node) => node !== leader)
  return others[target.number % others.length]
}

/** Returns the largest minority of consecutive nodes that starts at `number`, wrapping around. */
function minorityOf(nodes: readonly string[], number: number): string[] {
  const size = Math.floor((nodes.length - 1) / 2)
  return Array.from({ length: size }, (_, step) => nodes[(number + step) % nodes.length]!)
}
