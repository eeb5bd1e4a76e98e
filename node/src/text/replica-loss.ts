// Describes what the partitions lose with the disk of one node. Nodes judge a replacement or a give-up with it. The
// commands use it before they ask for confirmation, and for nodes of earlier versions, which make no such check.
import type { PartitionSummary } from '@quorate/protocol/private'

export interface PartitionAtStake extends PartitionSummary {
  /** The nodes that the partition is moving to and from, if it is moving. */
  readonly move?:
    | { readonly replicas: readonly string[]; readonly removing: readonly string[] }
    | undefined
  /**
   * True if the partition's leader has confirmed that the partition keeps its quorum without the lost node, and false if
   * it has denied that or has not answered. It is undefined if the caller has not asked the leaders.
   */
  readonly keepsQuorum?: boolean | undefined
}

const namedMax = 10

/** Describes the partitions with several replicas that have no quorum without `lost`. Returns undefined if none has. */
export function lostQuorumText(
  partitions: readonly PartitionAtStake[],
  lost: string,
  isUp: (node: string) => boolean,
): string | undefined {
  const stranded = partitions.flatMap((partition) => {
    const missing = missingFromQuorum(partition, lost, (node) => node !== lost && isUp(node))
    return missing === undefined ? [] : [{ partition, missing }]
  })
  if (stranded.length === 0) return undefined
  const missing = [...new Set(stranded.flatMap((each) => each.missing))].sort().join(', ')
  return `${namesOf(stranded.map(({ partition }) => partition))} would have no quorum without ${lost}, whose disk may have the only copy of acknowledged records; down or without a usable replica: ${missing}`
}

/** Describes the partitions whose only replica is on `lost`. Returns undefined if there are none. */
export function lostOnlyReplicaText(
  partitions: readonly PartitionAtStake[],
  lost: string,
): string | undefined {
  const alone = partitions.filter(({ replicas }) => replicas.every(({ node }) => node === lost))
  if (alone.length === 0) return undefined
  return `the disk of ${lost} has the only replica of ${namesOf(alone)}`
}

function namesOf(partitions: readonly PartitionAtStake[]): string {
  const names = partitions.slice(0, namedMax).map(({ topic, partition }) => `${topic}/${partition}`)
  const more = partitions.length - names.length
  return `${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}`
}

/**
 * Checks whether the partition has a quorum without the node `lost`. If it has none, returns the nodes whose replicas
 * cannot vote, which include `lost`. Otherwise returns undefined.
 */
function missingFromQuorum(
  { leader, replicas, move, keepsQuorum }: PartitionAtStake,
  lost: string,
  isLeft: (node: string) => boolean,
): string[] | undefined {
  if (!replicas.some(({ node }) => node === lost)) return undefined
  // A node that is on both sides of a move has lost its replica, and the new one cannot vote yet.
  const isEmpty = (node: string): boolean =>
    move?.replicas.includes(node) === true && move.removing.includes(node)
  const missing = replicas
    .filter(
      ({ node, role }) => !isLeft(node) || isEmpty(node) || ['halted', 'learner'].includes(role),
    )
    .map(({ node }) => node)
  if (move === undefined)
    return replicas.length > 1 && missing.length * 2 >= replicas.length ? missing : undefined
  // Only the leader knows which replicas vote during a move. That there is a leader is weaker evidence, because a leader
  // steps down only one election timeout after it has lost its quorum.
  return (keepsQuorum ?? (leader !== undefined && isLeft(leader))) ? undefined : missing
}
